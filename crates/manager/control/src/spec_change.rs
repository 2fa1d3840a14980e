//! The effect of a valid spec on its service: versions, revisions, rollback targets, and whether the update has to wait.

use model::{
    Mode, PendingUpdate, RevisionState, Service, ServiceSpec, SpecVersion, TaskSpec, Timestamp, Tuning,
    UpdateState, UpdateStatus,
};
use orchestrator::revision;
use store::{Change, View};

use crate::service::has_same_tasks;
use crate::{Control, Error, ended_version, route_references, scaling};

/// The meaning of a write for the requested revision.
#[derive(Clone, Copy, PartialEq, Eq)]
enum WriteKind {
    /// A revision that waits, rolls out or has failed keeps its state.
    Tuning,
    /// After a failure, it is a new revision even if the spec is the same.
    Attempt,
}

impl Control {
    /// Returns the changes of an update.
    pub(crate) fn update_spec(
        &self,
        view: &View,
        service: &Service,
        spec: ServiceSpec,
    ) -> Result<Vec<Change>, Error> {
        let mut next = successor(view, service, &spec);
        let stays_ended =
            !self.proposer.author.is_deployment && ended_version::stays_ended(view, service, &spec)?;
        let kind = if stays_ended { WriteKind::Tuning } else { self.write_kind(service, &spec) };
        if stays_ended && service.pending.is_none() {
            set_running(&mut next, spec);
            return Ok(self.changes(view, service, next, kind));
        }
        // A dry run shows the state after the update.
        if let Some(pending) =
            service.pending.as_deref().filter(|_| kind == WriteKind::Tuning && !self.is_dry_run)
        {
            set_running(&mut next, self.tuned_running_spec(view, service, &spec)?);
            next.pending = Some(Box::new(PendingUpdate { spec, ..pending.clone() }));
            return Ok(self.changes(view, service, next, kind));
        }
        next.hold = self.hold(view, service, &spec);
        let mut blockers = orchestrator::hold_blockers(view, &next, &spec);
        next.hold.take_if(|_| blockers.is_empty());
        // Each update of a job runs it again, and each run has its own version.
        if !spec.mode.is_job() && has_same_tasks(&spec, &service.spec) {
            keep_version(view, &mut next, spec, kind, self.proposer.now());
            return Ok(self.changes(view, service, next, kind));
        }
        // The time of the log, with which those of tasks and templates are compared.
        let now = self.proposer().now();
        let author = &self.proposer.author;
        let deployment = author.is_deployment.then_some(author.deployment.as_str());
        let edited = service.pending.as_ref().filter(|pending| has_same_tasks(&pending.spec, &spec));
        let spec_version = edited.map_or_else(|| new_version(&mut next), |pending| pending.spec_version);
        let only_reschedules = spec.schedule().is_some() && has_same_tasks(&spec, &service.spec);
        let may_wait = !self.is_dry_run && !service.is_awaiting_dependencies && !only_reschedules;
        if blockers.is_empty() {
            blockers = orchestrator::update_blockers(view, service, &spec, deployment);
        }
        if blockers.is_empty() || !may_wait {
            orchestrator::start_version(view, &mut next, (spec, spec_version), now);
            return Ok(self.changes(view, service, next, kind));
        }
        // The settings of a release may suit only its own version, and so may those that are invalid for the running one.
        if (deployment.is_none() || is_tuning(service.requested_spec(), &spec))
            && let Ok(running) = self.tuned_running_spec(view, service, &spec)
        {
            set_running(&mut next, running);
        }
        next.pending = Some(Box::new(PendingUpdate { spec, spec_version, since: now, blockers }));
        Ok(self.changes(view, service, next, kind))
    }

    fn write_kind(&self, service: &Service, spec: &ServiceSpec) -> WriteKind {
        let (before, is_job) = (service.requested_spec(), spec.mode.is_job());
        let only_tunes = match service.pending {
            // `service scale` to the count of the pending spec changes nothing in that spec.
            Some(_) => is_tuning(before, spec) || !is_job && with_tasks_of(before, spec) == *before,
            None => is_tuning(before, spec) && !is_job,
        };
        if only_tunes && !self.proposer.author.is_deployment { WriteKind::Tuning } else { WriteKind::Attempt }
    }

    /// Returns the running spec with the tuning that a write applies to the requested one.
    fn tuned_running_spec(
        &self,
        view: &View,
        service: &Service,
        spec: &ServiceSpec,
    ) -> Result<ServiceSpec, Error> {
        let before = service.requested_spec();
        let tuning = Tuning::between(before, spec);
        let mut running = tuning.apply(&service.spec);
        if !spec.mode.is_job() && with_tasks_of(before, spec) == *before {
            running.mode = spec.mode.clone();
        }
        if tuning.restricts_routes() {
            running.validate()?;
            running.endpoint.shares_middlewares =
                route_references::shares_middlewares(view, &running, Some(service));
            self.check_routes(view, &running, Some(service))?;
        }
        scaling::check(&running)?;
        scaling::clamp(&mut running, Some(&service.spec));
        Ok(running)
    }

    /// Returns the changes of an update that only accepts risks.
    pub(crate) fn accept_risks_changes(&self, view: &View, service: &Service, next: Service) -> Vec<Change> {
        let next = Service { revisions: revision::numbers(view, service), ..next };
        self.changes(view, service, next, WriteKind::Tuning)
    }

