//! Versions of secrets and configs: they are immutable, so that changed content creates a new version, which services
//! then refer to.

use std::collections::BTreeMap;

use anyhow::{Result, bail};
use client::{Context, Error, Route};
use compose::{Secret as Wanted, SecretContent, Stack};
use engine_json::{Filters, Secret, SecretKind, SecretSpec};
use http::StatusCode;

use super::state::StackState;

/// The versions of secrets and configs that services refer to.
#[derive(Default)]
pub(super) struct SecretVersions {
    /// The name and the id in the cluster, by the name in the stack; the id is empty if the object is to be created.
    pub resolved: BTreeMap<(SecretKind, String), (String, String)>,
    /// The secrets and configs to create.
    pub to_create: Vec<(SecretKind, SecretSpec)>,
    /// The secrets and configs whose labels change, with the new ones.
    pub to_relabel: Vec<(SecretKind, Secret)>,
}

impl SecretVersions {
    /// Finds an existing version with the same content for each secret and config, or adds a new version to create.
    pub(super) async fn resolve(
        context: &Context,
        stack: &Stack,
        current_state: &StackState,
    ) -> Result<Self> {
        let mut versions = Self::default();
        for (kind, requested) in [(SecretKind::Secret, &stack.secrets), (SecretKind::Config, &stack.configs)]
        {
            for Wanted { name, content } in requested {
                let chosen = match content {
                    None => match find_by_name(context, kind, name).await? {
                        Some(secret) => (secret.spec.name, secret.id),
                        None => bail!(stack.message(kind.into(), name, &format!("{kind} not found: {name}"))),
                    },
                    Some(content) => {
                        let existing = versions_of(current_state.secrets_of_kind(kind), name);
                        match find_same_content(context, kind, &existing, content).await? {
                            Some(secret) => {
                                versions
                                    .to_relabel
                                    .extend(relabeled(secret, content).map(|secret| (kind, secret)));
                                (secret.spec.name.clone(), secret.id.clone())
                            }
                            None => {
                                let spec = next_version(name, &existing, content);
                                check_new_name(context, stack, kind, name, &spec).await?;
                                let chosen = (spec.name.clone(), String::new());
                                versions.to_create.push((kind, spec));
                                chosen
                            }
                        }
                    }
                };
                versions.resolved.insert((kind, name.clone()), chosen);
            }
        }
        Ok(versions)
    }
}

/// Returns a secret or config with the labels of the files, or `None` if it has them.
fn relabeled(secret: &Secret, content: &SecretContent) -> Option<Secret> {
    let mut labels = content.to_spec(&secret.spec.name).labels;
    labels.extend(secret.spec.labels.clone().remove_entry(label::VERSION_OF.name));
    compose::export::keep_import_labels(&mut labels, &secret.spec.labels);
    let has_changed = labels != secret.spec.labels;
    has_changed.then(|| Secret { spec: SecretSpec { labels, ..secret.spec.clone() }, ..secret.clone() })
}

/// Returns an error if a new version cannot have its name.
async fn check_new_name(
    context: &Context,
    stack: &Stack,
    kind: SecretKind,
    name: &str,
    spec: &SecretSpec,
) -> Result<()> {
    if find_by_name(context, kind, &spec.name).await?.is_none() {
        return Ok(());
    }
    let text = format!(
        "{kind} {} exists outside of the stack: declare it `external: true`, or rename it",
        spec.name
    );
    bail!(stack.message(kind.into(), name, &text))
}

/// Returns a secret or config of the cluster.
async fn find_by_name(context: &Context, kind: SecretKind, name: &str) -> Result<Option<Secret>> {
    let mut filters = Filters::default();
    filters.add("name", name);
    let secrets: Vec<Secret> =
        context.engine.get(Route::new(format!("/{kind}s")).with_filters(&filters)).await?;
    Ok(secrets.into_iter().find(|secret| secret.spec.name == name))
}

