//! Services, and the conversion of their specs.

use model::{Invalid, NetworkId};
use serde::{Deserialize, Serialize};

use crate::omitempty::{empty, nanoseconds};
use crate::{
    Endpoint, EndpointSpec, Labels, NetworkAttachmentConfig, ObjectVersion, PendingUpdate, ScheduleStatus,
    TaskSpec, Time, UpdateConfig, UpdateStatus,
};

/// A service of the cluster.
#[serde_with::skip_serializing_none]
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct Service {
    #[serde(rename = "ID")]
    pub id: String,
    /// Its version, which an update must name.
    pub version: ObjectVersion,
    pub created_at: Time,
    pub updated_at: Time,
    pub spec: ServiceSpec,
    /// The spec before the last update.
    pub previous_spec: Option<ServiceSpec>,
    /// The allocated ports and addresses.
    pub endpoint: Endpoint,
    /// The status of the last update.
    pub update_status: Option<UpdateStatus>,
    /// Present while the update to `spec` waits for dependencies. An extension.
    pub pending_update: Option<PendingUpdate>,
    /// The request check of the last update; an extension.
    pub verdict: Option<crate::RequestVerdict>,
    /// Numbers of tasks; only on request.
    pub service_status: Option<ServiceStatus>,
    /// The status of a job. Clients recognize jobs by this field.
    pub job_status: Option<JobStatus>,
    /// The status of a scheduled job; an extension.
    pub schedule_status: Option<ScheduleStatus>,
}

/// Numbers of a service's tasks.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct ServiceStatus {
    /// Tasks that are running, whatever their desired state.
    pub running_tasks: u64,
    /// Tasks that should be running.
    pub desired_tasks: u64,
    /// Tasks of a job that completed.
    pub completed_tasks: u64,
}

/// The status of a job.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct JobStatus {
    /// The current iteration of the job.
    pub job_iteration: ObjectVersion,
    /// The start of the current iteration.
    pub last_execution: Time,
}

/// The spec of a service.
#[serde_with::skip_serializing_none]
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct ServiceSpec {
    /// Unique in the cluster.
    #[serde(skip_serializing_if = "empty")]
    pub name: String,
    /// Labels of the service itself.
    pub labels: Labels,
    /// The spec of its tasks.
    pub task_template: TaskSpec,
    /// The number of tasks, and whether they run to completion.
    pub mode: Mode,
    /// The configuration of rolling updates.
    pub update_config: Option<UpdateConfig>,
    /// The configuration of rollbacks.
    pub rollback_config: Option<UpdateConfig>,
    /// The legacy field for the networks of tasks, which is read but never written.
    #[serde(skip_serializing)]
    pub networks: Vec<NetworkAttachmentConfig>,
    /// Published ports and endpoint mode.
    pub endpoint_spec: Option<EndpointSpec>,
}

/// The mode of a service; exactly one field is set.
#[serde_with::skip_serializing_none]
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct Mode {
    /// A number of tasks that run forever.
    pub replicated: Option<Replicated>,
    /// One task on every eligible node.
    pub global: Option<EmptyObject>,
    /// A number of tasks that run to completion.
    pub replicated_job: Option<ReplicatedJob>,
    /// One task to completion on every eligible node.
    pub global_job: Option<EmptyObject>,
}

/// An empty JSON object.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct EmptyObject {}

/// The mode with a number of tasks that run forever.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct Replicated {
    /// The number of tasks; absent means one.
    #[serde(skip_serializing_if = "empty")]
    pub replicas: Option<u64>,
}

/// The mode with a number of tasks that run to completion.
#[serde_with::skip_serializing_none]
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct ReplicatedJob {
    /// The number of concurrent tasks; absent means one.
    pub max_concurrent: Option<u64>,
    /// The number of tasks that must complete; absent means the number of concurrent tasks.
    pub total_completions: Option<u64>,
}

/// The response to a request to create a service.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct ServiceCreated {
    #[serde(rename = "ID", skip_serializing_if = "empty")]
    pub id: String,
    /// Messages for the user.
    pub warnings: Option<Vec<String>>,
}

/// The response to a request to update a service.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct ServiceUpdated {
    /// Messages for the user.
    pub warnings: Option<Vec<String>>,
}

impl Service {
    /// Converts a service. `prefix_of` returns the prefix length of an address on a network.
    pub fn new(
        service: &model::Service,
        prefix_of: &dyn Fn(NetworkId, std::net::Ipv4Addr) -> Option<u8>,
    ) -> Self {
        Self {
            id: service.id.to_string(),
            version: service.meta.version.into(),
            created_at: service.meta.created_at.into(),
            updated_at: service.meta.updated_at.into(),
            spec: ServiceSpec::from(service.requested_spec()),
            previous_spec: service.previous_spec().map(|(spec, _)| ServiceSpec::from(&*spec)),
            endpoint: Endpoint::new(&service.endpoint, prefix_of),
            update_status: service.reported_update_status().as_ref().map(UpdateStatus::from),
            verdict: crate::RequestVerdict::of_service(service),
            pending_update: service.pending_update().map(PendingUpdate::from),
            service_status: None,
            job_status: None,
            schedule_status: ScheduleStatus::of(service),
        }
    }

    /// Adds the status of a job. Its current iteration started when its spec was written.
    pub fn with_job_status(mut self, spec: &model::TaskTemplate) -> Self {
        self.job_status = Some(JobStatus {
            job_iteration: ObjectVersion { index: spec.id.version.job_iteration() },
            last_execution: spec.meta.created_at.into(),
        });
        self
    }
}

