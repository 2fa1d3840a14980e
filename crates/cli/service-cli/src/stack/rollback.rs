//! `stack rollback`

use anyhow::Result;
use clap::Args;
use client::Context;
use engine_json::{DryRunRequest, RollbackPlan};

use super::format4;
use crate::revision::Subject;
use crate::risk::{RiskOptions, RiskReport};
use crate::service::converge::until_interrupted;

/// Arguments of `stack rollback`.
#[derive(Debug, Args)]
pub struct Arguments {
    /// The name of the stack
    stack: String,
    /// The revision to restore; by default, the newest earlier one that has succeeded
    #[arg(long, value_name = "REVISION")]
    to: Option<u32>,
    /// Show the plan, and change nothing
    #[arg(long)]
    dry_run: bool,
    /// Do not wait until the services have converged
    #[arg(short, long, num_args = 0..=1, require_equals = true, default_missing_value = "true", value_parser = format::boolean::parse)]
    detach: Option<bool>,
    /// Suppress progress output
    #[arg(short, long)]
    quiet: bool,
    #[command(flatten)]
    risks: RiskOptions,
}

pub(super) async fn run(context: &mut Context, arguments: Arguments) -> Result<()> {
    let (subject, options) = (Subject::Stack(&arguments.stack), &arguments.risks);
    let mut plan = subject.plan(context, arguments.to, &options.accept_risk).await?;
    let mut report = RiskReport::default();
    if options.refuse_risks || plan.steps.iter().any(|step| !step.warnings.is_empty()) {
        let removed = plan.steps.iter().filter(|step| step.action == "remove");
        let request = DryRunRequest {
            removed: removed.map(|step| step.name.clone()).collect(),
            services: plan.steps.iter().filter_map(|step| step.spec.clone()).collect(),
            ..DryRunRequest::default()
        };
        report = options.assess(context, request, &report).await?;
    }
    plan.steps.iter_mut().for_each(|step| step.warnings.retain(|it| !report.covers(it)));
    let result = execute(context, arguments, plan).await;
    report.warn(context);
    result
}

async fn execute(context: &mut Context, arguments: Arguments, plan: RollbackPlan) -> Result<()> {
    let Arguments { stack, to: _, dry_run, detach, quiet, risks } = arguments;
    let subject = Subject::Stack(&stack);
    subject.print_plan(context, &plan)?;
    if dry_run {
        return Ok(context.console.write_line("Dry run: nothing was changed")?);
    }
    subject.roll_back(context, &plan, &risks.accept_risk).await?;
    // Unchanged services count too, so that the repetition of a rollback waits as the first one did.
    let awaited = plan.steps.into_iter().filter(|step| !step.runs_once && step.action != "remove");
    let names: Vec<String> = awaited.map(|step| step.name).collect();
    if detach == Some(true) || names.is_empty() {
        return Ok(());
    }
    until_interrupted(
        context,
        &format!("drover stack ps {stack}"),
        tokio::signal::ctrl_c(),
        async |context| format4::until_rolled_back(context, &stack, names, quiet).await,
    )
    .await
}
