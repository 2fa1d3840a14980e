//! Routes that plan and deploy a stack. They ask nodes for what `stack_planner` needs, which makes all decisions.

use std::sync::Arc;

use control::{BindRequest, OperationClient};
use engine_json::{self as json, ClientQueries, PlanAction, StackDeployment, StackPlan, StackRequest};
use futures_util::{StreamExt as _, stream};
use http::StatusCode;
use image_reference::ProjectArchive;
use model::Risk;
use safety::TriedWrite;
use stack_planner::{ArchiveStatus, CommitError, NodeQueries, Observations, Outcome, Plan, plan_stack};

use super::revision::RecordingControl;
use super::route_table::Routes;
use super::volume_move::{api_error, client_state, to_progress};
use super::{
    docker_volumes, dry_run, dry_run_pool, host_paths, network, project_archive, release, risk, service,
    volume_binding,
};
use crate::api_http::operation::{self, OnDisconnect};
use crate::permission::Permission;
use crate::request::{App, Name, Query, RouteResult, StackJson, Version};
use crate::{ApiError, Status, respond};

/// The number of services for which registries are asked at a time.
const CONCURRENT_LOOKUPS: usize = 16;

pub(super) fn routes() -> Routes {
    Routes::default()
        .post(Permission::Validate, "/drover/stacks/{name}/plan", plan)
        .post(Permission::Write, "/drover/stacks/{name}/adopt", adopt)
        .post(Permission::Write, "/drover/stacks/{name}/deploy", deploy)
}

async fn plan(
    app: App,
    Name(stack): Name,
    query: Query,
    version: Version,
    StackJson(request): StackJson<StackRequest, { StackRequest::BYTES_MAX }>,
) -> RouteResult {
    let request = check_request(request, version)?;
    let output = match observe_and_plan(&app, &stack, &request).await? {
        Outcome::Incomplete(queries) => ask_client(queries.client, query.strict_flag("all_queries")?),
        Outcome::Refused(output) => *output,
        Outcome::Planned(mut plan) => {
            add_notes_on_builds(&app, &mut plan).await;
            if query.strict_flag("forecast")? {
                add_forecast(&app, &mut plan, &request).await?;
            }
            plan.output
        }
    };
    Ok(respond::ok(&output))
}

/// Refuses a client that does not know the queries, since it would repeat its request without an answer for ever.
fn ask_client(queries: ClientQueries, knows_all: bool) -> StackPlan {
    let ClientQueries { data, extra_files, compose_files, .. } = &queries;
    if knows_all || (data.is_empty() && extra_files.is_empty() && compose_files.is_empty()) {
        return StackPlan { queries: Some(queries), ..StackPlan::default() };
    }
    let text = "the plan needs facts that this client cannot report: deploy with a current client";
    StackPlan { refusals: vec![text.to_owned()], ..StackPlan::default() }
}

/// Makes the adoptions of a plan. That has only paths which the user may probe, and volumes of the stack.
async fn adopt(
    app: App,
    Name(stack): Name,
    version: Version,
    StackJson(request): StackJson<StackRequest, { StackRequest::BYTES_MAX }>,
) -> RouteResult {
    let Outcome::Planned(plan) = observe_and_plan(&app, &stack, &check_request(request, version)?).await?
    else {
        return Err(ApiError::new(Status::Conflict, "the plan has changed since it was requested"));
    };
    let (control, adoptions) = (app.control()?.with_principal(None), plan.output.adoptions);
    Ok(operation::respond(OnDisconnect::Continue, move |reporter| async move {
        let progress = |step: model::CutoverStep| reporter.report(to_progress(step));
        let state = || client_state(&app, &reporter, OnDisconnect::Cancel);
        let client = OperationClient { progress: &progress, state: &state };
        control.adopt_paths(&stack, &adoptions, client).await.map_err(api_error)
    }))
}

