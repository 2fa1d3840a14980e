//! Masking of confidential values in responses for clients other than administrators.

use std::sync::Arc;

use axum::body::Body;
use axum::response::Response;
use bytes::Bytes;
use engine_json::container::TASK_LABEL;
use engine_json::container_id;
use futures_util::StreamExt;
use http::header;
use http_body_util::BodyExt;
use model::{STACK_LABEL, Service, User, is_confidential_label};
use serde_json::Value;
use store::View;

use crate::ApiError;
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
    deployer: Option<(User, View)>,
) -> Result<Response, ApiError> {
    let Some(Permission::Read(content)) = route.map(|route| route.permission) else { return Ok(response) };
    if let Some((user, _)) = &deployer
        && user.has_restricted_reads
        && response.status().is_success()
    {
        let user = user.clone();
        match route.map_or("", |route| route.pattern) {
            "/drover/problems" | "/drover/problems/silences" | "/drover/services/{id}/why" => {
                return map_objects(response, move |object| {
                    mask(object);
                    remove_output(&user, object);
                })
                .await;
            }
            "/drover/watch" => {
                let change = move |chunk| remove_output_of_lines(&user, chunk);
                return Ok(response.map(|body| Body::from_stream(body.into_data_stream().map(change))));
            }
            _ => {}
        }
    }
    let hides_commands = deployer.as_ref().is_some_and(|(user, _)| user.has_restricted_reads);
    let mask_object: fn(&mut Value) = if hides_commands { mask_with_commands } else { mask };
    match content {
        _ if !response.status().is_success() => Ok(response),
        Content::Public | Content::Processes => Ok(response),
        Content::Shared => map_objects(response, mask_object).await,
        Content::Stack | Content::Tasks => {
            let is_own = move |object: &Value| {
                let Some((user, view)) = &deployer else { return false };
                match content == Content::Stack {
                    true => user.may_change(stack_of(object)),
                    false => service_of(view, object).is_some_and(|service| {
                        user.may_change(service.spec.labels.get(STACK_LABEL).map(String::as_str))
                    }),
                }
            };
            map_objects(response, move |object| {
                if !is_own(object) {
                    mask_object(object)
                }
            })
            .await
        }
        Content::History => map_objects(response, mask_history_entry).await,
        Content::Events => Ok(response.map(|body| {
            Body::from_stream(body.into_data_stream().map(move |chunk| mask_event(chunk, mask_object)))
        })),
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

fn mask_history_entry(entry: &mut Value) {
    entry.get_mut("CreatedBy").into_iter().for_each(mask_instruction);
    // The key is a hash over the masked values, and would confirm a guess.
    if entry["Comment"].as_str().is_some_and(|comment| comment.starts_with(builder::CACHE_KEY_PREFIX)) {
        entry["Comment"] = "".into();
    }
}

/// Masks a chunk of a stream, which has one event.
fn mask_event(chunk: Result<Bytes, axum::Error>, mask_object: fn(&mut Value)) -> Result<String, axum::Error> {
    let mut event = serde_json::from_slice(&chunk?).map_err(axum::Error::new)?;
    mask_object(&mut event);
    Ok(format!("{event}\n"))
}

fn stack_of(object: &Value) -> Option<&str> {
    object.get("Spec").unwrap_or(object)["Labels"][STACK_LABEL].as_str()
}

/// Returns the service of a task, or of the container of a task.
fn service_of<'a>(view: &'a View, object: &Value) -> Option<&'a Arc<Service>> {
    if let Some(service) = object["ServiceID"].as_str() {
        return view.service(service.parse().ok()?);
    }
    let task = object.get("Config").unwrap_or(object)["Labels"][TASK_LABEL].as_str()?.parse().ok()?;
    // Any container can have that label, but not this id.
    let task = view.task(task).filter(|_| object["Id"] == container_id(task))?;
    view.service(task.service)
}

