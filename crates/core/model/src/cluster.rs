//! The cluster object: settings, certificate authority and join tokens.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::{
    ClusterId, ClusterLabels, FormatVersion, Invalid, LogDriver, Meta, NodeId, Subnet, Timestamp, TlsInfo,
    User,
};

/// The cluster, of which there is exactly one object.
#[derive(Debug, Clone, PartialEq)]
pub struct Cluster {
    /// Its id. Written by: `control`.
    pub id: ClusterId,
    pub meta: Meta,
    /// Written by: `control`.
    pub spec: ClusterSpec,
    /// The CA that signs node certificates. Written by: `control`, and by `leader` at the end of a rotation.
    pub root_ca: RootCa,
    /// The next CA during a rotation. Written by: `control`; removed by `leader` when each node has a certificate of
    /// it.
    pub root_rotation: Option<RootRotation>,
    /// Written by: `control`, and by `leader` at the end of a rotation, since tokens contain the digest of the CA
    /// certificate.
    pub join_tokens: JoinTokens,
    /// The key that managers ask for after a restart; empty unless autolock is on. Written by: `control`.
    pub unlock_key: UnlockKey,
    /// The secret from which the salts of project archives are derived; empty until one is needed. Written by: `control`.
    pub archive_key: crate::SecretData,
    /// The pools from which subnets are allocated. Written by: `control`.
    pub address_pools: Vec<Subnet>,
    /// The prefix length of allocated subnets. Written by: `control`.
    pub subnet_prefix: u8,
    /// The UDP port of VXLAN. Written by: `control`.
    pub data_path_port: u16,
    /// The subnet allocated last. The search for the next one starts behind it, so that released subnets are reused
    /// last. Written by: `allocator`.
    pub last_subnet: Option<Subnet>,
    /// The VXLAN network identifier (VNI) allocated last, kept for the same reason. Written by: `allocator`.
    pub last_vni: Option<u32>,
    /// Removed nodes, each with the time at which its last certificate expires. Managers refuse all calls of these
    /// nodes. Written by: `control`.
    pub removed_nodes: BTreeMap<NodeId, Timestamp>,
    /// The users of the Engine API by their names. Written by: `control`.
    pub users: BTreeMap<String, User>,
    /// Sorted by registry and stack. Written by: `control`.
    pub registry_logins: Vec<crate::RegistryLogin>,
    /// Written by: `control`.
    pub backup_target: Option<crate::BackupTarget>,
    /// The time of the restore, until `backup resume`; read it through `View::restored_at`. Written by: `control`.
    pub restored_at: Option<Timestamp>,
    /// Written by: `acme`.
    pub acme_account: Option<crate::AcmeAccount>,
    /// The names whose address records follow the nodes. Written by: `control`, which adds and removes them, and `dns-records`.
    pub dns_names: BTreeMap<String, crate::DnsName>,
    /// The lock of the upgrade that is in progress. Written by: `control`.
    pub upgrade_lock: Option<UpgradeLock>,
    /// Absent while nodes have no tunnels. Written by: `leader`; by `control` in a new or restored cluster, and to request
    /// new keys.
    pub encryption: Option<crate::Encryption>,
    /// The smallest path MTU that nodes have reported, to which all overlays adapt. Written by: `leader`.
    pub path_mtu: Option<u32>,
    /// `true` if the log has the tags of images, which state of format 4 lacks until they are converted. Written by:
    /// `content-tracker`; by `control` in a new cluster.
    pub has_image_tags: bool,
    /// The active format, which every node supports. It never falls. Written by: `control` in a new cluster, then `leader`.
    pub format: FormatVersion,
}

/// The lock that keeps upgrades from running at the same time.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct UpgradeLock {
    pub holder: UpgradeHolder,
    /// The time from which another upgrade can take the lock, unless it is renewed.
    pub expires_at: Timestamp,
}

impl UpgradeLock {
    /// A lock that expires later than this was taken before a clock was set back.
    const REMAINING_MAX: Duration = Duration::from_secs(5 * 60);

    /// Returns `true` unless the lock has expired.
    pub fn is_valid(&self, now: Timestamp) -> bool {
        now < self.expires_at && self.expires_at <= now.plus(Self::REMAINING_MAX)
    }
}

/// The holder of an [`UpgradeLock`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum UpgradeHolder {
    /// A client, by the id that it has chosen.
    Client(String),
    /// The installation of a binary on one node, for a client that takes no lock.
    Installation { node: NodeId, digest: String },
}

