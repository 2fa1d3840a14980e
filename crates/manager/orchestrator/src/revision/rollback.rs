//! The steps that restore a revision.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use model::{
    Condition, ReleaseKind, ReleaseState, RestartCondition, Revision, RevisionAction, RevisionOutcome,
    SecretId, Service, ServiceSpec, TaskState, Timestamp, TuningChange, Verdict, VerdictState,
};
use store::View;

use crate::automatic_rollback::{spec_with_kept_image, still_kept_image_note};
use crate::revision::history::{self, is_same_revision, with_unrecorded_values};
use crate::revision::{restored_spec, retention};

/// The plan of a rollback.
#[derive(Debug, Clone)]
pub struct Rollback {
    pub to: u32,
    /// The revision on which the plan is based.
    pub latest: u32,
    pub steps: Vec<Step>,
}

/// The part of a rollback that concerns one service.
#[derive(Debug, Clone)]
pub struct Step {
    pub name: String,
    pub action: Action,
    /// Set if the service runs to completion whenever it is changed, as a migration does.
    pub runs_once: bool,
    /// Set if it has never completed with the spec of the revision, and the rollback does not run it.
    pub is_incomplete: bool,
    /// Says why the service keeps its present image, if it does.
    pub kept_image: Option<String>,
}

impl Step {
    /// Keeps the image that a default rollback has kept, or would keep.
    fn keep_image(&mut self, view: &View) {
        let Action::Update { current, target } = &self.action else { return };
        let Some(note) = still_kept_image_note(view, current, &target.spec) else { return };
        self.action = restore(view, current, target, &spec_with_kept_image(view, current, &target.spec));
        self.kept_image = Some(note.trim_start_matches("; ").to_owned());
    }
}

/// What a rollback does with a service. Targets have the present, or else the last, number of replicas.
#[derive(Debug, Clone)]
pub enum Action {
    Create {
        target: Arc<Revision>,
    },
    Update {
        current: Arc<Service>,
        target: Arc<Revision>,
    },
    Remove {
        current: Arc<Service>,
    },
    /// As `Skip`, but its pending update is discarded, and a job starts no further tasks.
    Cancel {
        current: Arc<Service>,
    },
    /// The service has the spec of the revision.
    Keep,
    /// The service has another spec, but would run again, or lose its data in an automatic rollback.
    Skip,
}

/// An error returned when there is no revision to restore.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum RollbackError {
    #[error("stack {0} not found")]
    UnknownStack(String),
    #[error("{kind} {name} has no revision {number}: see `drover {kind} history {name}`")]
    UnknownRevision { kind: &'static str, name: String, number: u32 },
    #[error(
        "stack {0} has no successful revision before the one that was last deployed or restored: \
         choose one of `drover stack history {0}` with --to"
    )]
    NoSuccess(String),
}

/// What the rollback of a stack restores.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Scope {
    Specs,
    Images,
    /// The specs, except where a user would have to judge a risk.
    Unattended,
}

impl Rollback {
    /// Drops the removal of each added service that has not failed, and that one of the `kept` services may call.
    pub fn keep_dependencies(&mut self, view: &View, kept: &[String]) {
        self.steps.retain(|step| {
            let Action::Remove { current } = &step.action else { return true };
            let has_failed = view.latest_revision(current.id).is_some_and(|it| it.state.cause().is_some());
            let mut clients = kept.iter().filter_map(|name| view.service_by_name(name));
            has_failed || !clients.any(|client| crate::may_call(view, client, current))
        });
    }

    /// Plans the return of a service to one of its revisions.
    pub fn of_service(
        view: &View,
        service: &Arc<Service>,
        to: u32,
        now: Timestamp,
    ) -> Result<Self, RollbackError> {
        Self::of_service_with(view, service, to, now, |target| target.spec.clone())
    }

    /// Like [`Self::of_service`], but the service keeps its tuning, and an image that may have converted its data.
    pub fn of_tuned_service(
        view: &View,
        service: &Arc<Service>,
        to: u32,
        now: Timestamp,
    ) -> Result<Self, RollbackError> {
        let tuned = |target: &Revision| restored_spec::with_tuning(view, target, service);
        let mut rollback = Self::of_service_with(view, service, to, now, tuned)?;
        rollback.steps.iter_mut().for_each(|step| step.keep_image(view));
        Ok(rollback)
    }

