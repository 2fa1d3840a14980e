//! The risks of changes to services, before anything is written.

use std::collections::BTreeMap;
use std::sync::Arc;

use control::{OpenRisk, RiskFacts};
use engine_json as json;
use futures_util::{StreamExt, stream};
use model::{Risk, RiskFinding, ServiceSpec};
use store::View;

use super::{network, service, service_image};
use crate::request::{App, Json, Name, Query, RouteResult, StackJson, Version};
use crate::{ApiError, respond};

/// The number of services whose images one request looks up at a time.
const CONCURRENT_LOOKUPS: usize = 16;
/// Rules compare all pairs of them.
const PROJECT_MOUNTS_MAX: usize = 2000;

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
    [spec_warnings(view, spec), control::risk_warnings(view, spec, &RiskFacts::default())].concat()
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
    [spec_warnings(view, spec), Vec::from_iter(worse), control::risk_warnings(view, spec, &facts)].concat()
}

/// Returns the risks of each service after the changes before it. Refusals are left to the forecast and the writes.
pub(super) async fn assess(
    app: App,
    query: Query,
    Version(version): Version,
    StackJson(request): StackJson<json::DryRunRequest>,
) -> RouteResult {
    let deployment = request.deployment.map(Arc::new);
    if deployment.as_ref().is_some_and(|it| it.mounts.len().max(it.directories.len()) > PROJECT_MOUNTS_MAX) {
        return Err(ApiError::bad_request(format!(
            "risks are checked for at most {PROJECT_MOUNTS_MAX} mounts of a project"
        )));
    }
    let is_rollback = query.strict_flag("rollback")?;
    let never_refused = RiskFacts { is_automatic: true, ..RiskFacts::default() };
    let mut trial = app.control()?.with_risk_facts(never_refused).dry_run().await?;
    let initial = trial.view().clone();
    for name in &request.removed {
        let _ = trial.remove_service(name);
    }
    for body in request.networks {
        let _ = trial.create_network(network::spec(body)?);
    }
    let mut steps = Vec::new();
    for spec in request.services {
        // Lets the server end the request if its client has disconnected.
        tokio::task::yield_now().await;
        let spec: ServiceSpec = service::check_spec(spec, version)?.try_into()?;
        let before = trial.view().clone();
        let is_allowed = trial.put_service(spec.clone()).is_ok();
        steps.push(Step { before, spec, is_allowed });
    }
    let lookups: Vec<_> = steps.iter().map(|step| step.facts(&app)).collect();
    let found: Vec<_> = stream::iter(lookups).buffered(CONCURRENT_LOOKUPS).collect().await;
    let view = trial.into_view();
    let refuses_risks = view.cluster().is_some_and(|cluster| cluster.spec.labels.extensions().refuses_risks);
    let specs: Vec<&ServiceSpec> = steps.iter().map(|step| &step.spec).collect();
    let created = created(&initial, specs.iter().copied());
    let (mut risks, mut reports) = (Vec::new(), BTreeMap::<String, json::ReportedRisks>::new());
    let (mut notes, mut second_writers) = (Vec::new(), Vec::new());
    for (step, facts) in steps.iter().zip(found) {
        tokio::task::yield_now().await;
        let abandoned = reports.values().flat_map(|report| report.abandoned.clone()).collect();
        let (deployment, created) = (deployment.clone(), created.clone());
        let facts = RiskFacts { deployment, abandoned, is_rollback, created, ..facts };
        reports.insert(step.spec.name.clone(), control::deployment_report(&step.before, &step.spec, &facts));
        let all_notes = control::notes(&step.before, &step.spec, &facts);
        notes.extend(all_notes.iter().filter(|it| it.is_new).map(|it| it.finding.note(&step.spec.name)));
        let former =
            facts.deployment.as_ref().and_then(|it| control::former_server(&view, &step.spec, &it.services));
        risks.extend(step.risks(&facts, former.as_deref()));
        let renamed = facts
            .deployment
            .as_ref()
            .and_then(|it| control::renamed_database(&initial, &step.spec, &it.services));
        risks.extend(renamed.map(|finding| json::ServiceRisk::new(&step.spec.name, &finding)));
        if former.is_none() && control::is_second_writer(&view, &step.spec) {
            second_writers.push(step.spec.name.clone());
        }
    }
    for (name, finding) in control::removal_risks(&initial, &request.removed, &specs) {
        risks.push(json::ServiceRisk::new(&name, &finding));
    }
    reports.retain(|_, report| *report != json::ReportedRisks::default());
    let stores_acceptance = view.format() >= model::FormatVersion::V5;
    Ok(respond::ok(&json::RiskAssessment {
        risks,
        notes,
        second_writers: Some(second_writers),
        refuses_risks,
        stores_acceptance,
        reports,
    }))
}

/// Returns the names of the specs that have no service yet.
pub(super) fn created<'s>(view: &View, specs: impl Iterator<Item = &'s ServiceSpec>) -> Arc<[String]> {
    specs.filter(|it| view.service_by_name(&it.name).is_none()).map(|it| it.name.clone()).collect()
}

/// The write of one service in a dry run.
struct Step {
    before: View,
    spec: ServiceSpec,
    is_allowed: bool,
}

impl Step {
    async fn facts(&self, app: &App) -> RiskFacts {
        let Self { before, spec, is_allowed } = self;
        if *is_allowed { facts(app, before, spec, None).await } else { RiskFacts::default() }
    }

    /// Attributes `two-writers` to the former server, if there is one, so that no client stores an acceptance in the new one.
    fn risks(&self, facts: &RiskFacts, former: Option<&str>) -> Vec<json::ServiceRisk> {
        let name = self.spec.name.as_str();
        let convert = |OpenRisk { finding, is_new }: OpenRisk| {
            let service = former.filter(|_| finding.risk == Risk::TwoWriters).unwrap_or(name).to_owned();
            json::ServiceRisk { service, is_new, ..json::ServiceRisk::new(name, &finding) }
        };
        control::risks(&self.before, &self.spec, facts).into_iter().map(convert).collect()
    }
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
