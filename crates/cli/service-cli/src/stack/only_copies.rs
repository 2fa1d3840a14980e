//! The secrets and configs of a stack whose content may exist nowhere else.

use engine_json::{Risk, Secret, SecretKind, ServiceSpec, StackObjects};

/// Returns `true` if an export lacks the content of a secret or config, and its services do not accept its loss. The
/// cluster does not know whether a file still has it.
pub(super) fn may_be_only_copy(state: &StackObjects, kind: SecretKind, secret: &Secret) -> bool {
    let users: Vec<_> = state.services.iter().filter(|it| uses(&it.spec, secret)).collect();
    let is_accepted = !users.is_empty()
        && users.iter().all(|it| Risk::accepted_in(&it.spec.labels).contains(&Risk::OwnedSecret));
    !is_accepted && (kind == SecretKind::Secret || !is_exported(state, secret))
}

/// Returns the warnings about the secrets and configs in use that an export cannot restore after `stack rm`.
pub(super) fn export_warnings(state: &StackObjects) -> Vec<String> {
    let mut warnings = Vec::new();
    for kind in [SecretKind::Secret, SecretKind::Config] {
        for secret in state.secrets_of_kind(kind).iter().filter(|it| is_used(state, it)) {
            if may_be_only_copy(state, kind, secret)
                && !secret.spec.labels.contains_key(label::IMPORT_ID.name)
            {
                warnings.push(format!(
                    "`stack rm` can delete {kind} {}, which an exported file cannot restore: unless you have its \
                     file, save its content from a task first",
                    secret.spec.name
                ));
            }
        }
    }
    warnings
}

/// Returns `true` if an export can have the content of a config: it is text, and at most one version is in use.
fn is_exported(state: &StackObjects, config: &Secret) -> bool {
    let versions = state.configs.iter().filter(|it| first_name(it) == first_name(config));
    str::from_utf8(&config.spec.data.0).is_ok() && versions.filter(|it| is_used(state, it)).count() <= 1
}

fn first_name(secret: &Secret) -> &str {
    label::version_of(&secret.spec.labels).unwrap_or(&secret.spec.name)
}

fn is_used(state: &StackObjects, secret: &Secret) -> bool {
    state.services.iter().any(|service| uses(&service.spec, secret))
}

/// Returns `true` if a service refers to a secret or config.
fn uses(spec: &ServiceSpec, secret: &Secret) -> bool {
    spec.task_template.container_spec.iter().any(|container| {
        container.secrets.iter().any(|it| it.secret_id == secret.id)
            || container.configs.iter().any(|it| it.config_id == secret.id)
    })
}

#[cfg(test)]
mod tests {
    use serde_json::{from_value, json};

    use super::*;

    #[test]
    fn config_that_an_export_lacks_is_named() {
        for (data, used, expected) in [("YQ==", "c1", 0), ("/w==", "c1", 1), ("/w==", "c2", 0)] {
            let config = json!({"ID": "c1", "Spec": {"Name": "s_store", "Data": data}});
            let task = json!({"ContainerSpec": {"Configs": [{"ConfigID": used}]}});
            let state = StackObjects {
                configs: vec![from_value(config).unwrap()],
                services: vec![from_value(json!({"Spec": {"TaskTemplate": task}})).unwrap()],
                ..StackObjects::default()
            };

            assert_eq!(export_warnings(&state).len(), expected, "{data} {used}");
        }
    }

    #[test]
    fn secret_is_an_only_copy_unless_all_its_services_accept_its_loss() {
        let secret: Secret = from_value(json!({"ID": "k1"})).unwrap();
        let task = json!({"ContainerSpec": {"Secrets": [{"SecretID": "k1"}]}});
        for (acceptances, expected) in [("", true), ("owned-secret none", true), ("owned-secret", false)] {
            let services = acceptances.split_whitespace().map(|accepted| {
                let spec = json!({"Labels": {(label::ACCEPT_RISKS.name): accepted}, "TaskTemplate": task});
                from_value(json!({"Spec": spec})).unwrap()
            });
            let state = StackObjects { services: services.collect(), ..StackObjects::default() };

            assert_eq!(may_be_only_copy(&state, SecretKind::Secret, &secret), expected, "{acceptances}");
        }
    }
}
