//! The risks of a deployment.

use anyhow::Result;
use client::Context;
use compose::Stack;
use engine_json::{Info, Risk, RiskFinding, Secret, SecretKind, SecretSpec, ServiceSpec};

use super::dry_run;
use super::prepare::{DeploymentPlan, diff_service};
use super::project_files::{cluster_of, has_several_replicas, protects_volumes};
use super::state::StackState;
use super::versions::first_name;
use crate::risk::{Direction, RiskOptions, RiskReport};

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
        for (kind, declared) in
            [(SecretKind::Secret, &plan.stack.secrets), (SecretKind::Config, &plan.stack.configs)]
        {
            let owned = plan.current.secrets_of_kind(kind).iter().filter(|it| uses(&change.spec, it));
            for finding in owned.filter_map(|secret| owned_secret(kind, declared, &secret.spec)) {
                plan.risks.add_note(&change.spec, &finding);
            }
        }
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
    if flagged.is_empty() || !protects_volumes(&cluster_of(context, info).await?) {
        return Ok(());
    }
    for service in stack.services.iter_mut().filter(|service| has_several_replicas(service, state)) {
        let spec = &mut service.spec;
        if spec.task_template.container_spec.iter().all(|container| container.mounts.is_empty()) {
            continue;
        }
        if let Some(current) = state.service(&spec.name)
            && !spec.labels.contains_key(label::ACCEPT_RISKS.name)
        {
            Risk::copy_acceptances(&current.spec.labels, &mut spec.labels);
        }
        flagged.iter().for_each(|risk| risk.accept_in(&mut spec.labels));
    }
    Ok(())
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

/// Reports a secret or config of the stack that `stack rm` deletes, and that the files cannot restore.
fn owned_secret(kind: SecretKind, declared: &[compose::Secret], secret: &SecretSpec) -> Option<RiskFinding> {
    let name = &secret.name;
    let is_external = declared.iter().any(|it| it.name == *name && it.content.is_none());
    (is_external && !secret.labels.contains_key(label::IMPORT_ID.name)).then(|| {
        let text = format!(
            "{kind} {name} is declared as external, but belongs to the stack, so `stack rm` deletes it"
        );
        RiskFinding::new(Risk::OwnedSecret, text, "save its content, and replace `external` with `file`")
    })
}

/// Reports the secrets and configs in use that `stack rm` deletes, and an export lacks. The cluster does not know
/// whether a file has their content.
pub(super) fn add_deleted_secrets(state: &StackState, report: &mut RiskReport) {
    let secrets = state.secrets.iter().map(|it| (SecretKind::Secret, it));
    let configs =
        state.configs.iter().filter(|it| !is_exported(state, it)).map(|it| (SecretKind::Config, it));
    for (kind, secret) in
        secrets.chain(configs).filter(|(_, it)| !it.spec.labels.contains_key(label::IMPORT_ID.name))
    {
        let text =
            format!("`stack rm` deletes {kind} {}, which an exported file cannot restore", secret.spec.name);
        let finding = RiskFinding::new(
            Risk::OwnedSecret,
            text,
            "unless you have its file, save its content from a task first",
        );
        for service in state.services.iter().filter(|it| uses(&it.spec, secret)) {
            report.add_note(&service.spec, &finding);
        }
    }
}

/// Returns `true` if an export has the content of a config in use: it is text, and no other version is in use.
fn is_exported(state: &StackState, config: &Secret) -> bool {
    let mut others =
        state.configs.iter().filter(|it| it.id != config.id && first_name(it) == first_name(config));
    str::from_utf8(&config.spec.data.0).is_ok()
        && !others.any(|other| state.services.iter().any(|it| uses(&it.spec, other)))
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
            let mut report = RiskReport::default();

            add_deleted_secrets(&state, &mut report);

            assert_eq!(report.lines().len(), expected, "{data} {used}");
        }
    }

    #[test]
    fn external_secret_that_is_deleted_with_its_stack_is_named() {
        let declared = [compose::Secret { name: "s_key".to_owned(), content: None }];
        for (name, key, is_risk) in
            [("s_key", "team", true), ("s_key", label::IMPORT_ID.name, false), ("s_other", "team", false)]
        {
            let mut secret = SecretSpec { name: name.to_owned(), ..SecretSpec::default() };
            secret.labels.insert(key.to_owned(), "a".to_owned());

            assert_eq!(
                owned_secret(SecretKind::Secret, &declared, &secret).is_some(),
                is_risk,
                "{name} {key}"
            );
        }
    }
}
