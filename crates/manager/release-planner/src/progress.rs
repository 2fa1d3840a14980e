//! The transitions of the releases of a stack.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use model::{
    FormatVersion, Release, ReleaseFailure, ReleaseFailureAction, ReleaseId, ReleaseKind, ReleaseState,
    RevisionId, RevisionState, ServiceId, StepAction, StepResult,
};
use orchestrator::revision::{self, Rollback};
use store::{Change, Conflict, View};

use crate::{
    Error, RunningJobs, Transaction, Validator, automatic_rollback, later_write, outcome, queue, step,
};

const QUEUED_MAX: usize = 16;
/// The number of kept releases of a stack. It exceeds that of its revisions.
const RELEASES_MAX: usize = 64;
/// The time in which a client can read an outcome although the stack is gone.
const OUTCOME_RETENTION: Duration = Duration::from_secs(60);

impl<V: Validator> Transaction<V> {
    /// Checks all steps of a new release, and starts or queues it.
    pub fn submit(
        &mut self,
        mut release: Release,
        running_jobs: RunningJobs,
    ) -> Result<Release, Error<V::Error>> {
        if let Some(known) = self.view.release(release.id) {
            if known.stack != release.stack {
                return Err(Error::ForeignId(known.id));
            }
            return Ok(Release::clone(known));
        }
        if running_jobs == RunningJobs::Stop {
            self.preempt(&release)?;
        }
        // Outcomes that are due come first. The steps of a rollback are those for the present state.
        if release.kind == ReleaseKind::Deploy {
            self.advance(&release.stack)?;
        }
        if queue::start_blocker(&self.view, &release, self.now).is_some() {
            self.tune_at_once(&release)?;
        }
        if queue::start_blocker(&self.view, &release, self.now).is_none() {
            self.start(&mut release)?;
            self.conclude(&mut release)?;
        } else if self.in_state(&release.stack, ReleaseState::Queued).len() < QUEUED_MAX {
            self.ordered_steps(&release)?;
        } else {
            return Err(Error::QueueFull { stack: release.stack, count: QUEUED_MAX });
        }
        if release.kind == ReleaseKind::Deploy {
            self.restrict_services(&release)?;
        }
        if self.view.format() < FormatVersion::V7 {
            // Steps cannot store risks yet, so existing services get them at once.
            release.steps.iter().try_for_each(|step| self.add_risks(&release, step))?;
            release.steps.iter_mut().for_each(|step| step.risks.clear());
        }
        if release.state != ReleaseState::Succeeded
            || !is_observer(&release)
            || !is_last_outcome_success(&self.view, &release.stack)
        {
            self.put(release.clone())?;
        }
        Ok(release)
    }

    /// Makes the changes that are due in a stack, unless its services are being removed.
    pub fn continue_releases(&mut self, stack: &str) -> Result<(), Conflict> {
        if queue::is_being_removed(&self.view, stack, self.now) {
            return Ok(());
        }
        self.advance(stack)
    }

    fn advance(&mut self, stack: &str) -> Result<(), Conflict> {
        for id in self.in_state(stack, ReleaseState::Running) {
            let Some(mut release) = self.unfinished(id) else { continue };
            if !release.steps.is_empty()
                && outcome::decide(&self.view, &release, self.now).is_none()
                && let Err(error) = self.execute(&mut release)
            {
                self.fail(&mut release, error.failure())?;
            } else {
                self.conclude(&mut release)?;
            }
            self.put(release)?;
        }
        if let Some(release) =
            self.in_state(stack, ReleaseState::Queued).first().and_then(|id| self.unfinished(*id))
            && queue::start_blocker(&self.view, &release, self.now).is_none()
        {
            self.start_unattended(release)?;
        }
        self.expire(stack)
    }

    fn in_state(&self, stack: &str, state: ReleaseState) -> Vec<ReleaseId> {
        self.view.releases_of_stack(stack).filter(|it| it.state == state).map(|it| it.id).collect()
    }

    fn unfinished(&self, id: ReleaseId) -> Option<Release> {
        self.view.release(id).filter(|it| !it.state.has_ended()).map(|it| Release::clone(it))
    }

    fn start(&mut self, release: &mut Release) -> Result<(), Error<V::Error>> {
        self.supersede(release)?;
        release.steps = self.ordered_steps(release)?;
        release.state = ReleaseState::Running;
        self.execute(release)
    }

    /// Starts a release whose refusal no request can return. It then fails without any change.
    fn start_unattended(&mut self, mut release: Release) -> Result<(), Conflict> {
        let (mut attempt, mut started) = (self.clone(), release.clone());
        let result = attempt
            .start(&mut started)
            .and_then(|()| self.validator.check_entry(attempt.clone().into_changes()).map_err(Error::Entry));
        match result {
            Ok(()) => (*self, release) = (attempt, started),
            Err(error) => outcome::end(&mut release, ReleaseState::Failed, Some(error.failure())),
        }
        self.put(release)
    }

