//! The HTTP server: listeners, the API version in the path, and the headers of every response.

mod cross_origin;
mod disconnect;

use std::net::SocketAddr;
use std::sync::{Arc, LazyLock, OnceLock};

use axum::Router;
use axum::body::{Body, HttpBody};
use axum::extract::Request;
use axum::response::{IntoResponse, Response};
use engine_json::ApiVersion;
use futures_util::StreamExt;
use futures_util::stream::BoxStream;
use http::{HeaderValue, Method, StatusCode, Uri, header};
use hyper::server::conn::http1;
use hyper_util::rt::TokioIo;
use model::{User, UserRole};
use store::View;
use tokio::net::{TcpListener, UnixListener};
use tokio::sync::watch;
use tokio::task::JoinSet;
use tower::ServiceExt;

use crate::access::Access;
use crate::audit::{ApiUser, Client};
use crate::backend::{Backend, Connection};
use crate::deploy_scope::DeployScope;
use crate::error::{ApiError, Status};
use crate::forward::{Forwarder, NodeClient, set_path};
use crate::hijack::UpgradeTask;
use crate::request::{App, Version, read_json_body};
use crate::routes::{ClientRole, RouteRoles};
use crate::shared_body::SharedBody;
use crate::{audit, read_only, respond, routes};
use cross_origin::Transport;
use disconnect::DisconnectWatch;

/// The backoff after a failed `accept`, as when no file descriptor is left.
const ACCEPT_BACKOFF: std::time::Duration = std::time::Duration::from_millis(50);

static API_VERSION: LazyLock<HeaderValue> = LazyLock::new(|| header_value(&ApiVersion::CURRENT.to_string()));
const SERVER: &str = concat!("Drover/", env!("CARGO_PKG_VERSION"), " (linux)");

