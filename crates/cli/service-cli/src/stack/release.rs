//! The requests on the releases of a stack.

use std::hash::{BuildHasher, RandomState};

use anyhow::{Context as _, Result, bail};
use client::{Context, Error, Route, percent_encode};
use engine_json::{Release, ReleaseAction, ReleaseState, StackDeployment};
use format::escape;
use http::StatusCode;

use super::planning::Planning;
use crate::service::converge::poll;

fn route(stack: &str, suffix: &str) -> Route {
    Route::new(format!("/drover/stacks/{}/releases{suffix}", percent_encode(stack)))
}

pub(super) fn new_id() -> String {
    let [high, low] = [0_u8, 1].map(|half| u128::from(RandomState::new().hash_one(half)));
    model::ReleaseId::from_bits((high << 64) | low).to_string()
}

/// Returns the releases of a stack, oldest first, or `None` if the cluster stores none.
pub(super) async fn list(context: &Context, stack: &str) -> Result<Option<Vec<Release>>, Error> {
    match context.engine.get(route(stack, "")).await {
        // dockerd does not have the route.
        Err(Error::ErrorResponse {
            status: StatusCode::NOT_FOUND | StatusCode::FORBIDDEN | StatusCode::NOT_IMPLEMENTED,
            ..
        }) => Ok(None),
        result => result.map(Some),
    }
}

/// Returns the release with this revision or id, or without a name all releases. Fails if there is none.
pub(super) async fn select(context: &Context, stack: &str, name: Option<&str>) -> Result<Vec<Release>> {
    let mut releases: Vec<Release> = context.engine.get(route(stack, "")).await?;
    if let Some(name) = name {
        releases.retain(|it| it.id == name || it.revision.is_some_and(|number| number.to_string() == name));
    }
    if releases.is_empty() {
        let name = name.map(|name| format!(" {name}")).unwrap_or_default();
        bail!("stack {stack} has no release{name}");
    }
    Ok(releases)
}

pub(super) async fn fetch(context: &Context, stack: &str, id: &str) -> Result<Release> {
    match poll::retry(|| context.engine.get(route(stack, &format!("/{id}")))).await {
        Err(error) if error.is_not_found() => {
            bail!("stack {stack} was removed before this deployment had converged")
        }
        result => result.with_context(|| unknown_outcome(stack, id)),
    }
}

fn unknown_outcome(stack: &str, id: &str) -> String {
    format!("the outcome is unknown until `{}` shows it", super::wait::resume_command(stack, id))
}

/// Lets a manager commit a plan. The id of its release makes it safe to repeat the request.
pub(super) async fn deploy(context: &Context, planning: &Planning) -> Result<StackDeployment> {
    let answer = poll::retry(|| async {
        match context.engine.post(Route::new(planning.path("deploy")), &planning.request).await {
            Ok(deployment) => Ok(Ok(deployment)),
            Err(error @ Error::ErrorResponse { status: StatusCode::SERVICE_UNAVAILABLE, .. }) => Err(error),
            Err(refusal @ Error::ErrorResponse { .. }) => Ok(Err(refusal)),
            Err(error) => Err(error),
        }
    });
    Ok(answer
        .await
        .with_context(|| unknown_outcome(&planning.stack.name, &planning.request.release.id))??)
}

pub(super) async fn cancel(context: &Context, release: &Release) -> Result<Release> {
    let response =
        context.engine.post_empty(route(&release.stack, &format!("/{}/cancel", release.id))).await?;
    Ok(serde_json::from_slice(&response)?)
}

/// Stops the running jobs of a stack, and returns their names.
pub(super) async fn stop_jobs(context: &Context, stack: &str) -> Result<Vec<String>> {
    let route = Route::new(format!("/drover/stacks/{}/jobs/stop", percent_encode(stack)));
    Ok(serde_json::from_slice(&context.engine.post_empty(route).await?)?)
}

/// Returns `true` if the managers have written all services of a release.
pub(super) fn is_written(release: &Release) -> bool {
    release.state != ReleaseState::Queued
        && release.services.iter().all(|service| service.action != ReleaseAction::Undecided)
}

/// Returns the name by which commands accept a release.
pub(super) fn name(release: &Release) -> String {
    release.revision.map_or_else(|| release.id.clone(), |number| number.to_string())
}

/// Describes why services of a release are not written yet, and how to end that wait.
pub(super) fn waiting_line(release: &Release) -> String {
    let mut line = format!("The release is {}", release.state.as_str());
    if !release.waits_for.is_empty() {
        line = format!("{line}, and waits for {}", escape::line(&release.waits_for));
    }
    if !release.remedy.is_empty() {
        line = format!("{line} ({})", escape::line(&release.remedy));
    }
    line
}
