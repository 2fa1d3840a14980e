//! The transitions of the number of replicas, which users, deployments and the autoscaler set.

use std::collections::BTreeSet;
use std::sync::Arc;

use model::{DeferredScaleDown, Mode, ReleaseId, ScalingDecision, Service, ServiceSpec};

use super::Transition;
use crate::revision::replaced_mounts;

/// Returns the number of replicas in a deployed spec, if it is below one that a user has set, and so waits for the success
/// of the deployment. With a new volume it does not: that was checked only for the deployed number. Nor does 0,
/// which stops a service for a migration.
pub fn deferred_replicas(service: &Service, deployed: &ServiceSpec) -> Option<u64> {
    let replicas = deployed.replicas()?;
    let is_deferred = service.tuning.is_scaled_manually
        && (1..service.spec.replicas()?).contains(&replicas)
        && deployed.autoscale_bounds().is_none()
        && replaced_mounts(deployed, &service.spec).is_empty();
    is_deferred.then_some(replicas)
}

impl Transition<'_> {
    pub(super) fn record_manual_scaling(&mut self, spec: &ServiceSpec) {
        self.next.tuning.is_scaled_manually |= spec.replicas() != self.before.requested_spec().replicas();
        // Each write of a user confirms the present number.
        self.next.tuning.deferred_scale_down = None;
    }

    /// Gives a deployed spec the present number of replicas if its own has to wait.
    pub(super) fn defer_scale_down(&mut self, spec: &mut ServiceSpec, release: Option<ReleaseId>) {
        let (running, tuning) = (&self.before.spec, &mut self.next.tuning);
        tuning.deferred_scale_down =
            deferred_replicas(self.before, spec).map(|replicas| DeferredScaleDown { replicas, release });
        if tuning.deferred_scale_down.is_some() {
            spec.mode = running.mode.clone();
        } else if spec.replicas() != running.replicas() {
            tuning.is_scaled_manually = false;
        }
    }

    pub(super) fn scale_down(&mut self) {
        let next = &mut self.next;
        if let Some(DeferredScaleDown { replicas, .. }) = next.tuning.deferred_scale_down.take()
            && next.spec.autoscale_bounds().is_none()
        {
            next.spec.mode = Mode::Replicated { replicas };
            if let Some(pending) = next.revisions.pending_mut() {
                Arc::make_mut(&mut pending.spec).mode = Mode::Replicated { replicas };
            }
            next.spec_based_on = next.meta.version;
            next.tuning.is_scaled_manually = false;
        }
    }

    pub(super) fn autoscale(&mut self, to: u64, reason: String, idle_slots: BTreeSet<u32>) {
        let next = &mut self.next;
        let Mode::Replicated { replicas } = &mut next.spec.mode else { return };
        let from = std::mem::replace(replicas, to);
        let decision =
            ScalingDecision { based_on: next.meta.version, at: self.now, from, to, reason, idle_slots };
        next.scaling_decisions.iter_mut().for_each(|earlier| earlier.idle_slots.clear());
        next.scaling_decisions.insert(0, decision);
        next.scaling_decisions.truncate(ScalingDecision::KEPT_MAX);
        next.tuning.is_scaled_manually = false;
        if let Some(pending) = next.revisions.pending_mut() {
            // A new version starts with a replica, which shows whether it works.
            Arc::make_mut(&mut pending.spec).keep_autoscaled_replicas(Some(to.max(1)));
        }
    }
}