    fn of_service_with(
        view: &View,
        service: &Arc<Service>,
        to: u32,
        now: Timestamp,
        spec_of: impl FnOnce(&Revision) -> ServiceSpec,
    ) -> Result<Self, RollbackError> {
        let revisions = history::of_service(view, service, now);
        let name = service.spec.name.clone();
        let Some(target) = revisions.iter().find(|revision| revision.id.number == to) else {
            return Err(RollbackError::UnknownRevision { kind: "service", name, number: to });
        };
        let awaited = awaited_to_complete(view.services().map(|service| service.requested_spec()));
        let step = Step {
            name,
            action: restore(view, service, target, &spec_of(target)),
            runs_once: runs_once(&target.spec, &awaited),
            is_incomplete: false,
            kept_image: None,
        };
        Ok(Self { to, latest: revisions.last().map_or(to, |latest| latest.id.number), steps: vec![step] })
    }

    /// Plans the return of a stack to one of its revisions, by default the last earlier release that has succeeded.
    pub fn of_stack(view: &View, name: &str, to: Option<u32>, now: Timestamp) -> Result<Self, RollbackError> {
        Stack::new(view, name, Scope::Specs, now).plan(to)
    }

    /// Like [`Self::of_stack`], but only the images of the present services return.
    pub fn of_images(
        view: &View,
        name: &str,
        to: Option<u32>,
        now: Timestamp,
    ) -> Result<Self, RollbackError> {
        Stack::new(view, name, Scope::Images, now).plan(to)
    }

    /// Plans the return to what has served before a failed revision of a stack: each service gets its last good revision.
    /// A release that was superseded has never served as a whole.
    pub fn automatic(view: &View, name: &str, failed: u32, now: Timestamp) -> Option<Self> {
        let stack = Stack::new(view, name, Scope::Unattended, now);
        let earlier = Vec::from_iter(stack.kept().into_iter().filter(|number| *number < failed));
        let has_served = |number: u32| stack.has_succeeded(number) || stack.has_partly_succeeded(number);
        let to = *earlier.iter().rfind(|number| has_served(**number))?;
        // A failed first deployment is no target, although some of its services work.
        if !stack.has_only_good_services(to) && !earlier.iter().any(|number| stack.has_succeeded(*number)) {
            return None;
        }
        let rollback = stack.plan(Some(to)).ok()?;
        // Users know a version by its deployment, and not by the rollbacks that have returned to it.
        let is_automatic =
            |number: u32| stack.introduced_by(number).any(|it| retention::is_automatic_rollback(view, it));
        let deployment = earlier.into_iter().rfind(|it| !is_automatic(*it) && stack.has_succeeded(*it));
        Some(Self { to: deployment.filter(|_| is_automatic(to)).unwrap_or(to), ..rollback })
    }
}

/// Returns the revision to which a service returns by default, whatever was scaled since. It is the present one if that
/// has undone a failure already. Without one, only Docker's previous spec remains.
pub fn last_good_revision<'a>(view: &'a View, service: &Service) -> Option<&'a Arc<Revision>> {
    if is_undone_by_previous_spec(view, service) {
        return None;
    }
    let mut revisions = view
        .revisions_of_service(service.id)
        .rev()
        .skip_while(|it| restored_spec::is_tuning(view, it))
        .peekable();
    let present = revisions.next()?;
    let follows_failure = revisions.peek().is_some_and(|it| it.state.is_failure());
    // The automatic rollback of a forced update makes no revision, and leaves no previous spec.
    let has_returned = service.revisions.previous.is_none() && service.update_status.is_some()
        || retention::is_automatic_rollback(view, present)
        || present.action == RevisionAction::Rollback && follows_failure;
    if has_returned && !present.state.is_failure() {
        return Some(present);
    }
    let earlier = revisions
        .find(|it| is_good_target(view, it) && !restored_spec::is_same_release(&it.spec, &present.spec));
    earlier.or(Some(present).filter(|it| follows_failure && is_good_target(view, it)))
}

/// Returns `true` if the last change has brought no version: an update that waits, an unfinished restart, or a restriction.
fn is_undone_by_previous_spec(view: &View, service: &Service) -> bool {
    let is_restarting = service.is_rolling_out()
        && view.latest_revision(service.id).is_some_and(|it| it.outcome() == RevisionOutcome::Succeeded);
    let is_restricted = service.previous_spec().is_some_and(|(previous, _)| {
        TuningChange::between(&previous, &service.spec).restricts_routes()
            && TuningChange::is_whole_change(&previous, &service.spec)
    });
    service.has_pending_update() || is_restarting || is_restricted
}

