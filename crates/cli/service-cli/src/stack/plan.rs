//! `stack plan`

use std::collections::BTreeSet;

use anyhow::Result;
use build_cli::TagMode;
use clap::Args;
use client::{Context, Route};
use engine_json::{ObjectKind, PlanStep, PlannedMount};
use format::json;
use serde_json::json;

use super::options::DeployOptions;
use super::planning::{Planning, print_changes};
use crate::difference::field_lines;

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
    let options = &arguments.options;
    let mut planning = Planning::load(context, options).await?;
    // Unlike a deployment, a plan shows all warnings that apply.
    planning.warn_of_files(context, &BTreeSet::new());
    planning
        .build(context, options.build_node.as_deref(), options.build_log(is_for_scripts), TagMode::Keep)
        .await?;
    let mut plan =
        planning.fetch(context, Route::new(planning.path("plan")).with_flag("forecast", true)).await?;
    plan.repeated.clear();
    planning.report(context, &plan)?;
    for reason in &plan.missing_builds {
        context.console.write_error_line(&format!("The deployment would be refused: {reason}"));
    }
    let index = &plan.index;
    if is_for_scripts {
        plan.steps.iter_mut().for_each(|step| step.warnings.append(&mut step.notes));
        let output =
            json!({"Stack": planning.stack.name, "Index": index, "Steps": plan.steps, "Risks": plan.risks});
        plan.notes.iter().for_each(|line| context.console.write_error_line(line));
        let text = match &arguments.format {
            Some(format) => format::object(&output, format)?,
            None => json::indent(&json::compact(&output)),
        };
        return Ok(context.console.write_line(&text)?);
    }
    print_changes(context, &plan, planning.directory(), false).await;
    let mut lines: Vec<String> = plan.steps.iter().flat_map(step_lines).collect();
    lines.push(format!(
        "index  {index}: `stack deploy --check-index {index}` fails if the stack has changed by then"
    ));
    Ok(lines.iter().chain(&plan.notes).try_for_each(|line| context.console.write_line(line))?)
}

fn step_lines(step: &PlanStep) -> Vec<String> {
    let mut heading = format!("{:<6} {}", step.action.as_str(), step.kind.key(&step.name));
    if let Some(restarts) = step.restarts.as_ref().filter(|restarts| !restarts.is_empty()) {
        heading = format!("{heading}, restarts {}", restarts.join(" "));
    }
    let mut details = step.settings.clone();
    if !step.rollout.is_empty() {
        details.push(step.rollout.clone());
    }
    let nodes: Vec<_> =
        step.nodes.iter().flatten().map(|(node, count)| format!("{count} on {node}")).collect();
    if !nodes.is_empty() {
        details.push(nodes.join(", "));
    }
    details.extend(step.waiting.iter().flatten().map(|(reason, count)| format!("{count} pending: {reason}")));
    let prefix = if step.kind == ObjectKind::Service { "warning: " } else { "" };
    details.extend(step.warnings.iter().map(|warning| format!("{prefix}{warning}")));
    for PlannedMount { source, target: _, description, changes } in &step.project_mounts {
        details.push(format!("{source}: {description}"));
        details.extend(format::abridged(changes.clone()).iter().map(|change| format!("  {change}")));
    }
    details.extend(step.fields.iter().flat_map(field_lines));
    std::iter::once(heading).chain(details.iter().map(|line| format!("         {line}"))).collect()
}
