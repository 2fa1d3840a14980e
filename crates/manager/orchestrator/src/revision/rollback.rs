//! The steps that restore a revision.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use model::{Condition, Revision, RevisionOutcome, Service, ServiceSpec, Timestamp};
use store::View;

use crate::revision::history::{self, is_same_revision, with_unrecorded_values};
use crate::revision::retention;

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
    /// The service has another spec, but would run again.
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
        "no earlier revision of stack {0} has succeeded: choose one of `drover stack history {0}` with --to"
    )]
    NoSuccess(String),
}

impl Rollback {
    /// Plans the return of a service to one of its revisions.
    pub fn of_service(
        view: &View,
        service: &Arc<Service>,
        to: u32,
        now: Timestamp,
    ) -> Result<Self, RollbackError> {
        let revisions = history::of_service(view, service, now);
        let name = service.spec.name.clone();
        let Some(target) = revisions.iter().find(|revision| revision.id.number == to) else {
            return Err(RollbackError::UnknownRevision { kind: "service", name, number: to });
        };
        let awaited = awaited_to_complete(view.services().map(|service| service.requested_spec()));
        let step = Step {
            name,
            action: restore(view, Some(service), target),
            runs_once: runs_once(&target.spec, &awaited),
            is_incomplete: false,
        };
        Ok(Self { to, latest: revisions.last().map_or(to, |latest| latest.id.number), steps: vec![step] })
    }

    /// Plans the return of a stack to one of its revisions, by default the newest earlier one that has succeeded.
    pub fn of_stack(view: &View, name: &str, to: Option<u32>, now: Timestamp) -> Result<Self, RollbackError> {
        let numbers = retention::stack_numbers(view, name);
        let stack = Stack { view, name, revisions: history::of_stack(view, name, now) };
        let latest = *numbers.end();
        let kept: Vec<u32> = numbers.filter(|number| stack.introduced_by(*number).next().is_some()).collect();
        let to = match to {
            _ if kept.is_empty() => return Err(RollbackError::UnknownStack(name.to_owned())),
            Some(number) if kept.contains(&number) => number,
            Some(number) => {
                return Err(RollbackError::UnknownRevision { kind: "stack", name: name.to_owned(), number });
            }
            None => stack.default_target(&kept).ok_or_else(|| RollbackError::NoSuccess(name.to_owned()))?,
        };
        Ok(Self { to, latest, steps: stack.steps(to) })
    }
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
}

impl Stack<'_> {
    fn introduced_by(&self, number: u32) -> impl Iterator<Item = &Arc<Revision>> {
        self.revisions.iter().filter(move |revision| revision.stack_number == number)
    }

    fn restored_by(&self, number: u32) -> Option<u32> {
        self.introduced_by(number)
            .find_map(|revision| revision.restored_stack_number)
            .filter(|to| *to < number)
    }

    fn default_target(&self, kept: &[u32]) -> Option<u32> {
        let latest = *kept.last()?;
        let is_unfinished = |to: &u32| self.steps(*to).iter().any(|step| step.action.is_change());
        if let Some(to) = self.restored_by(latest).filter(|to| kept.contains(to)).filter(is_unfinished) {
            return Some(to);
        }
        // A further rollback goes further back, not to the revision that the first one has rejected.
        let origin = std::iter::successors(Some(latest), |number| self.restored_by(*number)).last()?;
        kept.iter().copied().rfind(|number| *number < origin && self.has_succeeded(*number))
    }

    /// Returns `true` if the changes of a revision have succeeded, and all specs that a rollback to it would write.
    fn has_succeeded(&self, number: u32) -> bool {
        let steps = self.steps(number);
        let mut written = steps.iter().filter_map(|step| step.action.target());
        written.all(|revision| revision.outcome() == RevisionOutcome::Succeeded)
            && self
                .introduced_by(number)
                .all(|revision| retention::is_successful_release(self.view, revision))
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
            let runs_once = runs_once(&target.spec, &awaited);
            let action = restore(self.view, present.remove(name), target);
            let action = if runs_once { self.without_run(action) } else { action };
            let is_incomplete = runs_once && !self.has_ever_succeeded(target);
            steps.push(Step { name: name.to_owned(), action, runs_once, is_incomplete });
        }
        steps.extend(present.into_iter().map(|(name, service)| Step {
            name: name.to_owned(),
            action: Action::Remove { current: Arc::clone(service) },
            runs_once: runs_once(service.requested_spec(), &awaited),
            is_incomplete: false,
        }));
        // Waiting updates and jobs end before the rollback of a dependency could let them start.
        steps.sort_by_key(|step| {
            let is_pending =
                matches!(&step.action, Action::Update { current, .. } if current.pending.is_some());
            let ends_job = step.runs_once && step.action.is_change();
            (!is_pending, !ends_job)
        });
        steps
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
        service.pending.is_some()
            || history::is_unscheduled_job(&service.spec)
                && !history::is_cancelled(self.view, service)
                && latest.is_some_and(|revision| revision.outcome() != RevisionOutcome::Succeeded)
    }

    fn has_ever_succeeded(&self, target: &Revision) -> bool {
        self.revisions
            .iter()
            .filter(|it| it.spec.name == target.spec.name && !it.action.is_removal())
            .any(|it| it.outcome() == RevisionOutcome::Succeeded && is_same_revision(&it.spec, &target.spec))
    }
}

fn restore(view: &View, current: Option<&Arc<Service>>, target: &Revision) -> Action {
    let based_on = |last: &ServiceSpec| {
        Arc::new(Revision { spec: with_unrecorded_values(&target.spec, last), ..target.clone() })
    };
    // A later deployment of the same spec may still be waiting or failing.
    let is_unfinished = |current: &Service| {
        view.latest_revision(current.id).is_some_and(|latest| {
            let is_running_job =
                history::is_unscheduled_job(&current.spec) && latest.outcome() == RevisionOutcome::Pending;
            latest.id != target.id && (current.pending.is_some() || is_running_job)
        })
    };
    match current {
        Some(current)
            if is_same_revision(&target.spec, current.requested_spec()) && !is_unfinished(current) =>
        {
            Action::Keep
        }
        Some(current) => {
            Action::Update { current: Arc::clone(current), target: based_on(current.requested_spec()) }
        }
        None => {
            let removal = view.latest_revision(target.id.service);
            Action::Create { target: based_on(removal.map_or(&target.spec, |removal| &removal.spec)) }
        }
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