/// Responds with 409 unless the request is one that has a plan, which a client finds out with the route for plans.
async fn deploy(
    app: App,
    RecordingControl(control): RecordingControl,
    Name(stack): Name,
    version: Version,
    StackJson(request): StackJson<StackRequest, { StackRequest::BYTES_MAX }>,
) -> RouteResult {
    let (request, view) = (check_request(request, version)?, control.linearizable_view().await?);
    control.authorize_release(&view, &stack)?;
    let options = release::without_services(&stack, &request.release)?;
    // The client has repeated its request.
    if let Ok(release) = control::find_release(&view, &stack, options.id) {
        let release = release::release_json(&control, &view, &release);
        return Ok(respond::json(
            StatusCode::CREATED,
            &StackDeployment { release, ..StackDeployment::default() },
        ));
    }
    let conflict = |lines: &[String]| ApiError::new(Status::Conflict, lines.join("\n"));
    let plan = match observe_and_plan(&app, &stack, &request).await? {
        Outcome::Incomplete(_) => {
            return Err(conflict(&["the request lacks facts that its plan asks for".to_owned()]));
        }
        Outcome::Refused(output) => return Err(conflict(&output.refusals)),
        Outcome::Planned(plan) if !plan.output.missing_builds.is_empty() => {
            return Err(conflict(&plan.output.missing_builds));
        }
        Outcome::Planned(plan) if !plan.output.adoptions.is_empty() => {
            return Err(conflict(&[
                "data of a node has to be adopted first: deploy with a current client".to_owned()
            ]));
        }
        Outcome::Planned(plan) => plan,
    };
    if request.expected.as_ref().is_some_and(|expected| *expected != plan.output.effects()) {
        return Err(conflict(&["the plan has changed since it was requested".to_owned()]));
    }
    let mut warnings = write_warnings(&app, &plan).await;
    let removed: Vec<_> =
        plan.steps.iter().filter(|it| it.spec().is_none()).map(|it| it.name.clone()).collect();
    for step in &plan.steps {
        warnings
            .entry(step.name.clone())
            .or_default()
            .extend(release::scale_down_warning(&view, step, &removed));
    }
    prepare_nodes(&app, &plan).await?;
    // Nodes also find conflicts that the plan has not seen.
    let accepts_conflicts =
        request.accept_risks.iter().any(|name| name == model::Risk::FileConflict.as_str());
    let control = control
        .with_accepted_risks(accepts_conflicts.then_some(model::Risk::FileConflict).into_iter().collect());
    let (release, result) = plan.commit(&control, options).await.map_err(|error| match error {
        CommitError::Outdated(_) => conflict(&[error.to_string()]),
        CommitError::Failed(error) => ApiError::without_prefix(error),
    })?;
    let release = release::with_warnings(&control, &view, &release, warnings).await;
    Ok(respond::json(StatusCode::CREATED, &StackDeployment { release, ..result }))
}

fn check_request(
    mut request: StackRequest,
    Version(version): Version,
) -> Result<Arc<StackRequest>, ApiError> {
    for service in &mut request.release.services {
        service.spec = service::check_spec(std::mem::take(&mut service.spec), version)?;
    }
    Risk::parse_list(&request.accept_risks.join(","))?;
    Ok(Arc::new(request))
}

/// Plans until the only open queries are those for the client.
async fn observe_and_plan(app: &App, stack: &str, request: &Arc<StackRequest>) -> Result<Outcome, ApiError> {
    let control = app.control()?;
    let dry_run = control.dry_run().await?;
    control.authorize_release(dry_run.view(), stack)?;
    let mut observed =
        Observations { now: control.proposer().now(), seed: rand::random(), ..Observations::default() };
    if !request.project.mounts.is_empty() || !request.variables.untracked_files.is_empty() {
        // Users cannot write the key of the cluster.
        observed.salt = control.with_principal(None).archive_salt(stack).await?;
    }
    loop {
        let input = (dry_run.clone(), stack.to_owned(), Arc::clone(request), observed.clone());
        let outcome =
            dry_run_pool::validate(move |_| plan_stack(input.0, &input.1, &input.2, &input.3)).await?;
        match outcome {
            // Their answers may lead to further queries for the client, which then needs one round less.
            Outcome::Incomplete(queries)
                if !queries.nodes.host_paths.is_empty() || queries.client == ClientQueries::default() =>
            {
                observe(app, stack, queries.nodes, &mut observed).await?;
            }
            outcome => return Ok(outcome),
        }
    }
}

async fn observe(
    app: &App,
    stack: &str,
    queries: NodeQueries,
    observed: &mut Observations,
) -> Result<(), ApiError> {
    let NodeQueries { host_paths, deliveries, host_files, archives } = queries;
    if !host_paths.is_empty() {
        observed.host_paths = Some(host_paths::ask_as_user(app, host_paths).await?);
    }
    for (volume, files) in deliveries {
        let plans =
            project_archive::plan_delivery(app, stack, &volume, &json::DeliveryRequest { files }).await?;
        observed.deliveries.insert(volume, plans);
    }
    let comparisons = host_files.into_iter().map(|((node, path), files)| async move {
        let plan = project_archive::compare_host_path(app, &node, &path, files).await;
        ((node, path), plan)
    });
    observed.host_files.extend(futures_util::future::join_all(comparisons).await);
    for name in archives {
        let status = match ProjectArchive::parse(&name).filter(|archive| archive.belongs_to(stack)) {
            Some(archive) => match app.backend.project_files(&archive).await {
                Ok(files) => ArchiveStatus::Present(files),
                Err(error) if error.status == Status::NotFound => ArchiveStatus::Lost,
                Err(_) => ArchiveStatus::Unknown,
            },
            None => ArchiveStatus::Unknown,
        };
        observed.archives.insert(name, status);
    }
    Ok(())
}

