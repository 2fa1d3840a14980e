//! The risks of a deployment.

use anyhow::Result;
use client::Context;
use compose::Stack;
use engine_json::{Info, Risk, RiskFinding, Secret, SecretKind, ServiceSpec};

use super::dry_run;
use super::prepare::{DeploymentPlan, diff_service};
use super::project_files::{cluster_of, has_several_replicas, protects_volumes};
use super::state::StackState;
use super::versions::first_name;
use crate::risk::{Direction, RiskOptions};

/// Completes the risks of a plan, and adds each acceptance to the services with that risk. Fails if one is refused.
pub(super) async fn assess(
    context: &Context,
    options: &RiskOptions,
    plan: &mut DeploymentPlan,
) -> Result<()> {
    let mut request = dry_run::request(plan);
    let kept = plan.services.iter().filter(|change| !change.is_written());
    request.services.extend(kept.map(|change| change.spec.clone()));
    request.deployment = Some(plan.files.deployment(&request.services));
    plan.risks = options.assess(context, request, Direction::Update).await?;
    for change in plan.services.iter().filter(|change| change.is_written()) {
        let Some(current) = &change.current else { continue };
        for finding in changed_variables(&plan.stack, &current.spec, &change.spec) {
            plan.risks.add_note(&change.spec, &finding);
        }
    }
    for change in &mut plan.services {
        for risk in plan.risks.acceptances(&change.spec.name) {
            risk.accept_by_flag(&mut change.spec.labels);
            change.differences = diff_service(change.current.as_ref(), change.spec.clone())?.differences;
        }
    }
    Ok(())
}

/// Stores the flags with which several replicas get files on each node. A cluster that protects volumes reports no such
/// risk, and the acceptance changes what is planned.
pub(super) async fn accept_copies(
    context: &Context,
    options: &RiskOptions,
    stack: &mut Stack,
    state: &StackState,
    info: &Info,
) -> Result<()> {
    let mut flagged = options.accept_risk.clone();
    flagged.retain(|risk| matches!(risk, Risk::SeparateCopies | Risk::SplitDirectory));
    if !flagged.is_empty() && protects_volumes(&cluster_of(context, info).await?) {
        stack.services.iter_mut().for_each(|service| accept_copies_in(service, state, &flagged));
    }
    Ok(())
}

fn accept_copies_in(service: &mut compose::Service, state: &StackState, flagged: &[Risk]) {
    let has_mounts = service.spec.task_template.container_spec.iter().any(|it| !it.mounts.is_empty());
    if !has_mounts || !has_several_replicas(service, state) {
        return;
    }
    let spec = &mut service.spec;
    if let Some(current) = state.service(&spec.name)
        && !spec.labels.contains_key(label::ACCEPT_RISKS.name)
    {
        Risk::copy_acceptances(&current.spec.labels, &mut spec.labels);
    }
    flagged.iter().for_each(|risk| risk.accept_in(&mut spec.labels));
}

/// Reports the variables that run with the literal text of an env file, and would get its interpreted value.
fn changed_variables(stack: &Stack, current: &ServiceSpec, new: &ServiceSpec) -> Vec<RiskFinding> {
    let has = |spec: &ServiceSpec, variable: &String| {
        spec.task_template.container_spec.iter().any(|container| container.env.contains(variable))
    };
    let changed = stack
        .interpreted_variables
        .iter()
        .filter(|(literal, value)| has(current, literal) && has(new, value));
    // The values may be passwords.
    let names = changed.filter_map(|(literal, _)| Some(literal.split_once('=')?.0));
    let finding = |name: &str| {
        let text = format!(
            "the running value of {name} changes, since quotes, `$` and `#` in env files are interpreted"
        );
        RiskFinding::new(Risk::ChangedEnvironment, text, "write `env_file: [{path: FILE, format: raw}]`")
    };
    names.map(finding).collect()
}

/// Returns `true` if an export lacks the content of a secret or config, and its services do not accept its loss. The
/// cluster does not know whether a file still has it.
pub(super) fn may_be_only_copy(state: &StackState, kind: SecretKind, secret: &Secret) -> bool {
    let users: Vec<_> = state.services.iter().filter(|it| uses(&it.spec, secret)).collect();
    let is_accepted = !users.is_empty()
        && users.iter().all(|it| Risk::accepted_in(&it.spec.labels).contains(&Risk::OwnedSecret));
    !is_accepted && (kind == SecretKind::Secret || !is_exported(state, secret))
}

/// Returns the warnings about the secrets and configs in use that an export cannot restore after `stack rm`.
pub(super) fn export_warnings(state: &StackState) -> Vec<String> {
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
fn is_exported(state: &StackState, config: &Secret) -> bool {
    let versions = state.configs.iter().filter(|it| first_name(it) == first_name(config));
    str::from_utf8(&config.spec.data.0).is_ok() && versions.filter(|it| is_used(state, it)).count() <= 1
}

fn is_used(state: &StackState, secret: &Secret) -> bool {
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
            let state = StackState {
                configs: vec![from_value(config).unwrap()],
                services: vec![from_value(json!({"Spec": {"TaskTemplate": task}})).unwrap()],
                ..StackState::default()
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
            let state = StackState { services: services.collect(), ..StackState::default() };

            assert_eq!(may_be_only_copy(&state, SecretKind::Secret, &secret), expected, "{acceptances}");
        }
    }

    #[test]
    fn copies_are_accepted_only_for_several_replicas_with_mounts() {
        let stored = json!({"Spec": {"Name": "old", "Labels": {(label::ACCEPT_RISKS.name): "host-path"}}});
        let state = StackState { services: vec![from_value(stored).unwrap()], ..StackState::default() };
        for (name, replicas, mount_count, expected) in [
            ("new", 2, 1, "separate-copies"),
            ("old", 2, 1, "host-path,separate-copies"),
            ("new", 1, 1, ""),
            ("new", 2, 0, ""),
        ] {
            let task = json!({"ContainerSpec": {"Mounts": vec![json!({"Source": "data"}); mount_count]}});
            let mode = json!({"Replicated": {"Replicas": replicas}});
            let spec = from_value(json!({"Name": name, "Mode": mode, "TaskTemplate": task})).unwrap();
            let mut service = compose::Service { spec, secrets: Vec::new(), configs: Vec::new() };

            accept_copies_in(&mut service, &state, &[Risk::SeparateCopies]);

            let accepted = Risk::join(&Risk::accepted_in(&service.spec.labels));
            assert_eq!(accepted, expected, "{name} {replicas} {mount_count}");
        }
    }
}
