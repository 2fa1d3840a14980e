//! Routes for the project archives of stacks, an extension to Docker's API.

use authorization::Operation;
use axum::body::Body;
use axum::extract::Path;
use axum::extract::rejection::PathRejection;
use engine_json::{ProjectArchives, StackProject};
use image_reference::{Digest, ProjectArchive};
use model::FormatVersion;

use super::route_table::Routes;
use crate::permission::Permission;
use crate::request::{App, Json, Name, RouteResult, body_stream};
use crate::{ApiError, Status, respond};

/// The stack and the digest.
type ArchivePath = Result<Path<(String, String)>, PathRejection>;

pub(super) fn routes() -> Routes {
    Routes::default()
        .get(Permission::Validate, "/drover/stacks/{name}/project", project)
        .post(Permission::Validate, "/drover/stacks/{name}/archives/missing", missing)
        .get(Permission::Validate, "/drover/stacks/{name}/archives/{digest}", files)
        .put(Permission::Write, "/drover/stacks/{name}/archives/{digest}", upload)
}

async fn project(app: App, Name(stack): Name) -> RouteResult {
    authorize(&app, &stack)?;
    // Users cannot write the key of the cluster.
    let salt = app.control()?.with_principal(None).archive_salt(&stack).await?;
    let record = control::stack_record(&app.control()?.linearizable_view().await?, &stack);
    Ok(respond::ok(&StackProject { salt, paths: record.paths.into_iter().map(Into::into).collect() }))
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

async fn files(app: App, path: ArchivePath) -> RouteResult {
    let archive = authorized_archive(&app, path)?;
    Ok(respond::ok(&app.backend.project_files(&archive).await?))
}

async fn upload(app: App, path: ArchivePath, body: Body) -> RouteResult {
    let archive = authorized_archive(&app, path)?;
    app.backend.add_project_archive(&archive, body_stream(body)).await?;
    // Users cannot write the states of keepers.
    app.control()?.with_principal(None).retry_keepers(&archive).await?;
    Ok(respond::no_content())
}

fn authorized_archive(app: &App, path: ArchivePath) -> Result<ProjectArchive, ApiError> {
    let Path((stack, digest)) = path.map_err(|error| ApiError::bad_request(error.body_text()))?;
    authorize(app, &stack)?;
    let digest = Digest::parse_sha256(&digest).map_err(|error| ApiError::bad_request(error.to_string()))?;
    Ok(ProjectArchive::new(&stack, digest))
}

fn authorize(app: &App, stack: &str) -> Result<(), ApiError> {
    let view = app.control()?.view();
    if let Some(principal) = &app.principal {
        authorization::authorize(&view, principal.find(&view)?, Operation::AccessArchives(stack))?;
    }
    if view.format() < FormatVersion::V5 {
        let text = "the cluster stores the files of projects once format version 5 is active";
        return Err(ApiError::new(Status::Unavailable, text));
    }
    Ok(())
}
