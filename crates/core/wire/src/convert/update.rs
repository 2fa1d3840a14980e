//! Conversion of update configurations and their progress.

use model::{Blocker, DeploymentHold, PendingUpdate, SpecVersion, Timestamp, UpdateConfig, UpdateStatus};

use crate::field::{convert_enum, convert_optional, convert_required, to_messages, to_optional_message};
use crate::{Error, pb};

impl From<&UpdateConfig> for pb::UpdateConfig {
    fn from(config: &UpdateConfig) -> Self {
        let UpdateConfig { parallelism, delay, failure_action, monitor, max_failure_ratio, order } = config;
        Self {
            parallelism: *parallelism,
            delay: Some(delay.into()),
            failure_action: pb::FailureAction::from(*failure_action).into(),
            monitor: to_optional_message(monitor),
            max_failure_ratio: *max_failure_ratio,
            order: pb::UpdateOrder::from(*order).into(),
        }
    }
}

impl TryFrom<pb::UpdateConfig> for UpdateConfig {
    type Error = Error;

    fn try_from(config: pb::UpdateConfig) -> Result<Self, Error> {
        let pb::UpdateConfig { parallelism, delay, failure_action, monitor, max_failure_ratio, order } =
            config;
        Ok(Self {
            parallelism,
            delay: convert_required(delay, "delay")?,
            failure_action: convert_enum(failure_action, "failure_action")?,
            monitor: convert_optional(monitor, "monitor")?,
            max_failure_ratio,
            order: convert_enum(order, "order")?,
        })
    }
}

impl From<&UpdateStatus> for pb::UpdateStatus {
    fn from(status: &UpdateStatus) -> Self {
        let UpdateStatus { state, started_at, completed_at, message, image_error } = status;
        Self {
            state: pb::UpdateState::from(*state).into(),
            started_at: started_at.map(|time| time.0),
            completed_at: completed_at.map(|time| time.0),
            message: message.clone(),
            image_error: image_error.clone().unwrap_or_default(),
        }
    }
}

impl TryFrom<pb::UpdateStatus> for UpdateStatus {
    type Error = Error;

    fn try_from(status: pb::UpdateStatus) -> Result<Self, Error> {
        let pb::UpdateStatus { state, started_at, completed_at, message, image_error } = status;
        Ok(Self {
            state: convert_enum(state, "state")?,
            started_at: started_at.map(Timestamp),
            completed_at: completed_at.map(Timestamp),
            message,
            image_error: Some(image_error).filter(|error| !error.is_empty()),
        })
    }
}

impl From<&PendingUpdate> for pb::PendingUpdate {
    fn from(pending: &PendingUpdate) -> Self {
        let PendingUpdate { spec, spec_version, since, blockers } = pending;
        Self {
            spec: Some(spec.into()),
            spec_version: spec_version.0,
            since: since.0,
            blockers: to_messages(blockers),
        }
    }
}

impl TryFrom<pb::PendingUpdate> for PendingUpdate {
    type Error = Error;

    fn try_from(pending: pb::PendingUpdate) -> Result<Self, Error> {
        let pb::PendingUpdate { spec, spec_version, since, blockers } = pending;
        Ok(Self {
            spec: convert_required(spec, "spec")?,
            spec_version: SpecVersion(spec_version),
            since: Timestamp(since),
            blockers: blockers.into_iter().map(Blocker::try_from).collect::<Result<_, _>>()?,
        })
    }
}

impl From<&Blocker> for pb::Blocker {
    fn from(Blocker { service, reason, revision }: &Blocker) -> Self {
        Self { service: service.clone(), reason: pb::BlockReason::from(*reason).into(), revision: *revision }
    }
}

impl TryFrom<pb::Blocker> for Blocker {
    type Error = Error;

    fn try_from(pb::Blocker { service, reason, revision }: pb::Blocker) -> Result<Self, Error> {
        Ok(Self { service, reason: convert_enum(reason, "reason")?, revision })
    }
}

impl From<&DeploymentHold> for pb::DeploymentHold {
    fn from(DeploymentHold { deployment, until }: &DeploymentHold) -> Self {
        Self { deployment: deployment.clone(), until: until.map(|time| time.0) }
    }
}

impl From<pb::DeploymentHold> for DeploymentHold {
    fn from(pb::DeploymentHold { deployment, until }: pb::DeploymentHold) -> Self {
        Self { deployment, until: until.map(Timestamp) }
    }
}
