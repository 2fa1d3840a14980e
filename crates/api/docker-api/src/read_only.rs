//! Read-only access: which requests are allowed, and what is masked in their responses.

use axum::body::Body;
use axum::response::{IntoResponse, Response};
use engine_json::Labels;
use http::{Method, header};
use http_body_util::BodyExt;
use model::UserRole;
use serde_json::Value;

use crate::error::{ApiError, Status};
use crate::json_array::{self, StreamedArray};
use crate::routes::OPENAPI_PATH;

const MASK: &str = "***";
/// The ends of paths whose responses are endless. They contain no secrets.
const STREAMS: [&str; 2] = ["/events", "/stats"];
/// Fields with secrets of the cluster. Their types stay, since clients decode them.
const SECRET_FIELDS: [&str; 3] = ["JoinTokens", "SigningCAKey", "UnlockKey"];
/// The field with the content of a config, and its mask in base64. Containers have another field of this name.
const CONTENT_FIELD: &str = "Data";
const CONTENT_MASK: &str = "Kioq";

/// Refuses requests that could change something, or that need another role than `view`.
pub(crate) fn check(method: &Method, path: &str, role: UserRole) -> Result<(), ApiError> {
    if !matches!(*method, Method::GET | Method::HEAD | Method::OPTIONS) || role != UserRole::View {
        let message = format!("{method} {path} is not allowed: this socket is for reading only");
        return Err(ApiError::new(Status::Forbidden, message));
    }
    Ok(())
}

/// Masks secrets in a response to a request for this path, except for objects with labels that are `visible`.
pub(crate) async fn mask_response(
    path: &str,
    response: Response,
    is_visible: impl Fn(&Labels) -> bool + Send + 'static,
) -> Response {
    let content_type = response.headers().get(header::CONTENT_TYPE);
    let is_json = content_type.is_some_and(|value| value.as_bytes().starts_with(b"application/json"));
    // The document has no secrets, but the names of their fields.
    if !is_json || path == OPENAPI_PATH || STREAMS.iter().any(|end| path.ends_with(end)) {
        return response;
    }
    let mask_object = move |object: &mut Value| {
        if !is_visible(&labels_of(object)) {
            mask(object);
        }
    };
    if response.extensions().get::<StreamedArray>().is_some() {
        return response.map(|body| json_array::map(body, mask_object));
    }
    let (mut parts, body) = response.into_parts();
    let masked = body.collect().await.map_err(|error| error.to_string()).and_then(|body| {
        let mut value = serde_json::from_slice(&body.to_bytes()).map_err(|error| error.to_string())?;
        match &mut value {
            Value::Array(objects) => objects.iter_mut().for_each(mask_object),
            object => mask_object(object),
        }
        serde_json::to_vec(&value).map_err(|error| error.to_string())
    });
    match masked {
        Ok(bytes) => {
            parts.headers.remove(header::CONTENT_LENGTH);
            Response::from_parts(parts, Body::from(bytes))
        }
        Err(reason) => ApiError::internal(format!("mask the response: {reason}")).into_response(),
    }
}

/// Returns the labels of an object. Those of a task are in its container spec.
fn labels_of(object: &Value) -> Labels {
    let paths = ["/Spec/Labels", "/Spec/ContainerSpec/Labels", "/Config/Labels", "/Labels"];
    let labels = paths.iter().find_map(|path| object.pointer(path).filter(|labels| labels.is_object()));
    labels.and_then(|labels| serde_json::from_value(labels.clone()).ok()).unwrap_or_default()
}

/// Masks the values of environment variables, of password hashes and of [`SECRET_FIELDS`], at any depth.
fn mask(value: &mut Value) {
    match value {
        Value::Array(values) => values.iter_mut().for_each(mask),
        Value::Object(fields) => {
            for (name, value) in fields {
                match (name.as_str(), value) {
                    ("Env", Value::Array(variables)) => variables.iter_mut().for_each(mask_variable),
                    (CONTENT_FIELD, Value::String(content)) => CONTENT_MASK.clone_into(content),
                    (name, value) if SECRET_FIELDS.contains(&name) => mask_strings(value),
                    (name, value) if has_password_hashes(name) => mask_strings(value),
                    (_, value) => mask(value),
                }
            }
        }
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => {}
    }
}

/// Returns `true` for the labels with the users of a route.
fn has_password_hashes(label: &str) -> bool {
    const ENDS: [&str; 2] = [".basic_auth", ".basicauth.users"];
    ENDS.iter().any(|end| {
        label.get(label.len().saturating_sub(end.len())..).is_some_and(|it| it.eq_ignore_ascii_case(end))
    })
}

fn mask_strings(value: &mut Value) {
    match value {
        Value::Array(values) => values.iter_mut().for_each(mask_strings),
        Value::Object(fields) => fields.values_mut().for_each(mask_strings),
        Value::String(text) => MASK.clone_into(text),
        Value::Null | Value::Bool(_) | Value::Number(_) => {}
    }
}

/// Keeps the name of a variable.
fn mask_variable(variable: &mut Value) {
    if let Value::String(text) = variable
        && let Some((name, _)) = text.split_once('=')
    {
        *text = format!("{name}={MASK}");
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::respond;

    #[test]
    fn requests_that_change_nothing_are_allowed() {
        let check =
            |method: Method, role| check(&method, "/containers/a", role).map_err(|error| error.status);

        assert_eq!(check(Method::GET, UserRole::View), Ok(()));
        assert_eq!(check(Method::POST, UserRole::View), Err(Status::Forbidden));
        assert_eq!(check(Method::GET, UserRole::Admin), Err(Status::Forbidden));
    }

    #[tokio::test]
    async fn own_objects_are_not_masked() {
        let service = |stack: &str| json!({ "Spec": { "Labels": { "stack": stack }, "Env": ["A=b"] } });
        let services = [service("own"), service("other")];
        let mut expected = json!(services);
        expected[1]["Spec"]["Env"] = json!(["A=***"]);

        for response in [respond::ok(&services), json_array::respond(services.into_iter())] {
            let is_visible = |labels: &Labels| labels.get("stack").is_some_and(|stack| stack == "own");
            let masked = mask_response("/services", response, is_visible).await;

            let body = masked.into_body().collect().await.unwrap().to_bytes();
            assert_eq!(serde_json::from_slice::<Value>(&body).unwrap(), expected);
        }
    }

    #[test]
    fn secrets_are_masked_at_any_depth() {
        let mut value = json!([{
            "Spec": { "Data": "c2VjcmV0", "Name": "conf", "TaskTemplate": { "ContainerSpec": { "Env": ["A=b=c", "D"] } } },
            "JoinTokens": { "Worker": "SWMTKN-1-x" },
            "Labels": { "drover.route.basic_auth": "a:b", "traefik.http.middlewares.a.basicAuth.users": "a:b" },
            "GraphDriver": { "Data": { "UpperDir": "/x" } },
        }]);

        mask(&mut value);

        let expected = json!([{
            "Spec": { "Data": "Kioq", "Name": "conf", "TaskTemplate": { "ContainerSpec": { "Env": ["A=***", "D"] } } },
            "JoinTokens": { "Worker": "***" },
            "Labels": { "drover.route.basic_auth": "***", "traefik.http.middlewares.a.basicAuth.users": "***" },
            "GraphDriver": { "Data": { "UpperDir": "/x" } },
        }]);
        assert_eq!(value, expected);
    }
}
