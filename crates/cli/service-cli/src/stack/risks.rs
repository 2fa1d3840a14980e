//! The risks of a deployment.

use anyhow::Result;
use client::Context;
use compose::Stack;
use engine_json::{Risk, RiskFinding, SecretSpec, ServiceSpec};

use super::dry_run;
use super::prepare::{DeploymentPlan, diff_service};
use super::state::StackState;
use crate::risk::{RiskOptions, RiskReport};

/// Completes the risks of a plan, and adds each acceptance to the services with that risk. Fails if one is refused.
pub(super) async fn assess(
    context: &Context,
    options: &RiskOptions,
    plan: &mut DeploymentPlan,
) -> Result<()> {
    for change in &plan.services {
        let used = change.spec.task_template.container_spec.iter().flat_map(|container| &container.secrets);
        let owned =
            used.filter_map(|it| plan.current.secrets.iter().find(|secret| secret.id == it.secret_id));
        for finding in owned.filter_map(|secret| owned_secret(&plan.stack.secrets, &secret.spec)) {
            plan.risks.add_of_files(&change.spec, &finding);
        }
        let Some(current) = &change.current else { continue };
        for finding in changed_variables(&plan.stack, &current.spec, &change.spec) {
            plan.risks.add(&change.spec, &finding);
        }
    }
    let mut request = dry_run::request(plan);
    let kept = plan.services.iter().filter(|change| !change.is_written());
    request.services.extend(kept.map(|change| change.spec.clone()));
    request.deployment = Some(plan.files.deployment(&request.services));
    plan.risks = options.assess(context, request, &plan.risks).await?;
    for change in &mut plan.services {
        for risk in plan.risks.acceptances(&change.spec.name) {
            risk.accept_by_flag(&mut change.spec.labels);
            change.differences = diff_service(change.current.as_ref(), change.spec.clone())?.differences;
        }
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

/// Reports a secret of the stack that `stack rm` deletes, and that the files cannot restore.
fn owned_secret(declared: &[compose::Secret], secret: &SecretSpec) -> Option<RiskFinding> {
    let name = &secret.name;
    let is_external = declared.iter().any(|it| it.name == *name && it.content.is_none());
    (is_external && !secret.labels.contains_key(label::IMPORT_ID.name)).then(|| {
        let text = format!(
            "secret {name} is declared as external, but belongs to the stack, so `stack rm` deletes it"
        );
        RiskFinding::new(Risk::OwnedSecret, text, "save its content, and replace `external` with `file`")
    })
}

/// Reports the secrets in use that `stack rm` deletes. The cluster does not know whether a file has their content.
pub(super) fn add_deleted_secrets(state: &StackState, report: &mut RiskReport) {
    for secret in state.secrets.iter().filter(|it| !it.spec.labels.contains_key(label::IMPORT_ID.name)) {
        let text =
            format!("`stack rm` deletes secret {}, which an exported file cannot restore", secret.spec.name);
        let finding = RiskFinding::new(Risk::OwnedSecret, text, "save its content from a task first");
        for service in &state.services {
            let mut used = service.spec.task_template.container_spec.iter().flat_map(|it| &it.secrets);
            if used.any(|it| it.secret_id == secret.id) {
                report.add_of_files(&service.spec, &finding);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn external_secret_that_is_deleted_with_its_stack_is_a_risk() {
        let declared = [compose::Secret { name: "s_key".to_owned(), content: None }];
        for (name, key, is_risk) in
            [("s_key", "team", true), ("s_key", label::IMPORT_ID.name, false), ("s_other", "team", false)]
        {
            let mut secret = SecretSpec { name: name.to_owned(), ..SecretSpec::default() };
            secret.labels.insert(key.to_owned(), "a".to_owned());

            assert_eq!(owned_secret(&declared, &secret).is_some(), is_risk, "{name} {key}");
        }
    }
}
