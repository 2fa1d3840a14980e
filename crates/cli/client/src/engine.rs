//! A client of the Engine API.

mod error;
mod hijacked;
mod response_stream;

use bytes::Bytes;
use engine_json::{ApiVersion, ErrorBody, Filters, Info, SwarmInfo, decode};
use futures_util::TryStreamExt as _;
use futures_util::future::BoxFuture;
use http::{HeaderMap, HeaderValue, Method, Request, Response, StatusCode, header};
use http_body_util::combinators::UnsyncBoxBody;
use http_body_util::{BodyExt, BodyStream, Full, StreamBody};
use hyper::body::{Frame, Incoming};
use hyper_util::rt::TokioIo;
use serde::Serialize;
use serde::de::DeserializeOwned;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio_util::io::ReaderStream;

pub use error::Error;
pub use hijacked::{Hijacked, ProcessInput, ProcessOutput};
pub use response_stream::ResponseStream;

use crate::{Connection, DaemonHost, connect};

type BoxBody = UnsyncBoxBody<Bytes, std::io::Error>;

/// The chunk size of uploads. Each chunk wakes the receiver: with 4 KiB, an image takes several times as long.
const CHUNK_BYTES: usize = 256 << 10;
const TLS_ADVICE: &str = "does not answer plain HTTP, and probably needs TLS: set DROVER_CREDENTIALS, or use --tlsverify \
    with the user's certificate in DOCKER_CERT_PATH";

/// A client of the Engine API of one daemon.
#[derive(Debug, Clone)]
pub struct EngineClient {
    host: DaemonHost,
    version: Option<ApiVersion>,
}

thread_safe::declare!(EngineClient { host, version });

/// The path and the query of a request, and further headers.
#[derive(Clone)]
pub struct Route {
    path: String,
    headers: Vec<(&'static str, String)>,
    /// The protocol to which the connection is upgraded.
    upgrade: Option<&'static str>,
}

impl Route {
    /// Returns a route for a path, whose segments must be percent-encoded.
    pub fn new(path: impl Into<String>) -> Self {
        Self { path: path.into(), headers: Vec::new(), upgrade: None }
    }

    /// Sets a header.
    pub fn with_header(mut self, name: &'static str, value: String) -> Self {
        self.headers.retain(|(existing, _)| *existing != name);
        self.headers.push((name, value));
        self
    }

    /// Adds the `X-Registry-Auth` header.
    pub fn with_registry_auth(self, header: String) -> Self {
        self.with_header("X-Registry-Auth", header)
    }

    /// Adds the `X-Registry-Config` header, with the credentials for several registries.
    pub fn with_registry_config(self, header: String) -> Self {
        if header.is_empty() { self } else { self.with_header("X-Registry-Config", header) }
    }

    /// Adds a query parameter.
    pub fn with(mut self, key: &str, value: impl AsRef<str>) -> Self {
        self.path.push(if self.path.contains('?') { '&' } else { '?' });
        self.path.push_str(key);
        self.path.push('=');
        self.path.push_str(&percent_encode(value.as_ref()));
        self
    }

    /// Adds the query parameter `key=1` if `is_set` is `true`.
    pub fn with_flag(self, key: &str, is_set: bool) -> Self {
        if is_set { self.with(key, "1") } else { self }
    }

    /// Adds the query parameter `filters`, if there are any.
    pub fn with_filters(self, filters: &Filters) -> Self {
        if filters.is_empty() { self } else { self.with("filters", filters.to_json()) }
    }
}

/// Percent-encodes a text.
pub fn percent_encode(text: &str) -> String {
    let is_unreserved = |byte: u8| byte.is_ascii_alphanumeric() || b"-._~".contains(&byte);
    text.bytes()
        .map(|byte| if is_unreserved(byte) { char::from(byte).to_string() } else { format!("%{byte:02X}") })
        .collect()
}

/// Percent-encodes a name in a path, except the slashes, colons and at signs of image names.
pub fn percent_encode_path(text: &str) -> String {
    percent_encode(text).replace("%2F", "/").replace("%3A", ":").replace("%40", "@")
}

impl EngineClient {
    /// Returns a client of a daemon. It opens a connection for each request.
    pub fn new(host: DaemonHost) -> Self {
        Self { host, version: Some(ApiVersion::DEFAULT) }
    }

