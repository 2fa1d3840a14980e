//! The HTTP server: listeners, the API version in the path, and the headers of every response.

mod authorize;
mod cross_origin;
mod disconnect;
mod event_format;
mod long_query;
pub(crate) mod restricted_reads;
mod revocation;
mod task_inspect;
mod volume_status;
mod websocket_stream;

use std::net::SocketAddr;
use std::sync::{Arc, LazyLock, OnceLock};

use axum::Router;
use axum::body::{Body, HttpBody};
use axum::extract::Request;
use axum::response::{IntoResponse, Response};
use engine_json::ApiVersion;
use futures_util::StreamExt;
use futures_util::stream::BoxStream;
use http::{HeaderName, HeaderValue, Method, StatusCode, Uri, header};
use hyper::server::conn::http1;
use hyper_util::rt::TokioIo;
use model::UserRole;
use tokio::net::{TcpListener, UnixListener};
use tokio::sync::watch;
use tokio::task::JoinSet;

use crate::ApiError;
use crate::access::Access;
use crate::audit::{ApiUser, Client};
use crate::audit_details::TokenReads;
use crate::backend::{Backend, Connection};
use crate::docker_command::DockerCommand;
use crate::forward::{Forwarder, node_client};
use crate::hijack::UpgradeTask;
use crate::request::{App, Version};
use crate::routes::{ClientRole, MatchedRoute, RouteTable};
use crate::shared_body::SharedBody;
use crate::stack_deploy::{StackDeploy, Step};
use crate::{audit, masking, respond, routes};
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
    routes: RouteTable,
    token_reads: TokenReads,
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
    let nodes = node_client(backend.clone());
    let app = App {
        engine: backend.clone().container_engine(),
        backend: backend.clone(),
        nodes,
        deleted_tasks: Arc::default(),
        access,
        principal: None,
        is_stopping: stop.clone(),
        stack_deploy: StackDeploy::default(),
        docker_command: DockerCommand::default(),
    };
    let (router, routes) = routes::router(app);
    let forwarder = (!matches!(access, Access::Forwarded | Access::Metrics))
        .then(|| Forwarder::new(backend.clone(), router.clone(), access));
    let transport = match listener {
        Listener::Unix(_) | Listener::Managers(_) => Transport::Private,
        Listener::Tcp(_) => Transport::Tcp,
        Listener::Tls(_) | Listener::Users(_) => Transport::Tls,
    };
    let api = Arc::new(Api {
        access,
        transport,
        backend,
        router,
        routes,
        token_reads: TokenReads::default(),
        forwarder,
    });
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
        if let Some(path) = self.routes.escape_name(request.method(), request.uri().path())
            && let Err(error) = set_path(&mut request, &path)
        {
            return error.into_response();
        }
        let route = self.routes.find(request.method(), request.uri().path());
        let handle = async |request| self.handle(request, route.as_ref(), client).await.into_response();
        match self.access {
            Access::Full | Access::Cluster | Access::ReadOnly | Access::User => {
                audit::record(
                    (&self.backend, &self.token_reads),
                    (client, self.access),
                    route.as_ref(),
                    request,
                    handle,
                )
                .await
            }
            // The manager has recorded a forwarded request.
            Access::Forwarded | Access::Metrics => handle(request).await,
        }
    }

    async fn handle(
        &self,
        request: Request,
        route: Option<&MatchedRoute<'_>>,
        client: &Client,
    ) -> Result<Response, ApiError> {
        cross_origin::check(&request, self.transport)?;
        if !websocket_stream::is_requested(&request) {
            if let Some(task) = self.inspected_task(&request) {
                return Box::pin(self.inspect_task(task, request, route, client)).await;
            }
            // A manager decodes the volumes of other nodes itself.
            let is_renamed = self.access != Access::Forwarded && volume_status::needs_renaming(&request);
            let response = self.handle_with_access(request, route, client).await?;
            return if is_renamed { volume_status::rename(response).await } else { Ok(response) };
        }
        let (websocket, request) = websocket_stream::split(request).await?;
        let response = Box::pin(self.handle_with_access(request, route, client)).await?;
        Ok(websocket_stream::respond(websocket, response))
    }

    async fn handle_with_access(
        &self,
        mut request: Request,
        route: Option<&MatchedRoute<'_>>,
        client: &Client,
    ) -> Result<Response, ApiError> {
        match self.access {
            Access::Full | Access::Cluster | Access::Forwarded => {
                request.extensions_mut().insert(ClientRole(UserRole::Admin));
                Ok(self.forward_or_route(request).await)
            }
            Access::Metrics if *request.method() == Method::GET && request.uri().path() == "/metrics" => {
                Ok(self.forward_or_route(request).await)
            }
            Access::Metrics => Err(ApiError::not_found("this port has GET /metrics alone")),
            Access::ReadOnly => {
                authorize::check_read_only(&request, route)?;
                request.extensions_mut().insert(ClientRole(UserRole::View));
                masking::mask_response(route, self.forward_or_route(request).await, None).await
            }
            // Boxed, so that the future of every other request is small.
            Access::User => Box::pin(self.handle_for_user(request, route, client)).await,
        }
    }

    async fn handle_for_user(
        &self,
        request: Request,
        route: Option<&MatchedRoute<'_>>,
        client: &Client,
    ) -> Result<Response, ApiError> {
        let principal = client.principal().ok_or(authorization::Denied::UnknownUser)?;
        let (view, user) = tokio::select! {
            verified = self.authenticate(principal, route) => verified?,
            Some(response) = self.explain_lost_quorum(principal, route) => return Ok(response),
        };
        let mut request = self.authorize(&view, &user, route, request).await?;
        request.extensions_mut().insert(ClientRole(user.role));
        request.extensions_mut().insert(principal.clone());
        let response = self.forward_or_route(request).await;
        match user.role {
            UserRole::Admin => Ok(response),
            UserRole::Deploy => masking::mask_response(route, response, Some((user, view))).await,
            UserRole::View => masking::mask_response(route, response, None).await,
        }
    }

    async fn forward_or_route(&self, request: Request) -> Response {
        let request = match &self.forwarder {
            Some(forwarder) => match forwarder.forward(request).await {
                Ok(response) => return response,
                Err(request) => request,
            },
            None => request,
        };
        routes::dispatch(&self.router, request).await
    }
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
    let principal = accepted.client.principal().cloned();
    let Some((principal, control)) = principal.and_then(|it| Some((it, api.backend.control()?))) else {
        return serve_requests(accepted, api).await;
    };
    tokio::select! {
        () = serve_requests(accepted, api) => {}
        () = revocation::wait_until_revoked(&principal, control.proposer()) => {}
    }
}