/// Adds the notes on builds that are not pushed, for which registries may have to be asked.
async fn add_notes_on_builds(app: &App, plan: &mut Plan) {
    let lookups: Vec<_> = plan.writes.iter().map(|it| risk::facts(app, &it.before, &it.spec, None)).collect();
    let found: Vec<_> = stream::iter(lookups).buffered(CONCURRENT_LOOKUPS).collect().await;
    for (write, facts) in plan.writes.iter().zip(found).filter(|(_, facts)| !facts.unpushed_builds.is_empty())
    {
        let notes = safety::notes(&write.before, &write.spec, &facts).into_iter().map(|note| note.finding);
        let notes = notes.filter(|note| note.risk == Risk::OutdatedImage);
        plan.output.notes.splice(0..0, notes.map(|note| note.note(&write.spec.name)));
    }
}

/// Returns the warnings about each changed service, without its risks.
async fn write_warnings(app: &App, plan: &Plan) -> release::StepWarnings {
    let mut lookups = Vec::new();
    for TriedWrite { before, spec, .. } in &plan.writes {
        lookups.push(async move {
            let of_volumes = docker_volumes::warnings(app, before, spec).await;
            (spec.name.clone(), [risk::spec_warnings(before, spec), of_volumes].concat())
        });
    }
    stream::iter(lookups).buffered(CONCURRENT_LOOKUPS).collect().await
}

/// Adds the nodes on which tasks would run, and the warnings that the writes would return.
async fn add_forecast(app: &App, plan: &mut Plan, request: &StackRequest) -> Result<(), ApiError> {
    let names = request.release.services.iter().map(|service| service.spec.name.clone()).collect();
    let results = dry_run::forecast_services(plan.view.clone(), names).await?;
    let mut warnings = write_warnings(app, plan).await;
    let steps = plan.output.steps.iter_mut();
    for step in
        steps.filter(|step| step.kind == json::ObjectKind::Service && step.action != PlanAction::Remove)
    {
        if let Some(write) = plan.writes.iter().find(|write| write.spec.name == step.name) {
            step.warnings = warnings.remove(&step.name).unwrap_or_default();
            step.warnings.extend(json::ServiceSpec::from(&write.spec).label_warnings());
            step.notes = safety::risk_warnings(&write.before, &write.spec, &safety::RiskFacts::default());
        }
        let Some(result) = results.iter().find(|result| result.name == step.name).cloned() else { continue };
        let json::DryRunResult { name: _, nodes, waiting, warnings, placement_unknown } = result;
        (step.nodes, step.waiting, step.placement_unknown) = (Some(nodes), Some(waiting), placement_unknown);
        step.warnings.extend(warnings);
    }
    Ok(())
}

/// Checks the names of new networks on this host, and binds host paths to the nodes with their data.
async fn prepare_nodes(app: &App, plan: &Plan) -> Result<(), ApiError> {
    for spec in &plan.networks {
        network::check_new_name(app, &spec.name).await?;
    }
    for (path, node) in &plan.bindings {
        let request =
            BindRequest { name: path.clone(), node: node.clone(), from: String::new(), force: false };
        volume_binding::bind_volume(app, &request).await.map_err(|error| ApiError {
            message: format!("bind {path} to the node with its data: {}", error.message),
            ..error
        })?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn client_is_refused_instead_of_getting_a_query_that_it_does_not_know() {
        let known = ClientQueries { images: ["app".to_owned()].into(), ..ClientQueries::default() };
        let later = ClientQueries { compose_files: ["a.yaml".to_owned()].into(), ..known.clone() };

        for (queries, knows_all, is_asked) in
            [(&known, false, true), (&later, true, true), (&later, false, false)]
        {
            let plan = ask_client(queries.clone(), knows_all);

            assert_eq!((plan.queries.is_some(), plan.refusals.is_empty()), (is_asked, is_asked));
        }
    }
}
