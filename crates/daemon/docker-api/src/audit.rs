//! Records of requests for the audit log.

use std::net::SocketAddr;
use std::sync::{Arc, OnceLock};

use authorization::Principal;
use axum::body::Body;
use axum::extract::Request;
use axum::response::{IntoResponse, Response};
use buildkit_server::{AuditEnd, Owner};
use engine_json::{AuditRecord, ErrorBody, OperationLine, Time};
use futures_util::{StreamExt, stream};
use http::{Method, StatusCode, Uri};
use http_body_util::BodyExt;
use serde::Deserialize;
use serde_json::Value;
use store::View;
use tokio::net::unix::UCred;
use tokio::time::Instant;

use crate::access::Access;
use crate::api_http::operation::StreamedOutcome;
use crate::audit_details::{self, Details, RevealedToken, TokenReads};
use crate::backend::Backend;
use crate::request::Query;
use crate::routes::MatchedRoute;

/// The user in the records of the read-only socket. No real one has this name.
const READ_ONLY_USER: &str = "(read-only)";
/// Objects of the cluster, whose changes are in its log.
const CLUSTER_KINDS: [&str; 10] =
    ["backup", "config", "node", "registry", "secret", "service", "stack", "swarm", "task", "user"];
/// The routes that answer with 200 at once, and end their stream of progress with an error if they fail.
const PROGRESS_ROUTES: [&str; 4] = ["/build", "/images/create", "/images/load", "/images/{*rest}/push"];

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
    principal: Principal,
    address: SocketAddr,
}

impl ApiUser {
    /// Creates the user with the name and the SHA-256 digest of a certificate.
    pub fn new(name: String, certificate_digest: Vec<u8>, address: SocketAddr) -> Self {
        Self { principal: Principal { name, certificate_digest }, address }
    }
}

impl Client {
    /// Returns the user if the client has authenticated as one.
    pub fn principal(&self) -> Option<&Principal> {
        if let Self::User(user) = self { Some(&user.principal) } else { None }
    }

    /// Returns the owner of the client's builds.
    pub fn owner(&self) -> Owner {
        match self {
            Self::Process(credentials, _) => Owner::Local(credentials.uid()),
            Self::User(user) => Owner::Certificate(user.principal.certificate_digest.clone()),
            Self::Remote(_) | Self::Unknown => Owner::Anonymous,
        }
    }

    /// Returns the name of the user, and the process or the address.
    pub fn describe(&self) -> (String, String) {
        match self {
            Self::Process(credentials, description) => {
                description.get_or_init(|| describe_process(credentials)).clone()
            }
            Self::Remote(address) => (String::new(), address.to_string()),
            Self::User(user) => (user.principal.name.clone(), user.address.to_string()),
            Self::Unknown => (String::new(), String::new()),
        }
    }
}

/// Records the gRPC calls of a client.
pub(crate) struct BuildAuditLog {
    pub backend: Arc<dyn Backend>,
    /// As from [`Client::describe`].
    pub client: (String, String),
}

