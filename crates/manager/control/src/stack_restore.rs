//! The return of a removed stack from a saved cluster state.

use std::collections::BTreeSet;
use std::time::Duration;

use model::{
    Labels, ReleaseId, ReleaseState, ReleaseStep, STACK_LABEL, Service, TaskTemplateId, VolumeOperationId,
};
use store::View;

use crate::volume_binding::refusal;
use crate::{Control, Error, ReleaseRequest};

/// The time for which a restore waits for the services, as it does for the replicas of a volume.
const RELEASE_TIMEOUT: Duration = Duration::from_secs(300);
/// The messages of the releases. The first one tells a repeated restore that the other services are still missing.
const PARTIAL_MESSAGE: &str = "restored from a backup, to load its dumps";
const COMPLETE_MESSAGE: &str = "restored from a backup";

/// Returns `true` if a stack has no services, or only those that an unfinished restore has created.
pub fn is_stack_removed(view: &View, stack: &str) -> bool {
    view.services_of_stack(stack).next().is_none()
        || view.releases_of_stack(stack).next_back().is_some_and(|latest| latest.message == PARTIAL_MESSAGE)
}

/// Returns the reason why the services of a stack are not created after a part of its restore has failed.
pub fn missing_data_error(stack: &str) -> Error {
    refusal(format!(
        "repeat the command, which creates the services of stack {stack} once its data is restored"
    ))
}

impl Control {
    /// Releases saved services of a stack, after it has created their missing secrets, configs and networks.
    ///
    /// If `dump_services` names any, only these and their dependencies are released, since no migration or client may meet
    /// them before their dumps are loaded.
    pub(crate) async fn restore_stack(
        &self,
        saved: &View,
        stack: &str,
        dump_services: &[String],
        operation: VolumeOperationId,
    ) -> Result<(), Error> {
        self.restore_stack_objects(saved, stack).await?;
        let (mut services, mut message) = (Vec::from_iter(saved.services_of_stack(stack)), COMPLETE_MESSAGE);
        if !dump_services.is_empty() {
            let needed = with_dependencies(saved, dump_services);
            services.retain(|service| needed.contains(service.spec.name.as_str()));
            message = PARTIAL_MESSAGE;
        }
        let view = self.linearizable_view().await?;
        let steps = services.into_iter().map(|service| step(&view, saved, service)).collect();
        // A new leader finds the release that the former one has committed. Users see the first digits of its id.
        let id = ReleaseId::from_bits(operation.bits().reverse_bits());
        let request = ReleaseRequest { message: message.to_owned(), ..ReleaseRequest::new(id, stack, steps) };
        let submitted = self.create_release(request).await?;
        let state = |view: &View| view.release(id).unwrap_or(&submitted).state;
        let mut views = self.proposer.views();
        let _is_late =
            tokio::time::timeout(RELEASE_TIMEOUT, views.wait_for(|it| state(it).has_ended())).await.is_err();
        if state(&self.view()) != ReleaseState::Succeeded {
            return Err(refusal(format!("the services of stack {stack} do not run yet: see `drover why`")));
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
