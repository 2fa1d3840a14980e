//! The rollback of a service or stack to a revision: its plan, its risks and its start.

use anyhow::Result;
use clap::Args;
use client::{Context, Route};
use engine_json::{DryRunRequest, Risk, RollbackPlan, RollbackStarted, RollbackStep, ServiceSpec};

use crate::revision::{Subject, details, print_indented};
use crate::risk::{Direction, RiskOptions, RiskReport};

/// Flags of the commands `rollback`.
#[derive(Debug, Args)]
pub(crate) struct RollbackOptions {
    /// Show the values of variables and of confidential labels in the plan
    #[arg(long)]
    show_values: bool,
    #[command(flatten)]
    pub risks: RiskOptions,
}

/// A rollback that the user has asked for.
pub(crate) struct Rollback<'a> {
    pub subject: Subject<'a>,
    pub to: Option<u32>,
    pub is_images_only: bool,
    pub options: &'a RollbackOptions,
}

impl Rollback<'_> {
    /// Prints the plan and its risks, or fails if one is refused.
    pub(crate) async fn plan(&self, context: &mut Context) -> Result<RollbackPlan> {
        let mut plan: RollbackPlan = context.engine.get(self.route()).await?;
        let (risks, mut report) = (&self.options.risks, RiskReport::default());
        if plan.steps.iter().any(|step| !step.warnings.is_empty()) {
            let removed = plan.steps.iter().filter(|step| step.action == "remove");
            let request = DryRunRequest {
                removed: removed.map(|step| step.name.clone()).collect(),
                services: plan.steps.iter().filter_map(|step| step.spec.clone()).collect(),
                ..DryRunRequest::default()
            };
            report = risks.assess(context, request, Direction::Rollback).await?;
        }
        plan.steps.iter_mut().for_each(|step| step.warnings.retain(|it| !report.covers(it)));
        if self.prints_plan(context) {
            self.print(context, &plan)?;
        } else {
            self.print_warnings(context, &plan);
        }
        report.warn(context);
        Ok(plan)
    }

    /// Executes a plan, unless there is a newer revision.
    pub(crate) async fn start(&self, context: &Context, plan: &RollbackPlan) -> Result<RollbackStarted> {
        // The number of the plan would also restore what the default keeps: tuning and the images of databases.
        let route = self.route().with_flag("release", matches!(self.subject, Subject::Stack(_)));
        let body = context.engine.post_empty(route.with("latest", plan.latest.to_string())).await?;
        Ok(if body.is_empty() { RollbackStarted::default() } else { serde_json::from_slice(&body)? })
    }

    fn route(&self) -> Route {
        let accepted = &self.options.risks.accept_risk;
        let route =
            self.subject.route("rollback").with("to", self.to.map(|to| to.to_string()).unwrap_or_default());
        let route = route.with_flag("imagesOnly", self.is_images_only);
        let route =
            route.with_flag("allImages", self.to.is_some() && matches!(self.subject, Subject::Stack(_)));
        if accepted.is_empty() { route } else { route.with("acceptRisks", Risk::join(accepted)) }
    }

    /// Returns `false` for a plain `service rollback` in a script, which reads only the name, as from the docker client.
    pub(crate) fn prints_plan(&self, context: &Context) -> bool {
        self.to.is_some() || matches!(self.subject, Subject::Stack(_)) || context.console.is_terminal()
    }

    fn print_warnings(&self, context: &mut Context, plan: &RollbackPlan) {
        for warning in plan.steps.iter().flat_map(|step| &step.warnings) {
            context.console.write_error_line(&format!("warning: {warning}"));
        }
        if let Some(line) = self.nothing_to_restore(plan) {
            context.console.write_error_line(&line);
        }
    }

    fn nothing_to_restore(&self, plan: &RollbackPlan) -> Option<String> {
        let (kind, name) = self.subject.kind_and_name();
        plan.steps.iter().all(|step| matches!(step.action.as_str(), "keep" | "skip")).then(|| {
            format!("Nothing to restore: to go further back, choose a revision of `drover {kind} history {name}` with --to")
        })
    }

    fn print(&self, context: &mut Context, plan: &RollbackPlan) -> Result<()> {
        let (kind, name) = self.subject.kind_and_name();
        let part = if self.is_images_only { "the images of " } else { "" };
        context.console.write_line(&format!("Rolling back {kind} {name} to {part}revision {}", plan.to))?;
        for step in &plan.steps {
            let remark = match step.action.as_str() {
                "skip" => ": it would run again; `drover service rollback --to` restores and runs it",
                "cancel" => ": it starts no further tasks; a running task continues",
                "update" if step.runs_once => ": it runs again",
                _ => "",
            };
            context.console.write_line(&format!("{:<6} service {}{remark}", step.action, step.name))?;
            let warnings = step.warnings.iter().map(|warning| format!("warning: {warning}"));
            print_indented(context, self.details(step).into_iter().chain(warnings))?;
        }
        if let Some(line) = self.nothing_to_restore(plan) {
            context.console.write_line(&line)?;
        }
        Ok(())
    }

    fn details(&self, step: &RollbackStep) -> Vec<String> {
        let Some(restored) = &step.spec else { return Vec::new() };
        let present = step.current_spec.as_ref().unwrap_or(restored);
        if self.options.show_values {
            return details(Some(present), restored);
        }
        details(Some(&masked(present, restored, "<present>")), &masked(restored, present, "<restored>"))
    }
}

/// Returns a spec without its confidential values. Those that the other spec lacks become `mask`, and so still differ.
fn masked(spec: &ServiceSpec, other: &ServiceSpec, mask: &str) -> ServiceSpec {
    let (mut spec, mut other) = (spec.clone(), other.clone());
    let known = confidential_values(&mut other);
    for (name, text) in confidential_values(&mut spec) {
        let is_same = known.iter().any(|it| it.0 == name && *it.1 == *text);
        let prefix = if name.ends_with('=') { name.as_str() } else { "" };
        *text = format!("{prefix}{}", if is_same { "<unchanged>" } else { mask });
    }
    spec
}

/// Returns the confidential texts with their names. The text of a variable begins with its name, which ends in `=`.
fn confidential_values(spec: &mut ServiceSpec) -> Vec<(String, &mut String)> {
    let container = spec.task_template.container_spec.get_or_insert_default();
    let labels = spec.labels.iter_mut().chain(&mut container.labels);
    let labels = labels.filter(|(name, _)| engine_json::is_confidential_label(name));
    // Mount options may have the password of a file server.
    let drivers =
        container.mounts.iter_mut().filter_map(|it| it.volume_options.as_mut()?.driver_config.as_mut());
    let options = drivers.flat_map(|driver| &mut driver.options).filter(|(name, _)| *name == "o");
    let variables =
        container.env.iter_mut().filter_map(|text| Some((text[..=text.find('=')?].to_owned(), text)));
    labels.chain(options).map(|(name, text)| (name.clone(), text)).chain(variables).collect()
}