/// Returns the verdict of the version to which a spec would return its service, if its last clear result is `worse`.
pub fn worse_verdict<'a>(view: &'a View, spec: &ServiceSpec) -> Option<&'a Verdict> {
    // Tuning and rollbacks make revisions of the same version, which have no verdict.
    let is_same_version = |other: &ServiceSpec| {
        other.task.container == spec.task.container && other.task.resources == spec.task.resources
    };
    let service = view.service_by_name(&spec.name).filter(|it| !is_same_version(&it.spec))?;
    let last = service.request_check.verdicts.iter().find(|verdict| {
        let revision = view.revision(model::RevisionId { service: service.id, number: verdict.revision });
        matches!(verdict.state, VerdictState::Passed | VerdictState::Worse)
            && revision.is_some_and(|it| is_same_version(&it.spec))
    });
    last.filter(|verdict| verdict.state == VerdictState::Worse)
}

fn is_good_target(view: &View, revision: &Revision) -> bool {
    revision.outcome() == RevisionOutcome::Succeeded && worse_verdict(view, &revision.spec).is_none()
}

/// Returns `true` for an unfinished job whose stack was rolled back to an earlier release.
pub fn is_abandoned(view: &View, job: &Service) -> bool {
    let stack = job.spec.stack().filter(|_| history::is_unscheduled_job(&job.spec));
    let Some((stack, own)) = stack.zip(view.latest_revision(job.id)) else { return false };
    if own.outcome() != RevisionOutcome::Failed {
        return false;
    }
    // A rollback that changes no spec has no revision.
    let releases = view.releases_of_stack(stack).filter(|it| it.meta.created_at >= own.at);
    let of_releases = releases.filter_map(|release| match release.kind {
        ReleaseKind::Rollback { to } | ReleaseKind::AutomaticRollback { to } => Some(to),
        ReleaseKind::Deploy => None,
    });
    let later = view.revisions_of_stack(stack, own.stack_number..=u32::MAX);
    later
        .filter_map(|it| it.restored_stack_number)
        .chain(of_releases)
        .last()
        .is_some_and(|to| to < own.stack_number)
}

impl Action {
    /// Returns the revision that is written.
    pub fn target(&self) -> Option<&Arc<Revision>> {
        match self {
            Self::Create { target } | Self::Update { target, .. } => Some(target),
            Self::Remove { .. } | Self::Cancel { .. } | Self::Keep | Self::Skip => None,
        }
    }

    /// Returns `true` if the service is written.
    pub fn is_change(&self) -> bool {
        !matches!(self, Self::Keep | Self::Skip)
    }
}

struct Stack<'a> {
    view: &'a View,
    name: &'a str,
    revisions: Vec<Arc<Revision>>,
    scope: Scope,
}

impl<'a> Stack<'a> {
    fn new(view: &'a View, name: &'a str, scope: Scope, now: Timestamp) -> Self {
        Self { view, name, revisions: history::of_stack(view, name, now), scope }
    }

    fn kept(&self) -> Vec<u32> {
        let numbers = retention::stack_numbers(self.view, self.name).ascending();
        numbers.filter(|number| self.introduced_by(*number).next().is_some()).collect()
    }

    fn plan(&self, to: Option<u32>) -> Result<Rollback, RollbackError> {
        let (name, kept) = (self.name.to_owned(), self.kept());
        let is_named = to.is_some();
        let to = match to {
            _ if kept.is_empty() => return Err(RollbackError::UnknownStack(name)),
            Some(number) if kept.contains(&number) => number,
            Some(number) => return Err(RollbackError::UnknownRevision { kind: "stack", name, number }),
            None => self.default_target(&kept).ok_or(RollbackError::NoSuccess(name))?,
        };
        let latest = *retention::recent_stack_numbers(self.view, self.name).end();
        let mut rollback = Rollback { to, latest, steps: self.steps(to) };
        if !is_named {
            rollback.steps.iter_mut().for_each(|step| step.keep_image(self.view));
            let with_new_image = rollback.steps.iter().filter(|step| step.kept_image.is_some());
            let names = Vec::from_iter(with_new_image.map(|step| step.name.clone()));
            rollback.keep_dependencies(self.view, &names);
        }
        Ok(rollback)
    }

