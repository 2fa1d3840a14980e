//! Tells a joining node the data path port of the cluster, in the metadata of the responses of the CA.
//!
//! Assignments have the port too, but a node receives them only after it has joined.

use std::task::{Context, Poll};
use std::time::Duration;

use consensus::Proposer;
use identity::Tls;
use tonic::codegen::{BoxFuture, Service, http};
use tonic::server::NamedService;
use wire::pb::GetRootRequest;
use wire::pb::ca_client::CaClient;

use super::error::NodeError;

const METADATA_KEY: &str = "drover-data-path-port";
const TIMEOUT: Duration = Duration::from_secs(10);

/// A gRPC service whose responses have the port.
#[derive(Clone)]
pub struct WithDataPathPort<S> {
    pub service: S,
    pub proposer: Proposer,
}

impl<S: NamedService> NamedService for WithDataPathPort<S> {
    const NAME: &'static str = S::NAME;
}

impl<S, R> Service<R> for WithDataPathPort<S>
where
    S: Service<R, Response = http::Response<tonic::body::Body>, Future: Send + 'static>,
{
    type Response = S::Response;
    type Error = S::Error;
    type Future = BoxFuture<S::Response, S::Error>;

    fn poll_ready(&mut self, context: &mut Context<'_>) -> Poll<Result<(), S::Error>> {
        self.service.poll_ready(context)
    }

    fn call(&mut self, request: R) -> Self::Future {
        let port = self.proposer.view().cluster().map(|cluster| cluster.data_path_port);
        let response = self.service.call(request);
        Box::pin(async move {
            let mut response = response.await?;
            if let Some(port) = port {
                response.headers_mut().insert(METADATA_KEY, port.into());
            }
            Ok(response)
        })
    }
}

/// Asks a manager for the port.
pub async fn request(manager: &str, tls: &Tls) -> Result<u16, NodeError> {
    let mut client = CaClient::new(identity::channel(manager, tls));
    let response = tokio::time::timeout(TIMEOUT, client.get_root(GetRootRequest {})).await;
    let response = response.unwrap_or_else(|_| Err(tonic::Status::deadline_exceeded("no response")));
    let response = response.map_err(NodeError::AskDataPathPort)?;
    let port = response.metadata().get(METADATA_KEY).and_then(|port| port.to_str().ok()?.parse().ok());
    port.ok_or_else(|| NodeError::AskDataPathPort(tonic::Status::unavailable("the response lacks the port")))
}
