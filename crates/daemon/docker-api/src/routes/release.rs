//! Routes for the releases of stacks. Responses have neither specs nor credentials.

use std::collections::BTreeMap;

use axum::extract::Path;
use control::{Control, ReleaseRequest, RunningJobs};
use engine_json as json;
use futures_util::{StreamExt as _, TryStreamExt as _};
use http::StatusCode;
use model::{ReleaseFailureAction, ReleaseId, ReleaseStep};
use safety::RiskFacts;
use store::View;

use super::revision::RecordingControl;
use super::route_table::Routes;
use super::{risk, service, service_image};
use crate::permission::{Content, Permission};
use crate::request::{App, Name, RouteResult, StackJson, Version};
use crate::{ApiError, respond};

/// The number of services for which registries are asked at a time.
const CONCURRENT_LOOKUPS: usize = 64;

pub(super) fn routes() -> Routes {
    Routes::default()
        .get(Permission::Read(Content::Public), "/drover/stacks/{name}/releases", list)
        .post(Permission::Write, "/drover/stacks/{name}/releases", create)
        .get(Permission::Read(Content::Public), "/drover/stacks/{name}/releases/{id}", inspect)
        .post(Permission::Write, "/drover/stacks/{name}/releases/{id}/cancel", cancel)
        .post(Permission::Write, "/drover/stacks/{name}/jobs/stop", stop_jobs)
}

async fn list(app: App, Name(stack): Name) -> RouteResult {
    let control = app.control()?;
    let view = control.linearizable_view().await?;
    let releases = view.releases_of_stack(&stack).map(|release| release_json(&control, &view, release));
    Ok(respond::ok(&releases.collect::<Vec<_>>()))
}

async fn inspect(app: App, Path((stack, id)): Path<(String, String)>) -> RouteResult {
    let control = app.control()?;
    let view = control.linearizable_view().await?;
    let release = control::find_release(&view, &stack, parse_id(&id)?)?;
    let mut response = release_json(&control, &view, &release);
    if release.state == model::ReleaseState::Failed {
        response.visitors = diagnosis::visitors(&view, &release).unwrap_or_default();
    }
    Ok(respond::ok(&response))
}

async fn cancel(app: App, Path((stack, id)): Path<(String, String)>) -> RouteResult {
    let release = app.control()?.cancel_release(&stack, parse_id(&id)?).await?;
    Ok(respond::ok(&json::Release::from(&*release)))
}

async fn stop_jobs(app: App, Name(stack): Name) -> RouteResult {
    Ok(respond::ok(&app.control()?.stop_jobs(&stack).await?))
}

fn parse_id(id: &str) -> Result<ReleaseId, ApiError> {
    id.parse().map_err(|_| ApiError::not_found(format!("release {id} not found")))
}

pub(super) fn release_json(control: &Control, view: &View, release: &model::Release) -> json::Release {
    let waits_for = control::release_wait_reason(view, release, control.proposer().now()).unwrap_or_default();
    let remedy = control::release_remedy(view, release).unwrap_or_default();
    json::Release { waits_for, remedy, ..json::Release::from(release) }
}

async fn create(
    app: App,
    RecordingControl(control): RecordingControl,
    Name(stack): Name,
    Version(version): Version,
    StackJson(body): StackJson<json::ReleaseRequest>,
) -> RouteResult {
    let view = control.linearizable_view().await?;
    control.authorize_release(&view, &stack)?;
    let mut request = without_services(&stack, &body)?;
    let lookups: Vec<_> = body.services.into_iter().map(|it| prepare(&app, &view, it, version)).collect();
    let prepared: Vec<PreparedStep> =
        futures_util::stream::iter(lookups).buffered(CONCURRENT_LOOKUPS).try_collect().await?;
    let mut warnings = spec_warnings(&control, &body.remove, &prepared).await?;
    for PreparedStep { step, facts, warnings: own } in prepared {
        warnings.entry(step.name.clone()).or_default().extend(own);
        warnings.entry(step.name.clone()).or_default().extend(scale_down_warning(&view, &step, &body.remove));
        request.risk_facts.extend(facts.map(|facts| (step.name.clone(), facts)));
        request.steps.push(step);
    }
    let release = control.create_release(request).await.map_err(ApiError::without_prefix)?;
    Ok(respond::json(StatusCode::CREATED, &with_warnings(&control, &view, &release, warnings).await))
}

/// The warnings about the steps of a release, by the names of their services.
pub(super) type StepWarnings = BTreeMap<String, Vec<String>>;

/// Converts a new release, and adds the warnings that follow its writes. `before` is the state without it.
pub(super) async fn with_warnings(
    control: &Control,
    before: &View,
    release: &model::Release,
    mut warnings: StepWarnings,
) -> json::Release {
    let mut response = release_json(control, &control.view(), release);
    for service in &mut response.services {
        service.warnings = warnings.remove(&service.name).unwrap_or_default();
    }
    add_diagnosis_warnings(control, before, &mut response.services).await;
    response
}

