//! `service restart`

use anyhow::{Result, ensure};
use clap::Args;
use client::{Context, retry_on_conflict};

use super::{ConvergeOptions, UpdateKind, converge, fetch_existing, submit_update};

/// Arguments of `service restart`.
#[derive(Debug, Args)]
pub struct Arguments {
    /// The service's name or id
    service: String,
    #[command(flatten)]
    waiting: ConvergeOptions,
}

pub(super) async fn run(context: &mut Context, arguments: Arguments) -> Result<()> {
    let name = &arguments.service;
    let wait = retry_on_conflict(async || force_update(context, name, &arguments.waiting).await).await?;
    context.console.write_line(name)?;
    wait.run(context).await
}

async fn force_update<'a>(
    context: &mut Context,
    name: &'a str,
    options: &'a ConvergeOptions,
) -> Result<converge::Wait<'a>> {
    let service = fetch_existing(context, name).await?;
    let mut spec = service.spec.clone();
    let command = if service.schedule_status.is_some() { "run" } else { "update --force" };
    ensure!(
        spec.mode.replicated_job.is_none() && spec.mode.global_job.is_none(),
        "{name} is a job: `drover service {command} {name}` runs it again"
    );
    spec.task_template.force_update += 1;
    let wait = converge::Wait::before(context, "update", name, options).await?;
    submit_update(context, &service, &spec, UpdateKind::Change).await?;
    Ok(wait)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use crate::fake::{responses, run};

    #[tokio::test]
    async fn restart_keeps_the_image_and_runs_no_job() {
        let manager = |mode: &str| {
            let spec = json!({"Name": "web", "Mode": {mode: {}}, "TaskTemplate": {"ForceUpdate": 2}});
            let service = json!({"ID": "abc", "Spec": spec});
            responses([("GET /services/web", service), ("POST /services/abc/update", json!({}))])
        };

        let restarted = run("service restart -d web", manager("Global")).await;
        let refused = run("service restart -d web", manager("GlobalJob")).await;

        let (route, spec) = &restarted.requests[1];
        assert!(route.ends_with("&resolveImage=false"), "{route}");
        assert_eq!(spec["TaskTemplate"]["ForceUpdate"], 3);
        assert_eq!((restarted.code, refused.code, refused.requests.len()), (0, 1, 1));
    }
}