impl buildkit_server::AuditLog for BuildAuditLog {
    fn record_start(&self, action: &'static str, object: String) -> AuditEnd {
        let (user, source) = self.client.clone();
        let record = AuditRecord {
            time: Time::now(),
            user,
            source,
            action: action.to_owned(),
            object,
            ..AuditRecord::default()
        };
        let (id, backend) = (self.backend.record_start(&record), self.backend.clone());
        Box::new(move |error| {
            let error = error.map(buildkit_server::Error::message).unwrap_or_default();
            // As for `POST /build`, whose error follows its status.
            backend.record_end(id, &AuditRecord { status: StatusCode::OK.as_u16(), error, ..record });
        })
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

/// Returns the action and the object of a request, from the pattern of its route.
fn describe(method: &Method, route: Option<&MatchedRoute<'_>>, uri: &Uri) -> (String, String) {
    let Some(route) = route else {
        return ("unknown request".to_owned(), format!("{method} {}", uri.path()));
    };
    let pattern = route.pattern.strip_prefix("/drover").unwrap_or(route.pattern).trim_end_matches("/ws");
    let mut segments: Vec<&str> = pattern.split('/').filter(|segment| !segment.is_empty()).collect();
    let first = if segments.is_empty() { "" } else { segments.remove(0) };
    let last = segments.pop_if(|last| !last.starts_with('{'));
    let (kind, verb) = match (first, last) {
        ("build", None) => ("image", "build"),
        ("grpc" | "session", None) => ("build", "connect"),
        ("commit", None) => ("container", "commit"),
        ("backups", Some("target")) => {
            (first, if method == Method::DELETE { "target remove" } else { "target set" })
        }
        _ if method == Method::DELETE => (first, "remove"),
        // `docker cp` transfers an archive.
        (_, Some("archive")) => (first, if method == Method::PUT { "copy" } else { "copy out" }),
        ("stacks", None) if method == Method::PUT => (first, "upload"),
        ("stacks", Some("releases")) if method == Method::POST => (first, "deploy"),
        ("swarm", Some("settings")) if method == Method::POST => (first, "update"),
        ("stacks", Some("env")) if method == Method::GET => (first, "env read"),
        (_, Some("terminal")) => (first, "exec"),
        (_, Some("get")) => (first, "save"),
        (_, Some("json") | None) => (first, "read"),
        (_, Some(verb)) => (first, verb),
    };
    let action = [kind.strip_suffix('s').unwrap_or(kind), verb].join(" ");
    let mut parameters = route.parameters.iter().map(String::as_str);
    let value = |segment: &'_ &str| {
        if segment.starts_with('{') {
            parameters.next().map(str::to_owned)
        } else {
            Some((*segment).to_owned())
        }
    };
    let object = segments.iter().filter_map(value).collect::<Vec<_>>().join("/");
    let in_query = object_in_query(route.pattern, uri);
    let separator = if object.is_empty() || in_query.is_empty() { "" } else { " " };
    (action, object + separator + in_query.as_str())
}

/// Returns the images or the container of the routes that have them in their query.
fn object_in_query(pattern: &str, uri: &Uri) -> String {
    let names: &[&str] = match pattern {
        "/images/create" => &["fromImage", "fromCluster", "repo", "tag"],
        "/images/get" => &["names"],
        "/build" => &["t"],
        "/build/cancel" => &["id"],
        "/drover/backups/run" | "/drover/backups/verify" => &["stack"],
        "/drover/backups/remove" => &["volume"],
        "/commit" => &["container"],
        "/drover/nodes/{id}/dockerd/images/import" => &["name"],
        _ => return String::new(),
    };
    let query = Query::from_uri(uri).unwrap_or_default();
    let values = names.iter().flat_map(|name| query.all(name)).filter(|value| !value.is_empty());
    values.map(String::as_str).collect::<Vec<_>>().join(" ")
}

/// Handles a request, and records it if its route demands that, if it is refused, or if it reveals the join token.
pub(crate) async fn record(
    (backend, token_reads): (&Arc<dyn Backend>, &TokenReads),
    (client, access): (&Client, Access),
    route: Option<&MatchedRoute<'_>>,
    request: Request,
    handle: impl AsyncFnOnce(Request) -> Response,
) -> Response {
    let (method, uri, time) = (request.method().clone(), request.uri().clone(), Time::now());
    let (details, request) =
        audit_details::of_request(route.map_or("", |route| route.pattern), request).await;
    let subscribe = || backend.control().map(|control| control.proposer().views());
    let new_record = || {
        let ((action, object), (mut user, mut source)) = (describe(&method, route, &uri), client.describe());
        // Such a client may run as any user, and must not displace the records of that one.
        if access == Access::ReadOnly {
            (user, source) = (READ_ONLY_USER.to_owned(), format!("{source} of {user}"));
        }
        let views = if object.is_empty() { None } else { subscribe() };
        let name = views.and_then(|views| find_name(&views.borrow(), &action, &object)).unwrap_or_default();
        let details = details.clone().unwrap_or_default();
        AuditRecord { time, user, source, action, object, name, details, ..AuditRecord::default() }
    };
    let started = route.filter(|route| route.permission.is_recorded()).map(|_| new_record());
    let id = started.as_ref().map(|record| backend.record_start(record));
    let mut response = match request {
        Ok(request) => handle(request).await,
        Err(error) => error.into_response(),
    };
    if let Some(token) = response.extensions().get::<RevealedToken>()
        && token_reads.admit(client.describe().0, token, Instant::now())
    {
        let status = response.status().as_u16();
        backend.record_start(&AuditRecord { status, details: "JoinTokens".to_owned(), ..new_record() });
    }
    let is_refused = matches!(response.status(), StatusCode::UNAUTHORIZED | StatusCode::FORBIDDEN);
    let Some(mut record) = started.or_else(|| is_refused.then(new_record)) else { return response };
    record.status = response.status().as_u16();
    if let Some(Details(details)) = response.extensions_mut().remove() {
        record.details = details;
    }
    let response = add_result(&mut record, response).await;
    if response.status().is_success()
        && let Some(views) = subscribe()
    {
        let view = views.borrow();
        if response.status() == StatusCode::CREATED {
            record.name = find_name(&view, &record.action, &record.object).unwrap_or_default();
        }
        let kind = record.action.split(' ').next().unwrap_or_default();
        record.log_index = CLUSTER_KINDS.contains(&kind).then(|| view.index());
    }
    let has_progress = response.status() == StatusCode::OK
        && route.is_some_and(|route| PROGRESS_ROUTES.contains(&route.pattern));
    match id {
        Some(id) if has_progress || response.extensions().get::<StreamedOutcome>().is_some() => {
            let backend = backend.clone();
            return record_after_progress(response, record, move |record| backend.record_end(id, record));
        }
        Some(id) => backend.record_end(id, &record),
        None => _ = backend.record_start(&record),
    }
    response
}

/// Ends a record with the error in a stream of progress, or with its end. It stays open if the client disconnects first.
fn record_after_progress(
    response: Response,
    mut record: AuditRecord,
    end: impl FnOnce(&AuditRecord) + Send + 'static,
) -> Response {
    let (parts, body) = response.into_parts();
    let mut end = Some(end);
    let chunks = body.into_data_stream().map(Some).chain(stream::iter([None])).filter_map(move |chunk| {
        let error = chunk.as_ref().and_then(|chunk| progress_error(chunk.as_ref().ok()?));
        if let Some(end) = end.take_if(|_| chunk.is_none() || error.is_some()) {
            record.error = error.unwrap_or_default();
            end(&record);
        }
        std::future::ready(chunk)
    });
    Response::from_parts(parts, Body::from_stream(chunks))
}

fn progress_error(lines: &[u8]) -> Option<String> {
    if let Ok(OperationLine::<()>::Error(message)) = serde_json::from_slice(lines) {
        return Some(message);
    }
    let line = lines.split(|byte| *byte == b'\n').find(|line| line.starts_with(b"{\"errorDetail\""))?;
    Some(serde_json::from_slice::<Value>(line).ok()?["error"].as_str()?.to_owned())
}

/// Returns the name of an object of the cluster with this id, which says nothing once the object is removed.
fn find_name(view: &View, action: &str, id: &str) -> Option<String> {
    match action.split(' ').next()? {
        "service" => Some(view.service(id.parse().ok()?)?.spec.name.clone()),
        "secret" | "config" => Some(view.secret(id.parse().ok()?)?.spec.name.clone()),
        "network" => Some(view.network(id.parse().ok()?)?.spec.name.clone()),
        "node" => Some(view.node(id.parse().ok()?)?.name()),
        _ => None,
    }
}

/// The fields of a response that identify a new object.
#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct CreateResponse {
    id: Option<String>,
    #[serde(rename = "ID")]
    uppercase_id: Option<String>,
    name: Option<String>,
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
    } else if record.object.is_empty()
        && let Ok(created) = serde_json::from_slice::<CreateResponse>(&bytes)
    {
        record.object = created.id.or(created.uppercase_id).or(created.name).unwrap_or_default();
    }
    Response::from_parts(parts, Body::from(bytes))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn record_has_the_error_at_the_end_of_a_stream() {
        use engine_json::Progress;
        let output =
            Progress { stream: "{\"errorDetail\":{},\"error\":\"output\"}\n".into(), ..Progress::default() };

        for (last, expected) in [(Progress::error("exit code 1"), "exit code 1"), (Progress::default(), "")] {
            let (sender, ended) = std::sync::mpsc::channel();
            let response = crate::respond::progress(stream::iter([output.clone(), last]));
            let end = move |record: &AuditRecord| sender.send(record.error.clone()).unwrap();

            let body = record_after_progress(response, AuditRecord::default(), end).into_body();

            assert!(ended.try_recv().is_err());
            assert_eq!(body.collect().await.unwrap().to_bytes().split(|byte| *byte == b'\n').count(), 3);
            assert_eq!(ended.try_recv().unwrap(), expected);
        }
    }

    #[tokio::test]
    async fn new_object_is_recorded_by_its_id_or_else_its_name() {
        for body in [r#"{"Name":"b","Id":"a"}"#, r#"{"ID":"a","Warnings":[]}"#, r#"{"Name":"a"}"#] {
            let mut record = AuditRecord::default();
            let response = crate::respond::typed(StatusCode::CREATED, "application/json", Body::from(body));

            let response = add_result(&mut record, response).await;

            assert_eq!(record.object, "a");
            assert_eq!(response.into_body().collect().await.unwrap().to_bytes(), body);
        }
    }

    /// Returns the record of a request that succeeds, if it gets one.
    fn recorded(request: &str) -> String {
        let (method, uri) = request.split_once(' ').unwrap();
        let (method, uri): (Method, Uri) = (method.parse().unwrap(), uri.parse().unwrap());
        let table = crate::routes::table();
        let route = table.find(&method, uri.path()).unwrap();
        let (action, object) = describe(&method, Some(&route), &uri);
        if route.permission.is_recorded() { format!("{action}: {object}") } else { String::new() }
    }

    #[test]
    fn changes_and_exports_are_described_by_their_routes_whatever_the_names_are() {
        for (request, expected) in [
            ("POST /containers/create", "container create: "),
            ("POST /containers/web.1/exec", "container exec: web.1"),
            ("POST /services/create/update", "service update: create"),
            ("POST /drover/services/web/rebalance", "service rebalance: web"),
            ("POST /drover/stacks/shop/releases", "stack deploy: shop"),
            ("POST /drover/stacks/shop/env", "stack env: shop"),
            ("GET /drover/stacks/shop/env", "stack env read: shop"),
            ("POST /drover/services/dump/run", "service run: dump"),
            ("POST /drover/services/web/exec", "service exec: web"),
            ("DELETE /services/auth", "service remove: auth"),
            ("DELETE /secrets/session", "secret remove: session"),
            ("DELETE /images/a/wait", "image remove: a/wait"),
            ("POST /images/localhost:5000/shop/push", "image push: localhost:5000/shop"),
            ("POST /images/create?fromImage=shop&tag=2", "image create: shop 2"),
            ("GET /images/shop/get", "image save: shop"),
            ("PUT /drover/stacks/shop/archives/a", "stack upload: shop/archives/a"),
            ("POST /drover/backups/run?stack=shop", "backup run: shop"),
            ("POST /drover/backups/target", "backup target set: "),
            ("DELETE /drover/backups/target", "backup target remove: "),
            ("POST /swarm/init", "swarm init: "),
            ("GET /swarm/unlockkey", "swarm unlockkey: "),
            ("POST /build?t=shop", "image build: shop"),
            ("POST /commit?container=web", "container commit: web"),
            ("POST /drover/volumes/data/import", "volume import: data"),
            ("GET /drover/volumes/data/export", "volume export: data"),
            ("POST /drover/nodes/a/dockerd/images/import?name=b", "node import: a/dockerd/images b"),
            ("POST /drover/nodes/a/binaries/b/stage", "node stage: a/binaries/b"),
            ("GET /containers/web/attach/ws", "container attach: web"),
            ("GET /containers/web/export", "container export: web"),
            ("PUT /containers/web/archive", "container copy: web"),
            ("GET /containers/web/archive", "container copy out: web"),
            ("POST /containers/web/wait", ""),
            ("POST /exec/abc/start", ""),
            ("POST /auth", ""),
            ("GET /services/web", ""),
        ] {
            assert_eq!(recorded(request), expected, "{request}");
        }
    }
}
