//! `stack plan`

use std::collections::BTreeMap;

use anyhow::Result;
use clap::Args;
use client::{Context, Route};
use engine_json::{DryRunResult, Task};
use format::json;
use serde_json::{Value, json};

use super::prepare::{DeployOptions, DeploymentPlan, ServiceChange};
use super::{dry_run, project_files, stack_filter};
use crate::difference::{Difference, diff_lines};
use crate::task::NameCache;

/// Arguments of `stack plan`.
#[derive(Debug, Args)]
pub struct Arguments {
    #[command(flatten)]
    pub(super) options: DeployOptions,
    /// Format the plan with a Go template, or `json`
    #[arg(long, value_name = "TEMPLATE", conflicts_with = "json")]
    format: Option<String>,
    /// Show the plan as indented JSON
    #[arg(long)]
    json: bool,
}

pub(super) async fn run(context: &mut Context, arguments: Arguments) -> Result<()> {
    let is_for_scripts = arguments.json || arguments.format.is_some();
    let (project, state) = arguments.options.load(context, is_for_scripts).await?;
    let plan = arguments.options.plan(context, &project, state, is_for_scripts).await?;
    for reason in plan.missing_builds() {
        context.console.write_error_line(&format!("The deployment would be refused: {reason}"));
    }
    let mut filters = stack_filter(&arguments.options.stack);
    filters.add("desired-state", "running");
    let tasks: Vec<Task> = context.engine.get(Route::new("/tasks").with_filters(&filters)).await?;
    let names = NameCache::for_tasks(context, &tasks, false).await;
    let mut dry_run_results = dry_run::forecast(context, &plan).await?;
    if !is_for_scripts {
        dry_run_results.iter_mut().for_each(|result| result.warnings.retain(|it| !plan.risks.covers(it)));
    }
    let steps = steps(&plan, &tasks, &names, &dry_run_results);
    if is_for_scripts {
        let output = json!({"Stack": arguments.options.stack, "Index": plan.fingerprint, "Steps": steps,
            "Risks": plan.risks.open});
        plan.risks.warn(context);
        let text = match &arguments.format {
            Some(format) => format::object(&output, format)?,
            None => json::indent(&json::compact(&output)),
        };
        return Ok(context.console.write_line(&text)?);
    }
    context.console.write(&text(&steps, &plan.fingerprint))?;
    Ok(plan.risks.lines().iter().try_for_each(|line| context.console.write_line(line))?)
}

/// Returns the steps of a deployment in order.
fn steps(
    plan: &DeploymentPlan,
    tasks: &[Task],
    names: &NameCache,
    dry_run_results: &[DryRunResult],
) -> Vec<Value> {
    let step = |action: &str, kind: &str, name: &str| json!({"Action": action, "Kind": kind, "Name": name});
    let mut steps = Vec::new();
    steps.extend(plan.removed.iter().map(|service| step("remove", "service", &service.spec.name)));
    steps.extend(plan.networks.iter().map(|network| step("create", "network", &network.name)));
    steps
        .extend(plan.versions.to_create.iter().map(|(kind, spec)| step("create", kind.as_str(), &spec.name)));
    steps.extend(
        plan.versions
            .to_relabel
            .iter()
            .map(|(kind, secret)| step("update", kind.as_str(), &secret.spec.name)),
    );
    for change in &plan.services {
        let ServiceChange { current, spec, differences, transferred_ports: _, is_retried: _ } = change;
        let action = match current {
            None => "create",
            Some(_) if !change.is_written() => "keep",
            Some(_) => "update",
        };
        let mut step = step(action, "service", &spec.name);
        if !differences.is_empty() {
            let is_replaced = |task: &&Task| {
                current.as_ref().is_some_and(|service| service.id == task.service_id)
                    && differences.iter().any(Difference::replaces_tasks)
            };
            let field =
                |Difference { field, from, to }: &Difference| json!({"Field": field, "From": from, "To": to});
            step["Fields"] = differences.iter().map(field).collect();
            step["Restarts"] = tasks.iter().filter(is_replaced).map(|task| names.task(task)).collect();
        }
        if let Some(DryRunResult { name: _, nodes, waiting, warnings, placement_unknown }) =
            dry_run_results.iter().find(|result| result.name == spec.name)
        {
            step["Nodes"] = json!(nodes);
            step["Waiting"] = json!(waiting);
            if *placement_unknown {
                step["PlacementUnknown"] = json!(true);
            }
            if !warnings.is_empty() {
                step["Warnings"] = json!(warnings);
            }
        }
        plan.files.add_to_step(&mut step);
        steps.push(step);
    }
    for orphan in &plan.orphans {
        let action = if orphan.needed_by.is_some() { "keep" } else { "remove" };
        steps.push(step(action, orphan.kind.as_str(), &orphan.name));
    }
    steps
}

fn text(steps: &[Value], index: &str) -> String {
    let mut out = String::new();
    let field = |step: &Value, name: &str| step[name].as_str().unwrap_or_default().to_owned();
    for step in steps {
        let (action, kind, name) = (field(step, "Action"), field(step, "Kind"), field(step, "Name"));
        let mut restarts: Vec<String> = step["Restarts"]
            .as_array()
            .into_iter()
            .flatten()
            .filter_map(|name| Some(name.as_str()?.to_owned()))
            .collect();
        restarts.sort_by(|a, b| format::natural::compare(a, b));
        let restarts =
            if restarts.is_empty() { String::new() } else { format!(", restarts {}", restarts.join(" ")) };
        out.push_str(&format!("{action:<6} {kind} {name}{restarts}\n"));
        out.push_str(&scheduling_lines(step));
        out.push_str(&project_files::step_lines(step));
        for difference in step["Fields"].as_array().into_iter().flatten() {
            let field = field(difference, "Field");
            for line in diff_lines(&difference["From"], &difference["To"]) {
                out.push_str(&format!("         {field}: {line}\n"));
            }
        }
    }
    out.push_str(&format!(
        "index  {index}: `stack deploy --check-index {index}` fails if the stack has changed by then\n"
    ));
    out
}

/// Describes on which nodes the tasks of a service would run, why others would stay pending, and its warnings.
fn scheduling_lines(step: &Value) -> String {
    let counts = |field: &str| -> BTreeMap<String, u64> {
        let counts = step[field].as_object().into_iter().flatten();
        counts.filter_map(|(name, count)| Some((name.clone(), count.as_u64()?))).collect()
    };
    let nodes: Vec<String> =
        counts("Nodes").into_iter().map(|(node, count)| format!("{count} on {node}")).collect();
    let mut out = if nodes.is_empty() { String::new() } else { format!("         {}\n", nodes.join(", ")) };
    for (reason, count) in counts("Waiting") {
        out.push_str(&format!("         {count} pending: {reason}\n"));
    }
    for warning in step["Warnings"].as_array().into_iter().flatten().filter_map(Value::as_str) {
        out.push_str(&format!("         warning: {warning}\n"));
    }
    out
}
