//! Routes for images on this host and in registries.

pub(super) mod platform;

use axum::body::Body;
use http::{Method, StatusCode, Uri};
use image_reference::Reference;

use super::route_table::Routes;
use crate::backend::{ImageRemoveRequest, ImportRequest, ProgressStream};
use crate::permission::{Content, Permission};
use crate::request::{App, Auth, Name, Query, RouteResult, Version, body_stream};
use crate::routes::unsupported::no_route_error;
use crate::{ApiError, STACK_IMAGE_PREFIX, Status, omitted_fields, respond};

pub(super) fn routes() -> Routes {
    Routes::default()
        .post(Permission::Administer, "/images/create", create)
        .post(Permission::Build, "/images/load", load)
        .post(Permission::Administer, "/images/prune", prune)
        .get(Permission::Administer, "/images/get", save)
        .get(Permission::Read(Content::Shared), "/images/{*rest}/json", dispatch_by_suffix)
        .get(Permission::Read(Content::History), "/images/{*rest}/history", dispatch_by_suffix)
        .get(Permission::Administer, "/images/{*rest}/get", dispatch_by_suffix)
        .post(Permission::Build, "/images/{*rest}/tag", dispatch_by_suffix)
        .post(Permission::Administer, "/images/{*rest}/push", dispatch_by_suffix)
        .delete(Permission::Build, "/images/{*rest}", dispatch_by_suffix)
        .get(Permission::Validate, "/distribution/{*rest}/json", distribution)
}

async fn create(app: App, query: Query, Auth(auth): Auth, body: Body) -> RouteResult {
    let id = query.text("fromCluster");
    if !id.is_empty() {
        app.backend.copy_image(id).await?;
        let status = engine_json::Progress::status("Status: Copied");
        return Ok(respond::progress(futures_util::stream::iter([status])));
    }
    let progress = match query.text("fromImage") {
        "" => import(&app, &query, body).await?,
        name => {
            let reference = tagged(name, query.text("tag"));
            app.backend.pull_image(&reference, auth, platform::from_query(&query)?).await?
        }
    };
    Ok(respond::progress(progress))
}

async fn import(app: &App, query: &Query, body: Body) -> Result<ProgressStream, ApiError> {
    if query.text("fromSrc") != "-" {
        return Err(ApiError::not_supported(
            "importing from a URL is not supported: fetch the file and import it from standard input",
        ));
    }
    let import = ImportRequest {
        reference: tagged(query.text("repo"), query.text("tag")),
        message: query.text("message").to_owned(),
        changes: query.all("changes").to_vec(),
        platform: platform::from_query(query)?,
    };
    app.backend.import_image(import, body_stream(body)).await
}

/// Joins a name with a tag or digest, which replaces one of the same kind in the name.
fn tagged(name: &str, tag: &str) -> String {
    let (with_tag, digest) = name.split_at(name.find('@').unwrap_or(name.len()));
    let repository = match with_tag.rsplit_once(':') {
        Some((repository, tag)) if !tag.contains('/') => repository,
        Some(_) | None => with_tag,
    };
    match tag {
        // Some clients end the name with a colon if there is no tag.
        "" => name.trim_end_matches(':').to_owned(),
        digest if digest.contains(':') => format!("{with_tag}@{digest}"),
        tag => format!("{repository}:{tag}{digest}"),
    }
}

/// Refuses a request that assigns or removes a tag of others.
pub(crate) fn authorize_tags(
    user: &model::User,
    route: &super::MatchedRoute<'_>,
    uri: &Uri,
) -> Result<(), ApiError> {
    let query = Query::from_uri(uri)?;
    if route.pattern == "/images/{*rest}/tag" {
        authorization::authorize_tag(user, &tagged(query.text("repo"), query.text("tag")))?;
    } else if route.pattern == "/images/{*rest}" {
        authorization::authorize_tag(user, &route.parameters.concat())?;
        if query.flag("force") {
            let reason = "forces the removal of an image, which others may use".to_owned();
            return Err(authorization::Denied::OutOfScope(reason).into());
        }
    }
    Ok(())
}

async fn load(app: App, query: Query, body: Body) -> RouteResult {
    let user = match &app.principal {
        Some(principal) => Some(principal.find(&app.control()?.view())?.clone()),
        None => None,
    };
    let may_assign =
        Box::new(move |name: &str| user.as_ref().is_none_or(|user| authorization::may_tag(user, name)));
    let progress = app
        .backend
        .load_images(
            body_stream(body),
            platform::all_from_query(&query, "platform")?,
            may_assign,
            query.flag("quiet"),
        )
        .await?;
    Ok(respond::progress(progress))
}

async fn save(app: App, query: Query) -> RouteResult {
    let names = query.all("names");
    if names.is_empty() {
        return Err(ApiError::bad_request("no image is named: expected names"));
    }
    save_response(&app, names.to_vec(), &query).await
}

