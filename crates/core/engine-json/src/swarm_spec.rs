//! Configuration of the cluster.

use std::time::Duration;

use model::{ClusterSpec, Invalid, LabelUpdate, RaftSpec, RootCa};
use serde::{Deserialize, Serialize};

use crate::omitempty::{duration, empty, nanoseconds};
use crate::{Driver, Labels};

/// The configuration of the cluster; durations are in nanoseconds.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct SwarmSpec {
    /// Always `default`.
    #[serde(skip_serializing_if = "empty")]
    pub name: String,
    pub labels: Labels,
    pub orchestration: OrchestrationConfig,
    pub raft: RaftConfig,
    pub dispatcher: DispatcherConfig,
    #[serde(rename = "CAConfig")]
    pub ca_config: CaConfig,
    /// Defaults for tasks.
    pub task_defaults: TaskDefaults,
    pub encryption_config: EncryptionConfig,
}

/// The retention of former tasks.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct OrchestrationConfig {
    /// Number of former tasks that are kept per slot; a negative number keeps all.
    #[serde(skip_serializing_if = "empty")]
    pub task_history_retention_limit: Option<i64>,
}

/// The configuration of the Raft log.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct RaftConfig {
    /// Number of entries between two snapshots.
    #[serde(skip_serializing_if = "empty")]
    pub snapshot_interval: u64,
    /// Number of snapshots that are kept beside the latest.
    #[serde(skip_serializing_if = "empty")]
    pub keep_old_snapshots: Option<u64>,
    /// Number of entries that are kept for slow followers.
    #[serde(skip_serializing_if = "empty")]
    pub log_entries_for_slow_followers: u64,
    /// Ticks without a leader until an election starts.
    pub election_tick: u32,
    /// Ticks between two heartbeats of the leader.
    pub heartbeat_tick: u32,
}

/// The configuration of the agents' heartbeats.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct DispatcherConfig {
    /// Interval between two heartbeats of an agent.
    #[serde(skip_serializing_if = "empty")]
    pub heartbeat_period: i64,
}

/// The configuration of certificates.
#[serde_with::apply(_ => #[serde(skip_serializing_if = "empty")])]
#[derive(Clone, PartialEq, Eq, Default, Serialize, Deserialize, derive_more::Debug)]
#[serde(rename_all = "PascalCase", default)]
#[debug("CaConfig {{ node_cert_expiry: {node_cert_expiry:?}, force_rotate: {force_rotate:?}, .. }}")]
pub struct CaConfig {
    /// The validity of node certificates.
    pub node_cert_expiry: i64,
    /// External certificate authorities.
    #[serde(rename = "ExternalCAs")]
    pub external_cas: Vec<ExternalCa>,
    /// A new root certificate; never returned.
    #[serde(rename = "SigningCACert")]
    pub signing_ca_cert: String,
    /// The key of the new root certificate; never returned.
    #[serde(rename = "SigningCAKey")]
    pub signing_ca_key: String,
    /// A counter, whose increase rotates the root certificate.
    pub force_rotate: u64,
}

/// An external certificate authority.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct ExternalCa {
    /// Always `cfssl`.
    pub protocol: String,
    #[serde(rename = "URL")]
    pub url: String,
    #[serde(skip_serializing_if = "empty")]
    pub options: Labels,
    #[serde(rename = "CACert")]
    pub ca_cert: String,
}

/// Defaults for tasks.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct TaskDefaults {
    #[serde(skip_serializing_if = "empty")]
    pub log_driver: Option<Driver>,
}

/// The encryption of the managers' state.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct EncryptionConfig {
    /// Managers need the unlock key after a restart. An update without it keeps the setting.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub auto_lock_managers: Option<bool>,
}

impl CaConfig {
    /// Takes the new root certificate out of the configuration, if there is one with its key.
    pub fn take_root(&mut self) -> Result<Option<RootCa>, Invalid> {
        let (certificate, key) =
            (std::mem::take(&mut self.signing_ca_cert), std::mem::take(&mut self.signing_ca_key));
        match (certificate.trim(), key.trim()) {
            ("", "") => Ok(None),
            ("", _) | (_, "") => Err(Invalid::because(
                "a signing CA certificate and its key must be given together: certificates are signed by the managers",
            )),
            (certificate, key) => {
                Ok(Some(RootCa { certificate_pem: certificate.into(), key_pem: key.into() }))
            }
        }
    }
}

impl SwarmSpec {
    /// Returns `true` if managers need the unlock key after a restart.
    pub fn has_autolock(&self) -> bool {
        self.encryption_config.auto_lock_managers == Some(true)
    }