/// Returns a warning if a step lowers the number of replicas of its service, or of a removed one that it replaces.
pub(super) fn scale_down_warning(view: &View, step: &ReleaseStep, removed: &[String]) -> Option<String> {
    let mut spec = step.spec()?.clone();
    let service = match view.service_by_name(&step.name) {
        Some(_) if step.keeps_replicas => return None,
        Some(service) => service,
        None => removed.iter().filter_map(|name| view.service_by_name(name)).find(|old| {
            // The validation has not derived it yet.
            spec.endpoint.route_format = old.spec.endpoint.route_format;
            old.tuning.is_scaled_manually && old.spec.shares_entry_point(&spec)
        })?,
    };
    control::scale_down_warning(service, &spec)
}

pub(super) fn without_services(stack: &str, body: &json::ReleaseRequest) -> Result<ReleaseRequest, ApiError> {
    let json::ReleaseRequest {
        id,
        message,
        commit,
        failure_action,
        skip_request_check,
        services: _,
        remove_first,
        remove,
        stop_jobs,
    } = body;
    let id = id
        .parse()
        .map_err(|_| ApiError::bad_request("ID must be a random 128-bit number, as 25 digits of base 36"))?;
    let action = ReleaseFailureAction::parse(failure_action);
    if action.is_none() && !failure_action.is_empty() {
        return Err(ApiError::bad_request(format!(
            "invalid FailureAction {failure_action:?}: use pause or rollback"
        )));
    }
    Ok(ReleaseRequest {
        message: message.clone(),
        commit: commit.clone(),
        failure_action: action,
        skips_request_check: *skip_request_check,
        removes_first: *remove_first,
        running_jobs: if *stop_jobs { RunningJobs::Stop } else { RunningJobs::Await },
        ..ReleaseRequest::new(id, stack, remove.iter().cloned().map(ReleaseStep::remove).collect())
    })
}

/// A step with what only the daemon can find out about it.
struct PreparedStep {
    step: ReleaseStep,
    /// Absent for an unchanged service.
    facts: Option<RiskFacts>,
    warnings: Vec<String>,
}

async fn prepare(
    app: &App,
    view: &View,
    request: json::ReleaseServiceRequest,
    version: json::ApiVersion,
) -> Result<PreparedStep, ApiError> {
    let json::ReleaseServiceRequest { mut spec, registry_auth, keep_replicas, unchanged_at } = request;
    let credentials =
        json::RegistryAuth::from_header(&registry_auth).ok().filter(|_| !registry_auth.is_empty());
    let registry_auth = credentials.is_some().then_some(model::RegistryAuth(registry_auth));
    let step = |spec| ReleaseStep { registry_auth, keeps_replicas: keep_replicas, ..ReleaseStep::put(spec) };
    let current = view.service_by_name(&spec.name);
    if let Some(current) = current {
        service_image::authorize(app, view, current)?;
        if unchanged_at.is_some_and(|read| current.spec_based_on.0 < read && read <= current.meta.version.0) {
            return Ok(PreparedStep {
                step: step(current.requested_spec().clone()),
                facts: None,
                warnings: Vec::new(),
            });
        }
    }
    let mut warnings = spec.label_warnings();
    if let Some(current) = current {
        control::keep_settings(&mut spec.labels, current.requested_spec());
    }
    let mut spec: model::ServiceSpec = service::check_spec(spec, version)?.try_into()?;
    service::resolve_networks(app, &mut spec).await?;
    warnings.extend(super::docker_volumes::warnings(app, view, &spec).await);
    let facts = risk::facts(app, view, &spec, credentials.as_ref()).await;
    Ok(PreparedStep { step: step(spec), facts: Some(facts), warnings })
}

/// Returns the warnings and risks of each changed spec, in the state after the steps before it.
async fn spec_warnings(
    control: &Control,
    removed: &[String],
    prepared: &[PreparedStep],
) -> Result<StepWarnings, ApiError> {
    // The release reports refusals.
    let mut trial = control.dry_run().await?;
    let created = safety::created_services(trial.view(), prepared.iter().filter_map(|it| it.step.spec()));
    for name in removed {
        let _ = trial.remove_service(name);
    }
    let mut warnings = BTreeMap::new();
    for (spec, facts) in prepared.iter().filter_map(|it| it.step.spec().zip(it.facts.as_ref())) {
        let facts = &RiskFacts { created: created.clone(), ..facts.clone() };
        let found =
            [risk::spec_warnings(trial.view(), spec), safety::risk_warnings(trial.view(), spec, facts)];
        warnings.insert(spec.name.clone(), found.concat());
        let _ = trial.put_service(spec.clone());
    }
    Ok(warnings)
}

/// Adds the warnings that follow the write of a service.
async fn add_diagnosis_warnings(control: &Control, before: &View, services: &mut [json::ReleaseService]) {
    for written in services {
        let is_written = matches!(written.action, json::ReleaseAction::Create | json::ReleaseAction::Update);
        let Some(id) = written.id.parse::<model::ServiceId>().ok().filter(|_| is_written) else { continue };
        if let Some(before) = before.service(id) {
            written.warnings.extend(service::capacity_warnings(control, before).await);
        }
        written.warnings.extend(service::diagnosis_warnings(control, id).await);
        written.warnings.extend(diagnosis::ambiguous_name_warnings(&control.view(), id));
    }
}
