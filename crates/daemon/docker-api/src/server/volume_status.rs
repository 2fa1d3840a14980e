//! Renames the `Status` of volumes to `Details` for bollard, which fails on values other than objects in that field.

use axum::extract::Request;
use axum::response::Response;
use http::{HeaderMap, Method, header};
use serde_json::Value;

use super::task_inspect::read_object;
use crate::{ApiError, respond};

/// Returns `true` if bollard asks for volumes.
pub(super) fn needs_renaming(request: &Request) -> bool {
    let (method, path) = (request.method(), request.uri().path());
    let is_volume = path.strip_prefix("/volumes/").is_some_and(|name| !name.contains('/'));
    let is_read = method == Method::GET && (is_volume || matches!(path, "/volumes" | "/system/df"));
    (is_read || (method == Method::POST && path == "/volumes/create")) && is_bollard(request.headers())
}

/// bollard sends no `User-Agent`. Unlike other such clients, it sends `Content-Type` always, and no `Connection`.
fn is_bollard(headers: &HeaderMap) -> bool {
    headers.contains_key(header::CONTENT_TYPE)
        && !headers.contains_key(header::USER_AGENT)
        && !headers.contains_key(header::CONNECTION)
}

/// Renames the field in a response with a volume or a list of volumes.
pub(super) async fn rename(response: Response) -> Result<Response, ApiError> {
    let status = response.status();
    if !status.is_success() {
        return Ok(response);
    }
    let mut json = Value::Object(read_object(response).await?);
    rename_field(&mut json);
    for list in ["/Volumes", "/VolumeUsage/Items"] {
        json.pointer_mut(list).and_then(Value::as_array_mut).into_iter().flatten().for_each(rename_field);
    }
    Ok(respond::json(status, &json))
}

fn rename_field(volume: &mut Value) {
    if let Some(details) = volume.as_object_mut().and_then(|fields| fields.remove("Status")) {
        volume["Details"] = details;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_volumes_for_bollard_are_changed() {
        for (path, headers, expected) in [
            ("/volumes", "content-type", true),
            ("/volumes/data", "content-type", true),
            ("/system/df", "content-type", true),
            ("/tasks", "content-type", false),
            ("/volumes", "", false),
            ("/volumes", "content-type user-agent", false),
            ("/volumes", "content-type connection", false),
        ] {
            let request =
                headers.split_whitespace().fold(http::Request::get(path), |it, name| it.header(name, "x"));
            let request = request.body(axum::body::Body::empty()).unwrap();

            assert_eq!(needs_renaming(&request), expected, "{path} {headers}");
        }
    }
}