    /// Returns a client that uses the latest API version of its daemon, whichever that is.
    pub fn unversioned(host: DaemonHost) -> Self {
        Self { host, version: None }
    }

    /// Returns the address of the daemon.
    pub fn host(&self) -> &DaemonHost {
        &self.host
    }

    /// Sends a GET request, and decodes the response.
    pub async fn get<T: DeserializeOwned>(&self, route: Route) -> Result<T, Error> {
        let response = self.get_raw(route).await?;
        decode(&response).map_err(Error::InvalidResponse)
    }

    /// Sends a GET request, and returns the body of the response.
    pub async fn get_raw(&self, route: Route) -> Result<Bytes, Error> {
        collect(self.response_body(Method::GET, &route, RequestBody::Empty).await?).await
    }

    /// Sends a DELETE request, and returns the body of the response.
    pub async fn delete(&self, route: Route) -> Result<Bytes, Error> {
        collect(self.response_body(Method::DELETE, &route, RequestBody::Empty).await?).await
    }

    /// Sends a POST request with a JSON body, and decodes the response.
    pub async fn post<T: DeserializeOwned>(&self, route: Route, body: &impl Serialize) -> Result<T, Error> {
        let response = self.post_raw(route, body).await?;
        decode(&response).map_err(Error::InvalidResponse)
    }

    /// Sends a POST request with a JSON body, and returns the body of the response.
    pub async fn post_raw(&self, route: Route, body: &impl Serialize) -> Result<Bytes, Error> {
        collect(self.response_body(Method::POST, &route, RequestBody::json(body)).await?).await
    }

    /// Sends a POST request without a body, and returns the body of the response.
    pub async fn post_empty(&self, route: Route) -> Result<Bytes, Error> {
        collect(self.response_body(Method::POST, &route, RequestBody::Empty).await?).await
    }

    /// Sends a POST request without a body, and returns the response as a stream.
    pub async fn post_lines(&self, route: Route) -> Result<ResponseStream, Error> {
        Ok(ResponseStream::new(self.response_body(Method::POST, &route, RequestBody::Empty).await?))
    }

    /// Sends a POST request with a JSON body, and returns the response as a stream.
    pub async fn post_json_lines(
        &self,
        route: Route,
        body: &impl Serialize,
    ) -> Result<ResponseStream, Error> {
        Ok(ResponseStream::new(self.response_body(Method::POST, &route, RequestBody::json(body)).await?))
    }

    /// Sends a POST request with a streamed body, and returns the response as a stream.
    pub async fn post_stream(
        &self,
        route: Route,
        content_type: &str,
        input: impl AsyncRead + Send + 'static,
    ) -> Result<ResponseStream, Error> {
        let body = RequestBody::streamed(content_type, input);
        Ok(ResponseStream::new(self.response_body(Method::POST, &route, body).await?))
    }

    /// Sends a GET request, and returns the response as a stream.
    pub async fn get_stream(&self, route: Route) -> Result<ResponseStream, Error> {
        Ok(ResponseStream::new(self.response_body(Method::GET, &route, RequestBody::Empty).await?))
    }

    /// Sends a HEAD request, and returns the headers of the response.
    pub async fn head(&self, route: Route) -> Result<HeaderMap, Error> {
        Ok(self.request(Method::HEAD, &route, RequestBody::Empty).await?.into_parts().0.headers)
    }

    /// Sends a GET request, and returns the headers of the response and its body as a stream.
    pub async fn download(&self, route: Route) -> Result<(HeaderMap, ResponseStream), Error> {
        let (parts, body) = self.request(Method::GET, &route, RequestBody::Empty).await?.into_parts();
        Ok((parts.headers, ResponseStream::new(body)))
    }

