//! Services: task template, number of replicas and endpoint.

use crate::extension::{dependency, fencing, host_ip, job_schedule, port};
use crate::{
    ContainerSpec, Endpoint, EndpointSpec, Invalid, Labels, LogDriver, Meta, MiddlewareBindings, Mount,
    MountKind, Placement, PredefinedNetwork, Rebalance, Reservations, Resources, RestartPolicy,
    ScalingDecision, ScheduleStatus, ServiceId, ServiceLabels, ServiceRevisions, SpecVersion, TaskTemplateId,
    Tuning, UpdateConfig, UpdateStatus, Version, check_name,
};

/// A service of the cluster: its revisions and its tuning, and what the managers have derived from them.
///
/// `revision` is the module of `orchestrator` whose function `transition` changes an existing service for all callers.
#[derive(Debug, Clone, PartialEq)]
pub struct Service {
    /// Written by: `control`.
    pub id: ServiceId,
    pub meta: Meta,
    /// The user who created the service; empty if unknown. Written by: `revision`.
    pub created_by: String,
    /// Written by: `revision`.
    pub revisions: ServiceRevisions,
    /// Written by: `revision`.
    pub tuning: Tuning,
    /// The spec in effect: that of the active revision, with the tuning. Written by: `revision`.
    pub spec: ServiceSpec,
    /// The version of this object that was current when `spec` was written: whoever has read a later version has read
    /// this spec. Written by: `revision`.
    pub spec_based_on: Version,
    /// The version of the task template in `spec`. Written by: `revision`.
    pub spec_version: SpecVersion,
    /// The highest spec version ever assigned. Written by: `revision`.
    pub spec_version_max: SpecVersion,
    /// The progress of the rollout of the active revision. Written by: `revision`.
    pub update_status: Option<UpdateStatus>,
    /// The decisions of the autoscaler since a user has set the number of replicas, newest first. Written by: `revision`.
    pub scaling_decisions: Vec<ScalingDecision>,
    /// The allocated ports and virtual IPs. Written by: `allocator`.
    pub endpoint: Endpoint,
    /// The verdicts on the requests of its updates.
    pub request_check: crate::RequestCheck,
    /// The latest rebalancing. Written by: `orchestrator`; started also by `control`.
    pub rebalance: Option<Box<Rebalance>>,
    /// The runs of a scheduled job. Written by: `orchestrator`; manual runs are queued by `control`.
    pub schedule_status: Option<Box<ScheduleStatus>>,
    /// Not part of the spec, so that a rollback keeps them. Written by: `route-resolution`.
    pub middleware_bindings: MiddlewareBindings,
    /// The risks of past changes that were not accepted. Written by: `control`; `orchestrator` adds a skipped migration.
    pub recorded_risks: Vec<crate::RecordedRisk>,
}

impl Service {
    /// Returns the images that the service runs, or may run after a pending update or a rollback.
    pub fn images(&self) -> impl Iterator<Item = &str> {
        self.stored_specs().flat_map(|spec| spec.task.images())
    }

    /// Returns `true` while an update or a rollback replaces tasks.
    pub fn has_update_in_progress(&self) -> bool {
        self.update_status.as_ref().is_some_and(|status| status.state.is_in_progress())
    }

    /// Returns the key of the current task template.
    pub fn template_id(&self) -> TaskTemplateId {
        TaskTemplateId { service: self.id, version: self.spec_version }
    }
}

/// The specification of a service.
#[derive(Debug, Clone, PartialEq)]
pub struct ServiceSpec {
    /// Unique in the cluster.
    pub name: String,
    /// Labels of the service, not of its containers.
    pub labels: ServiceLabels,
    pub mode: Mode,
    /// The task template.
    pub task: TaskSpec,
    /// The configuration of rolling updates; see [`Self::update_policy`].
    pub update: Option<UpdateConfig>,
    /// The configuration of rollbacks; see [`Self::rollback_policy`].
    pub rollback: Option<UpdateConfig>,
    pub endpoint: EndpointSpec,
}

impl ServiceSpec {
    /// Validates everything that does not depend on the state of the cluster.
    pub fn validate(&self) -> Result<(), Invalid> {
        check_name(&self.name)?;
        self.task.validate()?;
        if self.mode.is_job() && self.update.is_some() {
            return Err(Invalid::because(
                "Jobs may not have an update config: rolling updates are not allowed for jobs",
            ));
        }
        for config in [&self.update, &self.rollback].into_iter().flatten() {
            config.validate()?;
        }
        self.endpoint.validate()?;
        self.labels.validate()?;
        host_ip::validate(self)?;
        port::validate(&self.labels.extensions().ports, &self.endpoint)?;
        self.parse_routes().map_err(|error| Invalid::because(error.to_string()))?;
        fencing::validate(self)?;
        crate::anonymous_volume::validate(self)?;
        crate::extension::backup::validate(self)?;
        job_schedule::validate(self)?;
        dependency::validate(&self.name, &self.labels.extensions().dependencies)?;
        self.validate_networks()
    }

