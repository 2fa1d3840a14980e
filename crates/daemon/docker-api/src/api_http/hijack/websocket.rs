//! WebSocket connections, and the standard streams of a process over them.

use std::time::Duration;

use crate::backend::ApiError;
use axum::extract::FromRequestParts;
use axum::extract::ws::{Message, WebSocket, WebSocketUpgrade};
use axum::response::Response;
use bytes::BytesMut;
use engine::Session;
use futures_util::{SinkExt, StreamExt};
use http::request::Parts;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::sync::oneshot;

use crate::api_http::hijack::UpgradeTask;

/// The maximum size of a message from the client: more than anyone pastes.
const MESSAGE_BYTES_MAX: usize = 1 << 20;
const BUFFER_BYTES: usize = 64 << 10;
/// The time that a process gets to read the last input of a client that has left.
const INPUT_TIMEOUT: Duration = Duration::from_secs(1);

/// A request to open a WebSocket.
pub struct WebSocketRequest {
    upgrade: WebSocketUpgrade,
    task: UpgradeTask,
}

/// The kind of the messages with output.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum MessageKind {
    Binary,
    /// UTF-8, in which other bytes are replaced.
    Text,
}

impl<S: Send + Sync> FromRequestParts<S> for WebSocketRequest {
    type Rejection = ApiError;

    async fn from_request_parts(parts: &mut Parts, state: &S) -> Result<Self, ApiError> {
        let upgrade = WebSocketUpgrade::from_request_parts(parts, state).await;
        let upgrade = upgrade.map_err(|error| {
            ApiError::bad_request(format!("this route needs a WebSocket client: {error}"))
        })?;
        let task = parts.extensions.get::<UpgradeTask>().cloned();
        Ok(Self { upgrade, task: task.ok_or_else(|| ApiError::internal("the request has no connection"))? })
    }
}

impl WebSocketRequest {
    /// Responds, and then serves the socket in the task of the connection, which ends with the client's access.
    pub fn accept<F>(self, serve: impl FnOnce(WebSocket) -> F + Send + 'static) -> Response
    where
        F: Future<Output = ()> + Send,
    {
        let (sender, upgraded) = oneshot::channel();
        self.task.set(Box::pin(async move {
            if let Ok(socket) = upgraded.await {
                serve(socket).await;
            }
        }));
        // The client may have left.
        self.upgrade
            .max_message_size(MESSAGE_BYTES_MAX)
            .on_upgrade(async move |socket| drop(sender.send(socket)))
    }
}

/// Relays between a client and a process, until the output ends or the client leaves.
pub async fn relay(socket: WebSocket, session: Session, kind: MessageKind) {
    let (mut to_client, mut from_client) = socket.split();
    let (process, session_end) = tokio::io::duplex(BUFFER_BYTES);
    let (mut from_process, mut to_process) = tokio::io::split(process);
    let input = async {
        while let Some(Ok(message)) = from_client.next().await {
            if matches!(message, Message::Text(_) | Message::Binary(_)) {
                // A process that has ended reads nothing.
                let _written = to_process.write_all(&message.into_data()).await;
            }
        }
        let _closed = to_process.shutdown().await;
        tokio::time::sleep(INPUT_TIMEOUT).await;
    };
    let output = async {
        let mut buffer = BytesMut::with_capacity(BUFFER_BYTES);
        while from_process.read_buf(&mut buffer).await.is_ok_and(|length| length > 0) {
            to_client.send(take_message(&mut buffer, kind)).await?;
            buffer.reserve(BUFFER_BYTES);
        }
        to_client.send(Message::Close(None)).await
    };
    tokio::select! {
        () = input => {}
        // The session waits for the end of the input, which is the client's answer to the close frame.
        results = async { tokio::join!(session.run(session_end), output) } => {
            if !matches!(results, (Ok(()), Ok(()))) {
                tracing::debug!(?results, "a WebSocket connection to a container was aborted");
            }
        }
    }
}

/// Takes the output from a buffer. For a text, the beginning of an incomplete last character stays there.
fn take_message(buffer: &mut BytesMut, kind: MessageKind) -> Message {
    match kind {
        MessageKind::Binary => Message::Binary(buffer.split().freeze()),
        MessageKind::Text => {
            let invalid_end = buffer.utf8_chunks().last().map_or(0, |chunk| chunk.invalid().len());
            let text = buffer.split_to(buffer.len() - invalid_end);
            Message::text(String::from_utf8_lossy(&text).into_owned())
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn characters_are_not_split_between_text_messages() {
        let mut buffer = BytesMut::from(&b"a\xff\xc3"[..]);

        let first = take_message(&mut buffer, MessageKind::Text);
        buffer.extend_from_slice(b"\xa9");
        let second = take_message(&mut buffer, MessageKind::Text);

        assert_eq!((first, second), (Message::text("a\u{fffd}"), Message::text("é")));
    }
}
