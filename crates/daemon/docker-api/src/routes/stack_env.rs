//! Routes for the stored variables of stacks, an extension to Docker's API.

use engine_json::{StackEnv, StackEnvUpdate};

use super::route_table::Routes;
use crate::audit_details::Details;
use crate::permission::Permission;
use crate::request::{App, Json, Name, RouteResult};
use crate::{ApiError, respond};

const PATH: &str = "/drover/stacks/{name}/env";

pub(super) fn routes() -> Routes {
    Routes::default().get(Permission::ReadVariables, PATH, list).post(Permission::Administer, PATH, update)
}

async fn list(app: App, Name(stack): Name) -> RouteResult {
    let variables = app.control()?.stack_variables(&stack).await.map_err(ApiError::without_prefix)?;
    Ok(respond::ok(&StackEnv { variables: variables.values, env_file_group: variables.env_file_group }))
}

async fn update(app: App, Name(stack): Name, Json(update): Json<StackEnvUpdate>) -> RouteResult {
    app.control()?.update_stack_variables(&stack, &update).await.map_err(ApiError::without_prefix)?;
    let details = Details(format!("Set={:?}, Unset={:?}", update.set.keys(), Vec::from_iter(&update.unset)));
    let mut response = list(app, Name(stack)).await?;
    response.extensions_mut().insert(details);
    Ok(response)
}
