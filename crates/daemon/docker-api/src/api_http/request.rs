//! Extractors of requests: path, query parameters, bodies and credentials.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::str::FromStr;
use std::sync::Arc;

use crate::backend::{ApiError, Backend, ByteStream, ContainerEngine, LocalState, Status};
use authorization::{Operation, Principal};
use axum::body::{Body, BodyDataStream};
use axum::extract::{FromRequest, FromRequestParts, Path, Request};
use axum::response::Response;
use bytes::Bytes;
use control::Control;
use engine_json::ignored_fields::RequestBody;
use engine_json::{ApiVersion, Filters, RegistryAuth, Time};
use futures_util::{StreamExt, stream};
use http::request::Parts;
use http::{HeaderMap, Uri, header};
use http_body_util::{BodyExt, Limited};
use node_client::NodeClient;
use tokio::runtime::Handle;

use crate::api_http::access::Access;
use crate::api_http::ignored_input::IgnoredInput;
use crate::api_http::shared_body;

/// Limit of a JSON body. A service's spec may have 1 MiB; twice that leaves room for white space.
const JSON_BYTES_MAX: usize = 2 << 20;
/// The specs of a deployment may have 4 MiB, and JSON adds the names of their fields.
const STACK_JSON_BYTES_MAX: usize = 16 << 20;

/// The state of all routes. Handlers extract it from the request, which adds its user.
#[derive(Clone)]
pub struct App {
    /// The container engine of this host.
    pub engine: Arc<dyn ContainerEngine>,
    pub backend: Arc<dyn Backend>,
    /// The Engine APIs of other nodes.
    pub nodes: NodeClient,
    pub deleted_tasks: Arc<crate::routes::DeletedTasks>,
    /// The access of the listener.
    pub access: Access,
    /// Absent for a client with full access.
    pub principal: Option<Principal>,
    /// Becomes `true` when the daemon closes all connections.
    pub(crate) is_stopping: tokio::sync::watch::Receiver<bool>,
    /// That of the connection.
    pub(crate) stack_deploy: crate::stack_deploy::StackDeploy,
    pub(crate) docker_command: crate::docker_command::DockerCommand,
}

thread_safe::declare!(App {
    engine,
    backend,
    nodes,
    deleted_tasks,
    access,
    principal,
    is_stopping,
    stack_deploy,
    docker_command
});

/// The result of a route.
pub type RouteResult = Result<Response, ApiError>;

impl FromRequestParts<App> for App {
    type Rejection = std::convert::Infallible;

    async fn from_request_parts(parts: &mut Parts, app: &App) -> Result<Self, Self::Rejection> {
        let stack_deploy = parts.extensions.get().cloned().unwrap_or_default();
        let docker_command = parts.extensions.get().cloned().unwrap_or_default();
        Ok(Self { principal: parts.extensions.get().cloned(), stack_deploy, docker_command, ..app.clone() })
    }
}

impl App {
    /// Refuses an operation on this host in a route that is not only for administrators.
    pub fn require_admin(&self, description: &str) -> Result<(), ApiError> {
        let Some(principal) = &self.principal else { return Ok(()) };
        let view = self.control()?.view();
        Ok(authorization::authorize(&view, principal.find(&view)?, Operation::Administer(description))?)
    }

    /// Returns the operations of the cluster, or an error that says why this host does not have them.
    pub fn control(&self) -> Result<Control, ApiError> {
        if let Some(control) = self.backend.control() {
            return Ok(control.with_principal(self.principal.clone()));
        }
        let membership = self.backend.membership();
        let message = match membership.state {
            LocalState::Inactive => {
                "This node is not a swarm manager. Use \"docker swarm init\" or \"docker swarm join\" to connect this node to swarm and try again."
                    .to_owned()
            }
            LocalState::Pending | LocalState::Active => {
                "This node is not a swarm manager. Worker nodes can't be used to view or modify cluster state. Please run this command on a manager node or promote the current node to a manager."
                    .to_owned()
            }
            LocalState::Locked => {
                "Swarm is encrypted and needs to be unlocked before it can be used. Please use \"docker swarm unlock\" to unlock it."
                    .to_owned()
            }
            LocalState::Error => format!("This node cannot take part in its swarm: {}", membership.error),
        };
        Err(ApiError::new(Status::Unavailable, message))
    }
}