    /// Returns the revision that one tunes, or else that one itself.
    fn release_of(&self, number: u32) -> u32 {
        retention::stored_stack_numbers(self.view, self.name, number)
            .find(|it| !restored_spec::is_stack_tuning(self.view, self.name, *it))
            .unwrap_or(number)
    }

    fn introduced_by(&self, number: u32) -> impl Iterator<Item = &Arc<Revision>> {
        self.revisions.iter().filter(move |revision| revision.stack_number == number)
    }

    fn restored_by(&self, number: u32) -> Option<u32> {
        self.introduced_by(number)
            .find_map(|revision| revision.restored_stack_number)
            .filter(|to| *to < number)
    }

    /// Returns the target of an automatic rollback that no command has followed, except for tuning.
    fn automatically_restored(&self) -> Option<u32> {
        let releases = || self.view.releases_of_stack(self.name);
        let ReleaseKind::AutomaticRollback { to } = releases().next_back()?.kind else { return None };
        let last = releases().filter_map(|release| release.number).max()?;
        let mut later = self.revisions.iter().filter(|it| it.stack_number > last);
        later
            .all(|it| {
                it.action == RevisionAction::AutomaticRollback || restored_spec::is_tuning(self.view, it)
            })
            .then_some(to)
    }

    /// Returns the target of a user's rollback that had nothing to change, and that no revision has followed.
    fn restored_without_change(&self) -> Option<u32> {
        let last = self.view.releases_of_stack(self.name).next_back()?;
        let ReleaseKind::Rollback { to } = last.kind else { return None };
        let is_latest = self.revisions.iter().all(|it| it.at <= last.meta.created_at);
        (last.state == ReleaseState::Succeeded && last.number.is_none() && is_latest).then_some(to)
    }

    fn default_target(&self, kept: &[u32]) -> Option<u32> {
        // A script that rolls back after a failed deployment must not go back a second time.
        if let Some(to) = self.automatically_restored() {
            return kept.iter().copied().rfind(|number| *number <= to && self.has_succeeded(*number));
        }
        let latest = self.release_of(*kept.last()?);
        let is_unfinished = |to: &u32| self.steps(*to).iter().any(|step| step.action.is_change());
        if let Some(to) = self.restored_by(latest).filter(|to| kept.contains(to)).filter(is_unfinished) {
            return Some(to);
        }
        // A further rollback goes further back, not to the revision that the first one has rejected.
        let restored = |number: &u32| self.restored_by(*number).map(|to| self.release_of(to));
        let confirmed = self.restored_without_change().map(|to| self.release_of(to));
        let origin = std::iter::successors(confirmed.or(Some(latest)), restored).last()?;
        kept.iter().copied().rfind(|number| *number < origin && self.has_succeeded(*number))
    }

    /// Returns `true` if a revision and its release have succeeded, and all specs that a rollback to it would write.
    fn has_succeeded(&self, number: u32) -> bool {
        let is_good = |revision: &Arc<Revision>| {
            let state = self.view.release_of(revision).map(|release| release.state);
            let is_tuned =
                revision.stack_number < number && revision.outcome() == RevisionOutcome::Superseded;
            !matches!(state, Some(ReleaseState::Failed | ReleaseState::Cancelled))
                && (is_tuned || retention::is_successful_release(self.view, revision))
        };
        if !self.introduced_by(self.release_of(number)).chain(self.introduced_by(number)).all(is_good) {
            return false;
        }
        let steps = self.steps(number);
        steps.iter().filter_map(|step| step.action.target()).all(|it| is_good_target(self.view, it))
    }

    /// Returns `true` if a revision has a good change, and its release has left that in effect although it has failed.
    fn has_partly_succeeded(&self, number: u32) -> bool {
        self.introduced_by(number).any(|revision| {
            let release = self.view.release_of(revision);
            let is_superseded = release.is_some_and(|it| it.state == ReleaseState::Superseded);
            !is_superseded
                && !history::is_unscheduled_job(&revision.spec)
                && is_good_target(self.view, revision)
        })
    }

