//! The transitions that users ask for: whether a spec replaces tasks, has to wait, and is a new revision.

use model::{Mode, RevisionRef, RevisionState, ServiceSpec, SpecVersion, UpdateState, UpdateStatus, Wait};

use super::{Transition, TunedSpecs};
use crate::revision::{Author, attempt, history, references};
use crate::{dependencies, rollout};

/// A request for a spec.
pub struct Update<'a> {
    pub spec: &'a ServiceSpec,
    pub author: &'a Author,
    /// The wait for further writes of `docker stack deploy`, without its revision.
    pub client_wait: Option<Wait>,
    /// A dry run waits for nothing, since it shows the state after the update.
    pub is_dry_run: bool,
}

impl Transition<'_> {
    pub(super) fn update(&mut self, update: Update<'_>) {
        let (before, author) = (self.before, update.author);
        let mut spec = update.spec.clone();
        if !author.is_deployment {
            self.record_manual_scaling(&spec);
        } else if !update.is_dry_run {
            self.defer_scale_down(&mut spec, author.release);
        }
        self.begin_write(&spec);
        self.next.revisions.wait = None;
        if before.is_awaiting_dependencies() {
            let client_wait = update.client_wait.clone().filter(|wait| wait.deadline().is_some());
            self.next.revisions.wait = Some(client_wait.unwrap_or_default());
        }
        // Each update of a job runs it again, and each run has its own version.
        if spec.mode.is_job() || !spec.has_same_tasks(&before.spec) {
            self.request_version(spec, update);
            return self.number_attempt(author);
        }
        let only_tunes = update.spec.is_tuning_of(&before.spec);
        let is_attempt = author.is_deployment || !only_tunes || before.has_pending_update();
        let is_retry = is_attempt && attempt::needs_retry(self.view, &self.next, self.now);
        // Scaling is the first reaction to a version that misbehaves, and must not resume its update.
        let keeps_status = before.is_rolling_out() && only_tunes && !is_retry
            || before.is_updating() && spec.update == before.spec.update;
        if keeps_status {
            self.set_running(spec);
        } else if rollout::has_unfinished_update(self.view, before) {
            // The version that is being rolled out may be broken, and must not become the target of a rollback.
            self.set_running(spec);
            self.keep_last_good();
        } else if !is_retry || spec != before.spec {
            self.activate(RevisionRef::new(spec, before.spec_version));
        }
        if !keeps_status {
            self.next.update_status = None;
        }
        if is_attempt { self.number_attempt(author) } else { self.number_tuning() }
    }

    /// Starts a version that replaces the tasks, or lets it wait for its dependencies.
    fn request_version(&mut self, spec: ServiceSpec, update: Update<'_>) {
        let before = self.before;
        let version = match before.revisions.pending() {
            Some(edited) if edited.spec.has_same_tasks(&spec) => edited.version,
            Some(_) | None => self.new_version(),
        };
        let only_reschedules = spec.schedule().is_some() && spec.has_same_tasks(&before.spec);
        let may_wait = !update.is_dry_run && !before.is_awaiting_dependencies() && !only_reschedules;
        let deployment = update.author.is_deployment.then_some(update.author.deployment.as_str());
        let wait = update.client_wait.unwrap_or_else(|| Wait {
            blockers: dependencies::update_blockers(self.view, before, &spec, deployment),
            ..Wait::default()
        });
        let revision = RevisionRef::new(spec, version);
        if may_wait && !wait.blockers.is_empty() {
            self.next.revisions.wait = Some(Wait { revision: Some(revision), since: self.now, ..wait });
        } else {
            self.start_version(revision);
        }
    }

    pub(super) fn tune(&mut self, specs: TunedSpecs<'_>) {
        self.record_manual_scaling(specs.requested);
        self.begin_write(specs.requested);
        self.set_tuned_specs(specs);
        self.number_tuning();
    }

    pub(super) fn roll_back(&mut self, spec: &ServiceSpec, version: Option<SpecVersion>, author: &Author) {
        let (before, is_job) = (self.before, spec.mode.is_job());
        self.begin_write(spec);
        self.next.revisions.wait.take_if(|wait| wait.revision.is_some());
        self.next.tuning.deferred_scale_down = None;
        // A cancelled spec does not become the previous one, to which a second rollback would go without waiting.
        let only_cancels = before.has_pending_update() && *spec == before.spec;
        if !only_cancels {
            let version = match version {
                Some(version) if !is_job => version,
                Some(_) | None => self.new_version(),
            };
            self.activate(RevisionRef::new(spec.clone(), version));
        }
        let keeps_status = is_job || only_cancels && before.is_rolling_out();
        if !keeps_status {
            self.set_status(UpdateStatus {
                state: UpdateState::RollbackStarted,
                started_at: Some(self.now),
                completed_at: None,
                message: "manually requested rollback".into(),
                image_error: None,
                defaults: None,
            });
        }
        self.number_attempt(author);
    }

    fn begin_write(&mut self, spec: &ServiceSpec) {
        self.next.spec_based_on = self.before.meta.version;
        self.next.revisions = references::numbered(self.view, self.before);
        if spec.mode != self.before.spec.mode || spec.autoscale_bounds().is_none() {
            self.next.scaling_decisions.clear();
        }
    }

    pub(super) fn new_version(&mut self) -> SpecVersion {
        self.next.spec_version_max.0 += 1;
        self.next.spec_version_max
    }

    /// Numbers the requested revision after tuning. One that waits, rolls out or has failed keeps its number and its state.
    fn number_tuning(&mut self) {
        let is_new = self.is_revision_changed()
            && !self.next.has_pending_update()
            && self.requested_state() == RevisionState::Succeeded;
        let latest = references::requested(self.view, self.before).number;
        references::refer_to(&mut self.next, latest + u32::from(is_new));
    }

    /// Numbers the requested revision after any other write. After a failure, it is new even if the spec is the same.
    fn number_attempt(&mut self, author: &Author) {
        let next = &self.next;
        let starts_tasks = next.has_pending_update() || next.spec_version != self.before.spec_version;
        let stops_job =
            matches!(next.requested_spec().mode, Mode::ReplicatedJob { total_completions: 0, .. });
        let is_new = self.is_revision_changed()
            || !stops_job && (author.is_deployment && starts_tasks || self.requested_state().is_failure());
        let latest = references::requested(self.view, self.before).number;
        references::refer_to(&mut self.next, latest + u32::from(is_new));
    }

    fn is_revision_changed(&self) -> bool {
        !history::is_same_revision(self.before.requested_spec(), self.next.requested_spec())
    }

    fn requested_state(&self) -> RevisionState {
        history::latest(self.view, self.before, self.now).state.clone()
    }
}
