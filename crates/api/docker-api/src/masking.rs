//! Masking of confidential values in responses for clients other than administrators.

use axum::body::Body;
use axum::response::Response;
use bytes::Bytes;
use engine_json::Labels;
use futures_util::StreamExt;
use http::header;
use http_body_util::BodyExt;
use model::{STACK_LABEL, User, is_confidential_label};
use serde_json::Value;

use crate::error::ApiError;
use crate::json_array::{self, StreamedArray};
use crate::permission::{Content, Permission};
use crate::routes::MatchedRoute;

const MASK: &str = "***";
/// Fields with secrets of the cluster. Their types stay, since clients decode them.
const SECRET_FIELDS: [&str; 3] = ["JoinTokens", "SigningCAKey", "UnlockKey"];
/// The field with the content of a config, and its mask in base64. Containers have another field of this name.
const CONTENT_FIELD: &str = "Data";
const CONTENT_MASK: &str = "Kioq";
/// The option of a volume that may have the password of a file server.
const MOUNT_OPTIONS: &str = "o";

/// Masks the response of a route, except for the objects in the stacks of a user with the role `deploy`. A response that
/// does not have the declared type is an error.
pub(crate) async fn mask_response(
    route: Option<&MatchedRoute<'_>>,
    response: Response,
    deployer: Option<User>,
) -> Result<Response, ApiError> {
    let Some(Permission::Read(content)) = route.map(|route| route.permission) else { return Ok(response) };
    match content {
        _ if !response.status().is_success() => Ok(response),
        Content::Public | Content::Processes => Ok(response),
        Content::Shared => map_objects(response, mask).await,
        Content::Stack => {
            map_objects(response, move |object| {
                let stack = labels_of(object).remove(STACK_LABEL);
                if !deployer.as_ref().is_some_and(|user| user.may_change(stack.as_deref())) {
                    mask(object);
                }
            })
            .await
        }
        Content::History => {
            map_objects(response, |step| step.get_mut("CreatedBy").into_iter().for_each(mask_instruction))
                .await
        }
        Content::Events => {
            Ok(response.map(|body| Body::from_stream(body.into_data_stream().map(mask_event))))
        }
    }
}

/// Changes the object in a response, or each one of its array.
async fn map_objects(
    response: Response,
    change: impl Fn(&mut Value) + Send + 'static,
) -> Result<Response, ApiError> {
    if response.extensions().get::<StreamedArray>().is_some() {
        return Ok(response.map(|body| json_array::map(body, change)));
    }
    let failed = |reason: String| ApiError::internal(format!("mask the response: {reason}"));
    let (mut parts, body) = response.into_parts();
    let body = body.collect().await.map_err(|error| failed(error.to_string()))?;
    let mut value = serde_json::from_slice(&body.to_bytes()).map_err(|error| failed(error.to_string()))?;
    match &mut value {
        Value::Array(objects) => objects.iter_mut().for_each(change),
        object => change(object),
    }
    parts.headers.remove(header::CONTENT_LENGTH);
    Ok(Response::from_parts(parts, Body::from(value.to_string())))
}

/// Masks a chunk of a stream, which has one event.
fn mask_event(chunk: Result<Bytes, axum::Error>) -> Result<String, axum::Error> {
    let mut event = serde_json::from_slice(&chunk?).map_err(axum::Error::new)?;
    mask(&mut event);
    Ok(format!("{event}\n"))
}

/// Returns the labels of an object. Those of a task are in its container spec.
fn labels_of(object: &Value) -> Labels {
    let paths = ["/Spec/Labels", "/Spec/ContainerSpec/Labels", "/Config/Labels", "/Labels"];
    let labels = paths.iter().find_map(|path| object.pointer(path).filter(|labels| labels.is_object()));
    labels.and_then(|labels| serde_json::from_value(labels.clone()).ok()).unwrap_or_default()
}

/// Masks the confidential fields at any depth.
fn mask(value: &mut Value) {
    match value {
        Value::Array(values) => values.iter_mut().for_each(mask),
        Value::Object(fields) => {
            for (name, value) in fields {
                match (name.as_str(), value) {
                    ("Env", Value::Array(variables)) => variables.iter_mut().for_each(mask_variable),
                    ("OnBuild", Value::Array(instructions)) => {
                        instructions.iter_mut().for_each(mask_instruction)
                    }
                    ("Options", Value::Object(options)) => {
                        options.get_mut(MOUNT_OPTIONS).into_iter().for_each(mask_strings)
                    }
                    (CONTENT_FIELD, Value::String(content)) => CONTENT_MASK.clone_into(content),
                    (name, value) if SECRET_FIELDS.contains(&name) => mask_strings(value),
                    (name, value) if is_confidential_label(name) => mask_strings(value),
                    (_, value) => mask(value),
                }
            }
        }
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => {}
    }
}

/// Keeps the keyword of a Dockerfile instruction. Any of its arguments may have the value of a variable.
fn mask_instruction(instruction: &mut Value) {
    let Some(text) = instruction.as_str().filter(|text| !text.is_empty()) else { return };
    let words = text
        .rsplit_once("#(nop)")
        .filter(|(shell, _)| *shell == "/bin/sh -c ")
        .map_or(text, |(_, rest)| rest);
    let is_keyword = |word: &&str| word.bytes().all(|byte| byte.is_ascii_uppercase());
    *instruction =
        format!("{} {MASK}", words.split_whitespace().next().filter(is_keyword).unwrap_or("RUN")).into();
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

    fn route(content: Content) -> MatchedRoute<'static> {
        MatchedRoute { pattern: "/", permission: Permission::Read(content), parameters: Vec::new() }
    }

    #[tokio::test]
    async fn own_objects_are_not_masked() {
        let service = |stack: &str| json!({ "Spec": { "Labels": { (STACK_LABEL): stack }, "Env": ["A=b"] } });
        let services = [service("own"), service("other")];
        let mut expected = json!(services);
        expected[1]["Spec"]["Env"] = json!(["A=***"]);
        let user = User {
            role: model::UserRole::Deploy,
            stacks: vec!["own".into()],
            certificate_digest: Vec::new(),
            created_at: model::Timestamp(0),
            expires_at: model::Timestamp(0),
        };

        for response in [respond::ok(&services), json_array::respond(services.into_iter())] {
            let masked = mask_response(Some(&route(Content::Stack)), response, Some(user.clone())).await;

            let body = masked.unwrap().into_body().collect().await.unwrap().to_bytes();
            assert_eq!(serde_json::from_slice::<Value>(&body).unwrap(), expected);
        }
    }

    #[tokio::test]
    async fn a_response_of_another_type_is_withheld() {
        let response = respond::typed(http::StatusCode::OK, "text/plain", Body::from("A=b"));

        assert!(mask_response(Some(&route(Content::Shared)), response, None).await.is_err());
    }

    #[test]
    fn instructions_keep_only_their_keywords() {
        for (text, expected) in [
            ("ENV A=b", "ENV ***"),
            ("/bin/sh -c #(nop)  ENV A=b", "ENV ***"),
            ("RUN |1 A=b /bin/sh -c true # buildkit", "RUN ***"),
            ("|1 A=#(nop) SECRET /bin/sh -c true", "RUN ***"),
            ("", ""),
        ] {
            let mut instruction = json!(text);

            mask_instruction(&mut instruction);

            assert_eq!(instruction, expected);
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
