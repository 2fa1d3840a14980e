//! Conversion of update configurations and their progress.

use model::{UpdateConfig, UpdateDefaults, UpdateStatus};

use crate::field::{convert_enum, convert_optional, convert_required, to_optional_message};
use crate::{Error, pb};

messages! {
    UpdateDefaults { failure_action, order }
    UpdateStatus { state, started_at, completed_at, message, image_error with text_or_empty, defaults }
}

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

/// An optional text, whose absence is encoded as the empty text.
mod text_or_empty {
    use crate::Error;

    pub(super) fn encode(text: &Option<String>) -> String {
        text.clone().unwrap_or_default()
    }

    pub(super) fn decode(text: String) -> Result<Option<String>, Error> {
        Ok(Some(text).filter(|text| !text.is_empty()))
    }
}