/// The API version in the path.
#[derive(Debug, Clone, Copy)]
pub struct Version(pub ApiVersion);

impl<S: Send + Sync> FromRequestParts<S> for Version {
    type Rejection = std::convert::Infallible;

    async fn from_request_parts(parts: &mut Parts, _: &S) -> Result<Self, Self::Rejection> {
        Ok(parts.extensions.get::<Self>().copied().unwrap_or(Self(ApiVersion::DEFAULT)))
    }
}

/// The name or id of an object in the path.
pub struct Name(pub String);

impl<S: Send + Sync> FromRequestParts<S> for Name {
    type Rejection = ApiError;

    async fn from_request_parts(parts: &mut Parts, state: &S) -> Result<Self, ApiError> {
        let name = Path::<String>::from_request_parts(parts, state).await;
        name.map(|Path(name)| Self(name)).map_err(|error| ApiError::bad_request(error.body_text()))
    }
}

/// The query parameters. Those that a handler does not read are reported as ignored.
#[derive(Debug, Clone, Default)]
pub struct Query {
    values: BTreeMap<String, Vec<String>>,
    ignored: IgnoredInput,
}

impl<S: Send + Sync> FromRequestParts<S> for Query {
    type Rejection = ApiError;

    async fn from_request_parts(parts: &mut Parts, _: &S) -> Result<Self, ApiError> {
        let ignored = parts.extensions.get::<IgnoredInput>().cloned().unwrap_or_default();
        Ok(Self { ignored, ..Self::from_uri(&parts.uri)? })
    }
}

impl Query {
    pub fn from_uri(uri: &Uri) -> Result<Self, ApiError> {
        let pairs = axum::extract::Query::<Vec<(String, String)>>::try_from_uri(uri)
            .map_err(|error| ApiError::bad_request(format!("invalid query: {error}")))?;
        let mut query = Self::default();
        for (name, value) in pairs.0 {
            query.values.entry(name).or_default().push(value);
        }
        Ok(query)
    }

    /// Returns the first value of a parameter, as Go reads it; empty if it is absent.
    pub fn text(&self, name: &str) -> &str {
        self.all(name).first().map_or("", String::as_str)
    }

    /// Returns all values of a parameter.
    pub fn all(&self, name: &str) -> &[String] {
        self.ignored.mark_read(name);
        self.values.get(name).map_or(&[], Vec::as_slice)
    }

    /// Returns the names of all parameters.
    pub fn names(&self) -> impl Iterator<Item = &str> {
        self.values.keys().map(String::as_str)
    }

    /// Returns a parameter as a number; `None` if it is absent.
    pub fn number<T: FromStr>(&self, name: &str) -> Result<Option<T>, ApiError> {
        match self.text(name) {
            "" => Ok(None),
            text => text.parse().map(Some).map_err(|_| {
                ApiError::bad_request(format!(
                    "invalid value for {name:?}: {text:?} is not a number that fits"
                ))
            }),
        }
    }

    /// Returns a parameter as a time; `None` if it is absent.
    pub fn time(&self, name: &str) -> Result<Option<Time>, ApiError> {
        match self.text(name) {
            "" => Ok(None),
            text => Time::from_filter(text, Time::now())
                .map(Some)
                .map_err(|error| ApiError::bad_request(format!("invalid value for {name:?}: {error}"))),
        }
    }

    /// Returns a parameter as Docker's servers parse booleans: only empty, `0`, `no`, `false` and `none` are false.
    pub fn flag(&self, name: &str) -> bool {
        let value = self.text(name).trim().to_ascii_lowercase();
        !matches!(value.as_str(), "" | "0" | "no" | "false" | "none")
    }