    /// Returns the image without its tag and digest.
    pub fn image_repository(&self) -> &str {
        let name = self.task.container.image.split('@').next().unwrap_or_default();
        name.rsplit_once(':').filter(|(_, tag)| !tag.contains('/')).map_or(name, |(name, _)| name)
    }

    fn validate_networks(&self) -> Result<(), Invalid> {
        let attachments = &self.task.networks;
        for (at, attachment) in attachments.iter().enumerate() {
            if attachments[..at].iter().any(|other| other.target == attachment.target) {
                return Err(Invalid::because(format!("network {} is named twice", attachment.target)));
            }
            if let Some(alias) = attachment.aliases.iter().find(|alias| !is_host_name(alias)) {
                return Err(Invalid::because(format!(
                    "invalid alias {alias:?} on network {}: use letters, digits, '-', '_' and '.', at most 63 between dots",
                    attachment.target
                )));
            }
        }
        let is_host = |attachment: &NetworkAttachment| {
            PredefinedNetwork::find(&attachment.target) == Some(PredefinedNetwork::Host)
        };
        if !attachments.iter().any(is_host) {
            return Ok(());
        }
        if attachments.len() > 1 {
            return Err(Invalid::because("a service on the host network cannot be on others beside it"));
        }
        if self.endpoint.route_format.is_some() {
            return Err(Invalid::because("a service on the host network cannot have routes"));
        }
        if self.endpoint.ingress_ports().next().is_some() {
            return Err(Invalid::because(
                "a service on the host network has the node's own ports: publish them with mode=host, or not at all",
            ));
        }
        Ok(())
    }
}

/// Returns `true` if a name can be queried in DNS.
pub fn is_host_name(name: &str) -> bool {
    let is_label = |label: &str| {
        (1..=63).contains(&label.len())
            && label.bytes().all(|byte| byte.is_ascii_alphanumeric() || matches!(byte, b'-' | b'_'))
    };
    name.len() <= 253 && name.split('.').all(is_label)
}

/// The number and lifetime of a service's tasks.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Mode {
    /// A fixed number of long-running tasks.
    Replicated { replicas: u64 },
    /// One long-running task on every eligible node.
    Global,
    /// A fixed number of tasks that run to completion.
    ReplicatedJob {
        /// The maximum number of concurrent tasks.
        max_concurrent: u64,
        /// The number of tasks that must complete.
        total_completions: u64,
    },
    /// One task that runs to completion on every eligible node.
    GlobalJob,
}

impl Mode {
    /// Returns `true` if the tasks run to completion.
    pub fn is_job(&self) -> bool {
        match self {
            Self::ReplicatedJob { .. } | Self::GlobalJob => true,
            Self::Replicated { .. } | Self::Global => false,
        }
    }

    /// Returns `true` if each task has a slot number, rather than a node.
    pub fn has_slots(&self) -> bool {
        match self {
            Self::Replicated { .. } | Self::ReplicatedJob { .. } => true,
            Self::Global | Self::GlobalJob => false,
        }
    }
}

/// The task template of a service.
#[derive(Debug, Clone, PartialEq)]
pub struct TaskSpec {
    pub container: ContainerSpec,
    pub resources: Option<Resources>,
    /// Absent means always, after 5 s.
    pub restart: Option<RestartPolicy>,
    pub placement: Option<Placement>,
    /// The attached networks, without the ingress network.
    pub networks: Vec<NetworkAttachment>,
    /// Absent means the node's default.
    pub log_driver: Option<LogDriver>,
    /// A counter whose increase replaces every task.
    pub force_update: u64,
}

impl TaskSpec {
    /// Returns the images that a task needs: those of its mounts and project volumes, and that of its container.
    pub fn images(&self) -> impl Iterator<Item = &str> {
        let mounts =
            self.container.mounts.iter().filter(|mount| matches!(mount.kind, MountKind::Image { .. }));
        let archives = self.container.mounts.iter().filter_map(Mount::initial_archive);
        mounts.map(|mount| mount.source.as_str()).chain(archives).chain([self.container.image.as_str()])
    }

    /// Returns the resources to reserve for each task, if any.
    pub fn reservations(&self) -> Option<&Reservations> {
        self.resources.as_ref()?.reservations.as_ref().filter(|reservations| !reservations.is_empty())
    }

    fn validate(&self) -> Result<(), Invalid> {
        self.container.validate()?;
        if let Some(resources) = &self.resources {
            resources.validate()?;
        }
        if let Some(placement) = &self.placement {
            placement.validate()?;
        }
        Ok(())
    }
}

/// The attachment of a service's tasks to a network.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NetworkAttachment {
    /// The id of the network as text; in a user's spec it may be the name.
    pub target: String,
    /// Further DNS names of the service on the network.
    pub aliases: Vec<String>,
    /// Options of the driver.
    pub driver_opts: Labels,
}