/// Where the API is served.
pub enum Listener {
    /// A Unix socket; whoever can open it has root privileges.
    Unix(UnixListener),
    Tcp(TcpListener),
    /// Connections over TLS, with the addresses of their clients.
    Tls(BoxStream<'static, (Connection, SocketAddr)>),
    /// Connections of users who have authenticated.
    Users(BoxStream<'static, (Connection, ApiUser)>),
    /// Connections of managers, which forward requests of their clients.
    Managers(BoxStream<'static, Connection>),
}

/// The parts of the API that connections share.
struct Api {
    access: Access,
    transport: Transport,
    backend: Arc<dyn Backend>,
    router: Router,
    roles: RouteRoles,
    /// Absent for requests that were forwarded already.
    forwarder: Option<Forwarder>,
}

/// Serves the Engine API on one listener until `stop` is true, and then closes its connections.
pub async fn serve(
    mut listener: Listener,
    access: Access,
    backend: Arc<dyn Backend>,
    mut stop: watch::Receiver<bool>,
) {
    let nodes = NodeClient::new(backend.clone());
    let app = App { engine: backend.clone().container_engine(), backend: backend.clone(), nodes };
    let (router, roles) = routes::router(app);
    let forwarder = (!matches!(access, Access::Forwarded | Access::Metrics))
        .then(|| Forwarder::new(backend.clone(), router.clone(), access));
    let transport = match listener {
        Listener::Unix(_) | Listener::Managers(_) => Transport::Private,
        Listener::Tcp(_) => Transport::Tcp,
        Listener::Tls(_) | Listener::Users(_) => Transport::Tls,
    };
    let api = Arc::new(Api { access, transport, backend, router, roles, forwarder });
    let mut connections = JoinSet::new();
    loop {
        let accepted = tokio::select! {
            accepted = accept(&mut listener) => accepted,
            Some(_ended) = connections.join_next() => continue,
            _ = stop.wait_for(|stop| *stop) => break,
        };
        match accepted {
            Ok(accepted) => {
                connections.spawn(serve_connection(accepted, api.clone()));
            }
            Err(error) => {
                tracing::warn!(%error, "cannot accept a connection to the API");
                tokio::time::sleep(ACCEPT_BACKOFF).await;
            }
        }
    }
    connections.shutdown().await;
}

impl Api {
    async fn route(&self, mut request: Request, client: &Client) -> Response {
        if let Err(error) = cross_origin::check(&request, self.transport) {
            return error.into_response();
        }
        let role = match self.access {
            Access::Full | Access::Cluster | Access::Forwarded => UserRole::Admin,
            // That of a user is set below.
            Access::ReadOnly | Access::Metrics | Access::User => UserRole::View,
        };
        request.extensions_mut().insert(ClientRole(role));
        match self.access {
            Access::Full | Access::Cluster => {
                let handle = async |request| self.forward_or_route(request).await;
                audit::record(&*self.backend, client, request, handle).await
            }
            // The manager has recorded it.
            Access::Forwarded => self.forward_or_route(request).await,
            Access::Metrics if *request.method() == Method::GET && request.uri().path() == "/metrics" => {
                self.forward_or_route(request).await
            }
            Access::Metrics => {
                ApiError::new(Status::NotFound, "this port has GET /metrics alone").into_response()
            }
            Access::ReadOnly => {
                let path = request.uri().path().to_owned();
                let role = self.roles.required(request.method(), &path);
                match read_only::check(request.method(), &path, role) {
                    Ok(()) => {
                        let response = self.forward_or_route(request).await;
                        read_only::mask_response(&path, response, |_| false).await
                    }
                    Err(error) => error.into_response(),
                }
            }
            // Boxed, so that the future of every other request is small.
            Access::User => match Box::pin(self.route_for_user(request, client)).await {
                Ok(response) => response,
                Err(error) => error.into_response(),
            },
        }
    }

    /// Handles a request if the role of the user allows it.
    async fn route_for_user(&self, mut request: Request, client: &Client) -> Result<Response, ApiError> {
        let view = self.backend.membership().control.map(|control| control.view());
        let user = view.as_ref().zip(client.user()).and_then(|(view, user)| find_user(view, user));
        let (Some(view), Some(user)) = (&view, user) else {
            return Err(ApiError::new(Status::Unauthorized, "this manager does not know the user"));
        };
        request.extensions_mut().insert(ClientRole(user.role));
        let (method, path) = (request.method().clone(), request.uri().path().to_owned());
        let required = self.roles.required(&method, &path);
        if required > user.role {
            let (own, required) = (user.role.as_str(), required.as_str());
            let message =
                format!("{method} {path} needs the role {required}, and the user has the role {own}");
            return Err(ApiError::new(Status::Forbidden, message));
        }
        let scope = DeployScope { view, user: &user };
        let is_limited = user.role == UserRole::Deploy;
        let request = if is_limited && required == UserRole::Deploy {
            check_scope(&scope, request).await?
        } else {
            request
        };
        let handle = async |request| self.forward_or_route(request).await;
        let response = audit::record(&*self.backend, client, request, handle).await;
        Ok(match user.role {
            UserRole::Admin => response,
            UserRole::Deploy => {
                let (view, has_labels) = (view.clone(), is_about_objects(&path));
                let is_visible =
                    move |labels: &_| has_labels && DeployScope { view: &view, user: &user }.includes(labels);
                read_only::mask_response(&path, response, is_visible).await
            }
            UserRole::View => read_only::mask_response(&path, response, |_| false).await,
        })
    }

    async fn forward_or_route(&self, request: Request) -> Response {
        let request = match &self.forwarder {
            Some(forwarder) => match forwarder.forward(request).await {
                Ok(response) => return response,
                Err(request) => request,
            },
            None => request,
        };
        self.router.clone().oneshot(request).await.unwrap_or_else(|never| match never {})
    }
}

/// Returns a user who exists and has the certificate of the connection.
fn find_user(view: &View, client: &ApiUser) -> Option<User> {
    let user = view.cluster()?.users.get(&client.name)?;
    (user.certificate_digest == client.certificate_digest).then(|| user.clone())
}

/// Returns `true` if the responses for a path have labels, by which they belong to a stack.
fn is_about_objects(path: &str) -> bool {
    let kind = path.split('/').nth(1).unwrap_or_default();
    ["configs", "containers", "networks", "services", "tasks"].contains(&kind)
}

/// Checks a request of a user with the role `deploy`, and returns it with the complete id of its object.
async fn check_scope(scope: &DeployScope<'_>, request: Request) -> Result<Request, ApiError> {
    let (parts, body) = request.into_parts();
    let (method, path) = (&parts.method, parts.uri.path());
    let (path, body) = if DeployScope::depends_on_body(method, path) {
        let body = read_json_body(body).await?;
        (scope.check(path, &body)?, Body::from(body))
    } else {
        (scope.check(path, b"")?, body)
    };
    let mut request = Request::from_parts(parts, body);
    set_path(&mut request, &path)?;
    Ok(request)
}

/// Waits until the user of a connection is removed. One who has been removed before gets a response with the reason.
async fn wait_until_revoked(client: &Client, backend: &dyn Backend) {
    if let (Some(user), Some(control)) = (client.user(), backend.membership().control) {
        let mut views = control.proposer().views();
        let is_known = find_user(&views.borrow(), user).is_some();
        if is_known && views.wait_for(|view| find_user(view, user).is_none()).await.is_ok() {
            return;
        }
    }
    std::future::pending().await
}

/// A new connection.
struct Accepted {
    stream: Connection,
    client: Client,
    /// Without it, the end of the client's input counts as a disconnect.
    disconnect: Option<DisconnectWatch>,
}

async fn accept(listener: &mut Listener) -> std::io::Result<Accepted> {
    match listener {
        Listener::Unix(listener) => {
            let (stream, _) = listener.accept().await?;
            let client = stream
                .peer_cred()
                .map_or(Client::Unknown, |credentials| Client::Process(credentials, OnceLock::new()));
            Ok(Accepted { disconnect: DisconnectWatch::new(&stream), stream: Box::new(stream), client })
        }
        Listener::Tcp(listener) => {
            let (stream, address) = listener.accept().await?;
            stream.set_nodelay(true)?;
            let disconnect = DisconnectWatch::new(&stream);
            Ok(Accepted { stream: Box::new(stream), client: Client::Remote(address), disconnect })
        }
        Listener::Tls(connections) => match connections.next().await {
            Some((stream, address)) => {
                Ok(Accepted { stream, client: Client::Remote(address), disconnect: None })
            }
            None => std::future::pending().await,
        },
        Listener::Users(connections) => match connections.next().await {
            Some((stream, user)) => Ok(Accepted { stream, client: Client::User(user), disconnect: None }),
            None => std::future::pending().await,
        },
        Listener::Managers(connections) => match connections.next().await {
            Some(stream) => Ok(Accepted { stream, client: Client::Unknown, disconnect: None }),
            // The node has stopped for good.
            None => std::future::pending().await,
        },
    }
}

async fn serve_connection(accepted: Accepted, api: Arc<Api>) {
    let (revoked_client, backend) = (accepted.client.clone(), api.backend.clone());
    tokio::select! {
        () = serve_requests(accepted, api) => {}
        () = wait_until_revoked(&revoked_client, &*backend) => {}
    }
}

async fn serve_requests(Accepted { stream, client, disconnect }: Accepted, api: Arc<Api>) {
    let client = Arc::new(client);
    let upgrade_task = UpgradeTask::default();
    let handler_upgrade_task = upgrade_task.clone();
    let service = hyper::service::service_fn(move |mut request: http::Request<hyper::body::Incoming>| {
        let (api, client) = (api.clone(), client.clone());
        request.extensions_mut().insert(handler_upgrade_task.clone());
        async move {
            let (parts, body) = request.into_parts();
            let body = SharedBody::new(body);
            if parts.headers.contains_key(header::EXPECT) {
                body.wait_for_data().await;
            }
            let request = Request::from_parts(parts, Body::new(body.clone()));
            let response = handle_request(request, &client, &api).await;
            if needs_drain(&body, &response) {
                body.drain().await;
            }
            Ok::<_, std::convert::Infallible>(response)
        }
    });
    // Names of headers are in title case, as from Docker, for clients that compare them as they are.
    let mut server = http1::Builder::new();
    server.title_case_headers(true).half_close(disconnect.is_some());
    let disconnected = async move {
        match disconnect {
            Some(disconnect) => disconnect.wait().await,
            None => std::future::pending().await,
        }
    };
    tokio::select! {
        biased;
        served = server.serve_connection(TokioIo::new(stream), service).with_upgrades() => {
            if let Err(error) = served {
                tracing::debug!(%error, "a connection to the Engine API was aborted");
            }
        }
        () = disconnected => return,
    }
    upgrade_task.run().await;
}

/// Returns `true` if the rest of a request has to be read before the response, after which the connection would be closed
/// under a client that is still writing.
fn needs_drain(body: &SharedBody, response: &Response) -> bool {
    let status = response.status();
    if status.is_client_error() || status.is_server_error() {
        return true;
    }
    // Clients of `attach` may keep a chunked body open for as long as the response lasts.
    let is_finite = body.size_hint().exact().is_some() || response.body().size_hint().exact().is_some();
    body.is_unused() && is_finite && status != StatusCode::SWITCHING_PROTOCOLS
}

async fn handle_request(mut request: Request, client: &Client, api: &Api) -> Response {
    let version_result = strip_version(&mut request);
    let is_ping = request.uri().path() == "/_ping";
    let mut response = match version_result {
        _ if request.method() == Method::OPTIONS => respond::empty(),
        Err(error) => error.into_response(),
        // The router would treat HEAD like GET, and start endless streams that nobody reads.
        Ok(()) if request.method() == Method::HEAD && !routes::has_head(request.uri().path()) => {
            routes::no_route_error(&request).into_response()
        }
        Ok(()) => api.route(request, client).await,
    };
    let headers = response.headers_mut();
    headers.insert("api-version", API_VERSION.clone());
    headers.insert("docker-experimental", HeaderValue::from_static("false"));
    headers.insert("ostype", HeaderValue::from_static("linux"));
    headers.insert("server", HeaderValue::from_static(SERVER));
    if is_ping {
        headers.insert("swarm", header_value(&routes::swarm_header(&api.backend.membership())));
    }
    response
}

fn header_value(value: &str) -> HeaderValue {
    HeaderValue::from_str(value).unwrap_or(HeaderValue::from_static(""))
}

/// Removes a prefix such as `/v1.50` from the path, so that every route exists with and without it.
fn strip_version(request: &mut Request) -> Result<(), ApiError> {
    let path = request.uri().path();
    let Some((version, rest)) = split_version(path) else { return Ok(()) };
    let version = version.parse::<ApiVersion>().and_then(ApiVersion::served);
    let version = version.map_err(|error| ApiError::bad_request(error.to_string()))?;
    let query = request.uri().query().map(|query| format!("?{query}")).unwrap_or_default();
    let uri: Uri = format!("/{rest}{query}").parse().map_err(|_| ApiError::bad_request("invalid path"))?;
    *request.uri_mut() = uri;
    request.extensions_mut().insert(Version(version));
    Ok(())
}

/// Splits `/v1.50/rest` into the version and the rest.
fn split_version(path: &str) -> Option<(&str, &str)> {
    let (version, rest) = path.strip_prefix("/v")?.split_once('/')?;
    version.starts_with(|c: char| c.is_ascii_digit()).then_some((version, rest))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn versions_come_off_the_path() {
        assert_eq!(split_version("/v1.50/services/a"), Some(("1.50", "services/a")));
        assert_eq!(split_version("/volumes"), None);
        assert_eq!(split_version("/version"), None);
        assert_eq!(split_version("/v1.50"), None);
        assert_eq!(split_version("/services/v1.50/x"), None);
    }
}