    /// Returns a parameter that must be a boolean by Go's rules.
    pub fn strict_flag(&self, name: &str) -> Result<bool, ApiError> {
        match self.text(name) {
            "" => Ok(false),
            text => format::boolean::parse_go(text).map_err(|_| {
                ApiError::bad_request(format!("invalid value for {name}: {text:?} is neither true nor false"))
            }),
        }
    }

    /// Returns the `filters`. Keys that are not accepted are an error.
    pub fn filters(&self, supported: &[&str]) -> Result<Filters, ApiError> {
        let filters = Filters::parse(self.text("filters"))?;
        filters.check(supported)?;
        Ok(filters)
    }

    /// Returns the version of the object that an update is based on.
    pub fn version(&self, object: &str) -> Result<model::Version, ApiError> {
        let text = self.text("version");
        let index =
            text.parse().map_err(|_| ApiError::bad_request(format!("invalid {object} version '{text}'")))?;
        Ok(model::Version(index))
    }
}

/// A JSON body.
pub struct Json<T>(pub T);

impl<T: RequestBody, S: Send + Sync> FromRequest<S> for Json<T> {
    type Rejection = ApiError;

    async fn from_request(request: Request<Body>, _: &S) -> Result<Self, ApiError> {
        let (parts, body) = request.into_parts();
        decode_body(&parts, &read_json_body(body).await?).map(Self)
    }
}

/// A JSON body with all services of a stack.
pub struct StackJson<T, const BYTES_MAX: usize = STACK_JSON_BYTES_MAX>(pub T);

impl<T: RequestBody, S: Send + Sync, const BYTES_MAX: usize> FromRequest<S> for StackJson<T, BYTES_MAX> {
    type Rejection = ApiError;

    async fn from_request(request: Request<Body>, _: &S) -> Result<Self, ApiError> {
        let (parts, body) = request.into_parts();
        decode_body(&parts, &read_body(body, BYTES_MAX).await?).map(Self)
    }
}

/// A JSON body that may be empty, which stands for the default.
pub struct OptionalJson<T>(pub T);

impl<T: RequestBody + Default, S: Send + Sync> FromRequest<S> for OptionalJson<T> {
    type Rejection = ApiError;

    async fn from_request(request: Request<Body>, _: &S) -> Result<Self, ApiError> {
        let (parts, body) = request.into_parts();
        let bytes = read_json_body(body).await?;
        if bytes.is_empty() { Ok(Self(T::default())) } else { decode_body(&parts, &bytes).map(Self) }
    }
}

fn decode_body<T: RequestBody>(parts: &Parts, bytes: &[u8]) -> Result<T, ApiError> {
    let content_type = content_type(&parts.headers);
    if !bytes.is_empty() && !is_json(&content_type) {
        return Err(ApiError::bad_request(format!(
            "unsupported Content-Type header ({content_type}): must be 'application/json'"
        )));
    }
    let body = engine_json::decode(bytes)?;
    if let Some(ignored) = parts.extensions.get::<IgnoredInput>() {
        let version = parts.extensions.get::<Version>().map_or(ApiVersion::DEFAULT, |version| version.0);
        ignored.check_body(&body, bytes, version)?;
    }
    Ok(body)
}

/// Reads a body of limited size.
pub async fn read_json_body(body: Body) -> Result<Bytes, ApiError> {
    read_body(body, JSON_BYTES_MAX).await
}

async fn read_body(body: Body, bytes_max: usize) -> Result<Bytes, ApiError> {
    let body = Limited::new(body, bytes_max).collect().await;
    let body = body.map_err(|_| {
        ApiError::bad_request(format!("request body is incomplete or larger than {bytes_max} bytes"))
    })?;
    Ok(body.to_bytes())
}

fn content_type(headers: &HeaderMap) -> Cow<'_, str> {
    let value = headers.get(header::CONTENT_TYPE).map(|value| String::from_utf8_lossy(value.as_bytes()));
    value.unwrap_or_default()
}