/// Masks the confidential fields at any depth.
fn mask(value: &mut Value) {
    match value {
        Value::Array(values) => values.iter_mut().for_each(mask),
        Value::Object(fields) => {
            for (name, value) in fields {
                match (name.as_str(), value) {
                    ("Env", Value::Array(variables)) => variables.iter_mut().for_each(mask_variable),
                    ("Labels" | "Attributes", Value::Object(labels)) => {
                        let confidential =
                            labels.iter_mut().filter(|(label, _)| is_confidential_label(label));
                        confidential.for_each(|(_, value)| mask_strings(value));
                        labels.iter_mut().for_each(|(label, value)| mask_auth_query(label, value));
                    }
                    ("OnBuild", Value::Array(instructions)) => {
                        instructions.iter_mut().for_each(mask_instruction)
                    }
                    ("Options", Value::Object(options)) => {
                        options.get_mut(MOUNT_OPTIONS).into_iter().for_each(mask_strings)
                    }
                    (CONTENT_FIELD, Value::String(content)) => CONTENT_MASK.clone_into(content),
                    (name, value) if SECRET_FIELDS.contains(&name) => mask_strings(value),
                    (name, value) if is_confidential_label(name) => mask_strings(value),
                    (name, value) if value.is_string() => mask_auth_query(name, value),
                    (_, value) => mask(value),
                }
            }
        }
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => {}
    }
}

/// Removes the log lines that the problems of other stacks quote.
fn remove_output(user: &User, value: &mut Value) {
    match value {
        Value::Array(values) => values.iter_mut().for_each(|value| remove_output(user, value)),
        Value::Object(fields) => {
            let stack = fields.get("Object").and_then(|object| object["Stack"].as_str());
            let is_own = user.may_change(stack.filter(|stack| !stack.is_empty()));
            if !is_own && let Some(Value::Array(lines)) = fields.get_mut("Output") {
                lines.clear();
            }
            fields.values_mut().for_each(|value| remove_output(user, value));
        }
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => {}
    }
}

fn remove_output_of_lines(user: &User, chunk: Result<Bytes, axum::Error>) -> Result<String, axum::Error> {
    let (chunk, mut lines) = (chunk?, String::new());
    for event in serde_json::Deserializer::from_slice(&chunk).into_iter::<Value>() {
        let mut event = event.map_err(axum::Error::new)?;
        remove_output(user, &mut event);
        lines.push_str(&event.to_string());
        lines.push('\n');
    }
    Ok(lines)
}

fn mask_with_commands(value: &mut Value) {
    mask(value);
    mask_commands(value);
}

/// Masks commands, also those of health checks and in the events of `exec`, and the output of health checks.
fn mask_commands(value: &mut Value) {
    match value {
        Value::Array(values) => values.iter_mut().for_each(mask_commands),
        Value::Object(fields) => {
            for (name, value) in fields {
                match name.as_str() {
                    "Command" | "Args" | "Cmd" | "Entrypoint" | "Test" | "Output" => mask_strings(value),
                    _ => mask_commands(value),
                }
            }
        }
        Value::String(text) => {
            if let Some(action) =
                ["exec_create: ", "exec_start: "].into_iter().find(|it| text.starts_with(*it))
            {
                *text = format!("{action}{MASK}");
            }
        }
        Value::Null | Value::Bool(_) | Value::Number(_) => {}
    }
}

