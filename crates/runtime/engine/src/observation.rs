//! The facts about containers that a node needs in order to observe their faults.

use std::net::Ipv4Addr;
use std::ops::RangeInclusive;
use std::path::{Path, PathBuf};

use container::MountKind;
use container_config::mounts::MountSource;

use crate::lifecycle::LifecycleState;
use crate::{ContainerId, Engine, Error};

/// A volume or bind mount to which a container can write.
#[derive(Debug, Clone)]
pub struct WritableMount {
    pub target: String,
    /// Absent for a bind mount.
    pub volume: Option<String>,
    pub host_path: PathBuf,
}

/// A standalone container that its policy has restarted, and that is not stopped.
#[derive(Debug, Clone)]
pub struct RestartedContainer {
    pub id: ContainerId,
    pub name: String,
    pub restarts: u32,
    /// The status of its last exit.
    pub exit_code: i32,
    pub is_running: bool,
}

impl Engine {
    /// Returns the writable mounts of a container, without accessing them.
    pub fn writable_mounts(&self, id: &str) -> Result<Vec<WritableMount>, Error> {
        let entry = self.table().find(id)?;
        let spec = self.containers().spec(id)?;
        let mounts = entry.record().mounts.clone();
        let writable = mounts.into_iter().filter(|mount| !mount.read_only).filter_map(|mount| {
            let volume = match mount.source {
                MountSource::Volume { name, .. } => Some(name),
                MountSource::Bind { .. } => None,
                MountSource::Image { .. } | MountSource::Tmpfs { .. } => return None,
            };
            let resolved = spec.mounts.iter().find(|it| it.target == Path::new(&mount.target))?;
            let MountKind::Bind { source, .. } = &resolved.kind else { return None };
            Some(WritableMount { target: mount.target, volume, host_path: source.clone() })
        });
        Ok(writable.collect())
    }

    /// Returns the addresses of the subnets to which a task is attached.
    pub fn task_subnets(&self, id: &str) -> Result<Vec<RangeInclusive<Ipv4Addr>>, Error> {
        let entry = self.table().find(id)?;
        let record = entry.record();
        let subnets = record.networking.endpoints_config.values().filter_map(|endpoint| {
            let address = endpoint.ip_address.parse::<Ipv4Addr>().ok()?.to_bits();
            let hosts = u32::MAX.checked_shr(endpoint.ip_prefix_len.into())?;
            Some(Ipv4Addr::from_bits(address & !hosts)..=Ipv4Addr::from_bits(address | hosts))
        });
        Ok(subnets.collect())
    }

    /// Returns the containers that their policy has restarted since a user started them.
    pub fn restarted_containers(&self) -> Vec<RestartedContainer> {
        let entries = self.table().all();
        let restarted = entries.iter().filter_map(|entry| {
            let lifecycle = entry.lifecycle();
            let record = entry.record();
            (record.restart_count > 0 && lifecycle.state.is_alive()).then(|| RestartedContainer {
                id: record.id.clone(),
                name: record.name.clone(),
                restarts: record.restart_count,
                exit_code: lifecycle.exit_code,
                is_running: lifecycle.state == LifecycleState::Running,
            })
        });
        restarted.collect()
    }
}
