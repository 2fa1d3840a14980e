//! Routes for the project archives of stacks, an extension to Docker's API.

use authorization::Operation;
use axum::body::Body;
use axum::extract::Path;
use axum::extract::rejection::PathRejection;
use engine_json::{DeliveryPlan, DeliveryRequest, ProjectArchives, ProjectFile};
use futures_util::future::join_all;
use image_reference::{Digest, ProjectArchive};
use model::{Node, NodeState};

use super::route_table::Routes;
use crate::forward::node_client;
use crate::permission::Permission;
use crate::request::{App, Json, Name, Query, RouteResult, StackJson, body_stream};
use crate::{ApiError, Status, respond};

/// The stack and a digest.
type StackPath = Result<Path<(String, String)>, PathRejection>;

pub(super) fn routes() -> Routes {
    Routes::default()
        .get(Permission::Validate, "/drover/stacks/{name}/project", project)
        .post(Permission::Validate, "/drover/stacks/{name}/archives/missing", missing)
        .get(Permission::Validate, "/drover/stacks/{name}/archives/{digest}", files)
        .get(Permission::Validate, "/drover/stacks/{name}/archives/{digest}/base", base)
        .put(Permission::Write, "/drover/stacks/{name}/archives/{digest}", upload)
        .post(Permission::Inspect, "/drover/volumes/{name}/plan", plan_on_node)
}

async fn project(app: App, Name(stack): Name) -> RouteResult {
    authorize(&app, &stack)?;
    let view = app.control()?.linearizable_view().await?;
    Ok(respond::ok(&stack_planner::stack_project(&view, &stack)))
}

async fn plan_on_node(
    app: App,
    Name(volume): Name,
    StackJson(request): StackJson<DeliveryRequest>,
) -> RouteResult {
    Ok(respond::ok(&app.backend.plan_delivery(&volume, request.files).await?))
}

/// Returns a plan for each copy of a volume that replicas may use.
pub(super) async fn plan_delivery(
    app: &App,
    stack: &str,
    name: &str,
    request: &DeliveryRequest,
) -> Result<Vec<DeliveryPlan>, ApiError> {
    let view = app.control()?.view();
    let has_copy = |node: &Node| {
        // A plan reveals the names of files, and confirms guesses of their content.
        node.volume(name).is_some_and(|volume| app.principal.is_none() || volume.stack() == Some(stack))
            && view.volume_binding(name).is_none_or(|binding| binding.copies.contains_key(&node.id))
    };
    let client = node_client(app.backend.clone());
    let plan = async |node: &Node| {
        let failed = |reason| DeliveryPlan {
            error: format!("node {}: {reason}", node.name()),
            ..DeliveryPlan::default()
        };
        if node.status.state == NodeState::Down {
            return failed("it is down".to_owned());
        }
        client
            .plan_delivery(node.id, name, request)
            .await
            .unwrap_or_else(|error| failed(format::error_chain(&error)))
    };
    let mut plans = Vec::new();
    for node in view.nodes().filter(|node| has_copy(node)) {
        plans.push(plan(node));
    }
    Ok(join_all(plans).await)
}

/// Returns the differences between some files and a host path, to a user who may mount it.
pub(super) async fn compare_host_path(
    app: &App,
    node: &str,
    path: &str,
    files: Vec<ProjectFile>,
) -> DeliveryPlan {
    let failed = |error| DeliveryPlan { error, ..DeliveryPlan::default() };
    let Some(node) = node.parse().ok().filter(|_| super::host_paths::may_read(app, path)) else {
        return failed("you have no grant for that path".to_owned());
    };
    let (client, request) = (node_client(app.backend.clone()), DeliveryRequest { files });
    client
        .plan_delivery(node, path, &request)
        .await
        .unwrap_or_else(|error| failed(format::error_chain(&error)))
}

/// Copies the archives to this manager: the copy of another node could expire before the services are written.
async fn missing(app: App, Name(stack): Name, Json(request): Json<ProjectArchives>) -> RouteResult {
    authorize(&app, &stack)?;
    let mut archives = Vec::new();
    for name in request.archives {
        let Some(archive) = ProjectArchive::parse(&name).filter(|archive| archive.belongs_to(&stack)) else {
            return Err(ApiError::bad_request(format!(
                "{name:?} is no project archive of the stack {stack}"
            )));
        };
        match app.backend.fetch_project_archive(&archive).await {
            Err(error) if error.status == Status::NotFound => archives.push(name),
            result => result?,
        }
    }
    Ok(respond::ok(&ProjectArchives { archives }))
}

async fn files(app: App, path: StackPath) -> RouteResult {
    let archive = authorized_archive(&app, path)?;
    Ok(respond::ok(&app.backend.project_files(&archive).await?))
}

async fn base(app: App, path: StackPath) -> RouteResult {
    let archive = authorized_archive(&app, path)?;
    Ok(respond::ok(&app.backend.archive_base(&archive).await?))
}

async fn upload(app: App, path: StackPath, query: Query, body: Body) -> RouteResult {
    let archive = authorized_archive(&app, path)?;
    let base = match query.text("base") {
        "" => None,
        name => {
            let is_of_stack =
                |other: &ProjectArchive| other.reference().is_same_repository(archive.reference());
            let other = ProjectArchive::parse(name).filter(is_of_stack).ok_or_else(|| {
                ApiError::bad_request(format!("the base {name:?} is no project archive of the same stack"))
            })?;
            Some(app.backend.archive_base(&other).await?)
        }
    };
    app.backend.add_project_archive(&archive, base, body_stream(body)).await?;
    // Users cannot write the states of keepers.
    app.control()?.with_principal(None).retry_keepers(&archive).await?;
    Ok(respond::no_content())
}

fn authorized_archive(app: &App, path: StackPath) -> Result<ProjectArchive, ApiError> {
    let Path((stack, digest)) = path.map_err(|error| ApiError::bad_request(error.body_text()))?;
    authorize(app, &stack)?;
    let digest = Digest::parse_sha256(&digest).map_err(|error| ApiError::bad_request(error.to_string()))?;
    Ok(ProjectArchive::new(&stack, digest))
}

fn authorize(app: &App, stack: &str) -> Result<(), ApiError> {
    let view = app.control()?.view();
    if let Some(principal) = &app.principal {
        authorization::authorize(&view, principal.find(&view)?, Operation::AccessStack(stack))?;
    }
    Ok(())
}