    /// Returns the changes of a rollback, which waits for no dependency. `version` is that of a stored template.
    pub(crate) fn roll_back_spec(
        &self,
        view: &View,
        service: &Service,
        spec: ServiceSpec,
        version: Option<SpecVersion>,
    ) -> Vec<Change> {
        let mut next = successor(view, service, &spec);
        // A cancelled spec does not become the previous one, to which a second rollback would go without waiting.
        let only_cancels = service.pending.is_some() && spec == service.spec;
        if only_cancels && service.is_rolling_out() {
            return self.changes(view, service, next, WriteKind::Attempt);
        }
        let is_job = spec.mode.is_job();
        if !only_cancels {
            next.replace_spec(spec);
            next.spec_version = version.filter(|_| !is_job).unwrap_or_else(|| new_version(&mut next));
        }
        next.clear_fallback();
        next.update_status = (!is_job).then(|| UpdateStatus {
            state: UpdateState::RollbackStarted,
            started_at: Some((self.clock)()),
            completed_at: None,
            message: "manually requested rollback".into(),
            image_error: None,
        });
        self.changes(view, service, next, WriteKind::Attempt)
    }

    /// Returns `true` if a write appends a revision.
    fn is_new_revision(&self, view: &View, service: &Service, next: &Service, kind: WriteKind) -> bool {
        let spec = next.requested_spec();
        let is_changed = !revision::is_same_revision(service.requested_spec(), spec);
        let state = || revision::latest(view, service, self.proposer.now()).state.clone();
        match kind {
            WriteKind::Tuning => is_changed && next.pending.is_none() && state() == RevisionState::Succeeded,
            WriteKind::Attempt => {
                let starts_tasks = next.pending.is_some() || next.spec_version != service.spec_version;
                let stops_job = matches!(spec.mode, Mode::ReplicatedJob { total_completions: 0, .. });
                is_changed
                    || !stops_job
                        && (self.proposer.author.is_deployment && starts_tasks || state().is_failure())
            }
        }
    }

    /// Returns the writes of a service and of the template of its requested spec. The proposer stores the revision to
    /// which the service then refers.
    fn changes(&self, view: &View, service: &Service, mut next: Service, kind: WriteKind) -> Vec<Change> {
        let is_new = self.is_new_revision(view, service, &next, kind);
        revision::refer_to(&mut next, revision::requested(view, service).number + u32::from(is_new));
        if !next.is_blocked() {
            next.hold = None;
        }
        route_resolution::bind(view, &mut next);
        let version = next.requested_version();
        let template = match version > service.spec_version_max {
            true => Some(Change::Put(self.template(view, service, next.requested_spec(), version).into())),
            false => self.refresh_template(view, &next),
        };
        template.into_iter().chain([Change::Put(next.into())]).collect()
    }
}

/// Returns the service with the effects that every write of a spec has.
fn successor(view: &View, service: &Service, spec: &ServiceSpec) -> Service {
    let mut next = Service { spec_based_on: service.meta.version, pending: None, ..service.clone() };
    next.revisions = revision::numbers(view, service);
    if spec.mode != service.spec.mode || spec.autoscale_bounds().is_none() {
        next.scaling_decisions.clear();
    }
    next
}

fn new_version(service: &mut Service) -> SpecVersion {
    service.spec_version_max.0 += 1;
    service.spec_version_max
}

/// Returns `true` if the specs differ, and only in tuning.
fn is_tuning(before: &ServiceSpec, after: &ServiceSpec) -> bool {
    (&before.mode, &before.labels) != (&after.mode, &after.labels)
        && has_same_tasks(before, after)
        && Tuning::is_whole_change(before, &with_tasks_of(before, after))
}

/// Returns `after` without the defaults that a client has inserted into the task template.
fn with_tasks_of(before: &ServiceSpec, after: &ServiceSpec) -> ServiceSpec {
    let mut spec = after.clone();
    if has_same_tasks(before, after) {
        spec.task = TaskSpec { placement: spec.task.placement, ..before.task.clone() };
    }
    spec
}

/// Applies a spec that replaces no tasks.
fn keep_version(view: &View, service: &mut Service, spec: ServiceSpec, kind: WriteKind, now: Timestamp) {
    let is_updating =
        service.update_status.as_ref().is_some_and(|status| status.state == UpdateState::Updating);
    let is_retry = kind == WriteKind::Attempt && revision::needs_retry(view, service, now);
    // Scaling is the first reaction to a version that misbehaves, and must not resume its update.
    let keeps_status = service.is_rolling_out() && is_tuning(&service.spec, &spec) && !is_retry
        || is_updating && spec.update == service.spec.update;
    // The version that is being rolled out may be broken, and must not become the target of a rollback.
    if keeps_status {
        return set_running(service, spec);
    }
    if orchestrator::has_unfinished_update(view, service) {
        set_running(service, spec);
        service.keep_fallback();
    } else if !is_retry || spec != service.spec {
        service.replace_spec(spec);
    }
    service.update_status = None;
}

/// Replaces the spec in effect. The targets of rollbacks stay, and get its tuning.
pub(crate) fn set_running(service: &mut Service, spec: ServiceSpec) {
    let tuning = Tuning::between(&service.spec, &spec);
    for target in service.previous.iter_mut().chain(&mut service.fallback) {
        let tuned = tuning.apply(&target.0);
        if tuned.validate().is_ok() && scaling::check(&tuned).is_ok() {
            target.0 = tuned;
        } else if spec.mode != service.spec.mode {
            target.0.mode = spec.mode.clone();
        }
    }
    service.spec = spec;
}
