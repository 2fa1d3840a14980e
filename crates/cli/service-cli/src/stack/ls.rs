//! `stack ls`

use std::collections::BTreeMap;

use anyhow::Result;
use clap::Args;
use client::{Context, Route};
use compose::NAMESPACE_LABEL;
use engine_json::{Filters, Service};
use format::{Listing, natural};
use serde_json::json;

const COLUMNS: &[(&str, &str)] = &[("Name", "NAME"), ("Services", "SERVICES"), ("State", "STATE")];

/// Arguments of `stack ls`.
#[derive(Debug, Args)]
pub struct Arguments {
    /// Format each stack with a Go template, `table TEMPLATE` or `json`. `.State`, which terminals show by default,
    /// describes replicas and updates; `why` also checks requests and jobs
    #[arg(long, value_name = "TEMPLATE")]
    format: Option<String>,
}

pub(super) async fn run(context: &mut Context, arguments: Arguments) -> Result<()> {
    let mut filters = Filters::default();
    filters.add("label", NAMESPACE_LABEL);
    // Scripts get the table and the JSON of docker.
    let has_state =
        arguments.format.as_ref().map_or(context.console.is_terminal(), |it| it.contains(".State"));
    let route = Route::new("/services").with_filters(&filters);
    let route = if has_state { route.with("status", "true") } else { route };
    let services: Vec<Service> = context.engine.get(route).await?;
    let mut stacks: BTreeMap<&str, Vec<State>> = BTreeMap::new();
    for service in &services {
        if let Some(stack) = service.spec.labels.get(NAMESPACE_LABEL) {
            stacks.entry(stack).or_default().push(State::of(service));
        }
    }
    let mut stacks = Vec::from_iter(stacks);
    stacks.sort_by(|(a, _), (b, _)| natural::compare(a, b));
    let rows = stacks.iter().map(|(name, states)| {
        let mut row = json!({"Name": name, "Services": states.len().to_string()});
        if has_state {
            row["State"] = json!(states.iter().copied().max().map(State::as_str));
        }
        row
    });
    let columns = if has_state { COLUMNS } else { &COLUMNS[..COLUMNS.len() - 1] };
    let listing = Listing { columns, extra: &[], rows: rows.collect() };
    let output = listing.render(arguments.format.as_deref())?;
    Ok(context.console.write(&output)?)
}

/// The state of the replicas and the update of a service. A stack has the greatest one of its services.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, strum::IntoStaticStr)]
#[strum(serialize_all = "kebab-case")]
enum State {
    Idle,
    Running,
    #[strum(serialize = "rolled back")]
    RolledBack,
    Degraded,
    Updating,
    #[strum(serialize = "update failed")]
    UpdateFailed,
}

impl State {
    fn of(service: &Service) -> Self {
        let tasks = service.service_status.unwrap_or_default();
        let update = service.update_status.as_ref().map_or("", |status| status.state.as_str());
        match (&service.pending_update, update) {
            (Some(pending), _) if !pending.failed.is_empty() => Self::UpdateFailed,
            (_, "paused" | "rollback_paused") => Self::UpdateFailed,
            (Some(_), _) | (_, "updating" | "rollback_started") => Self::Updating,
            _ if service.job_status.is_none() && tasks.running_tasks < tasks.desired_tasks => Self::Degraded,
            (_, "rollback_completed") => Self::RolledBack,
            _ if tasks.running_tasks > 0 => Self::Running,
            _ => Self::Idle,
        }
    }

    fn as_str(self) -> &'static str {
        self.into()
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use crate::fake::{responses, run};

    #[tokio::test]
    async fn stack_has_the_worst_state_of_its_services_and_its_json_has_none() {
        let service = |running: u64, update: &str| {
            json!({"Spec": {"Labels": {"com.docker.stack.namespace": "shop"}}, "UpdateStatus": {"State": update},
                "ServiceStatus": {"RunningTasks": running, "DesiredTasks": 2}})
        };
        for (running, update, expected) in [
            (2, "completed", "running"),
            (2, "rollback_completed", "rolled back"),
            (1, "rollback_completed", "degraded"),
            (1, "updating", "updating"),
            (2, "paused", "update failed"),
        ] {
            let manager = responses([("GET /services", json!([service(running, update), service(2, "")]))]);

            assert_eq!(run("stack ls --format {{.State}}", manager.clone()).await.out.trim(), expected);
            assert!(!run("stack ls --format json", manager).await.out.contains("State"));
        }
    }
}
