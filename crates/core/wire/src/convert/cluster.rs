//! Conversion of the cluster object.

use model::{
    Cluster, ClusterSpec, NodeId, RegistryLogin, RootRotation, Timestamp, UpgradeHolder, UpgradeLock, User,
};

use crate::field::{convert_enum, convert_required};
use crate::{Error, pb};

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

impl From<(&NodeId, &Timestamp)> for pb::RemovedNode {
    fn from((node, expires_at): (&NodeId, &Timestamp)) -> Self {
        Self { node: Some((*node).into()), expires_at: expires_at.0 }
    }
}

impl TryFrom<pb::RemovedNode> for (NodeId, Timestamp) {
    type Error = Error;

    fn try_from(removed: pb::RemovedNode) -> Result<Self, Error> {
        let pb::RemovedNode { node, expires_at } = removed;
        Ok((convert_required(node, "node")?, Timestamp(expires_at)))
    }
}

impl From<(&String, &User)> for pb::User {
    fn from((name, user): (&String, &User)) -> Self {
        let User {
            role,
            stacks,
            grants,
            has_restricted_reads,
            addresses,
            certificate_digest,
            previous_certificates,
            created_at,
            expires_at,
        } = user;
        Self {
            name: name.clone(),
            role: pb::UserRole::from(*role).into(),
            stacks: stacks.clone(),
            grants: grants.iter().map(ToString::to_string).collect(),
            certificate_digest: certificate_digest.clone().into(),
            has_restricted_reads: *has_restricted_reads,
            addresses: addresses.clone(),
            previous_certificates: previous_certificates
                .iter()
                .map(|it| pb::PreviousCertificate {
                    digest: it.digest.clone().into(),
                    accepted_until: it.accepted_until.0,
                })
                .collect(),
            created_at: created_at.0,
            expires_at: expires_at.0,
        }
    }
}

impl TryFrom<pb::User> for (String, User) {
    type Error = Error;

    fn try_from(user: pb::User) -> Result<Self, Error> {
        let pb::User {
            name,
            role,
            stacks,
            grants,
            has_restricted_reads,
            addresses,
            certificate_digest,
            previous_certificates,
            created_at,
            expires_at,
        } = user;
        let grants: Result<Vec<model::Grant>, model::Invalid> =
            grants.iter().map(|text| text.parse()).collect();
        let user = User {
            role: convert_enum(role, "role")?,
            stacks,
            grants: grants.map_err(|error| Error::field("grants", error.0))?,
            certificate_digest: certificate_digest.into(),
            has_restricted_reads,
            addresses,
            previous_certificates: previous_certificates
                .into_iter()
                .map(|it| model::PreviousCertificate {
                    digest: it.digest.into(),
                    accepted_until: Timestamp(it.accepted_until),
                })
                .collect(),
            created_at: Timestamp(created_at),
            expires_at: Timestamp(expires_at),
        };
        Ok((name, user))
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