/// Masks the query in the URL of an authentication server, which may have a token.
fn mask_auth_query(name: &str, value: &mut Value) {
    if let Value::String(url) = value
        && let Some((start, _)) = url.split_once('?')
        && ["forward_auth", "forwardauth.address"].iter().any(|end| name.to_ascii_lowercase().ends_with(end))
    {
        *url = format!("{start}?{MASK}");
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

    #[test]
    fn query_of_an_authentication_server_is_masked() {
        let mut value =
            json!({"Labels": {"drover.route.forward_auth": "http://a/b?token=c", "other": "a?b"}});

        mask(&mut value);

        assert_eq!(value["Labels"], json!({"drover.route.forward_auth": "http://a/b?***", "other": "a?b"}));
    }

    #[tokio::test]
    async fn problems_quote_only_own_logs_if_reads_are_restricted() {
        let problem =
            |stack: &str| json!({ "Object": { "Stack": stack }, "Output": [format!("log of {stack}")] });
        let list = json!({ "Problems": [problem("own"), problem("other")] });
        for pattern in ["/drover/problems", "/drover/watch"] {
            let route = MatchedRoute { pattern, ..route(Content::Public) };
            let user = User { has_restricted_reads: true, ..deployer() };

            let masked = mask_response(Some(&route), respond::ok(&list), Some((user, View::default()))).await;

            let body = masked.unwrap().into_body().collect().await.unwrap().to_bytes();
            let text = String::from_utf8_lossy(&body);
            assert!(text.contains("log of own") && !text.contains("log of other"), "{text}");
        }
    }

    fn deployer() -> User {
        User {
            role: model::UserRole::Deploy,
            stacks: vec!["own".into()],
            grants: Vec::new(),
            has_restricted_reads: false,
            addresses: Vec::new(),
            certificate_digest: Vec::new(),
            previous_certificates: Vec::new(),
            created_at: model::Timestamp(0),
            expires_at: model::Timestamp(0),
        }
    }

    #[tokio::test]
    async fn container_belongs_to_the_stack_of_its_service_regardless_of_its_labels() {
        let view = testkit::notation::parse("node a | mine stack=own : 1→a running | other : 1→a running");
        let [own, other] = ["mine", "other"].map(|name| testkit::notation::live_task(&view, name, 1));
        let container = |id: String, task: &model::Task| {
            let labels = json!({ (STACK_LABEL): "own", (TASK_LABEL): task.id.to_string() });
            json!({ "Id": id, "Config": { "Labels": labels, "Env": ["A=b"] } })
        };
        let task = |task: &model::Task| json!({ "ServiceID": task.service.to_string(), "Labels": { (STACK_LABEL): "own" }, "Env": ["A=b"] });

        for (object, is_visible) in [
            (container(container_id(own.id), &own), true),
            (container(container_id(other.id), &other), false),
            (container("standalone".into(), &own), false),
            (task(&own), true),
            (task(&other), false),
        ] {
            let deployer = Some((deployer(), view.clone()));
            let masked = mask_response(Some(&route(Content::Tasks)), respond::ok(&object), deployer).await;

            let body = masked.unwrap().into_body().collect().await.unwrap().to_bytes();
            assert_eq!(String::from_utf8_lossy(&body).contains("A=b"), is_visible, "{object}");
        }
    }

    #[tokio::test]
    async fn own_objects_are_not_masked() {
        let service = |stack: &str| json!({ "Spec": { "Labels": { (STACK_LABEL): stack }, "Env": ["A=b"] } });
        let services = [service("own"), service("other")];
        let mut expected = json!(services);
        expected[1]["Spec"]["Env"] = json!(["A=***"]);

        for response in [respond::ok(&services), json_array::respond(services.into_iter())] {
            let masked =
                mask_response(Some(&route(Content::Stack)), response, Some((deployer(), View::default())))
                    .await;

            let body = masked.unwrap().into_body().collect().await.unwrap().to_bytes();
            assert_eq!(serde_json::from_slice::<Value>(&body).unwrap(), expected);
        }
    }

    #[tokio::test]
    async fn response_of_another_type_is_withheld() {
        let response = respond::typed(http::StatusCode::OK, "text/plain", Body::from("A=b"));

        assert!(mask_response(Some(&route(Content::Shared)), response, None).await.is_err());
    }

    #[test]
    fn history_has_no_cache_keys() {
        let mut entries =
            ["cache-key sha256:1", "saved"].map(|comment| serde_json::json!({ "Comment": comment }));

        entries.iter_mut().for_each(mask_history_entry);

        assert_eq!(entries.map(|entry| entry["Comment"].clone()), ["", "saved"]);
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
            "Labels": { "Data": "a", "traefik.frontend.auth.basic": "a:b", "drover.route.basic_auth": "a:b", "traefik.http.middlewares.a.basicAuth.users": "a:b" },
            "GraphDriver": { "Data": { "UpperDir": "/x" } },
        }]);

        mask(&mut value);

        let expected = json!([{
            "Spec": { "Data": "Kioq", "Name": "conf", "TaskTemplate": { "ContainerSpec": { "Env": ["A=***", "D"] } } },
            "JoinTokens": { "Worker": "***" },
            "Labels": { "Data": "a", "traefik.frontend.auth.basic": "***", "drover.route.basic_auth": "***", "traefik.http.middlewares.a.basicAuth.users": "***" },
            "GraphDriver": { "Data": { "UpperDir": "/x" } },
        }]);
        assert_eq!(value, expected);
    }
}
