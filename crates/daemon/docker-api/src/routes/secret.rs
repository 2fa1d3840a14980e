//! Routes for secrets and configs.

use control::find;
use engine_json as json;
use http::StatusCode;
use model::SecretKind;

use super::route_table::Routes;
use crate::permission::{Content, Permission};
use crate::request::{App, Json, Name, Query, RouteResult};
use crate::respond;

pub(super) fn routes() -> Routes {
    SecretKind::ALL.into_iter().map(routes_of).fold(Routes::default(), Routes::merge)
}

/// The handlers capture the kind: an extension would need a layer, which is cloned and boxed for each request.
fn routes_of(kind: SecretKind) -> Routes {
    let list = move |app: App, query: Query| list(kind, app, query);
    let create = move |app: App, spec: Json<json::SecretSpec>| create(kind, app, spec);
    let inspect = move |app: App, id: Name| inspect(kind, app, id);
    let remove = move |app: App, id: Name| remove(kind, app, id);
    let update = move |app: App, id: Name, query: Query, spec: Json<json::SecretSpec>| {
        update(kind, app, id, query, spec)
    };
    Routes::default()
        .get(Permission::Read(Content::Stack), &format!("/{kind}s"), list)
        .post(Permission::Write, &format!("/{kind}s/create"), create)
        .get(Permission::Read(Content::Stack), &format!("/{kind}s/{{id}}"), inspect)
        .delete(Permission::Write, &format!("/{kind}s/{{id}}"), remove)
        .post(Permission::Write, &format!("/{kind}s/{{id}}/update"), update)
}

async fn list(kind: SecretKind, app: App, query: Query) -> RouteResult {
    let control = app.control()?;
    let filters = match kind {
        SecretKind::Secret => query.filters(&["id", "name", "names", "label"])?,
        SecretKind::Config => query.filters(&["id", "name", "label"])?,
    };
    let view = control.linearizable_view().await?;
    let matches = |secret: &model::Secret| {
        secret.kind == kind
            && filters.is_prefix("id", &secret.id.to_string())
            && filters.is_prefix("name", &secret.spec.name)
            && filters.is_exactly("names", &secret.spec.name)
            && filters.has_labels("label", &secret.spec.labels)
    };
    let secrets = view.secrets().filter(|secret| matches(secret));
    Ok(respond::ok(&secrets.map(|secret| json::Secret::new(secret)).collect::<Vec<_>>()))
}

async fn inspect(kind: SecretKind, app: App, Name(id): Name) -> RouteResult {
    let view = app.control()?.linearizable_view().await?;
    Ok(respond::ok(&json::Secret::new(find::secret(&view, kind, &id)?)))
}

async fn create(kind: SecretKind, app: App, Json(spec): Json<json::SecretSpec>) -> RouteResult {
    let id = app.control()?.create_secret(kind, spec.try_into()?).await?;
    Ok(respond::json(StatusCode::CREATED, &json::SecretCreated { id: id.to_string() }))
}

async fn update(
    kind: SecretKind,
    app: App,
    Name(id): Name,
    query: Query,
    Json(spec): Json<json::SecretSpec>,
) -> RouteResult {
    let control = app.control()?;
    let version = query.version(kind.as_str())?;
    control.update_secret(kind, &id, version, spec.try_into()?).await?;
    Ok(respond::empty())
}

async fn remove(kind: SecretKind, app: App, Name(id): Name) -> RouteResult {
    app.control()?.remove_secret(kind, &id).await?;
    Ok(respond::no_content())
}
