//! The dry run of changes, which returns where tasks would be scheduled.

use std::collections::BTreeMap;

use engine_json as json;
use model::{NodeId, Service, ServiceId, TaskState};
use store::View;
use tokio_util::sync::CancellationToken;

use super::route_table::Routes;
use super::{drain_forecast, dry_run_pool, network, risk, service};
use crate::permission::Permission;
use crate::request::{App, Query, RouteResult, StackJson, Version};
use crate::{ApiError, respond};

pub(super) fn routes() -> Routes {
    Routes::default().post(Permission::Validate, "/drover/forecast", dry_run).post(
        Permission::Validate,
        "/drover/risks",
        risk::assess,
    )
}

async fn dry_run(
    app: App,
    query: Query,
    version: Version,
    StackJson(request): StackJson<json::DryRunRequest>,
) -> RouteResult {
    let mut trial = app.control()?.dry_run().await?;
    if query.strict_flag("ignoreRisks")? {
        trial = trial.without_refusal_of_risks();
    }
    let applied = dry_run_pool::validate(move |token| apply(trial, request, version, &token)).await??;
    // A request without services to return only validates, which needs no simulation of the whole cluster.
    if applied.names.is_empty() && applied.affected.is_empty() {
        return Ok(respond::ok(&Vec::<json::DryRunResult>::new()));
    }
    let results = dry_run_pool::forecast(move |should_stop| forecast(applied, should_stop)).await?;
    Ok(respond::ok(&results))
}

/// The state after the changes of a request, before any planning.
struct AppliedRequest {
    view: View,
    names: Vec<String>,
    /// The changed nodes.
    nodes: Vec<NodeId>,
    /// The services on changed nodes, with the number of their replicas.
    affected: BTreeMap<ServiceId, u64>,
    warnings: BTreeMap<String, Vec<String>>,
}

impl AppliedRequest {
    fn warn_of_ambiguous_names(&mut self) {
        let specs: Vec<_> =
            self.names.iter().filter_map(|name| Some(&self.view.service_by_name(name)?.spec)).collect();
        let ambiguous_names = diagnosis::AmbiguousNames::new(&self.view, &specs);
        for spec in specs {
            self.warnings.entry(spec.name.clone()).or_default().extend(ambiguous_names.warnings(spec));
        }
    }
}

/// Returns the nodes on which the tasks of these services would run.
pub(super) async fn forecast_services(
    view: View,
    names: Vec<String>,
) -> Result<Vec<json::DryRunResult>, ApiError> {
    let applied = AppliedRequest {
        view,
        names,
        nodes: Vec::new(),
        affected: BTreeMap::new(),
        warnings: BTreeMap::new(),
    };
    dry_run_pool::forecast(move |should_stop| forecast(applied, should_stop)).await
}

fn apply(
    mut trial: control::DryRun,
    request: json::DryRunRequest,
    Version(version): Version,
    token: &CancellationToken,
) -> Result<AppliedRequest, ApiError> {
    let json::DryRunRequest {
        removed,
        networks,
        services,
        availability,
        removed_nodes,
        names,
        deployment: _,
    } = request;
    for name in &removed {
        trial.remove_service(name)?;
    }
    for body in networks {
        trial.create_network(network::spec(body)?)?;
    }
    let mut warnings = BTreeMap::new();
    for spec in services {
        if token.is_cancelled() {
            return Err(ApiError::internal("the client has disconnected"));
        }
        let label_warnings = spec.label_warnings();
        let spec: model::ServiceSpec = service::check_spec(spec, version)?.try_into()?;
        if !names.is_empty() {
            warnings.insert(
                spec.name.clone(),
                [risk::all_warnings(trial.view(), &spec), label_warnings].concat(),
            );
        }
        trial.put_service(spec)?;
    }
    let mut nodes = Vec::new();
    for (node, availability) in &availability {
        nodes.push(trial.set_availability(node, json::read_availability(availability)?)?);
    }
    for node in &removed_nodes {
        nodes.push(control::find::node(trial.view(), node)?.id);
    }
    let mut affected = drain_forecast::affected_services(trial.view(), &nodes);
    for node in &removed_nodes {
        for (name, warning) in trial.remove_node(node)? {
            let Some(service) = trial.view().service_by_name(&name) else { continue };
            // A node that is down has the data of a service, but none of its tasks.
            affected.entry(service.id).or_default();
            warnings.entry(name).or_default().push(warning);
        }
    }
    Ok(AppliedRequest { view: trial.into_view(), names, nodes, affected, warnings })
}

