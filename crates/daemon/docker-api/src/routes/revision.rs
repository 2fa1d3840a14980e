//! Routes that list and restore the revisions of services and stacks.

use std::sync::Arc;

use axum::extract::FromRequestParts;
use control::{Control, RollbackTarget, find};
use engine_json::{self as json, DEPLOYMENT_HEADER};
use http::request::Parts;
use orchestrator::revision::{Action, Author, Rollback, Step};
use store::View;

use super::route_table::Routes;
use crate::audit::Client;
use crate::permission::{Content, Permission};
use crate::request::{App, Name, Query, RouteResult};
use crate::{ApiError, respond};

const DEPLOYMENT_BYTES_MAX: usize = 64;

pub(super) fn routes() -> Routes {
    Routes::default()
        .get(Permission::Read(Content::Stack), "/drover/services/{id}/revisions", of_service)
        .get(Permission::Validate, "/drover/services/{id}/rollback", plan_for_service)
        .post(Permission::Write, "/drover/services/{id}/rollback", roll_back_service)
        .get(Permission::Read(Content::Stack), "/drover/stacks/{name}/revisions", of_stack)
        .get(Permission::Validate, "/drover/stacks/{name}/rollback", plan_for_stack)
        .post(Permission::Write, "/drover/stacks/{name}/rollback", roll_back_stack)
}

/// The operations of the cluster, with the client as the author of their revisions.
pub(super) struct RecordingControl(pub Control);

impl FromRequestParts<App> for RecordingControl {
    type Rejection = ApiError;

    async fn from_request_parts(parts: &mut Parts, app: &App) -> Result<Self, ApiError> {
        let Ok(app) = App::from_request_parts(parts, app).await;
        let (user, source) =
            parts.extensions.get::<Arc<Client>>().map(|client| client.describe()).unwrap_or_default();
        let named =
            parts.headers.get(DEPLOYMENT_HEADER).map(|value| String::from_utf8_lossy(value.as_bytes()));
        if named.as_ref().is_some_and(|id| id.len() > DEPLOYMENT_BYTES_MAX) {
            return Err(ApiError::bad_request(format!(
                "{DEPLOYMENT_HEADER} may have {DEPLOYMENT_BYTES_MAX} bytes"
            )));
        }
        let (is_deployment, deployment) = (named.is_some(), named.map_or(source, String::from));
        Ok(Self(app.control()?.with_author(Author { user, deployment, is_deployment, ..Author::default() })))
    }
}

async fn of_service(app: App, Name(id): Name) -> RouteResult {
    let control = app.control()?;
    let view = control.linearizable_view().await?;
    list(
        &view,
        &orchestrator::revision::of_service(&view, find::service(&view, &id)?, control.proposer().now()),
    )
}

async fn of_stack(app: App, Name(name): Name) -> RouteResult {
    let control = app.control()?;
    let view = control.linearizable_view().await?;
    list(&view, &orchestrator::revision::of_stack(&view, &name, control.proposer().now()))
}

fn list(view: &View, revisions: &[Arc<model::Revision>]) -> RouteResult {
    let stack = revisions.first().and_then(|revision| revision.spec.stack());
    let oldest = stack.map_or(1, |stack| *orchestrator::revision::stack_numbers(view, stack).start());
    let converted = revisions.iter().map(|revision| {
        let service = view.service(revision.id.service);
        let verdict = service.and_then(|it| json::RequestVerdict::of_revision(it, revision.id.number));
        json::Revision { verdict, ..json::Revision::new(revision, oldest) }
    });
    Ok(respond::ok(&converted.collect::<Vec<_>>()))
}

fn service_target(name: String, query: &Query) -> Result<RollbackTarget, ApiError> {
    let number =
        query.number("to")?.ok_or_else(|| ApiError::bad_request("name a revision in the parameter to"))?;
    Ok(RollbackTarget::Service { name, number })
}

async fn plan_for_service(app: App, Name(name): Name, query: Query) -> RouteResult {
    let control = app.control()?.with_accepted_risks(model::Risk::parse_list(query.text("acceptRisks"))?);
    plan(control, service_target(name, &query)?).await
}

async fn plan_for_stack(app: App, Name(name): Name, query: Query) -> RouteResult {
    let control = app.control()?.with_accepted_risks(model::Risk::parse_list(query.text("acceptRisks"))?);
    plan(control, RollbackTarget::Stack { name, number: query.number("to")? }).await
}

async fn roll_back_service(control: RecordingControl, Name(name): Name, query: Query) -> RouteResult {
    let control = control.0.with_accepted_risks(model::Risk::parse_list(query.text("acceptRisks"))?);
    roll_back(control, service_target(name, &query)?, query).await
}

async fn roll_back_stack(control: RecordingControl, Name(name): Name, query: Query) -> RouteResult {
    let control = control.0.with_accepted_risks(model::Risk::parse_list(query.text("acceptRisks"))?);
    roll_back(control, RollbackTarget::Stack { name, number: query.number("to")? }, query).await
}

/// The response needs no masking: only those who may change the services get it.
async fn plan(control: Control, target: RollbackTarget) -> RouteResult {
    let view = control.linearizable_view().await?;
    let Rollback { to, latest, steps } =
        control.plan_rollback(&view, &target).map_err(ApiError::without_prefix)?;
    let steps = steps.into_iter().map(|step| step_json(&view, step)).collect();
    Ok(respond::ok(&json::RollbackPlan { to, latest, steps }))
}

fn step_json(view: &View, Step { name, action, runs_once, is_incomplete }: Step) -> json::RollbackStep {
    let (verb, current_spec) = match &action {
        Action::Create { .. } => ("create", None),
        Action::Update { current, .. } => ("update", Some(current.requested_spec().into())),
        Action::Remove { .. } => ("remove", None),
        Action::Cancel { .. } => ("cancel", None),
        Action::Keep => ("keep", None),
        Action::Skip => ("skip", None),
    };
    let spec = action.target().map(|target| &target.spec);
    let mut warnings = spec.map(|spec| super::risk::all_warnings(view, spec)).unwrap_or_default();
    if is_incomplete {
        warnings.push(format!("{name} has not completed in this revision, and its dependents start without it: to run it first, deploy the files of the revision"));
    }
    json::RollbackStep {
        name,
        action: verb.to_owned(),
        runs_once,
        current_spec,
        spec: spec.map(Into::into),
        warnings,
    }
}

async fn roll_back(control: Control, target: RollbackTarget, query: Query) -> RouteResult {
    let based_on = query.number("latest")?;
    // In a task of its own, so that all services are written even if the client disconnects.
    let task = tokio::spawn(async move { control.roll_back(&target, based_on).await });
    task.await.map_err(|error| ApiError::internal(error.to_string()))?.map_err(ApiError::without_prefix)?;
    Ok(respond::empty())
}
