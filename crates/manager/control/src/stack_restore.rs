//! The return of a removed stack from a saved cluster state.
//!
//! It returns whole, or stays removed. The services that load its dumps come first, and are removed again if the others
//! cannot follow. Otherwise the next backup would save their empty databases.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use model::{
    Labels, ReleaseFailureAction, ReleaseId, ReleaseState, ReleaseStep, STACK_LABEL, Service, TaskTemplateId,
    VolumeAction, VolumeOperation,
};
use store::{Change, Key, View};

use crate::volume_bind::refusal;
use crate::{Control, Error, ReleaseRequest};

/// The time for which a restore waits for the services, as it does for the replicas of a volume.
const RELEASE_TIMEOUT: Duration = Duration::from_secs(300);
const RELEASE_MESSAGE: &str = "restored from a backup";

/// Returns `true` if a stack has no services, or its return has not ended.
pub fn is_stack_removed(view: &View, stack: &str) -> bool {
    view.services_of_stack(stack).next().is_none() || view.is_stack_being_restored(stack)
}

/// Returns the reason why the services of a stack are not created after a part of its restore has failed.
pub fn missing_data_error(stack: &str, backup: &str) -> Error {
    refusal(format!(
        "stack {stack} stays removed: repeat the command. To use another restore_command, deploy the stack with it, \
         and run `drover backup restore {stack} --at {backup}`"
    ))
}

/// Returns the id of the release of an operation, by which a new leader finds it. Users see its first digits.
pub(crate) fn release_id(operation: &VolumeOperation) -> ReleaseId {
    ReleaseId::from_bits(operation.id.bits().reverse_bits())
}

/// Returns the changes that give up the copies on removed nodes which a batch restores from dumps, or together with one.
pub(crate) fn discard_removed_copies(
    view: &View,
    batch: &[Arc<VolumeOperation>],
) -> Result<Vec<Change>, Error> {
    let mut names = BTreeSet::new();
    for operation in batch {
        if let VolumeAction::Restore(restore) = &operation.action
            && restore.volumes.iter().any(|volume| volume.dump_service.is_some())
        {
            names.extend(restore.volumes.iter().map(|volume| volume.name.as_str()));
        }
    }
    let mut changes = Vec::new();
    for name in names {
        changes.extend(safety::volume_release::discard(view, name)?);
    }
    Ok(changes)
}

/// Returns the changes that remove the services that a batch has created to load dumps, and that unbind their empty volumes.
///
/// There are none once another release has followed, be it that of all services or one of a user.
pub(crate) fn undo_changes(view: &View, stack: &str, batch: &[Arc<VolumeOperation>]) -> Vec<Change> {
    let Some(release) = view.releases_of_stack(stack).next_back() else { return Vec::new() };
    let has_dump_services = |operation: &VolumeOperation| matches!(&operation.action, VolumeAction::RestoreStack { dump_services, .. } if !dump_services.is_empty());
    if !batch.iter().any(|operation| release_id(operation) == release.id && has_dump_services(operation)) {
        return Vec::new();
    }
    let mut changes = Vec::new();
    for service in release.services.iter().filter_map(|result| view.service_by_name(&result.name)) {
        changes.push(Change::Delete(Key::Service(service.id), service.meta.version));
    }
    let failed = batch.iter().filter(|operation| operation.failure().is_some());
    for name in failed.flat_map(|operation| operation.action.volume_names()) {
        if let Some(binding) = view.volume_binding(name)
            && binding.meta.created_at >= release.meta.created_at
        {
            changes.push(Change::Delete(Key::VolumeBinding(binding.id), binding.meta.version));
        }
    }
    changes
}

