//! The state machine of a service: the only function that changes its revisions, its tuning and the status of its update.

mod request;
mod scaling;

use std::collections::BTreeSet;
use std::sync::Arc;

use model::{
    BlockReason, Blocker, RevisionRef, Service, ServiceSpec, SpecVersion, Timestamp, UpdateState,
    UpdateStatus,
};
use store::View;

use crate::revision::{Author, is_same_revision};
use crate::rollout;
pub use request::Update;
pub use scaling::deferred_replicas;

/// What happens to a service. Its specs are valid.
pub enum Event<'a> {
    /// A user or a deployment asks for a spec.
    Update(Update<'a>),
    /// A user changes the specs in place. No update starts or resumes, and no job runs.
    Tune(TunedSpecs<'a>),
    /// Like `Tune`, for the part of another write that does not wait with it. It makes no revision.
    TuneEarly(TunedSpecs<'a>),
    /// A user or a release returns to an earlier spec, without waiting for dependencies. `version` is that of a stored template.
    Rollback { spec: &'a ServiceSpec, version: Option<SpecVersion>, author: &'a Author },
    /// The update has failed, and its failure action is `rollback`. The spec is the target, with the restrictions that it keeps.
    AutomaticRollback(&'a ServiceSpec),
    /// The autoscaler sets the number of replicas. This conflicts with no write of a user.
    Autoscale { replicas: u64, reason: String, idle_slots: BTreeSet<u32> },
    /// The requested revision now waits for these.
    Blocked(Vec<Blocker>),
    /// The requested revision starts.
    Unblocked,
    /// The rollout has a new status.
    Progress(UpdateStatus),
    /// The lower number of replicas that a deployment has deferred is due.
    ScaleDown,
}

/// The specs of a service after tuning. They are equal unless an update is pending.
#[derive(Clone, Copy)]
pub struct TunedSpecs<'a> {
    pub running: &'a ServiceSpec,
    pub requested: &'a ServiceSpec,
}

/// Returns a service after an event. If it refers to a new revision, [`record`](super::record) stores that.
pub fn transition(view: &View, service: &Service, event: Event<'_>, now: Timestamp) -> Service {
    let mut transition = Transition { view, before: service, next: service.clone(), now };
    match event {
        Event::Update(update) => transition.update(update),
        Event::Tune(specs) => transition.tune(specs),
        Event::TuneEarly(specs) => transition.set_tuned_specs(specs),
        Event::Rollback { spec, version, author } => transition.roll_back(spec, version, author),
        Event::AutomaticRollback(spec) => transition.roll_back_automatically(spec),
        Event::Autoscale { replicas, reason, idle_slots } => {
            transition.autoscale(replicas, reason, idle_slots)
        }
        Event::Blocked(blockers) => transition.set_blockers(blockers),
        Event::Unblocked => transition.end_wait(),
        Event::Progress(status) => transition.set_status(status),
        Event::ScaleDown => transition.scale_down(),
    }
    transition.next
}

struct Transition<'a> {
    view: &'a View,
    before: &'a Service,
    next: Service,
    now: Timestamp,
}

impl Transition<'_> {
    /// Makes a revision the one in effect, and the present one the previous.
    fn activate(&mut self, RevisionRef { number, version, spec }: RevisionRef) {
        let next = &mut self.next;
        // The tuning starts afresh with each revision.
        next.revisions.last_good = next.revisions.last_good.as_ref().map(|revision| next.tuned(revision));
        next.tuning.original_labels.clear();
        next.tuning.has_replicas = false;
        next.revisions.previous = Some(RevisionRef {
            number: std::mem::replace(&mut next.revisions.active, number),
            version: std::mem::replace(&mut next.spec_version, version),
            spec: Arc::new(std::mem::replace(&mut next.spec, Arc::unwrap_or_clone(spec))),
        });
    }

    /// Activates a new version. The next plan of the service starts its rollout.
    fn start_version(&mut self, revision: RevisionRef) {
        let is_unproven = rollout::has_unfinished_update(self.view, self.before)
            && !rollout::has_taken_over_data(self.view, self.before, self.now);
        let is_retry = is_unproven && is_same_revision(&self.before.spec, &revision.spec);
        if is_unproven {
            self.keep_last_good();
        } else {
            self.next.revisions.last_good = None;
        }
        self.activate(revision);
        if is_retry && let Some(previous) = &self.before.revisions.previous {
            // A rollback to the earlier attempt would replace good replicas with the same failing spec.
            self.next.revisions.previous = Some(self.before.tuned(previous));
        }
        self.next.update_status = None;
    }

    /// Keeps the present target of automatic rollbacks, even if the previous revision changes.
    fn keep_last_good(&mut self) {
        self.next.revisions.last_good = self.next.revisions.before_update().cloned();
    }

    /// Changes the spec in effect. The targets of rollbacks stay.
    fn set_running(&mut self, spec: ServiceSpec) {
        self.next.tuning.record(&self.next.spec, &spec);
        self.next.spec = spec;
    }

    fn set_tuned_specs(&mut self, TunedSpecs { running, requested }: TunedSpecs<'_>) {
        self.next.spec_based_on = self.before.meta.version;
        self.set_running(running.clone());
        if let Some(pending) = self.next.revisions.pending_mut() {
            pending.spec = Arc::new(requested.clone());
        }
    }

    fn roll_back_automatically(&mut self, spec: &ServiceSpec) {
        let Some((earlier, earlier_version)) = self.before.automatic_rollback_target() else { return };
        let version = if spec.has_same_tasks(&earlier) { earlier_version } else { self.new_version() };
        let number = self.before.revisions.before_update().and_then(|target| target.number);
        self.activate(RevisionRef { number, version, spec: Arc::new(spec.clone()) });
        // As in Swarm, no further rollback returns to the failed version.
        self.next.revisions.previous = None;
        self.next.revisions.last_good = None;
        self.next.spec_based_on = self.before.meta.version;
        if !self.next.has_pending_update() {
            self.next.tuning.deferred_scale_down = None;
        }
    }

    fn set_blockers(&mut self, blockers: Vec<Blocker>) {
        let Some(wait) = &mut self.next.revisions.wait else { return };
        wait.blockers = blockers;
        if wait.revision.is_none() {
            wait.blockers.retain(|blocker| blocker.deadline.is_some());
        }
        let concerns_client = |blocker: &Blocker| {
            matches!(blocker.reason, BlockReason::NotDeployed | BlockReason::StillRunning)
        };
        if wait.has_ended() || !wait.blockers.iter().any(concerns_client) {
            wait.deployment = None;
            wait.blockers.iter_mut().for_each(|blocker| blocker.deadline = None);
        }
    }

    fn end_wait(&mut self) {
        if let Some(revision) = self.next.revisions.wait.take().and_then(|wait| wait.revision) {
            self.start_version(revision);
        }
    }

    fn set_status(&mut self, status: UpdateStatus) {
        if !matches!(status.state, UpdateState::Updating | UpdateState::Paused) {
            self.next.revisions.last_good = None;
        }
        let is_new = status.state.is_in_progress() && status.defaults.is_none();
        self.next.update_status = Some(status);
        if is_new {
            let defaults = rollout::update_defaults(self.view, &self.next);
            self.next.update_status.iter_mut().for_each(|status| status.defaults = defaults);
        }
    }
}
