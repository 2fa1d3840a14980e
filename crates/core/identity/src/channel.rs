//! gRPC client channels over mutual TLS.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use hyper_util::rt::TokioIo;
use rustls::ClientConfig;
use rustls_pki_types::ServerName;
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;
use tonic::transport::{Channel, Endpoint, Uri};

use crate::tcp::{self, Stream};
use crate::tls::Tls;

/// The time limit of name resolution, the TCP connection and the TLS handshake together.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(2);
const KEEP_ALIVE_INTERVAL: Duration = Duration::from_secs(2);
const KEEP_ALIVE_TIMEOUT: Duration = Duration::from_secs(2);
/// The HTTP/2 flow control window, the same as on the server.
const WINDOW_BYTES: u32 = 4 * 1024 * 1024;
/// Enough for 100 MB/s within a data center.
const SMALL_WINDOW_BYTES: u32 = 128 * 1024;

/// Returns a channel to the manager at `address` (`HOST:PORT`), which connects on its first call.
///
/// It reconnects after a connection was lost, each time with the current identity. A manager that does not
/// answer keep-alive pings is detected within four seconds.
pub fn channel(address: &str, tls: &Tls) -> Channel {
    connect_with(address, tls.client_config())
}

/// Returns a channel like [`channel`], but with a small flow control window: for responses that may not be
/// read for a long time, so that less data is buffered here.
pub fn small_window_channel(address: &str, tls: &Tls) -> Channel {
    open(address, tls.client_config(), SMALL_WINDOW_BYTES)
}

/// Returns a channel like [`channel`] to the node with this id, which need not be a manager.
pub fn node_channel(address: &str, node_id: &str, tls: &Tls) -> Channel {
    connect_with(address, tls.node_client_config(node_id))
}

/// Returns a channel with this TLS configuration.
pub(crate) fn connect_with(address: &str, config: Arc<ClientConfig>) -> Channel {
    open(address, config, WINDOW_BYTES)
}

fn open(address: &str, config: Arc<ClientConfig>, window_bytes: u32) -> Channel {
    let address: Arc<str> = address.into();
    let connector = tower::service_fn(move |_: Uri| {
        let (address, config) = (address.clone(), config.clone());
        async move {
            match tokio::time::timeout(CONNECT_TIMEOUT, connect(&address, config)).await {
                Ok(Ok(stream)) => Ok(TokioIo::new(stream)),
                Ok(Err(error)) => Err(io::Error::new(error.kind(), format!("connect to {address}: {error}"))),
                Err(_) => Err(io::Error::new(
                    io::ErrorKind::TimedOut,
                    format!("connect to {address}: no answer within {} s", CONNECT_TIMEOUT.as_secs()),
                )),
            }
        }
    });
    // The authority is only a label. The connector has the address, which need not be a valid URI.
    Endpoint::from_static("http://manager.drover")
        .http2_keep_alive_interval(KEEP_ALIVE_INTERVAL)
        .keep_alive_timeout(KEEP_ALIVE_TIMEOUT)
        .keep_alive_while_idle(true)
        .initial_stream_window_size(window_bytes)
        .initial_connection_window_size(window_bytes)
        .connect_with_connector_lazy(connector)
}

async fn connect(address: &str, config: Arc<ClientConfig>) -> io::Result<TlsStream<Box<dyn Stream>>> {
    let stream = tcp::connect(address).await?;
    let name = ServerName::try_from("manager.drover").expect("the name is a valid host name");
    TlsConnector::from(config).connect(name, stream).await
}
