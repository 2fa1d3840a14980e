//! Connections that managers open to the Engine API of this node.

use bytes::Bytes;
use identity::GrpcStream;
use tokio::sync::mpsc;
use tokio::task::JoinSet;
use tokio_stream::wrappers::ReceiverStream;
use tonic::transport::Channel;
use wire::pb;
use wire::pb::dispatcher_client::DispatcherClient;

/// The number of queued messages to the manager.
const MESSAGE_QUEUE_CAPACITY: usize = 8;
/// A call fails if it begins just as the manager closes the channel's connection, as at its maximum age.
const ATTEMPTS_MAX: usize = 3;

/// Accepts the connections of managers.
pub(crate) struct Connections {
    /// Receives the connections that were opened.
    accepted: mpsc::Sender<GrpcStream>,
    opening: JoinSet<()>,
}

impl Connections {
    pub fn new(accepted: mpsc::Sender<GrpcStream>) -> Self {
        Self { accepted, opening: JoinSet::new() }
    }

    /// Opens the connection that a manager has requested, with a separate call.
    pub fn open(&mut self, request: pb::ConnectionRequest, mut client: DispatcherClient<Channel>) {
        while self.opening.try_join_next().is_some() {}
        let accepted = self.accepted.clone();
        self.opening.spawn(async move {
            for attempt in 1..=ATTEMPTS_MAX {
                let (outgoing, messages) = mpsc::channel(MESSAGE_QUEUE_CAPACITY);
                let first = pb::ConnectionData { request: Some(request.clone()), data: Bytes::new() };
                let sent = outgoing.try_send(first);
                debug_assert!(sent.is_ok(), "a new queue has room for its first message");
                match client.accept_connection(ReceiverStream::new(messages)).await {
                    Ok(response) => {
                        let _api_stopped =
                            accepted.send(GrpcStream::new(response.into_inner(), outgoing)).await;
                        return;
                    }
                    Err(status) if status.code() == tonic::Code::NotFound => {
                        tracing::debug!(%status, "a manager has canceled a connection");
                        return;
                    }
                    Err(status) => {
                        tracing::info!(%status, attempt, "failed to open a connection for a manager")
                    }
                }
            }
        });
    }
}