fn is_json(content_type: &str) -> bool {
    content_type.split(';').next().is_some_and(|media| media.trim().eq_ignore_ascii_case("application/json"))
}

/// Returns a body as a stream.
///
/// A client sends the whole body before it reads the response, and would report a broken connection instead of the
/// error. So the rest of the body is drained when the stream is dropped.
pub fn body_stream(body: Body) -> ByteStream {
    let rest = DrainOnDrop(Some(body.into_data_stream()));
    Box::pin(stream::unfold(rest, |mut rest| async {
        let chunk = rest.0.as_mut()?.next().await;
        if chunk.is_none() {
            rest.0 = None;
        }
        Some((chunk?.map_err(std::io::Error::other), rest))
    }))
}

/// The rest of a body, which is drained on drop.
struct DrainOnDrop(Option<BodyDataStream>);

impl Drop for DrainOnDrop {
    fn drop(&mut self) {
        if let (Some(body), Ok(runtime)) = (self.0.take(), Handle::try_current()) {
            runtime.spawn(shared_body::drain(Body::from_stream(body)));
        }
    }
}

/// The credentials for a registry.
pub struct Auth(pub RegistryAuth);

impl<S: Send + Sync> FromRequestParts<S> for Auth {
    type Rejection = std::convert::Infallible;

    async fn from_request_parts(parts: &mut Parts, _: &S) -> Result<Self, Self::Rejection> {
        Ok(Self(decode_auth(auth_header(parts)).unwrap_or_default()))
    }
}

/// The encoded credentials for a registry, for nodes that send them to it; `None` if the client sent none.
pub struct EncodedAuth(pub Option<model::RegistryAuth>);

impl<S: Send + Sync> FromRequestParts<S> for EncodedAuth {
    type Rejection = std::convert::Infallible;

    async fn from_request_parts(parts: &mut Parts, _: &S) -> Result<Self, Self::Rejection> {
        let header = auth_header(parts);
        let is_usable = !header.is_empty() && decode_auth(header).is_some();
        Ok(Self(is_usable.then(|| model::RegistryAuth(header.to_owned()))))
    }
}

/// Decodes credentials. As in Docker, unreadable ones count as absent: clients send placeholders where they have none.
fn decode_auth(header: &str) -> Option<RegistryAuth> {
    let auth = RegistryAuth::from_header(header).ok();
    if auth.is_none() {
        // The error could quote a password.
        tracing::warn!("ignoring the header X-Registry-Auth, which is not JSON in base64");
    }
    auth
}

fn auth_header(parts: &Parts) -> &str {
    parts.headers.get("x-registry-auth").and_then(|value| value.to_str().ok()).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    async fn query(text: &str) -> Query {
        let request = Request::get(format!("/x?{text}")).body(Body::empty()).unwrap();
        Query::from_request_parts(&mut request.into_parts().0, &()).await.unwrap()
    }

    #[tokio::test]
    async fn lenient_booleans_are_false_only_for_known_false_values() {
        for (text, expected) in [
            ("", false),
            ("a=", false),
            ("a=0", false),
            ("a=No", false),
            ("a=FALSE", false),
            ("a=none", false),
            ("a=1", true),
            ("a=true", true),
            ("a=off", true),
            ("a=1&a=0", true),
        ] {
            assert_eq!(query(text).await.flag("a"), expected, "{text}");
        }
    }

    #[tokio::test]
    async fn strict_booleans_match_go() {
        assert_eq!(query("a=T").await.strict_flag("a"), Ok(true));
        assert_eq!(query("").await.strict_flag("a"), Ok(false));
        assert_eq!(query("a=yes").await.strict_flag("a").unwrap_err().status, Status::BadRequest);
    }

    #[tokio::test]
    async fn missing_version_is_quoted_in_the_error() {
        let error = query("").await.version("service").unwrap_err();

        assert_eq!(error.message, "invalid service version ''");
    }
}
