//! The PROXY protocol header with which a trusted proxy may begin its connection.

use std::future::poll_fn;
use std::net::SocketAddr;

use crate::coarse_timer::Timer;
use http1::{ClientInfo, ProxyRole};
use router::forwarded::proxy_protocol::{Parsed, parse};
use tokio::net::TcpStream;

use crate::read_buffer;

/// Returns the client, and the bytes that were read after the header. Returns `None` if the header is
/// invalid or late.
pub(crate) async fn read(
    stream: &mut TcpStream,
    peer: SocketAddr,
    mut timer: Timer,
) -> Option<(ClientInfo, Vec<u8>)> {
    let mut received = Vec::new();
    loop {
        let start = received.len();
        let read = poll_fn(|context| {
            read_buffer::poll_read(stream, context, |_, bytes, _| received.extend_from_slice(bytes))
        });
        tokio::select! {
            biased;
            read = read => read.ok()?,
            () = poll_fn(|context| timer.poll(context)) => return None,
        }
        match parse(&received) {
            Parsed::Header { size_bytes, client, has_tls } => {
                let role = if has_tls { ProxyRole::EdgeOffloadedHttps } else { ProxyRole::EdgeHttp };
                return Some((
                    ClientInfo { client: client.unwrap_or(peer), role },
                    received.split_off(size_bytes),
                ));
            }
            Parsed::Absent => {
                return Some((ClientInfo { client: peer, role: ProxyRole::EdgeHttp }, received));
            }
            Parsed::Incomplete if received.len() > start => {}
            Parsed::Incomplete | Parsed::Invalid => return None,
        }
    }
}
