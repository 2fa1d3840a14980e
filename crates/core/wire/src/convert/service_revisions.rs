//! Conversion of the revisions and the tuning of a service.
//!
//! The messages keep the numbers apart from the specs, and a wait in three fields.

use std::sync::Arc;

use model::{
    BlockReason, Blocker, DeferredScaleDown, RevisionRef, ServiceRevisions, ServiceSpec, SpecVersion,
    Timestamp, Tuning, Wait,
};

use crate::field::{convert_enum, convert_list, convert_required, to_messages};
use crate::{Error, pb};

/// The fields of [`pb::Service`] that encode [`ServiceRevisions`].
pub(super) struct RevisionFields {
    pub numbers: Option<pb::RevisionNumbers>,
    pub previous: Option<Box<pb::PreviousSpec>>,
    pub fallback: Option<Box<pb::PreviousSpec>>,
    pub pending: Option<Box<pb::PendingUpdate>>,
    pub hold: Option<pb::DeploymentHold>,
    pub is_awaiting_dependencies: bool,
}

impl From<&ServiceRevisions> for RevisionFields {
    fn from(revisions: &ServiceRevisions) -> Self {
        let ServiceRevisions { active, wait, previous, last_good } = revisions;
        let numbers = pb::RevisionNumbers {
            active: *active,
            pending: revisions.pending().and_then(|revision| revision.number),
            previous: previous.as_ref().and_then(|revision| revision.number),
            fallback: last_good.as_ref().and_then(|revision| revision.number),
        };
        let earlier = |revision: &RevisionRef| {
            Box::new(pb::PreviousSpec { spec: Some((&*revision.spec).into()), version: revision.version.0 })
        };
        let pending = |(wait, revision): (&Wait, &RevisionRef)| {
            Box::new(pb::PendingUpdate {
                spec: Some((&*revision.spec).into()),
                spec_version: revision.version.0,
                since: wait.since.0,
                blockers: to_messages(&wait.blockers),
            })
        };
        let hold = |wait: &Wait| {
            let until = wait.deadline().map(|time| time.0);
            Some(pb::DeploymentHold { deployment: wait.deployment.clone()?, until })
        };
        Self {
            numbers: (numbers != pb::RevisionNumbers::default()).then_some(numbers),
            previous: previous.as_ref().map(earlier),
            fallback: last_good.as_ref().map(earlier),
            pending: wait.as_ref().zip(revisions.pending()).map(pending),
            hold: wait.as_ref().and_then(hold),
            is_awaiting_dependencies: wait.is_some() && revisions.pending().is_none(),
        }
    }
}

impl RevisionFields {
    /// Returns the revisions of the service with this spec.
    pub(super) fn decode(self, running: &ServiceSpec) -> Result<ServiceRevisions, Error> {
        let Self { numbers, previous, fallback, pending, hold, is_awaiting_dependencies } = self;
        let numbers = numbers.unwrap_or_default();
        let reference = |number, spec: Option<pb::ServiceSpec>, version, field| {
            let spec = Arc::new(convert_required(spec, field)?);
            Ok::<_, Error>(RevisionRef { number, version: SpecVersion(version), spec })
        };
        let earlier = |number, target: Option<Box<pb::PreviousSpec>>, field| {
            target.map(|target| reference(number, target.spec, target.version, field)).transpose()
        };
        let mut wait = is_awaiting_dependencies.then(Wait::default);
        if let Some(pending) = pending {
            let pb::PendingUpdate { spec, spec_version, since, blockers } = *pending;
            wait = Some(Wait {
                revision: Some(reference(numbers.pending, spec, spec_version, "pending.spec")?),
                since: Timestamp(since),
                blockers: convert_list(blockers, "pending.blockers")?,
                deployment: None,
            });
        }
        if let Some((wait, hold)) = wait.as_mut().zip(hold) {
            add_hold(wait, hold, running);
        }
        Ok(ServiceRevisions {
            active: numbers.active,
            wait,
            previous: earlier(numbers.previous, previous, "previous.spec")?,
            last_good: earlier(numbers.fallback, fallback, "fallback.spec")?,
        })
    }
}

fn add_hold(
    wait: &mut Wait,
    pb::DeploymentHold { deployment, until }: pb::DeploymentHold,
    running: &ServiceSpec,
) {
    wait.deployment = Some(deployment);
    if wait.revision.is_none() && until.is_some() {
        for dependency in &running.labels.extensions().dependencies {
            wait.blockers.push(Blocker::new(&dependency.service, BlockReason::NotDeployed));
        }
    }
    for blocker in wait.blockers.iter_mut().filter(|blocker| blocker.reason == BlockReason::NotDeployed) {
        blocker.deadline = until.map(Timestamp);
    }
}

impl From<&Blocker> for pb::Blocker {
    fn from(Blocker { service, reason, revision, deadline: _ }: &Blocker) -> Self {
        Self { service: service.clone(), reason: pb::BlockReason::from(*reason).into(), revision: *revision }
    }
}

impl TryFrom<pb::Blocker> for Blocker {
    type Error = Error;

    fn try_from(pb::Blocker { service, reason, revision }: pb::Blocker) -> Result<Self, Error> {
        Ok(Self { service, reason: convert_enum(reason, "reason")?, revision, deadline: None })
    }
}

impl From<&Tuning> for pb::Tuning {
    fn from(tuning: &Tuning) -> Self {
        let Tuning { original_labels, has_replicas, is_scaled_manually, deferred_scale_down } =
            tuning.clone();
        Self {
            original_labels: original_labels
                .into_iter()
                .map(|(name, value)| pb::OriginalLabel { name, value })
                .collect(),
            has_replicas,
            is_scaled_manually,
            deferred_replicas: deferred_scale_down.map(|deferred| deferred.replicas),
            deferring_release: deferred_scale_down.and_then(|deferred| deferred.release).map(Into::into),
        }
    }
}

impl From<pb::Tuning> for Tuning {
    fn from(tuning: pb::Tuning) -> Self {
        let pb::Tuning {
            original_labels,
            has_replicas,
            is_scaled_manually,
            deferred_replicas,
            deferring_release,
        } = tuning;
        let release = deferring_release.map(Into::into);
        Self {
            original_labels: original_labels.into_iter().map(|label| (label.name, label.value)).collect(),
            has_replicas,
            is_scaled_manually,
            deferred_scale_down: deferred_replicas.map(|replicas| DeferredScaleDown { replicas, release }),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tuning_survives_a_round_trip() {
        let release = Some(model::ReleaseId::from_bits(7));
        let tuning = Tuning {
            original_labels: [("added".into(), None), ("empty".into(), Some(String::new()))].into(),
            has_replicas: true,
            is_scaled_manually: false,
            deferred_scale_down: Some(DeferredScaleDown { replicas: 0, release }),
        };

        assert_eq!(Tuning::from(pb::Tuning::from(&tuning)), tuning);
    }
}
