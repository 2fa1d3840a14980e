//! Routes for users of the Engine API, an extension to Docker's API.

use std::time::Duration;

use engine_json::{User, UserCreate, UserCreated};
use http::StatusCode;
use model::UserRole;

use super::route_table::Routes;
use crate::ApiError;
use crate::permission::Permission;
use crate::request::{App, Json, Name, RouteResult};
use crate::respond;

const VALIDITY_DEFAULT: Duration = Duration::from_secs(365 * 24 * 3600);
/// The validity of the root certificate.
const VALIDITY_MAX: Duration = Duration::from_secs(20 * 365 * 24 * 3600);

pub(super) fn routes() -> Routes {
    Routes::default()
        .get(Permission::Inspect, "/drover/users", list)
        .post(Permission::Administer, "/drover/users/create", create)
        .delete(Permission::Administer, "/drover/users/{name}", remove)
}

async fn list(app: App) -> RouteResult {
    let view = app.control()?.linearizable_view().await?;
    let users = view.cluster().into_iter().flat_map(|cluster| &cluster.users);
    Ok(respond::ok(&users.map(User::from).collect::<Vec<_>>()))
}

async fn create(app: App, Json(body): Json<UserCreate>) -> RouteResult {
    let UserCreate { name, role, stacks, validity_seconds } = body;
    let role = UserRole::ALL
        .into_iter()
        .find(|known| known.as_str() == role)
        .ok_or_else(|| ApiError::bad_request(format!("invalid role {role:?}: use view, deploy or admin")))?;
    let validity = match validity_seconds {
        0 => VALIDITY_DEFAULT,
        seconds => Duration::from_secs(seconds),
    };
    if validity > VALIDITY_MAX {
        return Err(ApiError::bad_request("a certificate is valid for at most 20 years"));
    }
    let credentials = app.control()?.create_user(&name, role, stacks, validity).await?;
    let created = UserCreated {
        name,
        certificate: credentials.certificate_pem,
        key: credentials.key_pem,
        trust_root: credentials.roots_pem,
    };
    Ok(respond::json(StatusCode::CREATED, &created))
}

async fn remove(app: App, Name(name): Name) -> RouteResult {
    app.control()?.remove_user(&name).await?;
    Ok(respond::no_content())
}
