//! Creation, update and removal of secrets and configs, and checks of services that refer to them.

use std::sync::Arc;

use authorization::Operation;
use model::{Labels, Meta, Secret, SecretId, SecretKind, SecretMount, SecretSpec, ServiceSpec, Version};
use store::{Change, Key, View};

use crate::{Control, Error, error::ErrorKind, find};

impl Control {
    /// Creates a secret or config and returns its id.
    pub async fn create_secret(&self, kind: SecretKind, spec: SecretSpec) -> Result<SecretId, Error> {
        spec.validate(kind)?;
        let id = SecretId::from_bits(rand::random());
        let created = self.proposer.update(|view| {
            let name = &spec.name;
            if view.secret_by_name(kind, name).is_some() {
                return Err(Error::new(ErrorKind::AlreadyExists, format!("{kind} {name} already exists")));
            }
            let secret = Secret { id, meta: Meta::default(), kind, spec: spec.clone() };
            Ok(vec![Change::Put(secret.into())])
        });
        created.await.map(|_| id)
    }

    /// Replaces the labels of a secret or config, based on the version that the user has read. Nothing else can be
    /// changed: `spec` must have the same name, and the same data and templating or none.
    pub async fn update_secret(
        &self,
        kind: SecretKind,
        name: &str,
        version: Version,
        spec: SecretSpec,
    ) -> Result<(), Error> {
        let updated = self.proposer.update(|view| {
            let secret = find::secret(view, kind, name)?;
            // The comparison would tell whether a guess of the content is right.
            self.proposer.authorize(view, Operation::Edit(&Arc::clone(secret).into()))?;
            let SecretSpec { name, labels, data: content, is_template } = &spec;
            let is_same = *name == secret.spec.name
                && (content.0.is_empty() || *content == secret.spec.data)
                && (!is_template || secret.spec.is_template);
            if !is_same {
                return Err(Error::new(ErrorKind::Invalid, "only updates to Labels are allowed"));
            }
            if secret.meta.version != version {
                return Err(Error::new(ErrorKind::OutOfSequence, "update out of sequence"));
            }
            Ok(vec![Change::Put(with_labels(secret, labels.clone()).into())])
        });
        updated.await.map(|_| ())
    }

    /// Removes a secret or config that no service uses.
    pub async fn remove_secret(&self, kind: SecretKind, name: &str) -> Result<(), Error> {
        let removed = self.proposer.update(|view| {
            let secret = find::secret(view, kind, name)?;
            self.proposer.authorize(view, Operation::Edit(&Arc::clone(secret).into()))?;
            check_unused(view, secret)?;
            crate::acme_secret::check_unused(view, secret)?;
            Ok::<_, Error>(vec![Change::Delete(Key::Secret(secret.id), secret.meta.version)])
        });
        removed.await.map(|_| ())
    }
}

fn with_labels(secret: &Secret, labels: Labels) -> Secret {
    let mut secret = secret.clone();
    secret.spec.labels = labels;
    secret
}

fn check_unused(view: &View, secret: &Secret) -> Result<(), Error> {
    let is_used_by = |spec: &ServiceSpec| {
        let mounted = spec.task.container.secrets.iter().map(|reference| reference.id);
        mounted.chain(view.route_secrets(spec).map(|(_, secret)| secret.id)).any(|id| id == secret.id)
    };
    let services = view.services().filter(|service| service.active_specs().any(is_used_by));
    let mut services: Vec<&str> = services.map(|service| service.spec.name.as_str()).collect();
    for spec in view.queued_specs() {
        if is_used_by(spec) && !services.contains(&spec.name.as_str()) {
            services.push(&spec.name);
        }
    }
    let service_word = match services.len() {
        0 => return Ok(()),
        1 => "service",
        _ => "services",
    };
    let (kind, name, services) = (secret.kind, &secret.spec.name, services.join(", "));
    let text = format!("{kind} '{name}' is in use by the following {service_word}: {services}");
    Err(Error::new(ErrorKind::Invalid, text))
}

/// Refuses a service that refers to secrets or configs that do not exist.
pub(crate) fn check_references(view: &View, spec: &ServiceSpec) -> Result<(), Error> {
    let is_missing = |reference: &&SecretMount| {
        let found = view.secret(reference.id);
        found.is_none_or(|secret| secret.kind != reference.kind || secret.spec.name != reference.name)
    };
    for kind in SecretKind::ALL {
        let references = spec.task.container.secrets.iter().filter(|reference| reference.kind == kind);
        let missing: Vec<&str> =
            references.filter(is_missing).map(|reference| reference.name.as_str()).collect();
        let plural = match missing.len() {
            0 => continue,
            1 => "",
            _ => "s",
        };
        return Err(Error::new(
            ErrorKind::Invalid,
            format!("{kind}{plural} not found: {}", missing.join(", ")),
        ));
    }
    Ok(())
}
