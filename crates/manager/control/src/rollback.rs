//! Rollbacks of services and stacks to a revision.

use std::sync::Arc;

use authorization::Operation;
use model::{Release, ReleaseKind, Revision, RevisionAction, RevisionId, ServiceId};
use orchestrator::revision::{Action, Rollback, RollbackError, Step};
use release_planner::{apply_dry_run, order_by_dry_run};
use store::{Change, View};

use crate::{Control, Error, ErrorKind, find, release};

/// The revision that a rollback restores.
#[derive(Debug, Clone)]
pub enum RollbackTarget {
    Service {
        name: String,
        number: u32,
    },
    /// The service keeps its tuning.
    LastGoodOfService {
        name: String,
    },
    /// By default, the last earlier release that has succeeded.
    Stack {
        name: String,
        number: Option<u32>,
    },
    /// The images of such a revision.
    StackImages {
        name: String,
        number: Option<u32>,
    },
}

impl RollbackTarget {
    fn stack(&self) -> Option<&str> {
        match self {
            Self::Stack { name, .. } | Self::StackImages { name, .. } => Some(name),
            Self::Service { .. } | Self::LastGoodOfService { .. } => None,
        }
    }

    /// Returns `true` if the revision with this number leaves the rollback as the user has meant it. An automatic rollback
    /// does, since it is nobody's work, unless it changes which revision is the default.
    fn is_unaffected_by(&self, view: &View, later: u32) -> bool {
        let is_automatic = |revision: &Arc<Revision>| revision.action == RevisionAction::AutomaticRollback;
        match self {
            Self::Service { name, .. } | Self::LastGoodOfService { name } => {
                view.service_by_name(name).is_some_and(|service| {
                    view.revision(RevisionId { service: service.id, number: later }).is_some_and(is_automatic)
                })
            }
            Self::Stack { name, number: Some(_) } | Self::StackImages { name, number: Some(_) } => {
                view.revisions_of_stack(name, later..=later).all(is_automatic)
                    || view.releases_of_stack(name).any(|release| {
                        release.number == Some(later)
                            && matches!(release.kind, ReleaseKind::AutomaticRollback { .. })
                    })
            }
            Self::Stack { .. } | Self::StackImages { .. } => false,
        }
    }
}

impl Control {
    /// Returns the steps of a rollback in their order, after all of them have passed the checks of an update.
    pub fn plan_rollback(&self, view: &View, target: &RollbackTarget) -> Result<Rollback, Error> {
        let now = self.proposer.now();
        let editable = |name: &str| {
            let service = Arc::clone(find::service(view, name)?);
            self.proposer.authorize(view, Operation::Edit(&Arc::clone(&service).into()))?;
            Ok::<_, Error>(service)
        };
        if let Some(revision) =
            target.stack().and_then(|it| orchestrator::revision::of_stack(view, it, now).pop())
        {
            self.proposer.authorize(view, Operation::Edit(&revision.into()))?;
        }
        let mut rollback = match target {
            RollbackTarget::Service { name, number } => {
                Rollback::of_service(view, &editable(name)?, *number, now)?
            }
            RollbackTarget::LastGoodOfService { name } => {
                let service = editable(name)?;
                let target = orchestrator::revision::last_good_revision(view, &service)
                    .ok_or_else(|| Error::new(ErrorKind::Invalid, "name a revision in the parameter to"))?;
                Rollback::of_tuned_service(view, &service, target.id.number, now)?
            }
            RollbackTarget::Stack { name, number } => Rollback::of_stack(view, name, *number, now)?,
            RollbackTarget::StackImages { name, number } => Rollback::of_images(view, name, *number, now)?,
        };
        let alternative =
            if matches!(target, RollbackTarget::Stack { .. }) { " or try --images-only" } else { "" };
        rollback.steps =
            self.order_steps(view.clone(), rollback.steps).map_err(|Error { kind, message }| {
                let kind =
                    if kind == ErrorKind::PermissionDenied { kind } else { ErrorKind::FailedPrecondition };
                Error::new(
                    kind,
                    format!(
                        "revision {} cannot be restored, choose another one{alternative}: {message}",
                        rollback.to
                    ),
                )
            })?;
        Ok(rollback)
    }

    /// Restores a revision, unless a user has made one after `based_on`. Returns the release of a stack.
    pub async fn roll_back(
        &self,
        target: &RollbackTarget,
        based_on: Option<u32>,
    ) -> Result<Option<Arc<Release>>, Error> {
        let _routes = self.route_lock.lock().await;
        let plan = |view: &View| {
            let rollback = self.plan_rollback(view, target)?;
            let latest = rollback.latest;
            let is_current = |based_on: u32| {
                based_on <= latest
                    && (based_on..latest).all(|number| target.is_unaffected_by(view, number + 1))
            };
            if !based_on.is_none_or(is_current) {
                let text = format!(
                    "revision {latest} was made after the rollback was planned: look at the history again"
                );
                return Err(Error::new(ErrorKind::FailedPrecondition, text));
            }
            Ok(rollback)
        };
        if let Some(stack) = target.stack() {
            let view = self.linearizable_view().await?;
            let release = self.release_rollback(stack, &plan(&view)?).await?;
            return Ok(Some(release));
        }
        let mut proposer = self.proposer.for_rollback();
        proposer.author.deployment = rand::random::<u64>().to_string();
        proposer.author.is_deployment = true;
        // The plan for a service has exactly one step.
        proposer.update(|view| self.step_changes(view, &plan(view)?.steps[0])).await?;
        Ok(None)
    }

    fn order_steps(&self, mut view: View, steps: Vec<Step>) -> Result<Vec<Step>, Error> {
        let attempt =
            |step: &Step| self.try_step(&mut view, step).map_err(|error| error.of_service(&step.name));
        order_by_dry_run(steps, |_| None, attempt).into_result()
    }

    fn try_step(&self, view: &mut View, step: &Step) -> Result<(), Error> {
        let changes = self.step_changes(view, step)?;
        self.proposer.authorize_changes(view, &changes)?;
        Ok(apply_dry_run(view, self.proposer.now(), changes)?)
    }

    fn step_changes(&self, view: &View, step: &Step) -> Result<Vec<Change>, Error> {
        let Some(write) = release::rollback_step(view, step) else { return Ok(Vec::new()) };
        // Another stack may have taken the name of a removed service.
        let service = if matches!(step.action, Action::Create { .. }) {
            None
        } else {
            view.service_by_name(&step.name)
        };
        let control = Self {
            proposer: self.proposer.for_rollback(),
            registry_auth: write.registry_auth,
            ..self.clone()
        };
        let id = ServiceId::from_bits(rand::random());
        let (_, changes) = control.operation_changes(view, write.operation, service, id)?;
        Ok(changes)
    }
}

impl From<RollbackError> for Error {
    fn from(error: RollbackError) -> Self {
        let kind = match error {
            RollbackError::UnknownStack(_) | RollbackError::UnknownRevision { .. } => ErrorKind::NotFound,
            RollbackError::NoSuccess(_) => ErrorKind::FailedPrecondition,
        };
        Self::new(kind, error.to_string())
    }
}