/// The settings of a cluster.
#[derive(Debug, Clone, PartialEq)]
pub struct ClusterSpec {
    /// Always `default`.
    pub name: String,
    pub labels: ClusterLabels,
    /// The number of ended tasks kept per slot; negative keeps all.
    pub task_history_limit: i64,
    pub raft: RaftSpec,
    /// The interval between the heartbeats of an agent.
    pub heartbeat_period: Duration,
    /// The validity period of node certificates.
    pub certificate_validity: Duration,
    /// Encrypts the managers' keys on disk, so that a manager must be unlocked after a restart.
    pub autolock: bool,
    /// A counter whose increase rotates the CA.
    pub ca_force_rotate: u64,
    /// The default log driver of tasks.
    pub log_driver: Option<LogDriver>,
}

impl Default for ClusterSpec {
    fn default() -> Self {
        Self {
            name: "default".into(),
            labels: ClusterLabels::default(),
            task_history_limit: 5,
            raft: RaftSpec::default(),
            // A node is down after three missed heartbeats, so that a lost host is noticed within 3 s.
            heartbeat_period: Duration::from_secs(1),
            certificate_validity: Duration::from_secs(90 * 24 * 3600),
            autolock: false,
            ca_force_rotate: 0,
            log_driver: None,
        }
    }
}

impl ClusterSpec {
    /// The minimum validity of a certificate.
    const VALIDITY_MIN: Duration = Duration::from_secs(3600);

    /// Validates the settings.
    pub fn validate(&self) -> Result<(), Invalid> {
        if self.name != "default" {
            return Err(Invalid::because(format!(
                "the cluster's name must be \"default\", not {:?}",
                self.name
            )));
        }
        if self.certificate_validity < Self::VALIDITY_MIN {
            return Err(Invalid::because("minimum certificate expiry time must be 1h0m0s or longer"));
        }
        if self.raft.snapshot_interval == 0 {
            return Err(Invalid::because("invalid snapshot interval: a snapshot needs at least one entry"));
        }
        if self.raft.election_tick <= self.raft.heartbeat_tick {
            return Err(Invalid::because("invalid election tick: it must exceed the heartbeat tick"));
        }
        self.labels.validate()?;
        let extensions = self.labels.extensions();
        if extensions.standby_takeover_after.is_some() != extensions.standby_takeover_max_age.is_some() {
            return Err(Invalid::because(
                "automatic takeover needs both --standby-takeover-after and --standby-takeover-max-age",
            ));
        }
        Ok(())
    }
}

/// The settings of Raft.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RaftSpec {
    /// The number of log entries between two snapshots.
    pub snapshot_interval: u64,
    /// The number of snapshots kept beside the latest.
    pub keep_old_snapshots: u64,
    /// The number of log entries kept after a snapshot, for followers that lag behind.
    pub entries_for_slow_followers: u64,
    /// The election timeout in ticks.
    pub election_tick: u32,
    /// The leader's heartbeat interval in ticks.
    pub heartbeat_tick: u32,
}

impl Default for RaftSpec {
    fn default() -> Self {
        Self {
            snapshot_interval: 10_000,
            keep_old_snapshots: 0,
            entries_for_slow_followers: 500,
            election_tick: 10,
            heartbeat_tick: 1,
        }
    }
}

/// The certificate authority (CA) of the cluster.
#[derive(Clone, PartialEq, Eq, derive_more::Debug)]
#[debug("RootCa {{ certificate_pem: {certificate_pem:?}, .. }}")]
pub struct RootCa {
    /// PEM.
    pub certificate_pem: String,
    /// PEM.
    pub key_pem: String,
}

/// A CA rotation in progress.
///
/// The old CA cross-signs the new one, and a node with a certificate of the new CA trusts both. So any two nodes
/// accept each other at every stage of the rotation.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RootRotation {
    /// The new CA, which signs all certificates from now on.
    pub root_ca: RootCa,
    /// The certificate of the new CA, cross-signed by the old one, PEM.
    pub cross_signed_pem: String,
    /// The TLS info that nodes with a certificate of the new CA report.
    pub tls_info: TlsInfo,
    /// The join tokens that apply after the rotation.
    pub join_tokens: JoinTokens,
}

impl Cluster {
    /// The UDP port of VXLAN, as assigned by IANA.
    pub const DATA_PATH_PORT_DEFAULT: u16 = 4789;

    /// The maximum length of `removed_nodes`. Each write of the cluster object contains them all, at some 35 bytes
    /// each, and the size of a log entry is limited.
    const REMOVED_NODES_MAX: usize = 10_000;

    /// Records that a node was removed, and drops nodes whose certificates have expired.
    pub fn record_removed_node(&mut self, node: NodeId, now: Timestamp) {
        // A certificate may have been issued before a setting that shortened the validity.
        let validity = self.spec.certificate_validity.max(ClusterSpec::default().certificate_validity);
        self.removed_nodes.insert(node, now.plus(validity));
        self.forget_expired(now);
    }

