//! The risks of changes to services, before anything is written.

use std::sync::Arc;

use engine_json as json;
use futures_util::{StreamExt, stream};
use model::{RiskFinding, ServiceSpec};
use safety::{RiskFacts, TriedWrite};
use store::View;

use super::{dry_run_pool, network, service, service_image};
use crate::request::{App, Json, Name, Query, RouteResult, StackJson, Version};
use crate::respond;

/// The number of services whose images one request looks up at a time.
const CONCURRENT_LOOKUPS: usize = 16;

/// Collects what is known about a spec outside of the cluster state.
pub(super) async fn facts(
    app: &App,
    view: &View,
    spec: &ServiceSpec,
    auth: Option<&json::RegistryAuth>,
) -> RiskFacts {
    RiskFacts {
        unpushed_builds: service_image::unpushed_builds(app, view, spec, auth).await,
        is_docker_deployment: app.stack_deploy.is_active(),
        ..RiskFacts::default()
    }
}

/// Returns the warnings about a spec, without its risks.
pub(super) fn spec_warnings(view: &View, spec: &ServiceSpec) -> Vec<String> {
    [control::spec_warnings(view, spec), super::silence::label_warnings(spec)].concat()
}

/// Returns the warnings about a spec, and then the risks that the cluster state shows.
pub(super) fn all_warnings(view: &View, spec: &ServiceSpec) -> Vec<String> {
    [spec_warnings(view, spec), safety::risk_warnings(view, spec, &RiskFacts::default())].concat()
}

/// Returns the warnings and risks of a return to an earlier spec.
pub(super) fn rollback_warnings(view: &View, spec: &ServiceSpec) -> Vec<String> {
    let facts = RiskFacts { is_rollback: true, ..RiskFacts::default() };
    let worse = orchestrator::revision::worse_verdict(view, spec).map(|verdict| {
        let (name, counts) = (&spec.name, verdict.new.compared_with(verdict.old));
        format!(
            "the restored version of {name} has the verdict worse ({counts}): `drover service history {name}` lists others"
        )
    });
    [spec_warnings(view, spec), Vec::from_iter(worse), safety::risk_warnings(view, spec, &facts)].concat()
}

/// Returns the risks of each service after the changes before it. Refusals are left to the forecast and the writes.
pub(super) async fn assess(
    app: App,
    query: Query,
    Version(version): Version,
    StackJson(request): StackJson<json::DryRunRequest>,
) -> RouteResult {
    let deployment = request.deployment.map(Arc::new);
    let common =
        RiskFacts { deployment, is_rollback: query.strict_flag("rollback")?, ..RiskFacts::default() };
    let mut trial = app.control()?.dry_run().await?.without_refusal_of_risks();
    let initial = trial.view().clone();
    for name in &request.removed {
        let _ = trial.remove_service(name);
    }
    for body in request.networks {
        let _ = trial.create_network(network::spec(body)?);
    }
    let mut tried = Vec::new();
    for spec in request.services {
        // Lets the server end the request if its client has disconnected.
        tokio::task::yield_now().await;
        let spec: ServiceSpec = service::check_spec(spec, version)?.try_into()?;
        let before = trial.view().clone();
        let is_allowed = trial.put_service(spec.clone()).is_ok();
        let (app, mut facts) = (&app, common.clone());
        tried.push(async move {
            if is_allowed {
                facts.unpushed_builds = service_image::unpushed_builds(app, &before, &spec, None).await;
            }
            TriedWrite { before, spec, facts }
        });
    }
    let writes: Vec<_> = stream::iter(tried).buffered(CONCURRENT_LOOKUPS).collect().await;
    let removed = request.removed.iter().filter_map(|name| control::find::service(&initial, name).ok());
    let removed: Vec<String> = removed.map(|service| service.spec.name.clone()).collect();
    let assessment =
        dry_run_pool::validate(move |_| safety::assess(&initial, &removed, &writes, trial.view()));
    Ok(respond::ok(&assessment.await?))
}

pub(super) async fn report(
    app: App,
    Name(id): Name,
    Json(request): Json<json::ReportedRisks>,
) -> RouteResult {
    let [found, ended] = [request.found, request.ended]
        .map(|risks| risks.into_iter().map(RiskFinding::try_from).collect::<Result<Vec<_>, _>>());
    app.control()?.report_risks(&id, &found?, &ended?).await?;
    if !request.abandoned.is_empty() {
        app.control()?.report_abandoned(&id, &request.abandoned).await?;
    }
    Ok(respond::empty())
}
