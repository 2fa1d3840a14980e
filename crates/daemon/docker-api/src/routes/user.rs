//! Routes for users of the Engine API, an extension to Docker's API.

use std::time::Duration;

use control::{NewUserCredentials, UserRenewal};
use engine_json::{User, UserCreate, UserCreated, UserRenew, UserUpdate};
use http::StatusCode;
use model::{UserEdit, UserRole};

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
        .post(Permission::Administer, "/drover/users/{name}/renew", renew)
        .post(Permission::Administer, "/drover/users/{name}/update", update)
        .delete(Permission::Administer, "/drover/users/{name}", remove)
}

async fn list(app: App) -> RouteResult {
    let view = app.control()?.linearizable_view().await?;
    let users = view.cluster().into_iter().flat_map(|cluster| &cluster.users);
    Ok(respond::ok(&users.map(User::from).collect::<Vec<_>>()))
}

async fn create(app: App, Json(body): Json<UserCreate>) -> RouteResult {
    let UserCreate { name, role, stacks, validity_seconds, addresses } = body;
    let role = UserRole::ALL
        .into_iter()
        .find(|known| known.as_str() == role)
        .ok_or_else(|| ApiError::bad_request(format!("invalid role {role:?}: use view, deploy or admin")))?;
    let validity = validity(validity_seconds)?;
    let credentials = app.control()?.create_user(&name, role, stacks, validity, &addresses).await?;
    Ok(respond::json(StatusCode::CREATED, &to_json(name, credentials)))
}

async fn renew(app: App, Name(name): Name, Json(body): Json<UserRenew>) -> RouteResult {
    let validity = validity(body.validity_seconds)?;
    let renewal = if body.revoke { UserRenewal::Revoke } else { UserRenewal::Overlap };
    let credentials = app.control()?.renew_user(&name, validity, renewal, &body.addresses).await?;
    Ok(respond::ok(&to_json(name, credentials)))
}

async fn update(app: App, Name(name): Name, Json(body): Json<UserUpdate>) -> RouteResult {
    let edit = UserEdit::try_from(body).map_err(|error| ApiError::bad_request(error.0))?;
    app.control()?.update_user(&name, &edit).await?;
    Ok(respond::no_content())
}

fn validity(seconds: u64) -> Result<Duration, ApiError> {
    if seconds > VALIDITY_MAX.as_secs() {
        return Err(ApiError::bad_request("a certificate is valid for at most 20 years"));
    }
    Ok(if seconds == 0 { VALIDITY_DEFAULT } else { Duration::from_secs(seconds) })
}

fn to_json(name: String, credentials: NewUserCredentials) -> UserCreated {
    let NewUserCredentials { certificate_pem, key_pem, roots_pem } = credentials;
    UserCreated { name, certificate: certificate_pem, key: key_pem, trust_root: roots_pem }
}

async fn remove(app: App, Name(name): Name) -> RouteResult {
    app.control()?.remove_user(&name).await?;
    Ok(respond::no_content())
}
