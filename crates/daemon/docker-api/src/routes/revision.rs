//! Routes that list and restore the revisions of services and stacks.

use std::sync::Arc;

use axum::extract::FromRequestParts;
use control::{Control, RollbackTarget, find};
use engine_json::{self as json, DEPLOYMENT_HEADER};
use http::StatusCode;
use http::request::Parts;
use model::Risk;
use orchestrator::revision::{Action, Author, Rollback, Step};
use store::View;

use super::rollback_images;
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
    let service = find::service(&view, &id)?;
    let target = orchestrator::revision::last_good_revision(&view, service).map(|it| it.id.number);
    let mut revisions =
        list(&view, &orchestrator::revision::of_service(&view, service, control.proposer().now()));
    revisions.iter_mut().for_each(|revision| revision.is_rollback_target = Some(revision.number) == target);
    Ok(respond::ok(&revisions))
}

async fn of_stack(app: App, Name(name): Name) -> RouteResult {
    let control = app.control()?;
    let view = control.linearizable_view().await?;
    Ok(respond::ok(&list(&view, &orchestrator::revision::of_stack(&view, &name, control.proposer().now()))))
}

fn list(view: &View, revisions: &[Arc<model::Revision>]) -> Vec<json::Revision> {
    let stack = revisions.first().and_then(|revision| revision.spec.stack());
    let kept = stack.map(|stack| orchestrator::revision::stack_numbers(view, stack));
    let converted = revisions.iter().map(|revision| {
        let without_it = kept.as_ref().filter(|kept| !kept.contains(revision.stack_number));
        let oldest = without_it.map_or(1, |kept| *kept.recent.start());
        let service = view.service(revision.id.service);
        let verdict = service.and_then(|it| json::RequestVerdict::of_revision(it, revision.id.number));
        json::Revision { verdict, ..json::Revision::new(revision, oldest) }
    });
    converted.collect()
}

fn service_target(name: String, query: &Query) -> Result<RollbackTarget, ApiError> {
    Ok(match query.number("to")? {
        Some(number) => RollbackTarget::Service { name, number },
        None => RollbackTarget::LastGoodOfService { name },
    })
}

async fn stack_target(app: &App, name: String, query: &Query) -> Result<RollbackTarget, ApiError> {
    let mut number: Option<u32> = query.number("to")?;
    // Clients of 0.1.0 send the number of the default plan, which must not restore the images that it keeps.
    if number.is_some() && !query.strict_flag("allImages")? {
        let control = app.control()?;
        let view = control.linearizable_view().await?;
        let default = Rollback::of_stack(&view, &name, None, control.proposer().now());
        if default
            .is_ok_and(|it| Some(it.to) == number && it.steps.iter().any(|step| step.kept_image.is_some()))
        {
            number = None;
        }
    }
    Ok(match query.strict_flag("imagesOnly")? {
        true => RollbackTarget::StackImages { name, number },
        false => RollbackTarget::Stack { name, number },
    })
}

async fn plan_for_service(app: App, Name(name): Name, query: Query) -> RouteResult {
    let target = service_target(name, &query)?;
    Ok(respond::ok(&plan(&app, &target, &query).await?))
}

async fn plan_for_stack(app: App, Name(name): Name, query: Query) -> RouteResult {
    let target = stack_target(&app, name, &query).await?;
    Ok(respond::ok(&plan(&app, &target, &query).await?))
}

async fn roll_back_service(
    app: App,
    control: RecordingControl,
    Name(name): Name,
    query: Query,
) -> RouteResult {
    roll_back(&app, control.0, service_target(name, &query)?, &query).await.map(|_| respond::empty())
}

async fn roll_back_stack(app: App, control: RecordingControl, Name(name): Name, query: Query) -> RouteResult {
    let returns_release = query.strict_flag("release")?;
    let target = stack_target(&app, name, &query).await?;
    let started = roll_back(&app, control.0, target, &query).await?;
    Ok(if returns_release { respond::json(StatusCode::CREATED, &started) } else { respond::empty() })
}

/// The response needs no masking: only those who may change the services get it.
async fn plan(app: &App, target: &RollbackTarget, query: &Query) -> Result<json::RollbackPlan, ApiError> {
    let accepted = Risk::parse_list(query.text("acceptRisks"))?;
    let control = app.control()?.with_accepted_risks(accepted.clone());
    let view = control.linearizable_view().await?;
    let rollback = control.plan_rollback(&view, target).map_err(ApiError::without_prefix)?;
    let unchecked = match accepted.contains(&Risk::MissingImage) {
        true => Vec::new(),
        false => rollback_images::check(app, &view, &rollback).await?,
    };
    let Rollback { to, latest, steps } = rollback;
    let steps = steps.into_iter().map(|step| step_json(&view, step, &unchecked)).collect();
    let is_images_only = matches!(target, RollbackTarget::StackImages { .. });
    Ok(json::RollbackPlan { to, latest, steps, is_images_only })
}

fn step_json(view: &View, step: Step, unchecked_images: &[String]) -> json::RollbackStep {
    let Step { name, action, runs_once, is_incomplete, kept_image } = step;
    let (verb, current_spec) = match &action {
        Action::Create { .. } => ("create", None),
        Action::Update { current, .. } => ("update", Some(current.requested_spec().into())),
        Action::Remove { .. } => ("remove", None),
        Action::Cancel { .. } => ("cancel", None),
        Action::Keep => ("keep", None),
        Action::Skip => ("skip", None),
    };
    let spec = action.target().map(|target| &target.spec);
    let mut warnings = spec.map(|spec| super::risk::rollback_warnings(view, spec)).unwrap_or_default();
    for image in spec.iter().flat_map(|spec| spec.task.images()) {
        if unchecked_images.iter().any(|it| it == image) {
            warnings.push(format!("{image} may be missing: a node or its registry has not answered"));
        }
    }
    warnings
        .extend(kept_image.map(|note| format!("{note}; naming a revision with --to restores the image too")));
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

async fn roll_back(
    app: &App,
    control: Control,
    target: RollbackTarget,
    query: &Query,
) -> Result<json::RollbackStarted, ApiError> {
    let control = control.with_accepted_risks(Risk::parse_list(query.text("acceptRisks"))?);
    let based_on: Option<u32> = query.number("latest")?;
    // A client that has a plan has had the images checked.
    if based_on.is_none() {
        plan(app, &target, query).await?;
    }
    let release = control.roll_back(&target, based_on).await.map_err(ApiError::without_prefix)?;
    let awaited = release.filter(|release| release.state != model::ReleaseState::Succeeded);
    Ok(json::RollbackStarted { release_id: awaited.map(|release| release.id.to_string()) })
}
