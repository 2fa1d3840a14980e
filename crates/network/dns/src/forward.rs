//! Forwarding of queries to upstream servers, one after the other. Each query has a random source port and id,
//! against spoofed answers.

use std::io;
use std::net::{self, IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::time::Duration;

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpSocket, TcpStream, UdpSocket};
use tokio::time::{Instant, timeout_at};

use crate::netns::Netns;

const HEADER_BYTES: usize = 12;
/// The number of attempts per server, as a datagram may be lost.
const ROUNDS: usize = 2;

/// The timeouts of forwarded queries.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Timeouts {
    /// For one answer of one server.
    pub(crate) attempt: Duration,
    /// For all attempts together.
    pub(crate) total: Duration,
}

/// An upstream server, and the namespace from which it is queried.
pub(crate) type Route<'a> = (&'a Netns, SocketAddr);

/// Queries servers until one gives a conclusive answer. Otherwise returns the last inconclusive one, if any. The id
/// of the returned message is random.
pub(crate) async fn query_servers(
    mut left: Vec<Route<'_>>,
    query: &[u8],
    timeouts: Timeouts,
) -> Option<Vec<u8>> {
    let end = Instant::now() + timeouts.total;
    let mut fallback_answer: Option<Vec<u8>> = None;
    for _ in 0..ROUNDS {
        for route in std::mem::take(&mut left) {
            let until = end.min(Instant::now() + timeouts.attempt);
            match query_server(route, query, until).await {
                Some(answer) if is_conclusive(&answer) => return Some(answer),
                // The server would give the same answer again.
                Some(answer) => fallback_answer = Some(answer),
                None => left.push(route),
            }
            if Instant::now() >= end {
                left.clear();
                break;
            }
        }
    }
    fallback_answer
}

/// Queries a server over UDP, and again over TCP if the answer is truncated.
async fn query_server(route: Route<'_>, query: &[u8], until: Instant) -> Option<Vec<u8>> {
    let query = with_random_id(query);
    let answer = timeout_at(until, query_over_udp(route, &query)).await.ok()?.ok()?;
    if !is_truncated(&answer) {
        return Some(answer);
    }
    match timeout_at(until, query_over_tcp(route, &query)).await {
        Ok(Ok(whole)) => Some(whole),
        // Firewalls often drop DNS over TCP, and a truncated answer is better than none.
        Ok(Err(_)) | Err(_) => Some(answer),
    }
}

async fn query_over_udp((origin, server): Route<'_>, query: &[u8]) -> io::Result<Vec<u8>> {
    let any = match server {
        SocketAddr::V4(_) => SocketAddr::new(IpAddr::V4(Ipv4Addr::UNSPECIFIED), 0),
        SocketAddr::V6(_) => SocketAddr::new(IpAddr::V6(Ipv6Addr::UNSPECIFIED), 0),
    };
    let socket = origin.open(move || net::UdpSocket::bind(any)).await?;
    socket.set_nonblocking(true)?;
    let socket = UdpSocket::from_std(socket)?;
    socket.connect(server).await?;
    socket.send(query).await?;
    loop {
        socket.readable().await?;
        match receive(&socket) {
            Ok(answer) if is_answer_to(&answer, query) => return Ok(answer),
            // An answer to another query, or a spoofed one.
            Ok(_) => {}
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => {}
            Err(error) => return Err(error),
        }
    }
}

/// Receives an available datagram. The buffer is on the stack, so that waiting queries need no memory for it.
pub(crate) fn receive(socket: &UdpSocket) -> io::Result<Vec<u8>> {
    let mut buffer = [0; 65_535];
    let length = socket.try_recv(&mut buffer)?;
    Ok(buffer[..length].to_vec())
}

async fn query_over_tcp((origin, server): Route<'_>, query: &[u8]) -> io::Result<Vec<u8>> {
    let open = if server.is_ipv4() { TcpSocket::new_v4 } else { TcpSocket::new_v6 };
    let mut stream = origin.open(open).await?.connect(server).await?;
    stream.set_nodelay(true)?;
    write_framed(&mut stream, query).await?;
    let answer = read_framed(&mut stream).await?;
    if is_answer_to(&answer, query) { Ok(answer) } else { Err(io::ErrorKind::InvalidData.into()) }
}

