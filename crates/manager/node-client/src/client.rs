//! Requests and responses.

use std::sync::Arc;
use std::time::Duration;

use axum::body::Body;
use bytes::Bytes;
use dispatcher::Dispatcher;
use engine_json::ErrorBody;
use http::header::CONTENT_TYPE;
use http::{Method, Request, Response};
use http_body_util::{BodyExt, Limited};
use hyper::body::Incoming;
use hyper_util::client::legacy::Client;
use hyper_util::rt::{TokioExecutor, TokioTimer};
use model::NodeId;
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use serde::Serialize;
use serde::de::DeserializeOwned;
use store::View;

use crate::Error;
use crate::connector::Connector;

/// The time after which an unused connection is closed. Commands such as `exec` send several requests in a row.
const IDLE_TIMEOUT: Duration = Duration::from_secs(10);
/// The limit of a response that is decoded, the same as for other messages of agents. Workers are not trusted.
const RESPONSE_BYTES_MAX: usize = 16 << 20;

/// A client for all nodes, including this one. It keeps connections for further requests, and shares them with its
/// clones.
#[derive(Clone)]
pub struct NodeClient {
    /// Shared, because it is large, and each request to the API clones it.
    http: Arc<Client<Connector, Body>>,
    connector: Connector,
}

impl NodeClient {
    /// Creates a client for a running manager.
    pub fn new(dispatcher: Dispatcher) -> Self {
        Self::from_fn(move || Some(dispatcher.clone()))
    }

    /// Creates a client for a host whose role may change. The function returns a dispatcher while it is a manager.
    pub fn from_fn(dispatcher: impl Fn() -> Option<Dispatcher> + Send + Sync + 'static) -> Self {
        let connector = Connector(Arc::new(dispatcher));
        let mut builder = Client::builder(TokioExecutor::new());
        builder.pool_timer(TokioTimer::new()).pool_idle_timeout(IDLE_TIMEOUT).http1_title_case_headers(true);
        Self { http: Arc::new(builder.build(connector.clone())), connector }
    }

    /// Returns the timeout of a call, which is longer than in a LAN if the cluster has distant nodes.
    pub fn timeout(&self, in_lan: Duration) -> Duration {
        self.dispatcher().map_or(in_lan, |dispatcher| dispatcher.latency().node_timeout(in_lan))
    }

    /// Forwards a request with the path and query of its URI, and returns the response, whatever its status.
    pub async fn send(&self, node: NodeId, mut request: Request<Body>) -> Result<Response<Incoming>, Error> {
        let path = request.uri().path_and_query().map_or("/", |path| path.as_str());
        // The authority selects the connection. Ids have only letters and digits.
        *request.uri_mut() = format!("http://{node}{path}").parse().map_err(|_invalid| Error::InvalidPath)?;
        Ok(self.http.request(request).await?)
    }

    /// Sends a request, and returns the body of a successful response.
    pub(crate) async fn call(
        &self,
        node: NodeId,
        method: Method,
        path: &str,
        body: Body,
    ) -> Result<Incoming, Error> {
        self.call_with(node, Request::builder().method(method).uri(path).body(body)).await
    }

    /// Does the same for a request with headers.
    pub(crate) async fn call_with(
        &self,
        node: NodeId,
        request: http::Result<Request<Body>>,
    ) -> Result<Incoming, Error> {
        let response = self.send(node, request.map_err(|_invalid| Error::InvalidPath)?).await?;
        Self::successful_body(response).await
    }

    pub(crate) async fn successful_body(response: Response<Incoming>) -> Result<Incoming, Error> {
        let (status, body) = (response.status(), response.into_body());
        if status.is_success() {
            return Ok(body);
        }
        let message = match read_json::<ErrorBody>(body).await {
            Ok(body) => body.message,
            Err(_) => format!("the node responded with {status}"),
        };
        Err(Error::Refused { status, message })
    }

    /// Reads a JSON document.
    pub(crate) async fn get<T: DeserializeOwned>(
        &self,
        node: NodeId,
        path: &str,
        timeout: Duration,
    ) -> Result<T, Error> {
        decode(&self.get_bytes(node, path, timeout).await?)
    }

    pub(crate) async fn get_bytes(
        &self,
        node: NodeId,
        path: &str,
        timeout: Duration,
    ) -> Result<Bytes, Error> {
        let timeout = self.timeout(timeout);
        let response = async { read(self.call(node, Method::GET, path, Body::empty()).await?).await };
        tokio::time::timeout(timeout, response).await.map_err(|_elapsed| Error::Timeout(timeout))?
    }

    /// Sends a JSON document, and reads the one of the response.
    pub(crate) async fn post<T: DeserializeOwned>(
        &self,
        node: NodeId,
        path: &str,
        document: &(impl Serialize + Sync),
        timeout: Duration,
    ) -> Result<T, Error> {
        let request = json_request(path, document);
        let timeout = self.timeout(timeout);
        let response = async { read_json(self.call_with(node, request).await?).await };
        tokio::time::timeout(timeout, response).await.map_err(|_elapsed| Error::Timeout(timeout))?
    }

    pub(crate) fn dispatcher(&self) -> Result<Dispatcher, Error> {
        self.connector.dispatcher()
    }

    pub(crate) fn view(&self) -> Result<View, Error> {
        Ok(self.dispatcher()?.views().borrow().clone())
    }
}

pub(crate) fn json_request(path: &str, document: &impl Serialize) -> http::Result<Request<Body>> {
    let json = serde_json::to_vec(document).expect("the keys of a request are text");
    Request::post(path).header(CONTENT_TYPE, "application/json").body(Body::from(json))
}

pub(crate) async fn read_json<T: DeserializeOwned>(body: Incoming) -> Result<T, Error> {
    decode(&read(body).await?)
}

pub(crate) async fn read(body: Incoming) -> Result<Bytes, Error> {
    let body = Limited::new(body, RESPONSE_BYTES_MAX).collect().await;
    Ok(body.map_err(|error| Error::InvalidResponse { reason: format::error_chain(&*error) })?.to_bytes())
}

pub(crate) fn decode<T: DeserializeOwned>(json: &[u8]) -> Result<T, Error> {
    engine_json::decode(json).map_err(|error| Error::InvalidResponse { reason: error.to_string() })
}

/// Escapes a segment of a path, or the value of a parameter.
pub(crate) fn encode(text: &str) -> String {
    utf8_percent_encode(text, NON_ALPHANUMERIC).to_string()
}