    /// Ends the releases that a successor replaces as a whole, and takes its services out of the steps of the others.
    fn supersede(&mut self, successor: &Release) -> Result<(), Conflict> {
        let view = self.view.clone();
        for other in view.releases_of_stack(&successor.stack).filter(|it| is_replaced(&view, it, successor)) {
            self.supersede_release(&view, other, successor)?;
        }
        let changes = later_write::adjusted_for_start(&self.view, successor);
        self.apply(changes)
    }

    /// Ends a release and its waiting updates. `view` is the state before the successor.
    pub(crate) fn supersede_release(
        &mut self,
        view: &View,
        other: &Release,
        successor: &Release,
    ) -> Result<(), Conflict> {
        for id in own_revisions(view, other) {
            let Some(service) = view.service(id.service) else { continue };
            let is_repeated = || successor.steps.iter().any(|step| step.name == service.spec.name);
            if service.has_pending_update()
                || (service.is_awaiting_dependencies()
                    && successor.kind == ReleaseKind::Deploy
                    && is_repeated())
            {
                self.cancel(id)?;
            }
        }
        let mut other = Release::clone(other);
        let reason = format!("release {} has replaced it", successor.id);
        outcome::end(&mut other, ReleaseState::Superseded, Some(outcome::because("", &reason)));
        self.put(other)
    }

    /// Executes steps until one has to wait.
    fn execute(&mut self, release: &mut Release) -> Result<(), Error<V::Error>> {
        // Services that are created together get their nodes in the order of their ids.
        let ids: BTreeSet<ServiceId> =
            release.steps.iter().map(|_| ServiceId::from_bits((self.new_id)())).collect();
        self.created = step::created_services(&self.view, release);
        for id in ids {
            if queue::awaited_migration(&self.view, release, self.now).is_some()
                || outcome::awaits_successors(&self.view, release, self.now)
            {
                break;
            }
            if let Some(job) = queue::removed_running_job(&self.view, &release.stack, &release.steps[0]) {
                let requested = revision::requested(&self.view, job);
                return Ok(self.cancel(requested)?);
            }
            if let Err(error) = self.execute_step(release, id) {
                let is_conflict = matches!(&error, Error::Step { error, .. } if V::is_conflict(error));
                if is_conflict && queue::may_get_resources(&self.view, release, self.now) {
                    break;
                }
                return Err(error);
            }
        }
        Ok(())
    }

    /// Ends a release that has an outcome.
    fn conclude(&mut self, release: &mut Release) -> Result<(), Conflict> {
        match outcome::decide(&self.view, release, self.now) {
            Some((ReleaseState::Failed, Some(failure))) => return self.fail(release, failure),
            Some((state, failure)) => outcome::end(release, state, failure),
            None => {}
        }
        self.scale_down_if_due(release)
    }

    fn fail(&mut self, release: &mut Release, failure: ReleaseFailure) -> Result<(), Conflict> {
        // A default rollback may not follow, as in a first deployment. If it does, it ends these jobs itself.
        let keeps_jobs = (release.failure_action == ReleaseFailureAction::Pause || release.is_default_action)
            && !outcome::is_user_removed(&self.view, release);
        for id in own_revisions(&self.view, release) {
            if !keeps_jobs || !is_independent_job(&self.view, release, id.service) {
                self.cancel(id)?;
            }
        }
        outcome::end(release, ReleaseState::Failed, Some(failure));
        self.put(release.clone())?;
        let Some(rollback) = self.plan_rollback(release) else { return Ok(()) };
        let id = ReleaseId::from_bits((self.new_id)());
        release.rollback = Some(id);
        let successor = self.validator.rollback_release(&self.view, release, id, &rollback);
        self.start_unattended(Release {
            kind: ReleaseKind::AutomaticRollback { to: rollback.to },
            ..successor
        })
    }

    /// Returns the rollback after a failure, and adds what it keeps or opens to the reason. It undoes nothing that others have deployed.
    fn plan_rollback(&self, release: &mut Release) -> Option<Rollback> {
        let revisions =
            own_revisions(&self.view, release).into_iter().filter_map(|id| self.view.revision(id));
        let unsuccessful = revisions.filter(|it| it.state != RevisionState::Succeeded);
        let latest_unsuccessful = unsuccessful.map(|it| it.stack_number).max();
        let failed = release.number.or(latest_unsuccessful)?;
        // If only the earlier failure of an unchanged service remains, a rollback would undo nothing but good changes.
        let culprit = release.failure.as_ref().map(|failure| &failure.service);
        let is_earlier_failure = latest_unsuccessful.is_none()
            && release.services.iter().any(|it| it.action == StepAction::Keep && Some(&it.name) == culprit);
        if automatic_rollback::pauses(&self.view, release) || is_earlier_failure {
            return None;
        }
        let mut rollback = Rollback::automatic(&self.view, &release.stack, failed, self.now)?;
        let decision = automatic_rollback::limit(&self.view, release, &mut rollback);
        // The failed update may have said the same.
        if let Some(failure) = release.failure.as_mut().filter(|it| !it.reason.contains(&decision.note)) {
            failure.reason.push_str(&decision.note);
        }
        (!decision.is_refused && !rollback.steps.is_empty()).then_some(rollback)
    }

