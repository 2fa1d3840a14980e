//! Rollbacks of services and stacks to a revision.

use std::sync::Arc;
use std::time::Duration;

use authorization::Operation;
use model::{FormatVersion, Release, Revision, ServiceId};
use orchestrator::revision::{Action, Rollback, RollbackError, Step};
use store::{Change, View};

use crate::step_order::{apply_dry_run, order_by_dry_run};
use crate::{Control, Error, ErrorKind, find, registry_auth, version_check};

/// The time for the leader to release a port that moves to another service.
const PORT_TIMEOUT: Duration = Duration::from_secs(10);

/// The revision that a rollback restores.
#[derive(Debug, Clone)]
pub enum RollbackTarget {
    Service {
        name: String,
        number: u32,
    },
    /// The release before the present one, of a service that was scaled last. It keeps its tuning.
    ScaledService {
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
            Self::Service { .. } | Self::ScaledService { .. } => None,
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
            RollbackTarget::ScaledService { name } => {
                let service = editable(name)?;
                let number = orchestrator::revision::target_after_scaling(view, &service)
                    .ok_or_else(|| Error::new(ErrorKind::Invalid, "name a revision in the parameter to"))?;
                Rollback::of_tuned_service(view, &service, number, now)?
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

    /// Restores a revision, provided that the latest one is still `based_on`. Returns the release of a stack.
    pub async fn roll_back(
        &self,
        target: &RollbackTarget,
        based_on: Option<u32>,
    ) -> Result<Option<Arc<Release>>, Error> {
        let _routes = self.route_lock.lock().await;
        let view = self.linearizable_view().await?;
        let rollback = self.plan_rollback(&view, target)?;
        let (to, latest) = (rollback.to, rollback.latest);
        if based_on.is_some_and(|based_on| based_on != latest) {
            let text = format!(
                "revision {latest} was made after the rollback was planned: look at the history again"
            );
            return Err(Error::new(ErrorKind::FailedPrecondition, text));
        }
        if let Some(stack) = target.stack().filter(|_| view.format() >= FormatVersion::V5) {
            match self.release_rollback(stack, &rollback).await {
                // The specs are too large for a release.
                Err(error) if error.kind == ErrorKind::Unimplemented => {}
                result => return result.map(Some),
            }
        }
        let mut proposer = self.proposer.for_rollback();
        proposer.author.deployment = rand::random::<u64>().to_string();
        proposer.author.is_deployment = true;
        proposer.author.restored_stack_number = target.stack().map(|_| to);
        for Step { name, action, .. } in rollback.steps.iter().filter(|step| step.action.is_change()) {
            if let Some(target) = action.target() {
                self.wait_for_ports(target).await;
            }
            proposer.update(|view| self.step_changes(view, action)).await.map_err(
                |Error { kind, message }| {
                    Error::new(
                        kind,
                        format!(
                            "the rollback has stopped at service {name}, repeat it with --to {to}: {message}"
                        ),
                    )
                },
            )?;
        }
        Ok(None)
    }

    fn order_steps(&self, mut view: View, steps: Vec<Step>) -> Result<Vec<Step>, Error> {
        let attempt = |step: &Step| {
            self.try_step(&mut view, &step.action).map_err(|Error { kind, message }| {
                let subject = format!("service {}: ", step.name);
                let reason = message.strip_prefix(&subject).unwrap_or(&message);
                Error::new(kind, format!("{subject}{reason}"))
            })
        };
        order_by_dry_run(steps, |_, _| false, attempt)
    }

    fn try_step(&self, view: &mut View, action: &Action) -> Result<(), Error> {
        let changes = self.step_changes(view, action)?;
        self.proposer.authorize_changes(view, &changes)?;
        apply_dry_run(view, self.proposer.now(), changes)
    }

    fn step_changes(&self, view: &View, action: &Action) -> Result<Vec<Change>, Error> {
        let with_credentials =
            |target| self.clone().with_registry_auth(registry_auth::for_revision(view, target));
        let unchanged = |planned: &model::Service| {
            let service =
                view.service(planned.id).ok_or_else(|| Error::not_found("service", &planned.spec.name))?;
            version_check::check(planned.meta.version, &service.meta, service.spec_based_on).map(|()| service)
        };
        match action {
            Action::Create { target } => {
                let id = ServiceId::from_bits(rand::random());
                with_credentials(target).create_changes(view, id, target.spec.clone())
            }
            Action::Update { current, target } => with_credentials(target).restore_changes(
                view,
                unchanged(current)?,
                current.meta.version,
                target.spec.clone(),
            ),
            Action::Remove { current } => {
                Ok(vec![Change::Delete(current.id.into(), unchanged(current)?.meta.version)])
            }
            Action::Cancel { current } => {
                let service = unchanged(current)?;
                Ok(match service.pending_update() {
                    Some(_) => self.roll_back_spec(view, service, &service.spec, None),
                    // The cancellation is recorded in the revision of the job.
                    None => vec![Change::Put(Arc::clone(service).into())],
                })
            }
            Action::Keep | Action::Skip => Ok(Vec::new()),
        }
    }

    /// Waits until no other service has the ports of a revision. After the timeout, the write names the conflict.
    async fn wait_for_ports(&self, Revision { spec, .. }: &Revision) {
        let are_free = |view: &View| {
            let own = view.service_by_name(&spec.name).map(|service| service.id);
            allocator::check_ports(view, &spec.endpoint.ports, own).is_ok()
        };
        let _ = tokio::time::timeout(PORT_TIMEOUT, self.proposer.views().wait_for(are_free)).await;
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