fn forecast(mut applied: AppliedRequest, should_stop: &dyn Fn() -> bool) -> Vec<json::DryRunResult> {
    let now = json::Time::now().into();
    applied.warn_of_ambiguous_names();
    let forecast = match leader::forecast(applied.view.clone(), now, should_stop) {
        Ok(forecast) => forecast,
        Err(error) => return without_placement(applied, error),
    };
    let AppliedRequest { view: before, names, nodes, affected, mut warnings } = applied;
    let jobs = drain_forecast::job_outcomes(&before, &nodes, &forecast);
    for job in jobs.into_iter().filter(|job| job.is_interrupted) {
        warnings.entry(job.name).or_default().push(job.text);
    }
    let view = forecast.view;
    for service in names.iter().filter_map(|name| view.service_by_name(name)) {
        let task_count = before.tasks_of_service(service.id).filter(|task| task.is_live()).count();
        if service.spec.replicas() > Some(task_count as u64) {
            let note = diagnosis::volume_note(&view, service);
            warnings.entry(service.spec.name.clone()).or_default().extend(note);
        }
    }
    let wait_reasons = diagnosis::waiting_services(&view, now);
    let mut result = |service: &Service| json::DryRunResult {
        warnings: warnings.remove(&service.spec.name).unwrap_or_default(),
        ..dry_run_result(&view, service, &wait_reasons)
    };
    let mut results = drain_forecast::results(&view, &affected, &mut result);
    let requested = names.iter().filter_map(|name| view.service_by_name(name));
    results.extend(
        requested.filter(|service| !affected.contains_key(&service.id)).map(|service| result(service)),
    );
    results
}

fn without_placement(applied: AppliedRequest, error: leader::ForecastError) -> Vec<json::DryRunResult> {
    let AppliedRequest { view, names, nodes: _, affected, mut warnings } = applied;
    let requested = names.iter().filter_map(|name| view.service_by_name(name));
    let others = requested.filter(|service| !affected.contains_key(&service.id));
    let services = affected.keys().filter_map(|id| view.service(*id)).chain(others);
    services
        .map(|service| json::DryRunResult {
            name: service.spec.name.clone(),
            warnings: [warnings.remove(&service.spec.name).unwrap_or_default(), vec![error.to_string()]]
                .concat(),
            placement_unknown: true,
            ..json::DryRunResult::default()
        })
        .collect()
}

/// Counts the tasks of a service by node, and pending ones by reason.
pub(super) fn dry_run_result(
    view: &View,
    service: &Service,
    wait_reasons: &BTreeMap<ServiceId, String>,
) -> json::DryRunResult {
    let mut result = json::DryRunResult { name: service.spec.name.clone(), ..json::DryRunResult::default() };
    let wait_reason = wait_reasons.get(&service.id).cloned().unwrap_or_default();
    let tasks = view.tasks_of_service(service.id).filter(|task| !task.desired_state.is_stop());
    // The replicas that an update has not reached keep running, whereas earlier runs of a job are over.
    let is_job = service.spec.mode.is_job();
    let mut tasks: Vec<_> =
        tasks.filter(|task| !is_job || task.spec_version == service.spec_version).collect();
    // A slot of a paused update may have a task of each version.
    if service.update_status.as_ref().is_some_and(|status| status.state.is_paused()) {
        let slot = |task: &model::Task| (task.slot, task.node.filter(|_| !service.spec.mode.has_slots()));
        tasks.sort_by_key(|task| (slot(task), task.spec_version, std::cmp::Reverse(task.meta.created_at)));
        tasks.dedup_by_key(|task| slot(task));
    }
    for task in tasks {
        let node = task.node.and_then(|node| view.node(node)).map(|node| node.name()).unwrap_or_default();
        let count = match task.status.state {
            TaskState::Running | TaskState::Complete => result.nodes.entry(node),
            state if state.is_terminal() => continue,
            _ if !task.status.err.is_empty() => {
                let reason = leader::volume_wait_reason(view, task);
                result.waiting.entry(reason.unwrap_or_else(|| task.status.err.to_string()))
            }
            _ if !wait_reason.is_empty() => result.waiting.entry(wait_reason.clone()),
            _ => result.waiting.entry(format!("{node} is not there")),
        };
        *count.or_default() += 1;
    }
    result
}

#[cfg(test)]
mod tests {
    use testkit::notation;

    use super::*;

    #[test]
    fn update_that_finds_no_node_keeps_its_replicas_and_shows_the_waiting_one() {
        let view = notation::parse(
            "node a | web x3 v2 where=node.hostname==b : 1→a running v1, 2→a running v1, 3→a running v1",
        );

        let view = leader::forecast(view, notation::NOW, &|| false).unwrap().view;
        let result = dry_run_result(&view, view.service_by_name("web").unwrap(), &BTreeMap::new());

        assert_eq!((result.nodes.values().sum::<u64>(), result.waiting.values().sum::<u64>()), (3, 1));
    }
}
