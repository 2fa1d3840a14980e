//! The cluster state and logs over a WebSocket, which does not count among a browser's six connections to a server.
//!
//! The request is authorized, forwarded and masked as a plain one. The first message is the media type of its response,
//! and the others are the body. Only a complete body is followed by a close frame.

use axum::body::Body;
use axum::extract::ws::{Message, WebSocket};
use axum::extract::{FromRequestParts, Request};
use axum::response::Response;
use futures_util::{SinkExt, StreamExt};
use http::{Method, StatusCode, header};

use super::cross_origin::{self, Transport};
use crate::ApiError;
use crate::hijack::websocket::WebSocketRequest;

/// Browsers report no progress within a message.
const MESSAGE_BYTES_MAX: usize = 16 << 10;

pub(super) fn is_requested(request: &Request) -> bool {
    let path = request.uri().path();
    let upgrade = request.headers().get(header::UPGRADE);
    upgrade.is_some_and(|protocol| protocol.as_bytes().eq_ignore_ascii_case(b"websocket"))
        && request.method() == Method::GET
        && (path == "/drover/watch" || path.ends_with("/logs"))
}

/// Separates the upgrade from the plain request.
pub(super) async fn split(request: Request) -> Result<(WebSocketRequest, Request), ApiError> {
    // Also on a Unix socket, which may be forwarded to a port: other sites cannot read the plain response either.
    cross_origin::check(&request, Transport::Tls)?;
    let (mut parts, body) = request.into_parts();
    let websocket = WebSocketRequest::from_request_parts(&mut parts, &()).await?;
    parts.headers.remove(header::UPGRADE);
    parts.headers.remove(header::CONNECTION);
    Ok((websocket, Request::from_parts(parts, body)))
}

/// Sends a successful response over the WebSocket. Any other one refuses the upgrade.
pub(super) fn respond(websocket: WebSocketRequest, response: Response) -> Response {
    if response.status() != StatusCode::OK {
        return response;
    }
    let media_type = response.headers().get(header::CONTENT_TYPE).and_then(|value| value.to_str().ok());
    let media_type = media_type.unwrap_or_default().to_owned();
    let body = response.into_body();
    websocket.accept(move |socket| relay(socket, media_type, body))
}

async fn relay(socket: WebSocket, media_type: String, body: Body) {
    let (mut to_client, mut from_client) = socket.split();
    let output = async move {
        to_client.send(Message::text(media_type)).await?;
        let mut chunks = body.into_data_stream();
        while let Some(chunk) = chunks.next().await {
            let mut chunk = chunk?;
            while !chunk.is_empty() {
                let part = chunk.split_to(chunk.len().min(MESSAGE_BYTES_MAX));
                to_client.send(Message::Binary(part)).await?;
            }
        }
        to_client.send(Message::Close(None)).await
    };
    let closed = async move { while let Some(Ok(_ignored)) = from_client.next().await {} };
    tokio::select! {
        () = closed => {}
        // After the close frame, the client's answer ends the connection.
        Err(error) = output => tracing::debug!(%error, "a stream over a WebSocket was aborted"),
    }
}
