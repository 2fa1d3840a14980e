//! The secrets that Drover masks when it quotes the output of a task.
//!
//! Managers mask, and not nodes: a node forgets the secrets with a restart of its daemon, and keeps logs beyond that.

use format::SecretMask;
use model::{ContainerSpec, SecretKind, ServiceId, Task};

use crate::View;

impl View {
    /// Returns the mask for the output of a task.
    pub fn secret_mask(&self, task: &Task) -> SecretMask {
        let mut mask = SecretMask::default();
        let template = self.template(task.template_id());
        let is_complete = template.is_some_and(|it| self.add_secrets(&it.task.container, &mut mask));
        if !is_complete {
            mask.add_unknown_secret();
        }
        mask
    }

    /// Returns the mask for a deleted task, whose version is unknown: that of all versions of its service.
    pub fn secret_mask_of_service(&self, service: ServiceId) -> SecretMask {
        let templates = self.templates_of_service(service).map(|it| &it.task.container);
        let revisions = self.revisions_of_service(service).map(|it| &it.spec.task.container);
        let (mut mask, mut has_complete_version) = (SecretMask::default(), false);
        // After a rotation, early revisions name removed secrets. That must not withhold all later logs.
        for container in templates.chain(revisions) {
            has_complete_version |= self.add_secrets(container, &mut mask);
        }
        if !has_complete_version {
            mask.add_unknown_secret();
        }
        mask
    }

    /// Adds the secrets and variables of a container. Returns `false` if one of its secrets was removed.
    fn add_secrets(&self, container: &ContainerSpec, mask: &mut SecretMask) -> bool {
        container.env.iter().for_each(|variable| mask.add_variable(variable));
        let mut is_complete = true;
        for mount in container.secrets.iter().filter(|mount| mount.kind == SecretKind::Secret) {
            match self.secret(mount.id) {
                Some(secret) => mask.add_secret(&String::from_utf8_lossy(&secret.spec.data.0)),
                None => is_complete = false,
            }
        }
        is_complete
    }
}