    /// Returns `true` if each service of a revision, except for jobs, has had a good revision by then.
    fn has_only_good_services(&self, number: u32) -> bool {
        let mut services = self.services_at(number).into_values();
        services
            .all(|it| history::is_unscheduled_job(&it.spec) || is_good_target(self.view, self.last_good(it)))
    }

    /// Returns the last good revision of a service up to this one, or else this one.
    fn last_good<'r>(&'r self, revision: &'r Arc<Revision>) -> &'r Arc<Revision> {
        let is_earlier =
            |it: &Revision| it.id.service == revision.id.service && it.id.number <= revision.id.number;
        self.revisions.iter().rfind(|it| is_earlier(it) && is_good_target(self.view, it)).unwrap_or(revision)
    }

    /// Returns the services that existed in a revision, by name.
    fn services_at(&self, number: u32) -> BTreeMap<&str, &Arc<Revision>> {
        let mut by_id = BTreeMap::new();
        by_id.extend(
            self.revisions.iter().filter(|it| it.stack_number <= number).map(|it| (it.id.service, it)),
        );
        by_id
            .into_values()
            .filter(|it| !it.action.is_removal())
            .map(|it| (it.spec.name.as_str(), it))
            .collect()
    }

    fn steps(&self, to: u32) -> Vec<Step> {
        let targets = self.services_at(to);
        let mut present: BTreeMap<&str, _> = self
            .view
            .services_of_stack(self.name)
            .map(|service| (service.spec.name.as_str(), service))
            .collect();
        let specs = present.values().map(|service| service.requested_spec());
        let awaited = awaited_to_complete(specs.chain(targets.values().map(|target| &target.spec)));
        let mut steps = Vec::new();
        for (name, target) in targets {
            let target = if self.scope == Scope::Unattended { self.last_good(target) } else { target };
            let current = present.remove(name);
            let runs_once =
                runs_once(&target.spec, &awaited) || current.is_some_and(|it| self.has_finished(it));
            let action = match current {
                Some(current) => self.update(current, target),
                None if self.scope == Scope::Images => continue,
                None => create(self.view, target),
            };
            let action = if runs_once { self.without_run(action) } else { action };
            let is_incomplete = runs_once && !self.has_ever_succeeded(target);
            steps.push(Step { name: name.to_owned(), action, runs_once, is_incomplete, kept_image: None });
        }
        for (name, service) in present {
            let runs_once = runs_once(service.requested_spec(), &awaited);
            let step = |action| Step {
                name: name.to_owned(),
                action,
                runs_once,
                is_incomplete: false,
                kept_image: None,
            };
            steps.extend(self.remove(service).map(step));
        }
        // Waiting updates and jobs end before the rollback of a dependency could let them start.
        steps.sort_by_key(|step| {
            let is_pending =
                matches!(&step.action, Action::Update { current, .. } if current.has_pending_update());
            let ends_job = step.runs_once && step.action.is_change();
            (!is_pending, !ends_job)
        });
        steps
    }

    fn update(&self, current: &Arc<Service>, target: &Revision) -> Action {
        let spec = match self.scope {
            Scope::Specs => restored_spec::with_tuning(self.view, target, current),
            Scope::Images => restored_spec::with_images(&current.spec, &target.spec),
            Scope::Unattended if self.has_moved_data(current, target) => current.spec.clone(),
            Scope::Unattended => {
                self.with_rotated_secrets(restored_spec::with_tuning(self.view, target, current), current)
            }
        };
        restore(self.view, current, target, &spec)
    }

    /// Returns `true` if a service has run well with other volumes, whose data its earlier image may not be able to read.
    fn has_moved_data(&self, service: &Service, target: &Revision) -> bool {
        !restored_spec::replaced_mounts(&service.spec, &target.spec).is_empty()
            && self.successes().any(|it| {
                it.id.service == service.id && it.spec.task.container == service.spec.task.container
            })
    }

    /// Keeps each new secret with which a job has completed: it is valid, and the job may have revoked the old one.
    fn with_rotated_secrets(&self, restored: ServiceSpec, service: &Service) -> ServiceSpec {
        let is_proven = |id: SecretId| {
            let jobs = self.successes().filter(|it| history::is_unscheduled_job(&it.spec));
            jobs.flat_map(|it| &it.spec.task.container.secrets).any(|it| it.id == id)
        };
        let mut spec = restored.clone();
        for (new, old) in restored_spec::replaced_secrets(service.requested_spec(), &restored) {
            let is_rotated = new.path() == old.path() && is_proven(new.id);
            for secret in spec.task.container.secrets.iter_mut().filter(|it| is_rotated && it.id == old.id) {
                (secret.id, secret.name) = (new.id, new.name.clone());
            }
        }
        spec
    }

