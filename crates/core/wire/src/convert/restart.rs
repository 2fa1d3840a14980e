//! Conversion of restart policies.

use std::time::Duration;

use model::RestartPolicy;

use crate::field::{convert_enum, convert_optional, convert_required, to_optional_message};
use crate::{Error, pb};

nested!(RestartPolicy as pb::RestartPolicy);

impl From<&RestartPolicy> for pb::RestartPolicy {
    fn from(policy: &RestartPolicy) -> Self {
        let RestartPolicy { condition, delay, max_attempts, window } = policy;
        Self {
            condition: pb::RestartCondition::from(*condition).into(),
            delay: to_optional_message(delay),
            max_attempts: *max_attempts,
            window: Some((&window.unwrap_or_default()).into()),
            has_zero_window: *window == Some(Duration::ZERO),
        }
    }
}

impl TryFrom<pb::RestartPolicy> for RestartPolicy {
    type Error = Error;

    fn try_from(policy: pb::RestartPolicy) -> Result<Self, Error> {
        let pb::RestartPolicy { condition, delay, max_attempts, window, has_zero_window } = policy;
        let window: Duration = convert_required(window, "window")?;
        Ok(Self {
            condition: convert_enum(condition, "condition")?,
            delay: convert_optional(delay, "delay")?,
            max_attempts,
            window: (has_zero_window || !window.is_zero()).then_some(window),
        })
    }
}
