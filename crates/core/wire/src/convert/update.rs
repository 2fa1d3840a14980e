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
            names_swarm_default: false,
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
            names_swarm_default: _,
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

/// Encodes the configuration of updates. Format 6 can read it after [`UpdateConfig::fit_format_6`].
pub(super) fn encode_for_updates(config: &UpdateConfig) -> pb::UpdateConfig {
    let mut stored = config.clone();
    stored.omit_swarm_defaults();
    let settings = |it: &UpdateConfig| (it.parallelism, it.failure_action);
    if settings(&stored) != settings(config) {
        return pb::UpdateConfig { names_swarm_default: true, ..config.into() };
    }
    stored.make_explicit();
    (&UpdateConfig { order: config.order, ..stored }).into()
}

pub(super) fn decode_for_updates(stored: pb::UpdateConfig) -> Result<UpdateConfig, Error> {
    let names_swarm_default = stored.names_swarm_default;
    let mut config: UpdateConfig = convert_required(Some(stored), "update")?;
    if !names_swarm_default {
        config.omit_swarm_defaults();
    }
    Ok(config)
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn defaults_of_format_6_are_omissions_and_named_ones_are_not() {
        let mut named = UpdateConfig::default();
        named.make_explicit();
        let omitted = UpdateConfig { order: named.order, ..UpdateConfig::default() };
        let of_format_6 = pb::UpdateConfig::from(&named);

        assert_eq!(encode_for_updates(&omitted), of_format_6);
        assert_eq!(decode_for_updates(of_format_6).unwrap(), omitted);
        assert_eq!(decode_for_updates(encode_for_updates(&named)).unwrap(), named);
    }
}
