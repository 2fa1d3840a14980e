//! The return of a removed stack from a saved cluster state.

use std::sync::Arc;

use model::{Labels, Release, ReleaseId, ReleaseStep, STACK_LABEL, Service, TaskTemplateId};
use store::View;

use crate::{Control, Error, ReleaseRequest};

impl Control {
    /// Creates the missing secrets, configs and networks of a stack, and releases its saved services.
    pub async fn restore_stack(&self, saved: &View, stack: &str) -> Result<Arc<Release>, Error> {
        let view = self.linearizable_view().await?;
        let is_own = |labels: &Labels| labels.get(STACK_LABEL).is_some_and(|own| own == stack);
        for secret in saved.secrets().filter(|secret| is_own(&secret.spec.labels)) {
            if view.secret_by_name(secret.kind, &secret.spec.name).is_none() {
                self.create_secret(secret.kind, secret.spec.clone()).await?;
            }
        }
        for network in saved.networks().filter(|network| is_own(&network.spec.labels)) {
            if view.network_by_name(&network.spec.name).is_none() {
                self.create_network(network.spec.clone()).await?;
            }
        }
        let view = self.linearizable_view().await?;
        let steps = saved.services_of_stack(stack).map(|service| step(&view, saved, service)).collect();
        let request = ReleaseRequest::new(ReleaseId::from_bits(rand::random()), stack, steps);
        self.create_release(ReleaseRequest { message: "restored from a backup".to_owned(), ..request }).await
    }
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
