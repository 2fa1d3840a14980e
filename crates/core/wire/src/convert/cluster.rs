//! Conversion of the cluster object.

use model::{
    Cluster, ClusterSpec, NodeId, PreviousCertificate, RegistryLogin, RootRotation, Timestamp, UpgradeHolder,
    UpgradeLock, User,
};

use crate::pb;

messages! {
    Cluster {
        id, meta, spec, root_ca, join_tokens, address_pools, subnet_prefix, data_path_port, archive_key,
        backup_target, last_subnet, last_vni, unlock_key, root_rotation, removed_nodes, users,
        registry_logins, acme_account, dns_names, upgrade_lock, encryption, path_mtu, has_image_tags,
        restored_at, format with active_format,
    }
    ClusterSpec {
        name, labels, task_history_limit, raft, heartbeat_period, certificate_validity, autolock,
        ca_force_rotate, log_driver,
    }
    RegistryLogin { registry, stack, username, auth, updated_at }
    RootRotation { root_ca, cross_signed_pem, tls_info, join_tokens }
    PreviousCertificate { digest, accepted_until }
}

entries! { RemovedNode { node: NodeId => expires_at: Timestamp } }
entries! {
    User {
        name: String => {
            role, stacks, grants with grant_texts, has_restricted_reads, addresses, certificate_digest,
            previous_certificates, created_at, expires_at,
        }
    }
}

same!(RaftSpec {
    snapshot_interval,
    keep_old_snapshots,
    entries_for_slow_followers,
    election_tick,
    heartbeat_tick,
});
same!(RootCa { certificate_pem, key_pem });
same!(JoinTokens { worker, manager });

nested!(UpgradeLock as pb::UpgradeLock);

impl From<&UpgradeLock> for pb::UpgradeLock {
    fn from(lock: &UpgradeLock) -> Self {
        let UpgradeLock { holder, expires_at } = lock;
        let (holder, node) = match holder {
            UpgradeHolder::Client(id) => (id.clone(), None),
            UpgradeHolder::Installation { node, digest } => (digest.clone(), Some((*node).into())),
        };
        Self { holder, node, expires_at: expires_at.0 }
    }
}

impl From<pb::UpgradeLock> for UpgradeLock {
    fn from(lock: pb::UpgradeLock) -> Self {
        let pb::UpgradeLock { holder, node, expires_at } = lock;
        let holder = match node {
            Some(node) => UpgradeHolder::Installation { node: node.into(), digest: holder },
            None => UpgradeHolder::Client(holder),
        };
        Self { holder, expires_at: Timestamp(expires_at) }
    }
}

/// Grants in their text form.
mod grant_texts {
    use model::{Grant, Invalid};

    use crate::Error;

    pub(super) fn encode(grants: &[Grant]) -> Vec<String> {
        grants.iter().map(ToString::to_string).collect()
    }

    pub(super) fn decode(texts: Vec<String>) -> Result<Vec<Grant>, Error> {
        texts.into_iter().map(|text| text.parse().map_err(|error: Invalid| Error::value(error.0))).collect()
    }
}

/// The active format, which logs of the versions 1 to 4 do not state.
mod active_format {
    use model::FormatVersion;

    use crate::Error;

    pub(super) fn encode(format: &FormatVersion) -> u32 {
        format.number()
    }

    pub(super) fn decode(number: u32) -> Result<FormatVersion, Error> {
        Ok(FormatVersion::new(number).max(FormatVersion::V4))
    }
}
