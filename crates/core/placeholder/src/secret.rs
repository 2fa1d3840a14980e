//! Expansion of placeholders in secrets and configs.

use std::cell::{Cell, RefCell};

use model::{ContainerSpec, Secret, SecretKind, SecretMount};
use serde_json::Value;

use crate::{Error, Placeholders};

/// The maximum size of all secrets and configs of a task, before their expansion.
const FILES_BYTES_MAX: usize = 128 << 20;

/// The error message if the original one could quote a secret.
const REDACTED_ERROR: &str = "a placeholder is wrong; the details are hidden because they could contain a secret: try a config of the same \
                      form without secret data";

/// The secrets and configs of a container, each with its mount.
pub type MountedSecrets<'a> = [(&'a SecretMount, &'a Secret)];

impl Placeholders {
    /// Returns the data of a secret or config as the container sees it. Its placeholders may also refer to
    /// environment variables of the container, and to its other secrets and configs by their targets.
    pub fn expand_secret(
        &self,
        secret: &Secret,
        container: &ContainerSpec,
        all: &MountedSecrets<'_>,
    ) -> Result<Vec<u8>, Error> {
        let content = &secret.spec.data.0;
        let what = format!("{} {}", secret.kind, secret.spec.name);
        // One secret can be mounted at thousands of targets, and each is a copy in the memory of the daemon.
        let total_bytes = self.file_bytes.get().saturating_add(content.len());
        self.file_bytes.set(total_bytes);
        if total_bytes > FILES_BYTES_MAX {
            let limit_mib = FILES_BYTES_MAX >> 20;
            let why = format!("the secrets and configs of the task exceed {limit_mib} MiB; use a volume");
            return Err(Error { what, why });
        }
        if !secret.spec.is_template {
            return Ok(content.clone());
        }
        let Ok(text) = std::str::from_utf8(content) else {
            return Err(Error { what, why: "a template must be text in UTF-8".into() });
        };
        let budget = &self.task_budget;
        let (holds_secrets, missing) = (Cell::new(secret.kind == SecretKind::Secret), RefCell::new(None));
        // A search costs a byte for each candidate.
        let find_variable =
            |name: &str| budget.deduct_bytes(container.env.len()).map(|()| env_var(container, name).into());
        let find_value = |kind: SecretKind, target: &str| {
            budget.deduct_bytes(all.len())?;
            let found = secret_text(kind, target, all);
            holds_secrets.set(holds_secrets.get() || kind == SecretKind::Secret);
            found.map_err(|error| format::Error::Invalid(missing.borrow_mut().insert(error).to_string()))
        };
        let functions = |name: &str, arguments: &[&Value]| {
            let [Value::String(target)] = arguments else { return None };
            match name {
                "env" => Some(find_variable(target)),
                "secret" => Some(find_value(SecretKind::Secret, target)),
                "config" => Some(find_value(SecretKind::Config, target)),
                _ => None,
            }
        };
        self.expand(text, &functions, budget).map(String::into_bytes).map_err(|error| {
            let why = match missing.take() {
                Some(error) => error.to_string(),
                None if holds_secrets.get() && matches!(error, format::Error::Invalid(_)) => {
                    REDACTED_ERROR.to_owned()
                }
                None => error.to_string(),
            };
            Error { what, why }
        })
    }
}

/// Returns the value of an environment variable of the container, or an empty text if it is not set.
fn env_var<'a>(container: &'a ContainerSpec, name: &str) -> &'a str {
    // The last one of several variables with the same name applies.
    container
        .env
        .iter()
        .rev()
        .find_map(|variable| variable.strip_prefix(name)?.strip_prefix('='))
        .unwrap_or("")
}

/// The reason why a template cannot include another secret or config. It quotes none of their data.
#[derive(Debug, thiserror::Error)]
enum TargetError {
    #[error("{kind} target {target} not found")]
    NotFound { kind: SecretKind, target: String },
    #[error("{kind} target {target} is not text in UTF-8")]
    NotText { kind: SecretKind, target: String },
}

/// Returns the text of a secret or config, whose own placeholders are not expanded.
fn secret_text(kind: SecretKind, target: &str, all: &MountedSecrets<'_>) -> Result<Value, TargetError> {
    let found = all.iter().find(|(reference, _)| reference.kind == kind && reference.target == target);
    let Some((_, secret)) = found else {
        return Err(TargetError::NotFound { kind, target: target.to_owned() });
    };
    let text = String::from_utf8(secret.spec.data.0.clone());
    text.map(Value::from).map_err(|_| TargetError::NotText { kind, target: target.to_owned() })
}
