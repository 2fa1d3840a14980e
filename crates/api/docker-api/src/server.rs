//! The HTTP server: listeners, the API version in the path, and the headers of every response.

use std::net::SocketAddr;
use std::sync::Arc;

use axum::Router;
use axum::body::Body;
use axum::extract::Request;
use axum::response::{IntoResponse, Response};
use engine_json::ApiVersion;
use futures_util::StreamExt;
use futures_util::stream::BoxStream;
use http::{HeaderValue, Method, Uri, header};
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

/// The backoff after a failed `accept`, as when no file descriptor is left.
const ACCEPT_BACKOFF: std::time::Duration = std::time::Duration::from_millis(50);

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
#[derive(Clone)]
struct Api {
    access: Access,
    backend: Arc<dyn Backend>,
    router: Router,
    roles: Arc<RouteRoles>,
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
    let api = Api { access, backend, router, roles: Arc::new(roles), forwarder };
    let mut connections = JoinSet::new();
    loop {
        let accepted = tokio::select! {
            accepted = accept(&mut listener) => accepted,
            Some(_ended) = connections.join_next() => continue,
            _ = stop.wait_for(|stop| *stop) => break,
        };
        match accepted {
            Ok((stream, client)) => {
                connections.spawn(serve_connection(stream, client, api.clone()));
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
        if let Err(error) = refuse_other_sites(&request) {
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
            Access::User => match self.route_for_user(request, client).await {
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

/// Refuses requests that a page of another site causes in a web browser, which adds the user's certificate by itself.
/// Links to this server are allowed.
fn refuse_other_sites(request: &Request) -> Result<(), ApiError> {
    let header = |name: &str| request.headers().get(name).map_or(&b""[..], HeaderValue::as_bytes);
    let is_other_site = matches!(header("sec-fetch-site"), b"cross-site" | b"same-site");
    let is_link = *request.method() == Method::GET && header("sec-fetch-mode") == b"navigate";
    if is_other_site && !is_link {
        return Err(ApiError::new(Status::Forbidden, "pages of other sites have no access"));
    }
    Ok(())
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

async fn accept(listener: &mut Listener) -> std::io::Result<(Connection, Client)> {
    match listener {
        Listener::Unix(listener) => {
            let (stream, _) = listener.accept().await?;
            let client = stream.peer_cred().map_or(Client::Unknown, Client::Process);
            Ok((Box::new(stream), client))
        }
        Listener::Tcp(listener) => {
            let (stream, address) = listener.accept().await?;
            stream.set_nodelay(true)?;
            Ok((Box::new(stream), Client::Remote(address)))
        }
        Listener::Tls(connections) => match connections.next().await {
            Some((connection, address)) => Ok((connection, Client::Remote(address))),
            None => std::future::pending().await,
        },
        Listener::Users(connections) => match connections.next().await {
            Some((connection, user)) => Ok((connection, Client::User(user))),
            None => std::future::pending().await,
        },
        Listener::Managers(connections) => match connections.next().await {
            Some(connection) => Ok((connection, Client::Unknown)),
            // The node has stopped for good.
            None => std::future::pending().await,
        },
    }
}

async fn serve_connection(stream: Connection, client: Client, api: Api) {
    let (revoked_client, backend) = (client.clone(), api.backend.clone());
    tokio::select! {
        () = serve_requests(stream, client, api) => {}
        () = wait_until_revoked(&revoked_client, &*backend) => {}
    }
}

async fn serve_requests(stream: Connection, client: Client, api: Api) {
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
            let response = handle_request(request, &client, api).await;
            if response.status().is_client_error() || response.status().is_server_error() {
                body.drain().await;
            }
            Ok::<_, std::convert::Infallible>(response)
        }
    });
    // Names of headers are in title case, as from Docker, for clients that compare them as they are.
    let mut server = http1::Builder::new();
    server.title_case_headers(true);
    if let Err(error) = server.serve_connection(TokioIo::new(stream), service).with_upgrades().await {
        tracing::debug!(%error, "a connection to the Engine API was aborted");
    }
    upgrade_task.run().await;
}

async fn handle_request(mut request: Request, client: &Client, api: Api) -> Response {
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
    headers.insert("api-version", header_value(&ApiVersion::CURRENT.to_string()));
    headers.insert("docker-experimental", HeaderValue::from_static("false"));
    headers.insert("ostype", HeaderValue::from_static("linux"));
    headers.insert("server", header_value(&format!("Drover/{} (linux)", env!("CARGO_PKG_VERSION"))));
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
    fn pages_of_other_sites_are_refused() {
        for (method, site, mode, expected) in [
            (Method::GET, "", "", true),
            (Method::POST, "same-origin", "cors", true),
            (Method::GET, "none", "navigate", true),
            (Method::GET, "cross-site", "navigate", true),
            (Method::POST, "cross-site", "navigate", false),
            (Method::POST, "cross-site", "no-cors", false),
            (Method::GET, "same-site", "websocket", false),
        ] {
            let request = Request::builder().method(method.clone()).uri("/");
            let request = request.header("Sec-Fetch-Site", site).header("Sec-Fetch-Mode", mode);

            let result = refuse_other_sites(&request.body(Body::empty()).unwrap());

            assert_eq!(result.is_ok(), expected, "{method} {site} {mode}");
        }
    }

    #[test]
    fn versions_come_off_the_path() {
        assert_eq!(split_version("/v1.50/services/a"), Some(("1.50", "services/a")));
        assert_eq!(split_version("/volumes"), None);
        assert_eq!(split_version("/version"), None);
        assert_eq!(split_version("/v1.50"), None);
        assert_eq!(split_version("/services/v1.50/x"), None);
    }
}
