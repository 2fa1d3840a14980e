//! gRPC client channels over mutual TLS.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use hyper_util::rt::TokioIo;
use rustls::ClientConfig;
use rustls_pki_types::ServerName;
use tokio::time::{Instant, timeout_at};
use tokio_rustls::TlsConnector;
use tonic::transport::{Channel, Endpoint, Uri};

use crate::latency::{self, Latency};
use crate::monitored_stream::{KEEP_ALIVE_TIMEOUT_MAX, KeepAlive, MonitoredStream};
use crate::peer::Peer;
use crate::serve::RESET_STREAMS_MAX;
use crate::tcp;
use crate::tls::Tls;

/// The time limit of name resolution, the TCP connection and the TLS handshake together, in a LAN.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(2);
/// The further time for the TCP connection. It is short, since other managers are tried only afterwards.
const SYN_ROUND_TRIPS: u32 = 4;
/// The maximum size of a received frame. With its header, it is the most that rustls writes in one system call.
const FRAME_BYTES_MAX: u32 = 64 * 1024 - 9;
/// The HTTP/2 flow control window, the same as on the server.
const WINDOW_BYTES: u32 = 4 * 1024 * 1024;
/// Enough for 100 MB/s within a data center.
const SMALL_WINDOW_BYTES: u32 = 128 * 1024;
/// The server name (SNI) of connections for Raft messages.
pub(crate) const RAFT_SERVER_NAME: &str = "raft.drover";
/// The server name of connections for which both ends use [`KeepAlive::LONG`].
pub(crate) const TRANSFER_SERVER_NAME: &str = "transfer.drover";

#[derive(Clone, Copy)]
struct ChannelOptions {
    server_name: &'static str,
    window_bytes: u32,
    keep_alive: KeepAlive,
}

impl ChannelOptions {
    const DEFAULT: Self =
        Self { server_name: "manager.drover", window_bytes: WINDOW_BYTES, keep_alive: KeepAlive::CLIENT };
}

/// Returns a channel to the manager at `address` (`HOST:PORT`), which connects on its first call.
///
/// It reconnects after a connection was lost, each time with the current identity. A manager that does not
/// answer keep-alive pings is detected within four seconds in a LAN.
pub fn channel(address: &str, tls: &Tls) -> Channel {
    open_to_manager(address, tls, ChannelOptions::DEFAULT)
}

/// Returns a channel like [`channel`] that the other manager serves on its [runtime for Raft](crate::ServerOptions).
pub fn raft_channel(address: &str, tls: &Tls) -> Channel {
    open_to_manager(address, tls, ChannelOptions { server_name: RAFT_SERVER_NAME, ..ChannelOptions::DEFAULT })
}

/// Returns a channel like [`channel`] for a session with heartbeats. In a large cluster, pings are sent together with those.
pub fn session_channel(address: &str, tls: &Tls) -> Channel {
    open_to_manager(
        address,
        tls,
        ChannelOptions { keep_alive: KeepAlive::SESSION, ..ChannelOptions::DEFAULT },
    )
}

/// Returns a channel like [`channel`], but with a small flow control window: for responses that may not be
/// read for a long time, so that less data is buffered here.
pub fn small_window_channel(address: &str, tls: &Tls) -> Channel {
    open_to_manager(
        address,
        tls,
        ChannelOptions { window_bytes: SMALL_WINDOW_BYTES, ..ChannelOptions::DEFAULT },
    )
}

/// Returns a channel like [`channel`] that sends a ping only after 30 seconds of silence: for sessions that detect the
/// failure of the manager themselves.
pub fn long_keep_alive_channel(address: &str, tls: &Tls) -> Channel {
    open_to_manager(address, tls, ChannelOptions { keep_alive: KeepAlive::LONG, ..ChannelOptions::DEFAULT })
}

/// Returns a channel like [`long_keep_alive_channel`] to the node with this id, which need not be a manager: for
/// transfers that detect a lack of progress themselves.
pub fn node_channel(address: &str, node_id: &str, tls: &Tls) -> Channel {
    let options = ChannelOptions {
        server_name: TRANSFER_SERVER_NAME,
        keep_alive: KeepAlive::LONG,
        ..ChannelOptions::DEFAULT
    };
    open(address, tls.node_client_config(node_id), tls.latency().clone(), options)
}

/// Returns a channel with this TLS configuration.
pub(crate) fn connect_with(address: &str, config: Arc<ClientConfig>) -> Channel {
    open(address, config, Latency::default(), ChannelOptions::DEFAULT)
}

fn open_to_manager(address: &str, tls: &Tls, options: ChannelOptions) -> Channel {
    open(tls.destination(address), tls.client_config(), tls.latency().clone(), options)
}

fn open(address: &str, config: Arc<ClientConfig>, latency: Latency, options: ChannelOptions) -> Channel {
    let ChannelOptions { window_bytes, keep_alive, .. } = options;
    let address: Arc<str> = address.into();
    let connector = tower::service_fn(move |_: Uri| {
        let (address, config, latency) = (address.clone(), config.clone(), latency.clone());
        async move {
            let stream = connect(&address, config, latency, options).await.map(TokioIo::new);
            stream.map_err(|error| io::Error::new(error.kind(), format!("connect to {address}: {error}")))
        }
    });
    // The authority is only a label. The connector has the address, which need not be a valid URI.
    Endpoint::from_static("http://manager.drover")
        .http2_keep_alive_interval(keep_alive.interval)
        .keep_alive_timeout(KEEP_ALIVE_TIMEOUT_MAX)
        .keep_alive_while_idle(true)
        .initial_stream_window_size(window_bytes)
        .initial_connection_window_size(window_bytes)
        .max_frame_size(FRAME_BYTES_MAX)
        // Each late response to a cancelled call counts.
        .http2_max_local_error_reset_streams(RESET_STREAMS_MAX)
        .connect_with_connector_lazy(connector)
}

async fn connect(
    address: &str,
    config: Arc<ClientConfig>,
    latency: Latency,
    ChannelOptions { server_name, keep_alive, .. }: ChannelOptions,
) -> io::Result<MonitoredStream> {
    let start = Instant::now();
    let no_answer = |limit: Duration| {
        io::Error::new(io::ErrorKind::TimedOut, format!("no answer within {} s", limit.as_secs()))
    };
    let limit = CONNECT_TIMEOUT + latency.to_managers() * SYN_ROUND_TRIPS;
    let stream = timeout_at(start + limit, tcp::connect(address)).await.map_err(|_| no_answer(limit))??;
    // TCP may take no measurement from a retransmitted SYN.
    let round_trip =
        Some(stream.round_trip()).filter(|time| !time.is_zero()).unwrap_or_else(|| start.elapsed());
    let limit = limit + latency::effective(round_trip) * timing::STALL_ROUND_TRIPS + latency.queueing_delay();
    let name = ServerName::try_from(server_name).expect("the name is a valid host name");
    let handshake = TlsConnector::from(config).connect(name, stream);
    let stream = timeout_at(start + limit, handshake).await.map_err(|_| no_answer(limit))??;
    let peer = Peer::of_connection(stream.get_ref().1);
    Ok(MonitoredStream::new(stream.into(), peer, round_trip, latency, keep_alive))
}