    /// Returns the action for a service that the revision does not have.
    fn remove(&self, service: &Arc<Service>) -> Option<Action> {
        let current = Arc::clone(service);
        if self.scope == Scope::Images {
            return self.may_still_run(service).then_some(Action::Cancel { current });
        }
        Some(Action::Remove { current })
    }

    /// Returns `true` if a service that is no job has done its work, and is not restarted.
    fn has_finished(&self, service: &Service) -> bool {
        let tasks =
            || self.view.tasks_of_service(service.id).filter(|it| it.spec_version == service.spec_version);
        !service.spec.mode.is_job()
            && !service.is_rolling_out()
            && service.spec.task.restart.as_ref().is_some_and(|it| it.condition != RestartCondition::Any)
            && tasks().any(|task| task.status.state == TaskState::Complete)
            && self.view.tasks_of_service(service.id).all(|task| !task.is_live())
    }

    fn successes(&self) -> impl Iterator<Item = &Arc<Revision>> {
        self.revisions
            .iter()
            .filter(|it| it.outcome() == RevisionOutcome::Succeeded && !it.action.is_removal())
    }

    /// Returns the action for a service of which neither the restored nor the abandoned spec may run.
    fn without_run(&self, action: Action) -> Action {
        match action {
            Action::Update { current, .. } if self.may_still_run(&current) => Action::Cancel { current },
            Action::Update { .. } | Action::Create { .. } => Action::Skip,
            Action::Remove { .. } | Action::Cancel { .. } | Action::Keep | Action::Skip => action,
        }
    }

    fn may_still_run(&self, service: &Service) -> bool {
        let latest = self.revisions.iter().rfind(|revision| revision.id.service == service.id);
        // A rollback without any other step is stored only for this one, and ends the problem of the job.
        let is_settled = history::is_cancelled(self.view, service) && is_abandoned(self.view, service);
        service.has_pending_update()
            || history::is_unscheduled_job(&service.spec)
                && !is_settled
                && latest.is_some_and(|revision| revision.outcome() != RevisionOutcome::Succeeded)
    }

    fn has_ever_succeeded(&self, target: &Revision) -> bool {
        self.successes()
            .any(|it| it.spec.name == target.spec.name && is_same_revision(&it.spec, &target.spec))
    }
}

/// Returns the action that gives a service a spec which is derived from a revision.
fn restore(view: &View, current: &Arc<Service>, target: &Revision, spec: &ServiceSpec) -> Action {
    let later = view.latest_revision(current.id).filter(|latest| latest.id != target.id);
    let Some(latest) = later else { return Action::Keep };
    // A later deployment of the same spec may still be waiting or failing.
    let is_unfinished = current.has_pending_update()
        || history::is_unscheduled_job(&current.spec) && latest.outcome() == RevisionOutcome::Pending;
    if !is_unfinished && is_same_revision(spec, &current.spec) {
        return Action::Keep;
    }
    let target = Revision { spec: with_unrecorded_values(spec, &current.spec), ..target.clone() };
    Action::Update { current: Arc::clone(current), target: target.into() }
}

fn create(view: &View, target: &Revision) -> Action {
    let last = view.latest_revision(target.id.service).map_or(&target.spec, |removal| &removal.spec);
    Action::Create {
        target: Revision { spec: with_unrecorded_values(&target.spec, last), ..target.clone() }.into(),
    }
}

/// Returns the names of the services for whose completion others wait.
fn awaited_to_complete<'a>(specs: impl Iterator<Item = &'a ServiceSpec>) -> BTreeSet<&'a str> {
    let dependencies = specs.flat_map(|spec| &spec.labels.extensions().dependencies);
    dependencies.filter(|it| it.condition == Condition::Completed).map(|it| it.service.as_str()).collect()
}

fn runs_once(spec: &ServiceSpec, awaited: &BTreeSet<&str>) -> bool {
    spec.schedule().is_none() && (spec.mode.is_job() || awaited.contains(spec.name.as_str()))
}
