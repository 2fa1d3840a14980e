//! Versioned task templates.
//!
//! Templates are objects of their own, to which tasks refer: 10,000 replicas do not contain 10,000 copies, and an
//! update writes one object.

use crate::{EndpointSpec, Meta, Mount, MountKind, ServiceId, TaskSpec, TemplateLabels};

/// The version of a service's task template, counted from 1.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
pub struct SpecVersion(pub u32);

impl SpecVersion {
    /// Returns the iteration of a job, from 0. Every update of a job runs it again with a new version.
    pub fn job_iteration(self) -> u64 {
        self.0.saturating_sub(1).into()
    }
}

/// The key of a [`TaskTemplate`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct TaskTemplateId {
    pub service: ServiceId,
    pub version: SpecVersion,
}

/// A version of a service's task template. It exists as long as a task refers to it, even if the service was removed,
/// and everything that its tasks are created from is immutable.
#[derive(Debug, Clone, PartialEq)]
pub struct TaskTemplate {
    /// Written by: `control`.
    pub id: TaskTemplateId,
    pub meta: Meta,
    /// The name of the service at that time. Written by: `control`.
    pub service_name: String,
    /// The labels of the service at that time. Written by: `control`; `orchestrator` keeps those current that apply to
    /// running tasks, and adds that of a slot volume.
    pub service_labels: TemplateLabels,
    /// Written by: `control`.
    pub task: TaskSpec,
    /// Written by: `control`.
    pub endpoint: EndpointSpec,
    /// The registry credentials for the image. Written by: `control`, which may renew them for future tasks.
    pub registry_auth: Option<RegistryAuth>,
    /// The logins of the cluster that the tasks may use. Empty in the store: `dispatcher` adds them to assignments.
    pub registry_logins: Vec<crate::RegistryLogin>,
    /// The networks of the tasks that are not overlays. Empty in the store: `dispatcher` adds them to assignments.
    pub node_networks: Vec<crate::Network>,
    /// Set in the template of a one-off task. Written by: `control`, which also creates that task.
    pub one_off: Option<crate::OneOff>,
    /// Set unless the writable mounts of the service are from Swarm, or from a cluster of format 6 that did not protect
    /// volumes. Two services without this may have shared an exclusive directory before, and keep starting. Set by `control`; cleared by `orchestrator`.
    pub excludes_other_servers: bool,
}

impl TaskTemplate {
    /// Returns `true` if two tasks of a slot may run at once: they write to no volume or bind mount, and have no fencing.
    pub fn is_stateless(&self) -> bool {
        let has_data = |mount: &Mount| {
            mount.is_persistent_writable_volume()
                || matches!(mount.kind, MountKind::Bind(_)) && !mount.read_only
        };
        crate::fencing_delay(self).is_none() && !self.mounts().any(has_data)
    }
}

/// Registry credentials, encoded as clients send them. They are never printed, and no node writes them to disk
/// outside of the log.
#[derive(Clone, PartialEq, Eq, derive_more::Debug)]
#[debug("RegistryAuth")]
pub struct RegistryAuth(pub String);
