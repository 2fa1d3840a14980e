//! The execution of a plan.

use std::sync::Arc;

use control::{Control, Error, ErrorKind, ReleaseRequest};
use engine_json::{ObjectKind, PlanAction, PlanStep, StackDeployment};
use model::{Release, SecretKind, ServiceSpec, StepAction};

use crate::Plan;
use crate::planner::stack_objects;
use crate::unused_objects::{StoredObject, Users};

/// The reason why a plan has not led to a release.
#[derive(Debug, thiserror::Error)]
pub enum CommitError {
    /// A simultaneous deployment has changed the objects of its stack. A new plan takes that into account.
    #[error("another command has changed the stack: {0}")]
    Outdated(Error),
    #[error(transparent)]
    Failed(Error),
}

impl Plan {
    /// Commits the plan as one log entry. Then it removes the objects that nothing uses, which may fail without harm.
    ///
    /// The result lacks the release, which is returned beside it.
    pub async fn commit(
        &self,
        control: &Control,
        request: ReleaseRequest,
    ) -> Result<(Arc<Release>, StackDeployment), CommitError> {
        let before = control.view();
        let (stack, removes_first) = (request.stack.clone(), request.removes_first);
        let request = ReleaseRequest {
            steps: self.steps.clone(),
            record: self.record.clone(),
            abandoned_paths: self.abandoned_paths.clone(),
            networks: self.networks.clone(),
            secrets: self.secrets.clone(),
            ..request
        };
        let release = match control.create_release(request).await {
            Ok(release) => release,
            Err(error) => return Err(self.classify(control, &stack, error).await),
        };
        let is_written = |step: &&PlanStep| {
            step.kind != ObjectKind::Service && matches!(step.action, PlanAction::Create | PlanAction::Update)
        };
        let written = self.output.steps.iter().filter(is_written).cloned().collect();
        let mut result = StackDeployment { written, ..StackDeployment::default() };
        if !removes_first && self.has_pruned_before_migration(&before, &release) {
            result.warnings.push("warning: services are removed before the jobs have run, since a dependency takes over a volume, port or route".to_owned());
        }
        result.pruned = remove_unused(control, &release.stack, &self.orphans).await;
        remove_unused(control, &release.stack, &self.versioned_secrets).await;
        Ok((release, result))
    }

    async fn classify(&self, control: &Control, stack: &str, error: Error) -> CommitError {
        if error.kind == ErrorKind::Unavailable {
            return CommitError::Failed(error);
        }
        let is_changed = match control.linearizable_view().await {
            Ok(view) => stack_objects(&view, stack).fingerprint() != self.output.index,
            Err(unavailable) => return CommitError::Failed(unavailable),
        };
        if is_changed || error.kind == ErrorKind::OutOfSequence {
            CommitError::Outdated(error)
        } else {
            CommitError::Failed(error)
        }
    }

    /// Returns `true` if a new release has removed a service already, although it runs a job on which others depend.
    fn has_pruned_before_migration(&self, before: &store::View, release: &Release) -> bool {
        let runs_once = |spec: &ServiceSpec| spec.mode.is_job() && spec.schedule().is_none();
        let specs = self.steps.iter().filter_map(|step| step.spec());
        let awaited: Vec<_> = specs.flat_map(|spec| &spec.labels.extensions().dependencies).collect();
        let is_migration =
            |spec: &ServiceSpec| runs_once(spec) && awaited.iter().any(|it| it.service == spec.name);
        let removed = release.services.iter().filter(|service| service.action == StepAction::Remove);
        removed.filter_map(|it| before.service_by_name(&it.name)).any(|service| !runs_once(&service.spec))
            && self.writes.iter().any(|write| is_migration(&write.spec))
    }
}

/// Returns what has happened to each object. One that cannot be removed now is left to the next deployment.
async fn remove_unused(control: &Control, stack: &str, objects: &[StoredObject]) -> Vec<PlanStep> {
    if objects.is_empty() {
        return Vec::new();
    }
    let users = Users::of_stack(&control.view(), stack, control.proposer().now());
    let mut steps = Vec::new();
    for object in objects {
        let mut step = users.step(object);
        let result = match object.kind {
            _ if step.action == PlanAction::Keep => Ok(()),
            ObjectKind::Network => control.remove_network(&object.id).await.map(drop),
            ObjectKind::Secret => control.remove_secret(SecretKind::Secret, &object.id).await,
            ObjectKind::Config => control.remove_secret(SecretKind::Config, &object.id).await,
            ObjectKind::Service => Ok(()),
        };
        // For example, a service of another stack uses it.
        if let Err(error) = result
            && error.kind != ErrorKind::NotFound
        {
            (step.action, step.warnings) = (PlanAction::Keep, vec![error.to_string()]);
        }
        steps.push(step);
    }
    steps
}
