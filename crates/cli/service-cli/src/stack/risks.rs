//! The risks of a deployment.

use anyhow::Result;
use client::Context;
use compose::Stack;
use engine_json::{Risk, RiskFinding, ServiceSpec};

use super::dry_run;
use super::prepare::{DeploymentPlan, diff_service};
use crate::risk::RiskOptions;

/// Completes the risks of a plan, and adds each acceptance to the services with that risk. Fails if one is refused.
pub(super) async fn assess(
    context: &Context,
    options: &RiskOptions,
    plan: &mut DeploymentPlan,
) -> Result<()> {
    for change in &plan.services {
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