    /// Returns `true` if another cluster object has removed nodes that this one lacks and whose certificates may be valid.
    pub fn lacks_removed_nodes(&self, other: &Self, now: Timestamp) -> bool {
        let is_missing = |(node, expires_at): (&NodeId, &Timestamp)| {
            *expires_at > now && !self.removed_nodes.contains_key(node)
        };
        other.removed_nodes.iter().any(is_missing)
    }

    /// Adds the removed nodes that another cluster object knows.
    pub fn add_removed_nodes(&mut self, other: &Self, now: Timestamp) {
        self.removed_nodes.extend(&other.removed_nodes);
        self.forget_expired(now);
    }

    fn forget_expired(&mut self, now: Timestamp) {
        self.removed_nodes.retain(|_, expires_at| *expires_at > now);
        while self.removed_nodes.len() > Self::REMOVED_NODES_MAX {
            let earliest = self.removed_nodes.iter().min_by_key(|(_, expires_at)| **expires_at);
            let Some(node) = earliest.map(|(node, _)| *node) else { return };
            self.removed_nodes.remove(&node);
        }
    }

    /// Returns the CA certificates that a node has to trust, PEM; the one whose digest is in the join tokens comes
    /// first.
    pub fn trusted_roots_pem(&self) -> String {
        let next = self.root_rotation.as_ref().map_or("", |rotation| &rotation.root_ca.certificate_pem);
        format!("{}{next}", self.root_ca.certificate_pem)
    }
}

/// The key that unlocks the managers' encrypted state on disk, in its printed form.
#[derive(Clone, PartialEq, Eq, Default, derive_more::Debug)]
#[debug("UnlockKey")]
pub struct UnlockKey(pub String);

/// The tokens with which nodes join, one per role.
#[derive(Clone, PartialEq, Eq, derive_more::Debug)]
#[debug("JoinTokens")]
pub struct JoinTokens {
    pub worker: String,
    pub manager: String,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn automatic_takeover_needs_both_of_its_settings() {
        let (after, max_age) = (label::STANDBY_TAKEOVER_AFTER.name, label::STANDBY_TAKEOVER_MAX_AGE.name);
        for (names, is_valid) in [(&[after, max_age][..], true), (&[after], false), (&[max_age], false)] {
            let labels = names.iter().map(|name| ((*name).to_owned(), "1m".to_owned())).collect();

            assert_eq!(
                ClusterSpec { labels, ..ClusterSpec::default() }.validate().is_ok(),
                is_valid,
                "{names:?}"
            );
        }
    }

    fn cluster() -> Cluster {
        Cluster {
            id: ClusterId::from_bits(1),
            meta: Meta::default(),
            spec: ClusterSpec::default(),
            root_ca: RootCa { certificate_pem: String::new(), key_pem: String::new() },
            root_rotation: None,
            join_tokens: JoinTokens { worker: String::new(), manager: String::new() },
            unlock_key: UnlockKey::default(),
            address_pools: Vec::new(),
            subnet_prefix: 24,
            data_path_port: 4789,
            archive_key: Default::default(),
            backup_target: None,
            restored_at: None,
            last_subnet: None,
            last_vni: None,
            removed_nodes: BTreeMap::new(),
            registry_logins: Vec::new(),
            acme_account: None,
            dns_names: Default::default(),
            upgrade_lock: None,
            encryption: None,
            path_mtu: None,
            has_image_tags: true,
            format: FormatVersion::CURRENT,
            users: BTreeMap::new(),
        }
    }

    fn day(day: u32) -> Timestamp {
        Timestamp(0).plus(Duration::from_secs(24 * 3600) * day)
    }

    #[test]
    fn removed_nodes_are_known_for_as_long_as_their_certificates_may_be_valid() {
        let mut cluster = cluster();
        let nodes = [1, 2, 3].map(NodeId::from_bits);
        let known = |cluster: &Cluster| cluster.removed_nodes.keys().copied().collect::<Vec<_>>();

        cluster.record_removed_node(nodes[0], day(0));
        cluster.spec.certificate_validity = Duration::from_secs(3600);
        cluster.record_removed_node(nodes[1], day(89));
        assert_eq!(known(&cluster), nodes[..2], "the certificate may be older than the setting");
        cluster.record_removed_node(nodes[2], day(90));

        assert_eq!(known(&cluster), nodes[1..]);
    }

    #[test]
    fn removed_nodes_fit_into_an_entry_of_the_log() {
        let mut cluster = cluster();
        let count = Cluster::REMOVED_NODES_MAX as u32;
        cluster.removed_nodes = (0..count)
            .map(|at| (NodeId::from_bits(at.into()), day(100).plus(Duration::from_secs(at.into()))))
            .collect();

        cluster.record_removed_node(NodeId::from_bits(u128::MAX), day(50));

        assert_eq!(cluster.removed_nodes.len(), Cluster::REMOVED_NODES_MAX);
        assert!(!cluster.removed_nodes.contains_key(&NodeId::from_bits(0)), "the first to expire made room");
    }
}
