//! Detects the version of HTTP that a backend speaks, on a separate connection, so that no request is lost by that.

use std::time::Duration;

use load_balancer::HttpVersion;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::timeout;

use crate::http::client::PREFACE;

/// The time after which the probe closes its sending side, in case an HTTP/1 server waits for more.
const HALF_CLOSE_DELAY: Duration = Duration::from_secs(1);
/// An empty SETTINGS frame (RFC 9113 §6.5).
const EMPTY_SETTINGS_FRAME: &[u8] = &[0, 0, 0, 4, 0, 0, 0, 0, 0];

/// Sends the preface of HTTP/2, and waits for the answer however long that takes (RFC 9113 §3.4 sets no limit).
/// Returns `None` if the connection ends without one: some HTTP/1 servers do that, but so does any server that fails.
pub(super) async fn detect_http_version(mut stream: TcpStream) -> Option<HttpVersion> {
    stream.write_all(&[PREFACE, EMPTY_SETTINGS_FRAME].concat()).await.ok()?;
    if timeout(HALF_CLOSE_DELAY, stream.peek(&mut [0])).await.is_err() {
        stream.shutdown().await.ok()?;
    }
    // A frame begins with its length, which is below 64 KiB until SETTINGS allow more. HTTP/1 begins with text.
    Some(if stream.read_u8().await.ok()? == 0 { HttpVersion::Http2 } else { HttpVersion::Http1 })
}
