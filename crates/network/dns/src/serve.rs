//! Serves the queries of one container over UDP and TCP.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use tokio::net::{TcpListener, TcpStream, UdpSocket};
use tokio::task::JoinSet;
use tokio::time::timeout;

use crate::forward::{has_records, read_framed, write_framed};
use crate::message::{ClientQuery, Incoming, Transport, read};
use crate::server::{ContainerState, Resolver};

/// The limit of open connections per container; further ones wait in the accept queue.
const CONNECTIONS_MAX: usize = 32;
/// The timeout for a query, and for writing its answer.
const CONNECTION_TIMEOUT: Duration = Duration::from_secs(10);
/// Longer than any query; a longer message is truncated and then fails to parse.
const QUESTION_BYTES_MAX: usize = 4096;
/// The backoff after a socket error.
const ERROR_BACKOFF: Duration = Duration::from_millis(50);

/// Serves UDP queries until the future is dropped.
pub(crate) async fn serve_udp(socket: UdpSocket, resolver: Arc<Resolver>, served: Arc<ContainerState>) {
    let socket = Arc::new(socket);
    let mut open = JoinSet::new();
    loop {
        tokio::select! {
            readable = socket.readable() => match readable.and_then(|()| receive(&socket)) {
                Ok((bytes, from)) => match read(&bytes, Transport::Udp) {
                    Incoming::Ignored => {}
                    Incoming::Invalid(answer) => send(&socket, Some(answer), from).await,
                    Incoming::Question(question) => match resolver
                        .answer_from_zones(&served, &question, Transport::Udp, from.port())
                        .await
                    {
                        Some(answer) => send(&socket, Some(answer), from).await,
                        None => {
                            let forwarding = forward(resolver.clone(), served.clone(), question, bytes);
                            let socket = socket.clone();
                            open.spawn(async move { send(&socket, forwarding.await, from).await });
                        }
                    }
                },
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => {}
                // Reported if an earlier client closed its socket before the answer arrived.
                Err(error) if error.kind() == io::ErrorKind::ConnectionRefused => {}
                Err(_) => tokio::time::sleep(ERROR_BACKOFF).await,
            },
            Some(_) = open.join_next() => {}
        }
    }
}

/// Receives an available datagram. The buffer is on the stack, so that a thousand containers need no memory for it.
fn receive(socket: &UdpSocket) -> io::Result<(Vec<u8>, SocketAddr)> {
    let mut buffer = [0; QUESTION_BYTES_MAX];
    let (length, from) = socket.try_recv_from(&mut buffer)?;
    Ok((buffer[..length].to_vec(), from))
}

async fn send(socket: &UdpSocket, answer: Option<Vec<u8>>, to: SocketAddr) {
    if let Some(answer) = answer {
        // An error means that the client is gone.
        let _ = socket.send_to(&answer, to).await;
    }
}

/// Forwards a query, unless too many are outstanding.
async fn forward(
    resolver: Arc<Resolver>,
    served: Arc<ContainerState>,
    question: Box<ClientQuery>,
    bytes: Vec<u8>,
) -> Option<Vec<u8>> {
    let answer = resolver.forward(&served, &bytes).await;
    if answer.as_deref().is_some_and(has_records) {
        resolver.record_success(&served, &question);
    } else {
        resolver.record_failure(&served, &question);
    }
    match answer {
        Some(answer) => question.forwarded_answer(answer),
        None => question.encode_servfail(),
    }
}

/// Accepts TCP connections and serves them until the future is dropped.
pub(crate) async fn serve_tcp(listener: TcpListener, resolver: Arc<Resolver>, served: Arc<ContainerState>) {
    let mut connections = JoinSet::new();
    loop {
        tokio::select! {
            accepted = listener.accept(), if connections.len() < CONNECTIONS_MAX => match accepted {
                Ok((stream, _)) => drop(connections.spawn(serve_connection(stream, resolver.clone(), served.clone()))),
                // Descriptors are exhausted, or the client is gone.
                Err(_) => tokio::time::sleep(ERROR_BACKOFF).await,
            },
            Some(_) = connections.join_next() => {}
        }
    }
}

/// Serves the queries of a connection, one after the other, until it ends or a timeout passes.
async fn serve_connection(mut stream: TcpStream, resolver: Arc<Resolver>, served: Arc<ContainerState>) {
    let Ok(from) = stream.peer_addr() else { return };
    let _ = stream.set_nodelay(true);
    while let Ok(Ok(bytes)) = timeout(CONNECTION_TIMEOUT, read_framed(&mut stream)).await {
        let answer = match read(&bytes, Transport::Tcp) {
            Incoming::Ignored => return,
            Incoming::Invalid(answer) => Some(answer),
            Incoming::Question(question) => {
                match resolver.answer_from_zones(&served, &question, Transport::Tcp, from.port()).await {
                    Some(answer) => Some(answer),
                    None => forward(resolver.clone(), served.clone(), question, bytes).await,
                }
            }
        };
        let Some(answer) = answer else { return };
        match timeout(CONNECTION_TIMEOUT, write_framed(&mut stream, &answer)).await {
            Ok(Ok(())) => {}
            Ok(Err(_)) | Err(_) => return,
        }
    }
}