    /// Returns `base` with the values that are set here; zero means "not set".
    pub fn apply_to(self, base: ClusterSpec) -> Result<ClusterSpec, Invalid> {
        let Self {
            name,
            labels,
            orchestration,
            raft,
            dispatcher,
            ca_config,
            task_defaults,
            encryption_config,
        } = self;
        let CaConfig { node_cert_expiry, external_cas, signing_ca_cert, signing_ca_key, force_rotate } =
            ca_config;
        if let Some(external) = external_cas.first() {
            return Err(Invalid::because(format!(
                "external CA {} cannot be used: certificates are signed by the managers only",
                external.url
            )));
        }
        if !signing_ca_cert.is_empty() || !signing_ca_key.is_empty() {
            return Err(Invalid::because(
                "a signing CA certificate cannot be given here: a cluster makes its own root, which `swarm ca --rotate` replaces",
            ));
        }
        Ok(ClusterSpec {
            name: if name.is_empty() { base.name } else { name },
            labels: LabelUpdate::Partial(labels).apply(&base.labels).into(),
            task_history_limit: orchestration.task_history_retention_limit.unwrap_or(base.task_history_limit),
            raft: raft.apply_to(base.raft),
            heartbeat_period: unless_zero(
                duration(dispatcher.heartbeat_period, "heartbeat period")?,
                base.heartbeat_period,
            ),
            certificate_validity: unless_zero(
                duration(node_cert_expiry, "certificate expiry time")?,
                base.certificate_validity,
            ),
            autolock: encryption_config.auto_lock_managers.unwrap_or(base.autolock),
            ca_force_rotate: if force_rotate == 0 { base.ca_force_rotate } else { force_rotate },
            log_driver: task_defaults.log_driver.map(model::LogDriver::from).or(base.log_driver),
        })
    }
}

fn unless_zero(value: Duration, base: Duration) -> Duration {
    if value.is_zero() { base } else { value }
}

impl RaftConfig {
    fn apply_to(self, base: RaftSpec) -> RaftSpec {
        fn unless_zero<T: Default + PartialEq>(value: T, base: T) -> T {
            if empty(&value) { base } else { value }
        }
        RaftSpec {
            snapshot_interval: unless_zero(self.snapshot_interval, base.snapshot_interval),
            keep_old_snapshots: self.keep_old_snapshots.unwrap_or(base.keep_old_snapshots),
            entries_for_slow_followers: unless_zero(
                self.log_entries_for_slow_followers,
                base.entries_for_slow_followers,
            ),
            election_tick: unless_zero(self.election_tick, base.election_tick),
            heartbeat_tick: unless_zero(self.heartbeat_tick, base.heartbeat_tick),
        }
    }
}

impl From<&ClusterSpec> for SwarmSpec {
    fn from(spec: &ClusterSpec) -> Self {
        let ClusterSpec {
            name,
            labels,
            task_history_limit,
            raft,
            heartbeat_period,
            certificate_validity,
            autolock,
            ca_force_rotate,
            log_driver,
        } = spec;
        Self {
            name: name.clone(),
            labels: labels.to_map(),
            orchestration: OrchestrationConfig { task_history_retention_limit: Some(*task_history_limit) },
            raft: RaftConfig::from(raft),
            dispatcher: DispatcherConfig { heartbeat_period: nanoseconds(*heartbeat_period) },
            ca_config: CaConfig {
                node_cert_expiry: nanoseconds(*certificate_validity),
                force_rotate: *ca_force_rotate,
                ..CaConfig::default()
            },
            task_defaults: TaskDefaults { log_driver: log_driver.as_ref().map(Driver::from) },
            encryption_config: EncryptionConfig { auto_lock_managers: Some(*autolock) },
        }
    }
}

impl From<&RaftSpec> for RaftConfig {
    fn from(raft: &RaftSpec) -> Self {
        let RaftSpec {
            snapshot_interval,
            keep_old_snapshots,
            entries_for_slow_followers,
            election_tick,
            heartbeat_tick,
        } = raft;
        Self {
            snapshot_interval: *snapshot_interval,
            keep_old_snapshots: Some(*keep_old_snapshots),
            log_entries_for_slow_followers: *entries_for_slow_followers,
            election_tick: *election_tick,
            heartbeat_tick: *heartbeat_tick,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn omitted_settings_are_unchanged() {
        let swarm_spec = SwarmSpec {
            orchestration: OrchestrationConfig { task_history_retention_limit: Some(-1) },
            ca_config: CaConfig { node_cert_expiry: 7_200_000_000_000, ..CaConfig::default() },
            ..SwarmSpec::default()
        };

        let spec = swarm_spec.apply_to(ClusterSpec::default()).unwrap();

        assert_eq!(spec.task_history_limit, -1);
        assert_eq!(spec.certificate_validity, Duration::from_secs(7200));
        assert_eq!(spec.raft, RaftSpec::default());
        assert_eq!(SwarmSpec::from(&spec).apply_to(ClusterSpec::default()), Ok(spec));
    }

    #[test]
    fn unsupported_settings_are_refused() {
        for spec in [
            SwarmSpec { dispatcher: DispatcherConfig { heartbeat_period: -1 }, ..SwarmSpec::default() },
            SwarmSpec {
                ca_config: CaConfig { external_cas: vec![ExternalCa::default()], ..CaConfig::default() },
                ..SwarmSpec::default()
            },
            SwarmSpec {
                ca_config: CaConfig { signing_ca_key: "x".into(), ..CaConfig::default() },
                ..SwarmSpec::default()
            },
        ] {
            assert!(spec.apply_to(ClusterSpec::default()).is_err());
        }
    }
}
