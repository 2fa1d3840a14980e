//! Resolution of the names and ids of secrets and configs.

use anyhow::{Result, bail};
use client::{Context, Route};
use engine_json::{FileTarget, Filters, Secret, SecretKind, ServiceSpec};

/// The fields of a reference to a secret or config.
struct Reference<'a> {
    /// The name or id that the user wrote.
    name: &'a mut String,
    id: &'a mut String,
    file: &'a mut Option<FileTarget>,
}

/// Completes the references to secrets and configs of a spec that have no id yet.
pub(crate) async fn resolve(context: &Context, spec: &mut ServiceSpec) -> Result<()> {
    let Some(container) = &mut spec.task_template.container_spec else { return Ok(()) };
    let secrets = container.secrets.iter_mut().map(|secret| Reference {
        name: &mut secret.secret_name,
        id: &mut secret.secret_id,
        file: &mut secret.file,
    });
    complete(context, SecretKind::Secret, secrets.collect()).await?;
    let configs = container.configs.iter_mut().map(|config| Reference {
        name: &mut config.config_name,
        id: &mut config.config_id,
        file: &mut config.file,
    });
    complete(context, SecretKind::Config, configs.collect()).await
}

async fn complete(context: &Context, kind: SecretKind, mut references: Vec<Reference<'_>>) -> Result<()> {
    references.retain(|reference| reference.id.is_empty());
    for key in ["name", "id"] {
        if references.is_empty() {
            break;
        }
        let mut filters = Filters::default();
        references.iter().for_each(|reference| filters.add(key, reference.name.as_str()));
        let secrets: Vec<Secret> =
            context.engine.get(Route::new(format!("/{kind}s")).with_filters(&filters)).await?;
        references.retain_mut(|reference| {
            let is_meant =
                |secret: &&Secret| secret.spec.name == *reference.name || secret.id == *reference.name;
            secrets.iter().find(is_meant).map(|secret| reference.refer_to(secret)).is_none()
        });
    }
    match references.first() {
        Some(reference) => bail!("{kind} not found: {}", reference.name),
        None => Ok(()),
    }
}

impl Reference<'_> {
    fn refer_to(&mut self, secret: &Secret) {
        // Without a target, the file has the name of the secret, also if that was given by its id.
        if let Some(file) = self.file.as_mut().filter(|file| file.name == secret.id) {
            file.name.clone_from(&secret.spec.name);
        }
        self.name.clone_from(&secret.spec.name);
        self.id.clone_from(&secret.id);
    }
}
