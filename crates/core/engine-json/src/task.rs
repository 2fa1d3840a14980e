//! Tasks, the replicas of a service.

use model::NetworkId;
use model::container_id;
use serde::{Deserialize, Serialize};

use crate::omitempty::empty;
use crate::{GenericResource, Labels, Network, NetworkAttachment, ObjectVersion, PortConfig, TaskSpec, Time};

/// A task of the cluster.
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct Task {
    #[serde(rename = "ID")]
    pub id: String,
    pub version: ObjectVersion,
    pub created_at: Time,
    pub updated_at: Time,
    /// Never set, since clients compose the name of a task themselves.
    #[serde(skip_serializing_if = "empty")]
    pub name: String,
    /// Labels of the task itself.
    pub labels: Labels,
    pub spec: TaskSpec,
    #[serde(rename = "ServiceID", skip_serializing_if = "empty")]
    pub service_id: String,
    /// The slot in its service.
    #[serde(skip_serializing_if = "empty")]
    pub slot: u32,
    /// The node, once it is scheduled.
    #[serde(rename = "NodeID", skip_serializing_if = "empty")]
    pub node_id: String,
    pub status: TaskStatus,
    #[serde(skip_serializing_if = "empty")]
    pub desired_state: String,
    #[serde(skip_serializing_if = "empty")]
    pub networks_attachments: Vec<NetworkAttachment>,
    /// The generic resources that were assigned to it.
    #[serde(skip_serializing_if = "empty")]
    pub generic_resources: Vec<GenericResource>,
    /// The iteration of its job; absent for other services.
    #[serde(skip_serializing_if = "empty")]
    pub job_iteration: Option<ObjectVersion>,
}

/// The status of a task.
#[serde_with::apply(_ => #[serde(skip_serializing_if = "empty")])]
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct TaskStatus {
    /// The time at which the state was reached.
    #[serde_with(skip_apply)]
    pub timestamp: Time,
    pub state: String,
    pub message: String,
    /// The reason why it is pending or has failed.
    pub err: String,
    /// The container, once there is one.
    pub container_status: Option<ContainerStatus>,
    /// Host-mode ports.
    #[serde_with(skip_apply)]
    pub port_status: PortStatus,
    /// The ports that a running task has to listen on before it gets traffic; an extension of Drover.
    pub awaited_ports: Vec<u16>,
    /// The cause of its end; an extension of Drover.
    pub cause: String,
}

/// The container of a task.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct ContainerStatus {
    #[serde(rename = "ContainerID")]
    pub container_id: String,
    /// The process id on its node.
    #[serde(rename = "PID")]
    pub pid: u32,
    pub exit_code: i32,
}

/// Host-mode ports of a task.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct PortStatus {
    /// The ports as allocated by the node.
    #[serde(skip_serializing_if = "empty")]
    pub ports: Vec<PortConfig>,
}

impl Task {
    /// Converts a task with its spec. `network_of` returns the networks of its addresses.
    pub fn new<'a>(
        task: &model::Task,
        spec: &model::TaskTemplate,
        network_of: &dyn Fn(NetworkId) -> Option<&'a model::Network>,
    ) -> Self {
        let attachments = task.addresses.iter().filter_map(|model::TaskAddress { network, address }| {
            let network = network_of(*network)?;
            let addresses = match network.subnet_of(*address) {
                Some(subnet) => {
                    vec![format!("{address}/{}", model::Subnet::prefix_of(*address, subnet.prefix))]
                }
                None => vec![address.to_string()],
            };
            Some(NetworkAttachment { network: Network::new(network), addresses })
        });
        let attachment_specs = spec.task.networks.iter();
        let predefined =
            attachment_specs.filter_map(|attachment| model::PredefinedNetwork::find(&attachment.target)).map(
                |network| NetworkAttachment { network: Network::predefined(network), addresses: Vec::new() },
            );
        Self {
            id: task.id.to_string(),
            version: task.meta.version.into(),
            created_at: task.meta.created_at.into(),
            updated_at: task.meta.updated_at.into(),
            name: String::new(),
            labels: Labels::new(),
            spec: TaskSpec::from(&spec.task),
            service_id: task.service.to_string(),
            slot: task.slot,
            node_id: task.node.map(|node| node.to_string()).unwrap_or_default(),
            status: TaskStatus::from_task(task),
            desired_state: task.desired_state.as_str().into(),
            networks_attachments: attachments.chain(predefined).collect(),
            generic_resources: task.generic.iter().map(GenericResource::from).collect(),
            job_iteration: None,
        }
    }

    /// Adds the iteration of the task's job.
    pub fn with_job_iteration(mut self, version: model::SpecVersion) -> Self {
        self.job_iteration = Some(ObjectVersion { index: version.job_iteration() });
        self
    }
}

impl TaskStatus {
    /// Returns the error, or the ports that a running task waits for. These are in the message, since clients show an
    /// error as a failure.
    pub fn problem(&self) -> &str {
        if self.awaited_ports.is_empty() { &self.err } else { &self.message }
    }

    fn from_task(task: &model::Task) -> Self {
        let model::TaskStatus {
            mounts: _,
            state,
            at,
            message,
            err,
            cause: _,
            check_failure: _,
            container,
            ports,
            listeners: _,
        } = &task.status;
        let container = container.map(|model::ContainerStatus { pid, exit_code }| ContainerStatus {
            container_id: container_id(task.id),
            pid,
            exit_code,
        });
        Self {
            timestamp: (*at).into(),
            state: state.as_str().into(),
            message: match task.is_awaiting_ports() {
                true => format!("waits for {}", task.awaited_ports()),
                false => message.to_string(),
            },
            err: err.to_string(),
            cause: task.end_cause().map(|cause| cause.as_str().to_owned()).unwrap_or_default(),
            awaited_ports: task.awaited_ports().iter().filter(|_| task.is_awaiting_ports()).collect(),
            container_status: container,
            port_status: PortStatus { ports: ports.iter().map(PortConfig::from).collect() },
        }
    }
}

/// Returns the host name that a bound replica keeps. It looks like the usual one, the short id of a container.
pub fn inherited_hostname(task: &model::Task) -> Option<String> {
    let id = container_id(task.inherited().hostname_id?);
    Some(format::short_id(&id).to_owned())
}
