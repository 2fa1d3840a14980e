//! Records of requests for the audit log.

use std::net::SocketAddr;
use std::sync::OnceLock;

use axum::body::Body;
use axum::extract::Request;
use axum::response::Response;
use engine_json::{AuditRecord, ErrorBody, Time};
use http::{Method, StatusCode};
use http_body_util::BodyExt;
use serde_json::Value;
use tokio::net::unix::UCred;

use crate::backend::Backend;

/// Operations that change nothing, or that belong to one that is recorded.
const UNRECORDED: [&str; 5] = ["/auth", "/wait", "/resize", "/session", "/dry-run"];
/// Objects of the cluster, whose changes are in its log.
const CLUSTER_KINDS: [&str; 7] = ["config", "node", "secret", "service", "swarm", "task", "user"];

/// The client of a connection.
#[derive(Debug, Clone)]
pub(crate) enum Client {
    /// A process on this host. Its description takes two files to read, and is kept for the connection.
    Process(UCred, OnceLock<(String, String)>),
    /// A client at an address.
    Remote(SocketAddr),
    User(ApiUser),
    /// A manager, or a process that is not known.
    Unknown,
}

/// A user who has authenticated with a client certificate.
#[derive(Debug, Clone)]
pub struct ApiUser {
    pub name: String,
    /// The SHA-256 digest of the certificate.
    pub certificate_digest: Vec<u8>,
    pub address: SocketAddr,
}

impl Client {
    /// Returns the user if the client has authenticated as one.
    pub fn user(&self) -> Option<&ApiUser> {
        if let Self::User(user) = self { Some(user) } else { None }
    }

    /// Returns the name of the user, and the process or the address.
    fn describe(&self) -> (String, String) {
        match self {
            Self::Process(credentials, description) => {
                description.get_or_init(|| describe_process(credentials)).clone()
            }
            Self::Remote(address) => (String::new(), address.to_string()),
            Self::User(user) => (user.name.clone(), user.address.to_string()),
            Self::Unknown => (String::new(), String::new()),
        }
    }
}

/// Returns the name of a process's user, and its own name and id.
fn describe_process(credentials: &UCred) -> (String, String) {
    let uid = credentials.uid().to_string();
    let users = std::fs::read_to_string("/etc/passwd").unwrap_or_default();
    let name = users.lines().find_map(|line| {
        let mut fields = line.split(':');
        let name = fields.next()?;
        (fields.nth(1)? == uid).then(|| name.to_owned())
    });
    let process = credentials.pid().map_or_else(String::new, |pid| {
        let program = std::fs::read_to_string(format!("/proc/{pid}/comm")).unwrap_or_default();
        format!("{} {pid}", program.trim()).trim().to_owned()
    });
    (name.unwrap_or(uid), process)
}

/// Returns the operation and the object of a request; `None` for one that is not recorded.
fn describe(method: &Method, path: &str) -> Option<(String, String)> {
    let is_websocket = path.ends_with("/terminal") || path.ends_with("/attach/ws");
    if matches!(*method, Method::GET | Method::HEAD | Method::OPTIONS) && !is_websocket {
        return None;
    }
    let path = path.strip_prefix("/drover").unwrap_or(path);
    let path = path.strip_suffix("/ws").filter(|_| is_websocket).unwrap_or(path);
    let is_exec_start = path.starts_with("/exec/");
    if is_exec_start || UNRECORDED.iter().any(|end| path.ends_with(end)) {
        return None;
    }
    let mut segments: Vec<&str> = path.split('/').filter(|segment| !segment.is_empty()).collect();
    let first = if segments.is_empty() { "" } else { segments.remove(0) };
    let (kind, verb) = match (first, method) {
        ("build", _) if segments.is_empty() => ("image", "build"),
        ("commit", _) => ("container", "commit"),
        (_, &Method::DELETE) => (first, "remove"),
        _ => (first, segments.pop().unwrap_or_default()),
    };
    let verb = match verb {
        // `docker cp` writes an archive.
        "archive" => "copy",
        "terminal" => "exec",
        verb => verb,
    };
    let kind = if kind == "swarm" { kind } else { kind.strip_suffix('s').unwrap_or(kind) };
    Some((format!("{kind} {verb}"), segments.join("/")))
}

/// Handles a request, and records it if it is a change or an access to a container.
pub(crate) async fn record(
    backend: &dyn Backend,
    client: &Client,
    request: Request,
    handle: impl AsyncFnOnce(Request) -> Response,
) -> Response {
    let Some((action, object)) = describe(request.method(), request.uri().path()) else {
        return handle(request).await;
    };
    let (user, source) = client.describe();
    let mut record =
        AuditRecord { time: Time::now(), user, source, action, object, ..AuditRecord::default() };
    let id = backend.record_start(&record);
    let response = handle(request).await;
    record.status = response.status().as_u16();
    let response = add_result(&mut record, response).await;
    let kind = record.action.split(' ').next().unwrap_or_default();
    if CLUSTER_KINDS.contains(&kind) && response.status().is_success() {
        record.log_index = backend.membership().control.map(|control| control.view().index());
    }
    backend.record_end(id, &record);
    response
}

/// Adds the id of a new object, or the error. These responses are short.
async fn add_result(record: &mut AuditRecord, response: Response) -> Response {
    let status = response.status();
    let is_error = status.is_client_error() || status.is_server_error();
    if status != StatusCode::CREATED && !is_error {
        return response;
    }
    let (parts, body) = response.into_parts();
    // Nothing is lost of a body whose end is missing: it is of this process.
    let bytes = body.collect().await.map(|body| body.to_bytes()).unwrap_or_default();
    if is_error {
        record.error =
            serde_json::from_slice::<ErrorBody>(&bytes).map(|body| body.message).unwrap_or_default();
    } else if let Ok(created) = serde_json::from_slice::<Value>(&bytes)
        && record.object.is_empty()
    {
        let id = ["Id", "ID", "Name"].iter().find_map(|field| created[field].as_str());
        record.object = id.unwrap_or_default().to_owned();
    }
    Response::from_parts(parts, Body::from(bytes))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn changes_are_described_by_kind_operation_and_object() {
        let text = |method: Method, path: &str| {
            describe(&method, path).map(|(action, object)| format!("{action}: {object}")).unwrap_or_default()
        };

        for (path, expected) in [
            ("/containers/create", "container create: "),
            ("/containers/web.1/exec", "container exec: web.1"),
            ("/containers/web/stop", "container stop: web"),
            ("/services/web/update", "service update: web"),
            ("/images/localhost:5000/shop/push", "image push: localhost:5000/shop"),
            ("/swarm/init", "swarm init: "),
            ("/build", "image build: "),
            ("/commit", "container commit: "),
            ("/drover/volumes/data/import", "volume import: data"),
            ("/containers/web/wait", ""),
            ("/exec/abc/start", ""),
            ("/auth", ""),
        ] {
            assert_eq!(text(Method::POST, path), expected, "{path}");
        }
        assert_eq!(text(Method::GET, "/containers/web/attach/ws"), "container attach: web");
        assert_eq!(text(Method::PUT, "/containers/web/archive"), "container copy: web");
        assert_eq!(text(Method::DELETE, "/services/web"), "service remove: web");
        assert_eq!(text(Method::GET, "/services/web"), "");
    }
}