    /// Sends a PUT request with a streamed body, and returns the body of the response.
    pub async fn upload(
        &self,
        route: Route,
        content_type: &str,
        input: impl AsyncRead + Send + 'static,
    ) -> Result<Bytes, Error> {
        collect(
            self.request(Method::PUT, &route, RequestBody::streamed(content_type, input)).await?.into_body(),
        )
        .await
    }

    /// Sends a POST request, and hijacks the connection for the streams of a process.
    pub async fn hijack(&self, route: Route, body: Option<&impl Serialize>) -> Result<Hijacked, Error> {
        let body = body.map_or(RequestBody::Empty, RequestBody::json);
        let response = self.request(Method::POST, &Route { upgrade: Some("tcp"), ..route }, body).await?;
        let kind = response.headers().get(header::CONTENT_TYPE).map(HeaderValue::as_bytes);
        let is_framed = kind != Some(b"application/vnd.docker.raw-stream");
        Ok(Hijacked::new(hyper::upgrade::on(response).await?, is_framed))
    }

    /// Sends a POST request, and returns the connection as a byte stream in both directions.
    pub async fn connect(&self, route: Route) -> Result<impl AsyncRead + AsyncWrite + Send + use<>, Error> {
        let route = Route { upgrade: Some("tcp"), ..route };
        let response = self.request(Method::POST, &route, RequestBody::Empty).await?;
        Ok(TokioIo::new(hyper::upgrade::on(response).await?))
    }

    /// Sends a POST request, and returns the headers of the response and the connection, on which HTTP/2 follows.
    pub async fn upgrade_to_http2(
        &self,
        route: Route,
    ) -> Result<(HeaderMap, hyper::upgrade::Upgraded), Error> {
        let response =
            self.request(Method::POST, &Route { upgrade: Some("h2c"), ..route }, RequestBody::Empty).await?;
        Ok((response.headers().clone(), hyper::upgrade::on(response).await?))
    }

    async fn response_body(
        &self,
        method: Method,
        route: &Route,
        body: RequestBody,
    ) -> Result<Incoming, Error> {
        Ok(self.request(method, route, body).await?.into_body())
    }

    fn request<'a>(
        &'a self,
        method: Method,
        route: &'a Route,
        body: RequestBody,
    ) -> BoxFuture<'a, Result<Response<Incoming>, Error>> {
        // Boxed, so that the crates of callers get no copies of its code.
        Box::pin(async move {
            // Any other request may have taken effect before its connection failed.
            let may_repeat = method.is_safe() && self.host.cluster().is_some();
            let mut result = self.send(request(method.clone(), self.version, route, body)?).await;
            if may_repeat && matches!(result, Err(Error::Connection(_))) {
                result = self.send(request(method, self.version, route, RequestBody::Empty)?).await;
            }
            let response = result?;
            if response.status() == StatusCode::SERVICE_UNAVAILABLE
                && let Some(managers) = self.host.cluster()
            {
                managers.choose_again();
            }
            let status = response.status();
            // 304 Not Modified: the object is already in the requested state.
            let is_done = status.is_success() || status == StatusCode::NOT_MODIFIED;
            if is_done && route.upgrade.is_none() || status == StatusCode::SWITCHING_PROTOCOLS {
                return Ok(response);
            }
            Err(response_error(status, &collect(response.into_body()).await?))
        })
    }

    async fn send(&self, request: Request<BoxBody>) -> Result<Response<Incoming>, Error> {
        let stream = connect(&self.host).await.map_err(|error| self.unreachable(error))?;
        send_over(stream, request).await.map_err(|error| {
            self.report_failure();
            if error.is_parse() && matches!(self.host.current(), DaemonHost::Tcp(_)) {
                return Error::Connection(format!("{} {TLS_ADVICE}", self.host));
            }
            Error::from(error)
        })
    }

    fn report_failure(&self) {
        if let Some(managers) = self.host.cluster() {
            managers.report_failure();
        }
    }

    fn unreachable(&self, cause: std::io::Error) -> Error {
        Error::Unreachable { host: self.host.clone(), cause }
    }
}