impl Control {
    /// Releases saved services of a stack, after it has created their missing variables, secrets, configs and networks.
    ///
    /// If `dump_services` names any, only these and their dependencies are released, since no migration or client may meet
    /// them before their dumps are loaded.
    pub(crate) async fn restore_stack(
        &self,
        saved: &View,
        stack: &str,
        dump_services: &[String],
        id: ReleaseId,
    ) -> Result<(), Error> {
        self.restore_stack_variables(saved, stack).await?;
        self.restore_stack_objects(saved, stack).await?;
        let view = self.linearizable_view().await?;
        let mut services = Vec::from_iter(saved.services_of_stack(stack));
        if !dump_services.is_empty() && view.release(id).is_none() {
            let needed = with_dependencies(saved, dump_services);
            // An undo must not remove a service that has been deployed since the command made its plan.
            let is_missing = |name: &str| needed.contains(name) && view.service_by_name(name).is_none();
            services.retain(|service| is_missing(&service.spec.name));
            if services.is_empty() {
                return Ok(());
            }
        }
        let submitted = match view.release(id) {
            Some(release) => Arc::clone(release),
            None => {
                let steps = services.into_iter().map(|service| step(&view, saved, service)).collect();
                let message = RELEASE_MESSAGE.to_owned();
                // The restore undoes its own failure.
                let failure_action = Some(ReleaseFailureAction::Pause);
                self.create_release(ReleaseRequest {
                    message,
                    failure_action,
                    ..ReleaseRequest::new(id, stack, steps)
                })
                .await?
            }
        };
        let state = |view: &View| view.release(id).unwrap_or(&submitted).state;
        let mut views = self.proposer.views();
        let _is_late =
            tokio::time::timeout(RELEASE_TIMEOUT, views.wait_for(|it| state(it).has_ended())).await.is_err();
        if state(&self.view()) != ReleaseState::Succeeded {
            return Err(refusal(format!(
                "the services of stack {stack} do not run: see `drover stack history {stack}`"
            )));
        }
        Ok(())
    }

    async fn restore_stack_objects(&self, saved: &View, stack: &str) -> Result<(), Error> {
        let view = self.linearizable_view().await?;
        let is_own = |labels: &Labels| labels.get(STACK_LABEL).is_some_and(|own| own == stack);
        let tasks = || saved.services_of_stack(stack).map(|service| &service.spec.task);
        for secret in saved.secrets() {
            let is_mounted =
                tasks().flat_map(|task| &task.container.secrets).any(|mount| mount.id == secret.id);
            if (is_mounted || is_own(&secret.spec.labels))
                && view.secret_by_name(secret.kind, &secret.spec.name).is_none()
            {
                self.create_secret(secret.kind, secret.spec.clone()).await?;
            }
        }
        for network in saved.networks() {
            let id = network.id.to_string();
            let is_attached =
                tasks().flat_map(|task| &task.networks).any(|attachment| attachment.target == id);
            if (is_attached || is_own(&network.spec.labels))
                && view.network_by_name(&network.spec.name).is_none()
            {
                self.create_network(network.spec.clone()).await?;
            }
        }
        Ok(())
    }
}

fn with_dependencies<'a>(view: &'a View, names: &'a [String]) -> BTreeSet<&'a str> {
    let (mut found, mut queue) = (BTreeSet::new(), Vec::from_iter(names.iter().map(String::as_str)));
    while let Some(name) = queue.pop() {
        if found.insert(name)
            && let Some(service) = view.service_by_name(name)
        {
            queue.extend(service.spec.labels.extensions().dependencies.iter().map(|it| it.service.as_str()));
        }
    }
    found
}

/// Returns the step that creates a saved service. It refers to the present objects that have the saved names.
fn step(view: &View, saved: &View, service: &Service) -> ReleaseStep {
    let mut spec = service.spec.clone();
    for mount in &mut spec.task.container.secrets {
        if let Some(secret) = view.secret_by_name(mount.kind, &mount.name) {
            mount.id = secret.id;
        }
    }
    for attachment in &mut spec.task.networks {
        if let Some(network) = attachment.target.parse().ok().and_then(|id| saved.network(id)) {
            attachment.target.clone_from(&network.spec.name);
        }
    }
    let template = saved.template(TaskTemplateId { service: service.id, version: service.spec_version });
    ReleaseStep { registry_auth: template.and_then(|it| it.registry_auth.clone()), ..ReleaseStep::put(spec) }
}