/// Returns the name of the first version of a secret or config.
pub(super) fn first_name(secret: &Secret) -> &str {
    label::version_of(&secret.spec.labels).unwrap_or(&secret.spec.name)
}

/// Returns all versions of a secret or config, newest first.
fn versions_of<'a>(secrets: &'a [Secret], name: &str) -> Vec<&'a Secret> {
    let is_version =
        |secret: &&Secret| secret.spec.name == name || label::version_of(&secret.spec.labels) == Some(name);
    let mut versions: Vec<&Secret> = secrets.iter().filter(is_version).collect();
    versions.sort_by_key(|secret| std::cmp::Reverse(secret.created_at));
    versions
}

async fn find_same_content<'a>(
    context: &Context,
    kind: SecretKind,
    versions: &[&'a Secret],
    content: &SecretContent,
) -> Result<Option<&'a Secret>> {
    for secret in versions {
        let template = secret.spec.templating.as_ref().map(|driver| driver.name.as_str()).unwrap_or_default();
        let is_candidate = template == content.template_driver
            && match kind {
                SecretKind::Config => secret.spec.data.0 == content.data,
                SecretKind::Secret => has_content(context, secret, &content.data).await?,
            };
        if is_candidate {
            return Ok(Some(secret));
        }
    }
    Ok(None)
}

/// Returns `true` if a secret has this content. The API never returns the content, but rejects an update that changes
/// it.
async fn has_content(context: &Context, secret: &Secret, data: &[u8]) -> Result<bool> {
    let route = Route::new(format!("/secrets/{}/update", secret.id))
        .with("version", secret.version.index.to_string());
    let mut same = secret.spec.clone();
    same.data.0 = data.to_vec();
    match context.engine.post_raw(route, &same).await {
        Ok(_) => Ok(true),
        // The content is compared before the version, which a concurrent comparison has raised.
        Err(error) if client::is_conflict(&error) => Ok(true),
        Err(Error::ErrorResponse { status: StatusCode::BAD_REQUEST, .. }) => Ok(false),
        Err(error) => Err(error.into()),
    }
}

/// Returns a new version with this content, under an unused name.
fn next_version(name: &str, existing: &[&Secret], content: &SecretContent) -> SecretSpec {
    let mut spec = content.to_spec(name);
    let is_taken = |name: &str| existing.iter().any(|secret| secret.spec.name == name);
    let mut number = existing.len();
    while is_taken(&spec.name) {
        number += 1;
        spec.name = format!("{name}.{number}");
        spec.labels.insert(label::VERSION_OF.name.into(), name.to_owned());
    }
    spec
}

/// Returns the versions that no service refers to, not even for a rollback.
pub(super) fn unused_versions<'a>(
    current_state: &'a StackState,
    used_specs: &[&engine_json::ServiceSpec],
) -> Vec<(SecretKind, &'a Secret)> {
    let containers = || used_specs.iter().filter_map(|spec| spec.task_template.container_spec.as_ref());
    let is_used = |kind: SecretKind, name: &str| match kind {
        SecretKind::Secret => {
            containers().any(|spec| spec.secrets.iter().any(|reference| reference.secret_name == name))
                || used_specs
                    .iter()
                    .any(|spec| ::route::certificate_secret_names(&spec.labels).any(|used| used == name))
        }
        SecretKind::Config => {
            containers().any(|spec| spec.configs.iter().any(|reference| reference.config_name == name))
        }
    };
    let kinds = [SecretKind::Secret, SecretKind::Config].into_iter();
    let all =
        kinds.flat_map(|kind| current_state.secrets_of_kind(kind).iter().map(move |secret| (kind, secret)));
    let has_versions =
        |kind: SecretKind, name: &str| versions_of(current_state.secrets_of_kind(kind), name).len() > 1;
    all.filter(|(kind, secret)| has_versions(*kind, first_name(secret)) && !is_used(*kind, &secret.spec.name))
        .collect()
}