/// The body of a request.
enum RequestBody {
    Empty,
    Full { content_type: String, bytes: Bytes },
    Stream { content_type: String, stream: BoxBody },
}

impl RequestBody {
    fn json(body: &impl Serialize) -> Self {
        let bytes = serde_json::to_vec(body).expect("bodies are always JSON").into();
        Self::Full { content_type: "application/json".into(), bytes }
    }

    fn streamed(content_type: &str, input: impl AsyncRead + Send + 'static) -> Self {
        let frames = ReaderStream::with_capacity(input, CHUNK_BYTES).map_ok(Frame::data);
        let stream = BodyExt::boxed_unsync(StreamBody::new(frames));
        Self::Stream { content_type: content_type.to_owned(), stream }
    }
}

fn request(
    method: Method,
    version: Option<ApiVersion>,
    route: &Route,
    body: RequestBody,
) -> Result<Request<BoxBody>, Error> {
    let prefix = version.map(|version| format!("/v{version}")).unwrap_or_default();
    let mut request = Request::builder()
        .method(method)
        .uri(prefix + &route.path)
        .header(header::HOST, "drover")
        .header(header::USER_AGENT, concat!("Drover-Client/", env!("CARGO_PKG_VERSION")));
    for (name, value) in &route.headers {
        request = request.header(*name, value);
    }
    if let Some(protocol) = route.upgrade {
        request = request.header(header::CONNECTION, "Upgrade").header(header::UPGRADE, protocol);
    }
    let full_body = |bytes: Bytes| BodyExt::boxed_unsync(Full::new(bytes).map_err(|never| match never {}));
    let (content_type, body) = match body {
        RequestBody::Empty => (None, full_body(Bytes::new())),
        RequestBody::Full { content_type, bytes } => (Some(content_type), full_body(bytes)),
        RequestBody::Stream { content_type, stream } => (Some(content_type), stream),
    };
    if let Some(content_type) = content_type {
        request = request.header(header::CONTENT_TYPE, content_type);
    }
    request.body(body).map_err(|error| Error::Request(error.to_string()))
}

/// Asks the daemon behind a connection for its membership.
pub(crate) async fn swarm_info(stream: Connection) -> Result<SwarmInfo, Error> {
    let request = request(Method::GET, Some(ApiVersion::DEFAULT), &Route::new("/info"), RequestBody::Empty)?;
    let response = send_over(stream, request).await?;
    let status = response.status();
    let body = collect(response.into_body()).await?;
    if !status.is_success() {
        return Err(response_error(status, &body));
    }
    decode::<Info>(&body).map(|info| info.swarm).map_err(Error::InvalidResponse)
}

async fn send_over(stream: Connection, request: Request<BoxBody>) -> hyper::Result<Response<Incoming>> {
    let (mut sender, connection) = hyper::client::conn::http1::handshake(TokioIo::new(stream)).await?;
    // The task of the connection ends when the response has been read or dropped.
    tokio::spawn(connection.with_upgrades());
    sender.send_request(request).await
}

async fn collect(body: Incoming) -> Result<Bytes, Error> {
    let frames = BodyStream::new(body).try_filter_map(async |frame| Ok(frame.into_data().ok()));
    let chunks: Vec<Bytes> = frames.try_collect().await?;
    Ok(chunks.concat().into())
}

fn response_error(status: StatusCode, body: &[u8]) -> Error {
    let message = match decode::<ErrorBody>(body) {
        Ok(ErrorBody { message }) if !message.is_empty() => message,
        _ if body.is_empty() => format!("request returned {status}"),
        _ => String::from_utf8_lossy(body).trim().to_owned(),
    };
    Error::ErrorResponse { status, message }
}

#[cfg(test)]
mod tests;