    /// Ends an unfinished release without a rollback, so that nothing further of it starts.
    pub fn cancel_release(&mut self, id: ReleaseId) -> Result<(), Conflict> {
        let Some(mut release) = self.unfinished(id) else { return Ok(()) };
        // In a later view, a cancelled dependency would fail the updates that wait for it.
        let (view, now) = (self.view.clone(), self.now);
        for id in own_revisions(&view, &release) {
            self.apply(revision::cancel(&view, id, now))?;
        }
        outcome::end(&mut release, ReleaseState::Cancelled, None);
        self.put(release)
    }

    fn cancel(&mut self, id: RevisionId) -> Result<(), Conflict> {
        let changes = revision::cancel(&self.view, id, self.now);
        self.apply(changes)
    }

    /// Deletes the oldest releases, and those of a removed stack.
    fn expire(&mut self, stack: &str) -> Result<(), Conflict> {
        let view = self.view.clone();
        let is_removed =
            view.services_of_stack(stack).next().is_none() && view.removals_of_stack(stack).next().is_none();
        for (age, release) in
            view.releases_of_stack(stack).rev().enumerate().filter(|(_, it)| it.state.has_ended())
        {
            let is_unread = self.now < release.meta.updated_at.plus(OUTCOME_RETENTION);
            if !is_unread && (age >= RELEASES_MAX || is_removed) {
                self.apply(vec![Change::Delete(release.id.into(), release.meta.version)])?;
            } else if is_removed {
                // The revisions of a stack that is created again start at 1.
                self.put(Release { number: None, ..Release::clone(release) })?;
            }
        }
        Ok(())
    }
}

/// Returns `true` if a successor conflicts with a running release and has all its changed services, or replaces its
/// unfinished migration. The rollback of a user replaces all releases, also the queued ones.
fn is_replaced(view: &View, release: &Release, successor: &Release) -> bool {
    if matches!(successor.kind, ReleaseKind::Rollback { .. }) {
        return !release.state.has_ended();
    }
    if release.state != ReleaseState::Running {
        return false;
    }
    let steps: BTreeMap<&String, _> = successor.steps.iter().map(|it| (&it.name, it)).collect();
    let changed = || {
        release
            .services
            .iter()
            .filter(|result| steps.get(&result.name).is_some_and(|it| step::is_change(view, successor, it)))
    };
    let loses_migration = changed().any(|job| {
        view.revision(job.revision).is_some_and(|it| it.state != RevisionState::Succeeded)
            && queue::needs_completion(view, release, &job.name)
    });
    let conflicts = changed().next().is_some()
        || release.steps.iter().any(|it| steps.contains_key(&it.name))
        || (is_observer(release) && is_observer_replaced(view, release));
    let revisions = own_revisions(view, release);
    let own = release.services.iter().filter(|it| revisions.contains(&it.revision));
    let mut names = own.map(|it| &it.name).chain(release.steps.iter().map(|it| &it.name));
    loses_migration || (conflicts && names.all(|name| steps.contains_key(name)))
}

/// Returns `false` if the latest release of a user, which `stack wait` reports, has not succeeded.
fn is_last_outcome_success(view: &View, stack: &str) -> bool {
    let latest =
        view.releases_of_stack(stack).rfind(|it| !matches!(it.kind, ReleaseKind::AutomaticRollback { .. }));
    latest.is_none_or(|it| it.state == ReleaseState::Succeeded)
}

/// Returns `true` for a started job that nothing awaits. Like a replica, it keeps its restart policy after a failure.
fn is_independent_job(view: &View, release: &Release, id: ServiceId) -> bool {
    view.service(id).is_some_and(|job| {
        job.spec.mode.is_job() && !job.is_blocked() && !queue::needs_completion(view, release, &job.spec.name)
    })
}

/// Returns `true` for a started release that keeps all its services, and only waits for their outcomes.
fn is_observer(release: &Release) -> bool {
    release.steps.is_empty() && release.services.iter().all(|service| service.action == StepAction::Keep)
}

/// Limits the running releases of a script that keeps deploying a stack which does not converge.
fn is_observer_replaced(view: &View, observer: &Release) -> bool {
    view.releases_of_stack(&observer.stack).filter(|it| it.sequence > observer.sequence).count() >= QUEUED_MAX
}

/// Returns the revisions that a release has written or has inherited from a superseded one, unless they were taken over.
fn own_revisions(view: &View, release: &Release) -> Vec<RevisionId> {
    let superseded = view.releases_of_stack(&release.stack).filter(|it| it.state == ReleaseState::Superseded);
    let written = superseded.flat_map(|it| &it.services).filter(|it| it.action.writes_spec());
    let written: BTreeSet<RevisionId> = written.map(|it| it.revision).collect();
    let is_inherited = |it: &StepResult| it.action == StepAction::Keep && written.contains(&it.revision);
    release
        .services
        .iter()
        .filter(|it| it.action.writes_spec() || is_inherited(it))
        .filter(|it| !release.takeovers.contains_key(&it.name))
        .map(|it| it.revision)
        .collect()
}
