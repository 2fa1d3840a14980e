//! Conversion of update configurations and their progress.

use model::{Timestamp, UpdateConfig, UpdateDefaults, UpdateStatus};

use crate::field::{convert_enum, convert_optional, convert_required, to_optional_message};
use crate::{Error, pb};

impl From<&UpdateConfig> for pb::UpdateConfig {
    fn from(config: &UpdateConfig) -> Self {
        let UpdateConfig { parallelism, delay, failure_action, monitor, max_failure_ratio, order } = config;
        Self {
            parallelism: parallelism.unwrap_or_default(),
            omits_parallelism: parallelism.is_none(),
            delay: Some(delay.into()),
            failure_action: failure_action
                .map_or(pb::FailureAction::Unspecified, pb::FailureAction::from)
                .into(),
            monitor: to_optional_message(monitor),
            max_failure_ratio: *max_failure_ratio,
            order: order.map_or(pb::UpdateOrder::Unspecified, pb::UpdateOrder::from).into(),
        }
    }
}

impl TryFrom<pb::UpdateConfig> for UpdateConfig {
    type Error = Error;

    fn try_from(config: pb::UpdateConfig) -> Result<Self, Error> {
        let pb::UpdateConfig {
            parallelism,
            omits_parallelism,
            delay,
            failure_action,
            monitor,
            max_failure_ratio,
            order,
        } = config;
        Ok(Self {
            parallelism: (!omits_parallelism).then_some(parallelism),
            delay: convert_required(delay, "delay")?,
            failure_action: (failure_action != 0)
                .then(|| convert_enum(failure_action, "failure_action"))
                .transpose()?,
            monitor: convert_optional(monitor, "monitor")?,
            max_failure_ratio,
            order: (order != 0).then(|| convert_enum(order, "order")).transpose()?,
        })
    }
}

impl From<&UpdateDefaults> for pb::UpdateDefaults {
    fn from(defaults: &UpdateDefaults) -> Self {
        let UpdateDefaults { failure_action, order } = *defaults;
        Self {
            failure_action: pb::FailureAction::from(failure_action).into(),
            order: pb::UpdateOrder::from(order).into(),
        }
    }
}

impl TryFrom<pb::UpdateDefaults> for UpdateDefaults {
    type Error = Error;

    fn try_from(defaults: pb::UpdateDefaults) -> Result<Self, Error> {
        let pb::UpdateDefaults { failure_action, order } = defaults;
        Ok(Self {
            failure_action: convert_enum(failure_action, "failure_action")?,
            order: convert_enum(order, "order")?,
        })
    }
}

impl From<&UpdateStatus> for pb::UpdateStatus {
    fn from(status: &UpdateStatus) -> Self {
        let UpdateStatus { state, started_at, completed_at, message, image_error, defaults } = status;
        Self {
            state: pb::UpdateState::from(*state).into(),
            started_at: started_at.map(|time| time.0),
            completed_at: completed_at.map(|time| time.0),
            message: message.clone(),
            image_error: image_error.clone().unwrap_or_default(),
            defaults: to_optional_message(defaults),
        }
    }
}

impl TryFrom<pb::UpdateStatus> for UpdateStatus {
    type Error = Error;

    fn try_from(status: pb::UpdateStatus) -> Result<Self, Error> {
        let pb::UpdateStatus { state, started_at, completed_at, message, image_error, defaults } = status;
        Ok(Self {
            state: convert_enum(state, "state")?,
            started_at: started_at.map(Timestamp),
            completed_at: completed_at.map(Timestamp),
            message,
            image_error: Some(image_error).filter(|error| !error.is_empty()),
            defaults: convert_optional(defaults, "defaults")?,
        })
    }
}
