//! Versions of secrets and configs: they are immutable, so that changed content creates a new version, which services
//! then refer to.

use std::collections::{BTreeMap, BTreeSet};

use engine_json::equivalence::keep_import_labels;
use engine_json::{ObjectKind, ServiceSpec, StackObject};
use image_reference::Digest;
use model::{Meta, Secret, SecretId, SecretKind, SecretSpec};

use crate::planner::{Planner, belongs_to};

/// The versions of secrets and configs that services refer to.
#[derive(Default)]
pub(crate) struct SecretVersions {
    /// The name and the id in the cluster, by the name in the stack.
    resolved: BTreeMap<(SecretKind, String), (String, String)>,
    /// Those that are new, or have other labels.
    pub written: Vec<Secret>,
}

impl SecretVersions {
    /// Replaces the names of the stack in a spec by those of the versions.
    pub fn apply(&self, spec: &mut ServiceSpec) {
        let find = |kind, name: &str| self.resolved.get(&(kind, name.to_owned())).cloned();
        for container in spec.task_template.container_spec.iter_mut() {
            for secret in &mut container.secrets {
                (secret.secret_name, secret.secret_id) =
                    find(SecretKind::Secret, &secret.secret_name).unwrap_or_default();
            }
            for config in &mut container.configs {
                (config.config_name, config.config_id) =
                    find(SecretKind::Config, &config.config_name).unwrap_or_default();
            }
        }
        route::rename_certificate_secrets(&mut spec.labels, |name| Some(find(SecretKind::Secret, name)?.0));
    }
}

impl<'a> Planner<'a> {
    /// Finds an existing version with the same content for each secret and config, or adds a new one.
    pub(crate) fn secret_versions(&mut self) -> SecretVersions {
        let (request, mut versions) = (self.request, SecretVersions::default());
        for (kind, wanted) in [(SecretKind::Secret, &request.secrets), (SecretKind::Config, &request.configs)]
        {
            for StackObject { name, spec } in wanted {
                let chosen = match spec.clone().map(SecretSpec::try_from) {
                    Some(Ok(spec))
                        if kind == SecretKind::Secret && request.missing_secrets.contains_key(name) =>
                    {
                        self.keep_stored_value(name, spec)
                    }
                    Some(Ok(spec)) => self.choose_version(kind, spec),
                    Some(Err(error)) => {
                        self.refuse(kind.into(), name, &format!("{kind} {name}: {error}"));
                        None
                    }
                    None => self.external_secret(kind, name),
                };
                let Some(secret) = chosen else { continue };
                let reference = (secret.spec.name.clone(), secret.id.to_string());
                versions.resolved.insert((kind, name.clone()), reference);
                if self.view.secret(secret.id).is_none_or(|stored| stored.spec.labels != secret.spec.labels) {
                    versions.written.push(secret);
                }
            }
        }
        versions
    }

    fn external_secret(&mut self, kind: SecretKind, name: &str) -> Option<Secret> {
        let secret = self.view.secret_by_name(kind, name).filter(|secret| secret.spec.name == name);
        if secret.is_none() {
            self.refuse(kind.into(), name, &format!("{kind} not found: {name}"));
        }
        secret.map(|secret| Secret::clone(secret))
    }

    /// Gives a secret whose file is missing the value that runs, which after a rollback is not the newest one.
    fn keep_stored_value(&mut self, name: &str, spec: SecretSpec) -> Option<Secret> {
        let running = BTreeSet::from_iter(self.current.services.iter().flat_map(|it| secret_names(&it.spec)));
        let versions = self.versions(SecretKind::Secret, name).into_iter();
        let Some(stored) =
            versions.max_by_key(|it| (running.contains(it.spec.name.as_str()), it.meta.created_at))
        else {
            self.output.refusals.extend(self.request.missing_secrets.get(name).cloned());
            return None;
        };
        let text = format!("secret {name} keeps its stored value, since its file is missing");
        self.warn(ObjectKind::Secret, name, &text);
        self.choose_version(SecretKind::Secret, SecretSpec { data: stored.spec.data.clone(), ..spec })
    }

    fn versions(&self, kind: SecretKind, name: &str) -> Vec<&'a Secret> {
        let own = self.view.secrets().filter(|it| it.kind == kind && belongs_to(self.stack, &it.spec.labels));
        own.filter(|it| it.spec.name == name || first_name(it) == name).map(|it| &**it).collect()
    }

    fn choose_version(&mut self, kind: SecretKind, mut spec: SecretSpec) -> Option<Secret> {
        let name = spec.name.clone();
        let versions = self.versions(kind, &name);
        let same =
            versions.iter().filter(|it| it.spec.data == spec.data && it.spec.is_template == spec.is_template);
        if let Some(secret) = same.max_by_key(|it| it.meta.created_at) {
            spec.name.clone_from(&secret.spec.name);
            spec.labels.extend(secret.spec.labels.clone().remove_entry(label::VERSION_OF.name));
            keep_import_labels(&mut spec.labels, &secret.spec.labels);
            return Some(Secret { spec, ..Secret::clone(secret) });
        }
        let mut number = versions.len();
        while versions.iter().any(|version| version.spec.name == spec.name) {
            number += 1;
            spec.name = format!("{name}.{number}");
            spec.labels.insert(label::VERSION_OF.name.into(), name.clone());
        }
        if self.view.secret_by_name(kind, &spec.name).is_some() {
            let text = format!(
                "{kind} {} exists outside of the stack: declare it `external: true`, or rename it",
                spec.name
            );
            self.refuse(kind.into(), &name, &text);
            return None;
        }
        let digest = Digest::of(format!("{} {kind} {name}", self.observed.seed).as_bytes());
        let bits = digest.as_bytes().first_chunk().map(|bytes| u128::from_be_bytes(*bytes))?;
        Some(Secret { id: SecretId::from_bits(bits), meta: Meta::default(), kind, spec })
    }
}

fn secret_names(spec: &ServiceSpec) -> BTreeSet<&str> {
    let references = spec.task_template.container_spec.iter().flat_map(|container| &container.secrets);
    let names = references.map(|reference| reference.secret_name.as_str());
    names.chain(route::certificate_secret_names(&spec.labels)).collect()
}

/// Returns the name of the first version of a secret or config, which is its name in the files.
pub(crate) fn first_name(secret: &Secret) -> &str {
    label::version_of(&secret.spec.labels).unwrap_or(&secret.spec.name)
}
