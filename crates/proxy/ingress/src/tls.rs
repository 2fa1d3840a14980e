//! Clients of the HTTPS port: the server name in their ClientHello decides whether TLS is terminated or passed through.

use std::future::poll_fn;
use std::net::SocketAddr;
use std::sync::Arc;
use std::task::{Context, Poll, ready};

use crate::coarse_timer::Timer;
use http1::{ClientInfo, ProxyRole};
use rustls::server::{Accepted, Acceptor};
use tokio::net::TcpStream;
use tokio_rustls::server::{StartHandshake, TlsStream};

use crate::accept::ConnectionGuard;
use crate::client_stream::ClientStream;
use crate::port::Port;
use crate::worker_state::WorkerState;
use crate::{http, read_buffer, stream};

/// The first byte of a TLS record with a handshake message.
const HANDSHAKE_RECORD: u8 = 22;
const PLAIN_HTTP_REPLY: &[u8] =
    b"HTTP/1.1 400 Bad Request\r\nContent-Length: 25\r\nConnection: close\r\n\r\nthis port needs https://\n";

/// A client whose ClientHello was handled.
enum AcceptedConnection {
    Terminated(Box<TlsStream<TcpStream>>),
    /// With its upstream, and the bytes that were read.
    Passthrough(TcpStream, Arc<Port>, Vec<u8>),
}

/// Serves a client until its connection ends.
pub(crate) async fn serve(
    stream: TcpStream,
    address: SocketAddr,
    received: Vec<u8>,
    guard: ConnectionGuard,
    state: Arc<WorkerState>,
) {
    let port = guard.port_guard.port();
    // Like a client with a slow head, one with a slow handshake is among the first to be evicted.
    let mut timer = Timer::idle(port.key.0, state.timeouts.of(port).head);
    let connection = tokio::select! {
        biased;
        connection = Box::pin(open(stream, received, &state)) => connection,
        () = poll_fn(|context| timer.poll(context)) => None,
    };
    drop(timer);
    match connection {
        Some(AcceptedConnection::Terminated(tls)) => {
            http::serve(
                ClientStream::Tls(tls),
                ClientInfo { client: address, role: ProxyRole::EdgeHttps },
                Vec::new(),
                guard,
                state,
            );
        }
        Some(AcceptedConnection::Passthrough(stream, upstream, hello)) => {
            let (_busy, _connection) = (state.begin(), upstream.track_connection());
            Box::pin(stream::forward(stream, address, &upstream, hello, &state)).await;
        }
        None => {}
    }
}

async fn open(
    mut stream: TcpStream,
    mut received: Vec<u8>,
    state: &WorkerState,
) -> Option<AcceptedConnection> {
    let (mut acceptor, mut parsed_bytes) = (Acceptor::default(), 0);
    let accepted =
        poll_fn(|context| poll_hello(&mut stream, &mut acceptor, &mut received, &mut parsed_bytes, context))
            .await?;
    let (config, is_challenge) = {
        let (routes, hello) = (state.routes.snapshot(), accepted.client_hello());
        let server_name = hello.server_name().unwrap_or_default();
        if let Some(targets) = routes.router.select_passthrough(server_name) {
            return Some(AcceptedConnection::Passthrough(
                stream,
                targets.choose(|port| port.upstream.accepts_clients()).upstream.clone(),
                received,
            ));
        }
        match routes.certificates.answer_tls_challenge(&hello) {
            Some(config) => (config, true),
            None => (routes.certificates.select(server_name)?, false),
        }
    };
    let tls = StartHandshake::from_parts(accepted, stream).into_stream(config).await.ok()?;
    // The handshake is the whole response to a challenge.
    (!is_challenge).then(|| AcceptedConnection::Terminated(Box::new(tls)))
}

/// Reads the ClientHello, whose size rustls limits. Returns `None` if it is invalid or the connection has ended.
fn poll_hello(
    stream: &mut TcpStream,
    acceptor: &mut Acceptor,
    received: &mut Vec<u8>,
    parsed_bytes: &mut usize,
    context: &mut Context<'_>,
) -> Poll<Option<Accepted>> {
    loop {
        let start = *parsed_bytes;
        if received.len() == start {
            let read =
                read_buffer::poll_read(stream, context, |_, bytes, _| received.extend_from_slice(bytes));
            if ready!(read).is_err() || received.len() == start {
                return Poll::Ready(None);
            }
        }
        *parsed_bytes = received.len();
        // Errors are sent as far as possible: the connection is closed in any case.
        if received[0] != HANDSHAKE_RECORD {
            let _ = stream.try_write(PLAIN_HTTP_REPLY);
            return Poll::Ready(None);
        }
        let mut unread = &received[start..];
        while !unread.is_empty() {
            if !matches!(acceptor.read_tls(&mut unread), Ok(1..)) {
                return Poll::Ready(None);
            }
        }
        match acceptor.accept() {
            Ok(None) => {}
            Ok(accepted) => return Poll::Ready(accepted),
            Err((_, mut alert)) => {
                let mut record = Vec::new();
                let _ = alert.write_all(&mut record).and_then(|()| stream.try_write(&record));
                return Poll::Ready(None);
            }
        }
    }
}