impl TryFrom<ServiceSpec> for model::ServiceSpec {
    type Error = Invalid;

    fn try_from(spec: ServiceSpec) -> Result<Self, Invalid> {
        let ServiceSpec {
            name,
            labels,
            mut task_template,
            mode,
            update_config,
            rollback_config,
            networks,
            endpoint_spec,
        } = spec;
        if task_template.networks.is_empty() {
            task_template.networks = networks;
        }
        Ok(Self {
            name,
            labels: labels.into(),
            mode: mode.try_into()?,
            task: task_template.try_into()?,
            update: update_config.map(model::UpdateConfig::try_from).transpose()?,
            rollback: rollback_config.map(model::UpdateConfig::try_from).transpose()?,
            endpoint: endpoint_spec.unwrap_or_default().try_into()?,
        }
        .with_host_ips())
    }
}

impl From<&model::ServiceSpec> for ServiceSpec {
    fn from(spec: &model::ServiceSpec) -> Self {
        let model::ServiceSpec { name, labels, mode, task, update, rollback, endpoint } = spec;
        let mut task_template = TaskSpec::from(task);
        task_template.runtime = "container".into();
        Self {
            name: name.clone(),
            labels: labels.to_map(),
            task_template,
            mode: mode.into(),
            update_config: update.as_ref().map(UpdateConfig::from),
            rollback_config: rollback.as_ref().map(UpdateConfig::from),
            networks: Vec::new(),
            endpoint_spec: Some(endpoint.into()),
        }
    }
}

impl TryFrom<Mode> for model::Mode {
    type Error = Invalid;

    fn try_from(mode: Mode) -> Result<Self, Invalid> {
        match mode {
            Mode { replicated, global: None, replicated_job: None, global_job: None } => {
                Ok(Self::Replicated { replicas: replicated.and_then(|mode| mode.replicas).unwrap_or(1) })
            }
            Mode {
                replicated: None,
                global: Some(EmptyObject {}),
                replicated_job: None,
                global_job: None,
            } => Ok(Self::Global),
            Mode { replicated: None, global: None, replicated_job: Some(job), global_job: None } => {
                let max_concurrent = job.max_concurrent.unwrap_or(1);
                let total_completions = job.total_completions.unwrap_or(max_concurrent);
                Ok(Self::ReplicatedJob { max_concurrent, total_completions })
            }
            Mode {
                replicated: None,
                global: None,
                replicated_job: None,
                global_job: Some(EmptyObject {}),
            } => Ok(Self::GlobalJob),
            Mode { replicated: _, global: _, replicated_job: _, global_job: _ } => {
                Err(Invalid::because("must specify only one service mode"))
            }
        }
    }
}

impl From<&model::Mode> for Mode {
    fn from(mode: &model::Mode) -> Self {
        match *mode {
            model::Mode::Replicated { replicas } => {
                Self { replicated: Some(Replicated { replicas: Some(replicas) }), ..Self::default() }
            }
            model::Mode::Global => Self { global: Some(EmptyObject {}), ..Self::default() },
            model::Mode::ReplicatedJob { max_concurrent, total_completions } => Self {
                replicated_job: Some(ReplicatedJob {
                    max_concurrent: Some(max_concurrent),
                    total_completions: Some(total_completions),
                }),
                ..Self::default()
            },
            model::Mode::GlobalJob => Self { global_job: Some(EmptyObject {}), ..Self::default() },
        }
    }
}

impl ServiceSpec {
    /// Returns the bounds of an autoscaled service.
    pub fn autoscale_bounds(&self) -> Option<model::ReplicaBounds> {
        model::ServiceLabels::from(self.labels.clone()).extensions().autoscale.bounds
    }

    /// Returns the spec as the API returns it after an update.
    pub fn normalized(self) -> Result<Self, Invalid> {
        model::ServiceSpec::try_from(self).map(|spec| Self::from(&spec))
    }

    /// Like [`Self::normalized`], for an update of `current`, which managers may have converted to a scheduled job.
    pub fn normalized_for(self, current: &Self) -> Result<Self, Invalid> {
        let mut spec = model::ServiceSpec::try_from(self)?;
        if model::ServiceLabels::from(current.labels.clone()).extensions().schedule.is_from_cronjob {
            spec.convert_cronjob()?;
        }
        Ok(Self::from(&spec))
    }

    /// Sets the defaults of absent fields, for `insertDefaults=true`. Those of updates depend on the cluster.
    pub fn insert_defaults(&mut self) {
        let is_job = self.mode.replicated_job.is_some() || self.mode.global_job.is_some();
        if let Some(container) = &mut self.task_template.container_spec {
            container.stop_grace_period.get_or_insert(nanoseconds(model::ContainerSpec::STOP_GRACE_DEFAULT));
            container.dns_config.get_or_insert_default();
            if container.isolation.is_empty() {
                container.isolation = "default".into();
            }
        }
        self.task_template.resources.get_or_insert_default();
        self.task_template.placement.get_or_insert_default();
        let restart = self.task_template.restart_policy.get_or_insert_default();
        if restart.condition.is_empty() {
            restart.condition = if is_job { "on-failure" } else { "any" }.into();
        }
        restart.delay.get_or_insert(nanoseconds(model::RestartPolicy::DELAY_DEFAULT));
        restart.max_attempts.get_or_insert(0);
        let endpoint = self.endpoint_spec.get_or_insert_default();
        if endpoint.mode.is_empty() {
            endpoint.mode = "vip".into();
        }
    }
}

#[cfg(test)]
mod tests;
