//! The execution of a plan.

use std::sync::Arc;

use control::{Control, Error, ErrorKind, ReleaseRequest};
use engine_json::{ObjectKind, PlanAction, PlanStep, ReportedRisks, StackDeployment};
use model::{Release, RiskFinding, SecretKind, ServiceSpec, StepAction};

use crate::Plan;
use crate::unused_objects::{StoredObject, Users};

/// The reason why a plan has not led to a release.
#[derive(Debug, thiserror::Error)]
pub enum CommitError {
    /// A simultaneous deployment has created or removed one of its objects. A new plan takes that into account.
    #[error("another command has changed the stack: {0}")]
    Outdated(Error),
    #[error(transparent)]
    Failed(Error),
}

impl Plan {
    /// Writes the networks, secrets and configs, commits the release, and removes the objects that nothing uses.
    ///
    /// The result lacks the release, which is returned beside it.
    pub async fn commit(
        &self,
        control: &Control,
        request: ReleaseRequest,
    ) -> Result<(Arc<Release>, StackDeployment), CommitError> {
        let before = control.view();
        self.write_objects(control).await.map_err(|error| match error.kind {
            ErrorKind::AlreadyExists | ErrorKind::OutOfSequence => CommitError::Outdated(error),
            _ => CommitError::Failed(error),
        })?;
        let removes_first = request.removes_first;
        let request = ReleaseRequest { steps: self.steps.clone(), record: self.record.clone(), ..request };
        let release = match control.create_release(request).await {
            Ok(release) => release,
            Err(error) if self.lacks_secret(control) => return Err(CommitError::Outdated(error)),
            Err(error) => return Err(CommitError::Failed(error)),
        };
        let is_written = |step: &&PlanStep| {
            step.kind != ObjectKind::Service && matches!(step.action, PlanAction::Create | PlanAction::Update)
        };
        let written = self.output.steps.iter().filter(is_written).cloned().collect();
        let mut result = StackDeployment { written, ..StackDeployment::default() };
        if !removes_first && self.has_pruned_before_migration(&before, &release) {
            result.warnings.push("warning: services are removed before the jobs have run, since a dependency takes over a volume, port or route".to_owned());
        }
        for spec in self.steps.iter().filter_map(|step| step.spec()) {
            let Some(report) = self.reports.get(&spec.name) else { continue };
            if let Err(error) = record_risks(control, spec, report).await {
                result
                    .warnings
                    .push(format!("warning: cannot record the risks of service {}: {error}", spec.name));
            }
        }
        result.pruned = remove_unused(control, &release.stack, &self.orphans).await;
        remove_unused(control, &release.stack, &self.versioned_secrets).await;
        Ok((release, result))
    }

    async fn write_objects(&self, control: &Control) -> Result<(), Error> {
        for network in &self.networks {
            control.create_network(network.clone()).await?;
        }
        for secret in &self.secrets {
            control.put_secret(secret.clone()).await?;
        }
        Ok(())
    }

    fn lacks_secret(&self, control: &Control) -> bool {
        let view = control.view();
        let mut secrets = self.writes.iter().flat_map(|write| &write.spec.task.container.secrets);
        secrets.any(|secret| view.secret(secret.id).is_none())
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

async fn record_risks(control: &Control, spec: &ServiceSpec, report: &ReportedRisks) -> Result<(), Error> {
    // A queued release has yet to create it. The next deployment then reports its risks again.
    if control.view().service_by_name(&spec.name).is_none() {
        return Ok(());
    }
    let found: Result<Vec<_>, _> = report.found.iter().cloned().map(RiskFinding::try_from).collect();
    control.report_planned_risks(spec, &found?).await?;
    control.report_abandoned(&spec.name, &report.abandoned).await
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
