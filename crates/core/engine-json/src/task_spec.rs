//! The specs of tasks.

use model::{Invalid, RestartCondition};
use serde::{Deserialize, Serialize};

use crate::omitempty::{duration, empty, nanoseconds};
use crate::{ContainerSpec, Driver, NetworkAttachmentConfig, Platform, Resources};

/// The spec of a service's tasks.
#[serde_with::apply(_ => #[serde(skip_serializing_if = "empty")])]
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct TaskSpec {
    pub container_spec: Option<ContainerSpec>,
    pub resources: Option<Resources>,
    /// The policy for replacing exited tasks.
    pub restart_policy: Option<RestartPolicy>,
    pub placement: Option<Placement>,
    pub networks: Vec<NetworkAttachmentConfig>,
    pub log_driver: Option<Driver>,
    /// A counter, whose increase replaces all tasks.
    #[serde_with(skip_apply)]
    pub force_update: u64,
    /// `container` in services; empty in tasks.
    pub runtime: String,
}

/// The restart policy of tasks; durations are in nanoseconds.
#[serde_with::apply(_ => #[serde(skip_serializing_if = "empty")])]
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct RestartPolicy {
    /// `none`, `on-failure` or `any`; empty means `any`.
    pub condition: String,
    /// The delay before a replacement starts.
    pub delay: Option<i64>,
    /// The maximum of replacements within the window.
    pub max_attempts: Option<u64>,
    /// The time over which replacements are counted.
    pub window: Option<i64>,
}

/// The placement of tasks on nodes.
#[serde_with::apply(_ => #[serde(skip_serializing_if = "empty")])]
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct Placement {
    /// Expressions that a node must match.
    pub constraints: Vec<String>,
    pub preferences: Vec<Preference>,
    /// The maximum of tasks per node.
    pub max_replicas: u64,
    /// The supported platforms; a node must have one of them.
    pub platforms: Vec<Platform>,
}

/// A placement preference.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct Preference {
    /// The only kind of preference.
    pub spread: Option<SpreadOver>,
}

/// A label by whose values tasks are spread.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct SpreadOver {
    /// Such as `node.labels.rack`.
    pub spread_descriptor: String,
}

impl TryFrom<TaskSpec> for model::TaskSpec {
    type Error = Invalid;

    fn try_from(spec: TaskSpec) -> Result<Self, Invalid> {
        let TaskSpec {
            container_spec,
            resources,
            restart_policy,
            placement,
            networks,
            log_driver,
            force_update,
            runtime,
        } = spec;
        if !matches!(runtime.as_str(), "" | "container") {
            return Err(Invalid::because(format!(
                "unsupported runtime: {runtime:?}, only \"container\" exists"
            )));
        }
        let Some(container) = container_spec else {
            return Err(Invalid::because(
                "mismatched Runtime and *Spec fields: a ContainerSpec must be given",
            ));
        };
        Ok(Self {
            container: container.try_into()?,
            resources: resources.map(model::Resources::try_from).transpose()?,
            restart: restart_policy.map(model::RestartPolicy::try_from).transpose()?,
            placement: placement.map(model::Placement::from),
            networks: networks.into_iter().map(model::NetworkAttachment::from).collect(),
            log_driver: log_driver.map(model::LogDriver::from),
            force_update,
        })
    }
}

impl From<&model::TaskSpec> for TaskSpec {
    fn from(spec: &model::TaskSpec) -> Self {
        let model::TaskSpec { container, resources, restart, placement, networks, log_driver, force_update } =
            spec;
        Self {
            container_spec: Some(container.into()),
            resources: resources.as_ref().map(Resources::from),
            restart_policy: restart.as_ref().map(RestartPolicy::from),
            placement: placement.as_ref().map(Placement::from),
            networks: networks.iter().map(NetworkAttachmentConfig::from).collect(),
            log_driver: log_driver.as_ref().map(Driver::from),
            force_update: *force_update,
            runtime: String::new(),
        }
    }
}

impl TryFrom<RestartPolicy> for model::RestartPolicy {
    type Error = Invalid;

    fn try_from(policy: RestartPolicy) -> Result<Self, Invalid> {
        let RestartPolicy { condition, delay, max_attempts, window } = policy;
        let condition = match condition.as_str() {
            "" | "any" => RestartCondition::Any,
            "on-failure" => RestartCondition::OnFailure,
            "none" => RestartCondition::None,
            other => return Err(Invalid::because(format!("invalid RestartCondition: {other:?}"))),
        };
        Ok(Self {
            condition,
            delay: delay.map(|delay| duration(delay, "TaskSpec: restart-delay")).transpose()?,
            max_attempts: max_attempts.unwrap_or(0),
            window: window.map(|window| duration(window, "TaskSpec: restart-window")).transpose()?,
        })
    }
}

impl From<&model::RestartPolicy> for RestartPolicy {
    fn from(policy: &model::RestartPolicy) -> Self {
        let model::RestartPolicy { condition, delay, max_attempts, window } = policy;
        let condition = match condition {
            RestartCondition::None => "none",
            RestartCondition::OnFailure => "on-failure",
            RestartCondition::Any => "any",
        };
        Self {
            condition: condition.into(),
            delay: delay.map(nanoseconds),
            max_attempts: Some(*max_attempts),
            window: window.map(nanoseconds),
        }
    }
}

impl From<Placement> for model::Placement {
    fn from(Placement { constraints, preferences, max_replicas, platforms }: Placement) -> Self {
        let spread = preferences.into_iter().filter_map(|preference| preference.spread);
        Self {
            constraints,
            spread: spread.map(|preference| preference.spread_descriptor).collect(),
            max_replicas,
            platforms: platforms.into_iter().map(model::Platform::from).collect(),
        }
    }
}

impl From<&model::Placement> for Placement {
    fn from(placement: &model::Placement) -> Self {
        let model::Placement { constraints, spread, max_replicas, platforms } = placement;
        let preferences = spread.iter().map(|descriptor| Preference {
            spread: Some(SpreadOver { spread_descriptor: descriptor.clone() }),
        });
        Self {
            constraints: constraints.clone(),
            preferences: preferences.collect(),
            max_replicas: *max_replicas,
            platforms: platforms.iter().map(Platform::from).collect(),
        }
    }
}
