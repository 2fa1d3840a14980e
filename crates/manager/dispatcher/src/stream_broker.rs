//! Streams between a manager and a node that does not accept connections: the manager requests a stream through the
//! session of the node's agent, which opens it.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use identity::Tls;
use model::NodeId;
use tokio::sync::{mpsc, oneshot};
use tokio::task::JoinSet;
use tokio_stream::wrappers::ReceiverStream;
use tonic::transport::Channel;
use tonic::{Status, Streaming};
use wire::pb;
use wire::pb::dispatcher_client::DispatcherClient;

/// The number of queued messages in each direction.
pub(crate) const MESSAGE_QUEUE_CAPACITY: usize = 8;
/// The timeout for the agent's stream; the agent only has to connect.
const STREAM_OPEN_TIMEOUT: Duration = Duration::from_secs(if cfg!(test) { 1 } else { 10 });

/// The reason why no stream to a node can be opened.
#[derive(Debug, Clone, thiserror::Error)]
pub enum ConnectError {
    #[error("the node is not connected to any manager")]
    NoSession,
    /// A manager or the agent has failed.
    #[error("{}", .0.message())]
    Call(Status),
}

/// The two directions of a stream.
#[derive(Debug)]
pub(crate) struct NodeStream<M> {
    pub incoming: Streaming<M>,
    pub outgoing: mpsc::Sender<M>,
}

/// The requests whose agent has not opened its stream yet.
pub(crate) struct StreamBroker<M> {
    requests: Arc<Mutex<BTreeMap<String, StreamRequest<M>>>>,
}

struct StreamRequest<M> {
    node: NodeId,
    stream: oneshot::Sender<NodeStream<M>>,
}

/// Removes a request when dropped.
struct RequestGuard<'a, M> {
    broker: &'a StreamBroker<M>,
    id: &'a str,
}

impl<M> Drop for RequestGuard<'_, M> {
    fn drop(&mut self) {
        self.broker.lock().remove(self.id);
    }
}

impl<M> Clone for StreamBroker<M> {
    fn clone(&self) -> Self {
        Self { requests: self.requests.clone() }
    }
}

impl<M> Default for StreamBroker<M> {
    fn default() -> Self {
        Self { requests: Arc::default() }
    }
}

impl<M> StreamBroker<M> {
    /// Sends a request with an id through an agent's session, and waits for its stream.
    pub async fn request_stream(
        &self,
        node: NodeId,
        agent: &mpsc::Sender<Box<pb::ManagerMessage>>,
        id: &str,
        request: pb::manager_message::Kind,
    ) -> Result<NodeStream<M>, Status> {
        let (stream_sender, stream_receiver) = oneshot::channel();
        self.lock().insert(id.to_owned(), StreamRequest { node, stream: stream_sender });
        let _request_guard = RequestGuard { broker: self, id };
        let message = pb::ManagerMessage { kind: Some(request) };
        agent
            .try_send(Box::new(message))
            .map_err(|_| Status::unavailable("its session takes no messages"))?;
        match tokio::time::timeout(STREAM_OPEN_TIMEOUT, stream_receiver).await {
            Ok(Ok(stream)) => Ok(stream),
            Ok(Err(_)) | Err(_) => Err(Status::unavailable(format!(
                "its agent did not answer within {} s",
                STREAM_OPEN_TIMEOUT.as_secs()
            ))),
        }
    }

    /// Accepts the stream of an agent for a request, and returns the messages to send to it.
    pub fn accept_stream(
        &self,
        node: NodeId,
        id: &str,
        incoming: Streaming<M>,
    ) -> Result<ReceiverStream<M>, Status> {
        let request = {
            let mut requests = self.lock();
            // Another node must not answer the request.
            match requests.get(id) {
                Some(request) if request.node == node => requests.remove(id),
                Some(_) | None => None,
            }
        };
        let not_found = || Status::not_found("there is no request for this stream");
        let (sender, outgoing) = mpsc::channel(MESSAGE_QUEUE_CAPACITY);
        let stream_sender = request.ok_or_else(not_found)?.stream;
        stream_sender.send(NodeStream { incoming, outgoing: sender }).map_err(|_| not_found())?;
        Ok(ReceiverStream::new(outgoing))
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<String, StreamRequest<M>>> {
        self.requests.lock().expect("no holder of this lock panics")
    }
}

/// Forwards one direction of a stream.
pub(crate) async fn forward<M>(mut incoming: Streaming<M>, outgoing: mpsc::Sender<M>) {
    loop {
        let message = tokio::select! {
            message = incoming.message() => message,
            () = outgoing.closed() => return,
        };
        let Ok(Some(message)) = message else { return };
        if outgoing.send(message).await.is_err() {
            return;
        }
    }
}

/// Opens a stream to a node through the manager with which it has its session, by asking all managers.
pub(crate) async fn open_through_managers<M, F>(
    managers: Vec<String>,
    tls: &Tls,
    open: impl Fn(DispatcherClient<Channel>) -> F,
) -> Result<NodeStream<M>, ConnectError>
where
    M: Send + 'static,
    F: Future<Output = Result<NodeStream<M>, Status>> + Send + 'static,
{
    let mut opening = JoinSet::new();
    for address in managers {
        let opened = open(DispatcherClient::new(identity::channel(&address, tls)));
        opening.spawn(async move {
            let deadline = STREAM_OPEN_TIMEOUT + Duration::from_secs(5);
            let no_answer = || Status::deadline_exceeded(format!("manager {address} did not answer"));
            tokio::time::timeout(deadline, opened).await.unwrap_or_else(|_| Err(no_answer()))
        });
    }
    let mut failure = None;
    while let Some(result) = opening.join_next().await {
        match result {
            Ok(Ok(stream)) => return Ok(stream),
            // All managers but one answer that they do not have the node; other errors are more useful.
            Ok(Err(status)) if status.code() == tonic::Code::NotFound => {}
            Ok(Err(status)) => failure = Some(status),
            Err(error) => failure = Some(Status::internal(error.to_string())),
        }
    }
    Err(failure.map_or(ConnectError::NoSession, ConnectError::Call))
}
