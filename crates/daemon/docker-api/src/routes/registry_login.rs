//! Routes for the registry credentials of the cluster, an extension to Docker's API, and their use by managers.

use control::Grants;
use engine_json::{self as json, Distribution, RegistryAuth, RegistryLoginRequest};
use model::RegistryLogin;

use super::route_table::Routes;
use crate::permission::Permission;
use crate::request::{App, Json, Name, Query, RouteResult};
use crate::{ApiError, Status, respond};

/// The media type of an answer that describes the image of a node instead of that of a registry.
pub(super) const IMAGE_CONFIG: &str = "application/vnd.oci.image.config.v1+json";

pub(super) fn routes() -> Routes {
    Routes::default()
        .get(Permission::Inspect, "/drover/registry/logins", list)
        .post(Permission::Administer, "/drover/registry/{name}/login", log_in)
        .post(Permission::Administer, "/drover/registry/{name}/logout", log_out)
}

async fn list(app: App) -> RouteResult {
    let view = app.control()?.linearizable_view().await.map_err(ApiError::without_prefix)?;
    Ok(respond::ok(&to_json(view.registry_logins())))
}

async fn log_in(app: App, Name(name): Name, Json(body): Json<RegistryLoginRequest>) -> RouteResult {
    let RegistryLoginRequest { username, password, stacks, all_services } = body;
    let (control, registry) = (app.control()?, parse_registry(&name)?);
    if username.is_empty() || password.is_empty() {
        return Err(ApiError::bad_request("a login needs a Username and a Password"));
    }
    let auth = RegistryAuth {
        username: username.clone(),
        password,
        serveraddress: registry.clone(),
        ..RegistryAuth::default()
    };
    let encoded = model::RegistryAuth(auth.to_header());
    // An identity token of the response is not stored, since it may expire before the password.
    app.backend.login(auth).await?;
    let grants: Grants = stacks.into_iter().map(Some).chain(all_services.then_some(None)).collect();
    let written = control
        .log_in_to_registry(&registry, &grants, username, encoded)
        .await
        .map_err(ApiError::without_prefix)?;
    Ok(respond::ok(&to_json(&written)))
}

async fn log_out(app: App, Name(name): Name, query: Query) -> RouteResult {
    let all_services = query.strict_flag("all_services")?.then_some(None);
    let grants: Grants = query.all("stack").iter().cloned().map(Some).chain(all_services).collect();
    app.control()?
        .log_out_of_registry(&parse_registry(&name)?, &grants)
        .await
        .map_err(ApiError::without_prefix)?;
    Ok(respond::no_content())
}

fn parse_registry(name: &str) -> Result<String, ApiError> {
    RegistryLogin::parse_registry(name).map_err(|error| ApiError::bad_request(error.to_string()))
}

fn to_json(logins: &[RegistryLogin]) -> Vec<json::RegistryLogin> {
    logins.iter().map(Into::into).collect()
}

/// Describes an image in its registry, with the first credentials that have access to it.
pub(super) async fn distribution(
    app: &App,
    image: &str,
    own: &RegistryAuth,
) -> Result<Distribution, ApiError> {
    let mut credentials = credentials(app, image, own)?.into_iter();
    let mut result = app.backend.distribution(image, credentials.next().unwrap_or_default()).await;
    for auth in credentials {
        let is_final = match &result {
            Ok(found) => found.descriptor.media_type != IMAGE_CONFIG,
            Err(error) => !matches!(error.status, Status::Unauthorized | Status::NotFound),
        };
        if is_final {
            break;
        }
        result = match (result, app.backend.distribution(image, auth).await) {
            (Err(earlier), Err(error)) => Err(combine_errors(earlier, &error)),
            (earlier, next) => next.or(earlier),
        };
    }
    result
}

/// One login may be refused while another finds no such tag. The user sees both, and the status is that of the answer.
fn combine_errors(earlier: ApiError, later: &ApiError) -> ApiError {
    if earlier.message.contains(&later.message) {
        return earlier;
    }
    let status = if later.status == Status::NotFound { later.status } else { earlier.status };
    ApiError::new(status, format!("{earlier}; with other credentials: {later}"))
}

/// Clients ask for a digest before they name a service, so the logins of all stacks that the user may deploy count.
pub(super) fn credentials(app: &App, image: &str, own: &RegistryAuth) -> Result<Vec<RegistryAuth>, ApiError> {
    let Some(control) = app.backend.control() else { return Ok(vec![own.clone()]) };
    let view = control.view();
    let user = app.principal.as_ref().map(|principal| principal.find(&view)).transpose()?;
    let granted =
        view.registry_logins().iter().filter(|login| user.is_none_or(|user| login.is_usable_by(user)));
    let own = (!own.is_anonymous()).then(|| model::RegistryAuth(own.to_header()));
    let chosen = model::choose_credentials(image, granted, own.as_ref());
    Ok(chosen.into_iter().filter_map(|auth| RegistryAuth::from_header(&auth.0).ok()).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn missing_tag_is_reported_although_another_login_is_refused() {
        let refused = || ApiError::new(Status::Unauthorized, "expired");
        let missing = || ApiError::new(Status::NotFound, "no such tag");

        for error in [combine_errors(refused(), &missing()), combine_errors(missing(), &refused())] {
            assert_eq!(error.status, Status::NotFound);
            assert!(error.message.contains("expired") && error.message.contains("no such tag"), "{error}");
        }
    }
}