async fn save_response(app: &App, names: Vec<String>, query: &Query) -> RouteResult {
    let archive = app.backend.save_images(names, platform::all_from_query(query, "platform")?).await?;
    Ok(respond::archive("application/x-tar", archive))
}

async fn prune(app: App, query: Query) -> RouteResult {
    let filters = query.filters(&["dangling", "until", "label", "label!"])?;
    Ok(respond::ok(&app.backend.prune_images(filters).await?))
}

async fn dispatch_by_suffix(
    app: App,
    method: Method,
    uri: Uri,
    Name(rest): Name,
    query: Query,
    version: Version,
    Auth(auth): Auth,
) -> RouteResult {
    match (&method, rest.rsplit_once('/')) {
        (&Method::GET, Some((name, "json"))) => inspect(&app, name, &query, version).await,
        (&Method::GET, Some((name, "history"))) => {
            platform::check_image(&app, name, &query)?;
            Ok(respond::ok(&app.backend.image_history(name).await?))
        }
        (&Method::POST, Some((name, "tag"))) => tag(&app, name, &query).await,
        (&Method::DELETE, _) => {
            platform::check_removal(&app, &rest, &query)?;
            // A user may have tagged the untagged image of another one.
            let keeps_image = match &app.principal {
                Some(principal) => principal.find(&app.control()?.view())?.role != model::UserRole::Admin,
                None => false,
            };
            let removal = ImageRemoveRequest {
                force: query.flag("force"),
                no_prune: query.flag("noprune"),
                keeps_image,
            };
            Ok(respond::ok(&app.backend.remove_image(&rest, removal).await?))
        }
        (&Method::GET, Some((name, "get"))) => save_response(&app, vec![name.to_owned()], &query).await,
        (&Method::POST, Some((name, "push"))) => {
            let reference = tagged(name, query.text("tag"));
            Ok(respond::progress(
                app.backend.push_image(&reference, auth, platform::from_query(&query)?).await?,
            ))
        }
        (_, _) => Err(no_route_error(&method, uri.path())),
    }
}

async fn inspect(app: &App, name: &str, query: &Query, Version(version): Version) -> RouteResult {
    platform::check_image(app, name, query)?;
    let mut image = app.backend.image(name).await?;
    if !query.flag("manifests") {
        image.manifests.clear();
    }
    image.adapt_to(version);
    Ok(omitted_fields::respond_with_details(&image, omitted_fields::IMAGE, version))
}

async fn tag(app: &App, name: &str, query: &Query) -> RouteResult {
    if query.text("repo").is_empty() {
        return Err(ApiError::bad_request("invalid reference format: repo is empty"));
    }
    require_current_image(app, name).await?;
    app.backend.tag_image(name, &tagged(query.text("repo"), query.text("tag"))).await?;
    let mut response = respond::empty();
    *response.status_mut() = StatusCode::CREATED;
    Ok(response)
}

/// Refuses a tag of a stack that means another image in the cluster than on this manager.
async fn require_current_image(app: &App, name: &str) -> Result<(), ApiError> {
    let (Ok(source), Some(control)) = (name.parse::<Reference>(), app.backend.control()) else {
        return Ok(());
    };
    if !name.starts_with(STACK_IMAGE_PREFIX) || source.digest().is_some() {
        return Ok(());
    }
    // A follower may not have applied the last build yet. Tagging also works without a quorum.
    let view = control.proposer().read_linearizable().await.unwrap_or_else(|_| control.view());
    let tag = view.image_tag(&format!("{}:{}", source.name(), source.tag().unwrap_or("latest")));
    let Some(target) = tag.and_then(|tag| tag.targets.last()) else { return Ok(()) };
    let id = target.image.to_string();
    if app.backend.image(name).await.is_ok_and(|local| local.id == id) {
        return Ok(());
    }
    let remedy = match target.nodes.iter().find_map(|node| view.node(*node)) {
        Some(node) => format!("tag it on the node {}", node.name()),
        None => "pull it".to_owned(),
    };
    let text = format!(
        "{name} means {id} in the cluster, but not on this node: {remedy}, or build it with both names"
    );
    Err(ApiError::new(Status::Conflict, text))
}

async fn distribution(app: App, Name(rest): Name, Auth(auth): Auth) -> RouteResult {
    let Some(name) = rest.strip_suffix("/json") else { return Err(ApiError::not_found("page not found")) };
    Ok(respond::ok(&super::registry_login::distribution(&app, name, &auth).await?))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parameter_replaces_the_tag_or_digest_of_a_name() {
        for (name, tag, expected) in [
            ("host:5000/web", "", "host:5000/web"),
            ("host:5000/web", "2", "host:5000/web:2"),
            ("host:5000/web:1", "2", "host:5000/web:2"),
            ("web:", "", "web"),
            ("web:1@sha256:aa", "sha256:bb", "web:1@sha256:bb"),
            ("web@sha256:aa", "2", "web:2@sha256:aa"),
        ] {
            assert_eq!(tagged(name, tag), expected);
        }
    }
}
