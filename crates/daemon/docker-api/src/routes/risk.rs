//! The risks of changes to services, before anything is written.

use control::{OpenRisk, RiskFacts};
use engine_json as json;
use model::{Risk, RiskFinding, ServiceSpec};
use store::View;

use super::{anonymous_volume, network, service, service_image};
use crate::request::{App, Json, Name, RouteResult, Version};
use crate::respond;

/// Collects what is known about a spec outside of the cluster state.
pub(super) async fn facts(
    app: &App,
    view: &View,
    spec: &ServiceSpec,
    auth: Option<&json::RegistryAuth>,
) -> RiskFacts {
    let anonymous_data = anonymous_volume::targets(app, view, spec, auth).await;
    RiskFacts {
        unpushed_builds: service_image::unpushed_builds(app, view, spec, auth).await,
        added_by_image: anonymous_volume::added_by_image(app, view, spec, &anonymous_data)
            .await
            .unwrap_or_default(),
        anonymous_data,
    }
}

/// Returns the warnings about a spec, and then the risks that the cluster state shows.
pub(super) fn all_warnings(view: &View, spec: &ServiceSpec) -> Vec<String> {
    [control::spec_warnings(view, spec), control::risk_warnings(view, spec, &RiskFacts::default())].concat()
}

/// Returns the risks of each service after the changes before it. Refusals are left to the forecast and the writes.
pub(super) async fn assess(
    app: App,
    Version(version): Version,
    Json(request): Json<json::DryRunRequest>,
) -> RouteResult {
    let mut trial = app.control()?.with_accepted_risks(Risk::ALL.into()).dry_run().await?;
    for name in &request.removed {
        let _ = trial.remove_service(name);
    }
    for body in request.networks {
        let _ = trial.create_network(network::spec(body)?);
    }
    let mut risks = Vec::new();
    for spec in request.services {
        let spec: ServiceSpec = service::check_spec(spec, version)?.try_into()?;
        let before = trial.view().clone();
        let is_allowed = trial.put_service(spec.clone()).is_ok();
        let facts = if is_allowed { facts(&app, &before, &spec, None).await } else { RiskFacts::default() };
        for OpenRisk { finding, is_new } in control::risks(&before, &spec, &facts) {
            risks.push(json::ServiceRisk { is_new, ..json::ServiceRisk::new(&spec.name, &finding) });
        }
    }
    let view = trial.view();
    Ok(respond::ok(&json::RiskAssessment {
        risks,
        refuses_risks: view.cluster().is_some_and(|cluster| cluster.spec.labels.extensions().refuses_risks),
        stores_acceptance: view.format() >= model::FormatVersion::V5,
    }))
}

pub(super) async fn report(
    app: App,
    Name(id): Name,
    Json(request): Json<json::ReportedRisks>,
) -> RouteResult {
    let [found, ended] = [request.found, request.ended]
        .map(|risks| risks.into_iter().map(RiskFinding::try_from).collect::<Result<Vec<_>, _>>());
    app.control()?.report_risks(&id, &found?, &ended?).await?;
    Ok(respond::empty())
}