/// Reads a message with a length prefix (RFC 1035 §4.2.2).
pub(crate) async fn read_framed(stream: &mut TcpStream) -> io::Result<Vec<u8>> {
    let length = stream.read_u16().await?;
    let mut message = vec![0; length.into()];
    stream.read_exact(&mut message).await?;
    Ok(message)
}

/// Writes a message with a length prefix (RFC 1035 §4.2.2).
pub(crate) async fn write_framed(stream: &mut TcpStream, message: &[u8]) -> io::Result<()> {
    let length = u16::try_from(message.len()).map_err(|_| io::ErrorKind::InvalidData)?;
    let mut bytes = Vec::with_capacity(message.len() + 2);
    bytes.extend(length.to_be_bytes());
    bytes.extend(message);
    stream.write_all(&bytes).await
}

/// Returns the query with a random id.
fn with_random_id(query: &[u8]) -> Vec<u8> {
    let mut query = query.to_vec();
    let number: u16 = rand::random();
    for (to, from) in query.iter_mut().zip(number.to_be_bytes()) {
        *to = from;
    }
    query
}

/// Returns `true` if a message answers exactly this query.
fn is_answer_to(answer: &[u8], query: &[u8]) -> bool {
    let (Some(asked_question), Some(answered_question)) = (question(query), question(answer)) else {
        return false;
    };
    let ((name, rest), (answered_name, answered_type)) = (
        asked_question.split_at(asked_question.len() - 4),
        answered_question.split_at(answered_question.len() - 4),
    );
    answer[..2] == query[..2]
        && answer[2] & 0x80 != 0
        && name.eq_ignore_ascii_case(answered_name)
        && rest == answered_type
}

/// Returns the question section, if it has a single entry: name, type and class.
fn question(message: &[u8]) -> Option<&[u8]> {
    const LABEL_BYTES_MAX: u8 = 63;
    if message.get(4..6)? != [0, 1] {
        return None;
    }
    let mut offset = HEADER_BYTES;
    loop {
        match *message.get(offset)? {
            0 => return message.get(HEADER_BYTES..offset + 5),
            length if length <= LABEL_BYTES_MAX => offset += usize::from(length) + 1,
            _ => return None,
        }
    }
}

fn is_truncated(answer: &[u8]) -> bool {
    answer.get(2).is_some_and(|flags| flags & 0x02 != 0)
}

/// Returns `true` if the response code is NOERROR, and the answer section is not empty.
pub(crate) fn has_records(answer: &[u8]) -> bool {
    answer.get(..HEADER_BYTES).is_some_and(|header| header[3] & 0x0f == 0 && header[6..8] != [0, 0])
}

/// Returns `true` if the response code is conclusive: NOERROR or NXDOMAIN.
fn is_conclusive(answer: &[u8]) -> bool {
    const NO_ERROR: u8 = 0;
    const NO_SUCH_NAME: u8 = 3;
    answer.get(3).is_some_and(|flags| matches!(flags & 0x0f, NO_ERROR | NO_SUCH_NAME))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A message with the given id, flags, name and type.
    fn message(number: u8, flags: u8, name: &[u8], kind: u8) -> Vec<u8> {
        let header = [0, number, flags, 0, 0, 1, 0, 0, 0, 0, 0, 0, name.len() as u8];
        [&header[..], name, &[0, 0, kind, 0, 1]].concat()
    }

    #[test]
    fn response_must_match_the_query() {
        let query = message(1, 1, b"ab", 65);
        for (answer, is_answer) in [
            (message(1, 0x81, b"ab", 65), true),
            (message(1, 0x81, b"aB", 65), true),
            (message(1, 0x81, b"ab", 97), false),
            (message(1, 0x81, b"ac", 65), false),
            (message(2, 0x81, b"ab", 65), false),
            (message(1, 0x01, b"ab", 65), false),
            (message(1, 0x81, b"ab", 65)[..15].to_vec(), false),
            (Vec::new(), false),
        ] {
            assert_eq!(is_answer_to(&answer, &query), is_answer, "{answer:?}");
        }
    }
}