async fn serve_requests(Accepted { stream, client, disconnect }: Accepted, api: Arc<Api>) {
    let client = Arc::new(client);
    let (stream, boundary) = long_query::QueryFilter::new(stream);
    let upgrade_task = UpgradeTask::default();
    let handler_upgrade_task = upgrade_task.clone();
    let (stack_deploy, backend) = (StackDeploy::default(), api.backend.clone());
    let handler_stack_deploy = stack_deploy.clone();
    let docker_command = DockerCommand::default();
    let service = hyper::service::service_fn(move |mut request: http::Request<hyper::body::Incoming>| {
        let (api, client, boundary) = (api.clone(), client.clone(), boundary.clone());
        request.extensions_mut().insert(handler_upgrade_task.clone());
        request.extensions_mut().insert(client.clone());
        request.extensions_mut().insert(handler_stack_deploy.clone());
        let command = docker_command.of_request(&request);
        request.extensions_mut().insert(command);
        async move {
            let (parts, body) = request.into_parts();
            let body = SharedBody::new(body);
            if parts.headers.contains_key(header::EXPECT) {
                body.wait_for_data().await;
            }
            let request = Request::from_parts(parts, Body::new(body.clone()));
            let response = handle_request(request, &client, &api).await;
            if body.is_end_stream() && response.status() != StatusCode::SWITCHING_PROTOCOLS {
                boundary.mark();
            }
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
        () = disconnected => return stack_deploy.end(&*backend).await,
    }
    stack_deploy.end(&*backend).await;
    upgrade_task.run().await;
}

/// Returns `true` if the rest of a request has to be read before the response, after which the connection would be closed
/// under a client that is still writing.
fn needs_drain(body: &SharedBody, response: &Response) -> bool {
    if body.is_end_stream() {
        return false;
    }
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
        Ok(()) => {
            let media_type = event_format::negotiate(&request);
            let step = Step::of(&request).zip(request.extensions().get::<StackDeploy>().cloned());
            if let Some((step, stack_deploy)) = &step {
                stack_deploy.begin(step);
            }
            let response = api.route(request, client).await;
            let status = response.status();
            if let Some((step, stack_deploy)) = step {
                stack_deploy.advance(step, status, &*api.backend).await;
            }
            event_format::convert(response, media_type)
        }
    };
    let headers = response.headers_mut();
    headers.insert(const { HeaderName::from_static("api-version") }, API_VERSION.clone());
    headers
        .insert(const { HeaderName::from_static("docker-experimental") }, HeaderValue::from_static("false"));
    headers.insert(const { HeaderName::from_static("ostype") }, HeaderValue::from_static("linux"));
    headers.insert(header::SERVER, HeaderValue::from_static(SERVER));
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
    let path = ["/", rest].concat();
    request.extensions_mut().insert(Version(version));
    set_path(request, &path)
}

fn set_path(request: &mut Request, path: &str) -> Result<(), ApiError> {
    let query = request.uri().query().map(|query| format!("?{query}")).unwrap_or_default();
    let uri = Uri::try_from([path, &query].concat()).map_err(|_| ApiError::bad_request("invalid path"))?;
    *request.uri_mut() = uri;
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
    fn version_prefix_is_stripped_from_the_path() {
        assert_eq!(split_version("/v1.50/services/a"), Some(("1.50", "services/a")));
        assert_eq!(split_version("/volumes"), None);
        assert_eq!(split_version("/version"), None);
        assert_eq!(split_version("/v1.50"), None);
        assert_eq!(split_version("/services/v1.50/x"), None);
    }
}
