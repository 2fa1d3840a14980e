//! The TCP sockets of a network namespace, by sock_diag(7) and `linux/inet_diag.h`.

mod closed;

use std::io;
use std::net::{IpAddr, SocketAddr, SocketAddrV4};
use std::time::Duration;

use crate::reader::{Attributes, u16_at, u32_at};
use crate::socket::Socket;
pub use closed::ClosedSockets;

const SOCK_DIAG_BY_FAMILY: u16 = 20;
const SOCK_DESTROY: u16 = 21;
const NLM_F_REQUEST_AND_ACK: u16 = 0x5;
const NLM_F_REQUEST_AND_DUMP: u16 = 0x301;
const MESSAGE_BYTES: u32 = 72;
/// The size of `inet_diag_msg`.
const SOCKET_BYTES: usize = 72;
/// The size of `inet_diag_sockid`.
const ID_BYTES: usize = 48;
/// Requests the attribute `INET_DIAG_INFO`, a `tcp_info`.
const WITH_INFO: u8 = 1 << (INFO - 1);
const INFO: u16 = 2;
/// The attribute `INET_DIAG_SKV6ONLY`, which listening IPv6 sockets have.
const IPV6_ONLY: u16 = 11;
/// The offset of `idiag_retrans`.
const RETRANSMISSIONS_AT: usize = 3;
/// The offsets of `idiag_src` and `idiag_dst`.
const LOCAL_ADDRESS_AT: usize = 8;
const PEER_ADDRESS_AT: usize = 24;
/// The offsets of `idiag_uid` and `idiag_inode`.
const UID_AT: usize = 64;
const INODE_AT: usize = 68;
/// The offsets of `tcpi_last_data_sent` and `tcpi_last_data_recv`, in milliseconds.
const LAST_DATA_SENT_AT: usize = 44;
const LAST_DATA_RECEIVED_AT: usize = 52;
/// The offsets of `tcpi_bytes_received` and `tcpi_bytes_sent`, eight bytes each.
const BYTES_RECEIVED_AT: usize = 128;
const BYTES_SENT_AT: usize = 200;
/// The states to list: all but connections that are being opened or are closed.
const STATES: u32 =
    1 << ESTABLISHED | 1 << FIN_WAIT1 | 1 << CLOSE_WAIT | 1 << LAST_ACK | 1 << LISTEN | 1 << CLOSING;
const ESTABLISHED: u8 = 1;
const SYN_SENT: u8 = 2;
const FIN_WAIT1: u8 = 4;
const FIN_WAIT2: u8 = 5;
const CLOSE: u8 = 7;
const CLOSE_WAIT: u8 = 8;
const LAST_ACK: u8 = 9;
const LISTEN: u8 = 10;
const CLOSING: u8 = 11;

/// The state of a socket.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SocketState {
    Listening,
    /// Established; this side can still send.
    Connected,
    /// This side has closed its half of the connection; unacknowledged data may still be in transit.
    Closing,
}

/// A TCP socket.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct TcpSocket {
    /// 0 if no process has the socket.
    pub inode: u64,
    pub state: SocketState,
    /// IPv4-mapped addresses are given as IPv4.
    pub local_address: IpAddr,
    pub local_port: u16,
    pub peer_address: IpAddr,
    pub peer_port: u16,
    /// Set if a listening socket has the option `IPV6_V6ONLY`.
    pub is_ipv6_only: bool,
    /// The bytes in the receive queue that the process has not read.
    pub receive_queue_bytes: u32,
    /// The bytes in the send queue that the peer has not acknowledged; a FIN counts as one.
    pub send_queue_bytes: u32,
    pub has_received_data: bool,
    pub has_sent_data: bool,
    /// The milliseconds since data was last sent, or since the connection was established.
    pub last_sent_ms: u32,
    /// The milliseconds since data was last received, or since the connection was established.
    pub last_received_ms: u32,
}

/// A connection that has not ended yet, or an attempt to connect whose first SYN got no answer.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Connection {
    pub local: SocketAddr,
    /// The address that the program has connected to, before NAT.
    pub peer: SocketAddr,
    /// `true` if no process has the socket.
    pub is_orphan: bool,
    /// `true` if this side has not closed its half.
    pub can_send: bool,
    /// `true` if the peer's FIN has not arrived.
    pub can_receive: bool,
    /// A FIN counts as one byte.
    pub unacknowledged_bytes: u32,
    /// The time since data was last received, or since the connection was established. An attempt has the maximum.
    pub silent_for: Duration,
    family: u8,
    /// It includes the socket's cookie, so that it never matches a later connection with the same addresses.
    id: [u8; ID_BYTES],
}

/// The owner of a socket that a process has open.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Owner {
    /// The user that has created the socket, in the user namespace of the caller.
    pub uid: u32,
    pub inode: u64,
}

/// Returns the owner of the end `local` of a connection, or `None` if no process of this namespace has that end.
pub fn owner(socket: &Socket, local: SocketAddrV4, peer: SocketAddrV4) -> io::Result<Option<Owner>> {
    let mut id = [0; ID_BYTES];
    id[0..2].copy_from_slice(&local.port().to_be_bytes());
    id[2..4].copy_from_slice(&peer.port().to_be_bytes());
    id[4..8].copy_from_slice(&local.ip().octets());
    id[20..24].copy_from_slice(&peer.ip().octets());
    // `INET_DIAG_NOCOOKIE`
    id[40..].fill(u8::MAX);
    let kind = (SOCK_DIAG_BY_FAMILY, NLM_F_REQUEST_AND_ACK);
    let lookup = |sequence| request(kind, sequence, libc::AF_INET as u8, 0, &id);
    let mut found = None;
    match socket.list(lookup, |_, payload| found = read_owner(payload)) {
        Err(error) if error.raw_os_error() == Some(libc::ENOENT) => Ok(None),
        result => result.map(|()| found),
    }
}

/// Lists the connections of the namespace that `socket` was opened in.
pub fn connections(socket: &Socket) -> io::Result<Vec<Connection>> {
    list(socket, (STATES | 1 << SYN_SENT | 1 << FIN_WAIT2) & !(1 << LISTEN), read_connection)
}

/// Aborts a connection, as `ss --kill` does: the peer gets a reset, and the program `ECONNABORTED` after the data that
/// has arrived. The kernel needs `CONFIG_INET_DIAG_DESTROY`. A connection that has ended is no error.
pub fn abort(socket: &Socket, connection: &Connection) -> io::Result<()> {
    let Connection { family, id, .. } = connection;
    let destroy = |sequence| request((SOCK_DESTROY, NLM_F_REQUEST_AND_ACK), sequence, *family, 0, id);
    match socket.list(destroy, |_, _| {}) {
        Err(error) if matches!(error.raw_os_error(), Some(libc::ENOENT | libc::ESTALE)) => Ok(()),
        result => result,
    }
}

/// Lists the TCP sockets of the namespace that `socket` was opened in.
pub fn sockets(socket: &Socket) -> io::Result<Vec<TcpSocket>> {
    list(socket, STATES, read)
}

/// Lists only the listening sockets, which spares the kernel a scan of all connections of the host.
pub fn listeners(socket: &Socket) -> io::Result<Vec<TcpSocket>> {
    list(socket, 1 << LISTEN, read)
}

fn list<T>(socket: &Socket, states: u32, read: fn(&[u8]) -> Option<T>) -> io::Result<Vec<T>> {
    let mut found = Vec::new();
    for family in [libc::AF_INET as u8, libc::AF_INET6 as u8] {
        // The zeros match any address and port.
        let dump = |sequence| {
            request((SOCK_DIAG_BY_FAMILY, NLM_F_REQUEST_AND_DUMP), sequence, family, states, &[0; ID_BYTES])
        };
        socket.list(dump, |_, payload| found.extend(read(payload)))?;
    }
    Ok(found)
}

fn request(
    (kind, flags): (u16, u16),
    sequence: u32,
    family: u8,
    states: u32,
    id: &[u8; ID_BYTES],
) -> Vec<u8> {
    let mut bytes = Vec::with_capacity(MESSAGE_BYTES as usize);
    bytes.extend(MESSAGE_BYTES.to_ne_bytes());
    bytes.extend(kind.to_ne_bytes());
    bytes.extend(flags.to_ne_bytes());
    bytes.extend(sequence.to_ne_bytes());
    bytes.extend(0u32.to_ne_bytes());
    bytes.extend([family, libc::IPPROTO_TCP as u8, WITH_INFO, 0]);
    bytes.extend(states.to_ne_bytes());
    bytes.extend(id);
    bytes
}

fn read(payload: &[u8]) -> Option<TcpSocket> {
    let state = match payload.get(1).copied()? {
        LISTEN => SocketState::Listening,
        ESTABLISHED | CLOSE_WAIT => SocketState::Connected,
        FIN_WAIT1 | LAST_ACK | CLOSING | CLOSE => SocketState::Closing,
        _ => return None,
    };
    let info = Attributes::after(SOCKET_BYTES, payload).find(|(kind, _)| *kind == INFO);
    let info = info.map(|(_, info)| info).unwrap_or_default();
    // The peer's FIN counts as one byte.
    let end = u32::from(payload.get(1) == Some(&CLOSE_WAIT));
    Some(TcpSocket {
        inode: u32_at(payload, INODE_AT)?.into(),
        state,
        local_address: address_at(payload, LOCAL_ADDRESS_AT)?,
        local_port: u16::from_be(u16_at(payload, 4)?),
        peer_address: address_at(payload, PEER_ADDRESS_AT)?,
        peer_port: u16::from_be(u16_at(payload, 6)?),
        is_ipv6_only: Attributes::after(SOCKET_BYTES, payload)
            .any(|(kind, value)| kind == IPV6_ONLY && value == [1]),
        receive_queue_bytes: u32_at(payload, 56)?.saturating_sub(end),
        send_queue_bytes: u32_at(payload, 60)?,
        has_received_data: count_at(info, BYTES_RECEIVED_AT) > u64::from(end),
        has_sent_data: count_at(info, BYTES_SENT_AT) > 0,
        last_sent_ms: u32_at(info, LAST_DATA_SENT_AT).unwrap_or(u32::MAX),
        last_received_ms: u32_at(info, LAST_DATA_RECEIVED_AT).unwrap_or(u32::MAX),
    })
}

fn read_connection(payload: &[u8]) -> Option<Connection> {
    let (state, unacknowledged_bytes) = (*payload.get(1)?, u32_at(payload, 60)?);
    if state == SYN_SENT && *payload.get(RETRANSMISSIONS_AT)? == 0 {
        return None;
    }
    // The remains of a closed socket have no such attribute.
    let (_, info) = Attributes::after(SOCKET_BYTES, payload).find(|(kind, _)| *kind == INFO)?;
    let silent_ms = if state == SYN_SENT { u32::MAX } else { u32_at(info, LAST_DATA_RECEIVED_AT)? };
    let address = |at, port_at| {
        Some(SocketAddr::new(address_at(payload, at)?, u16::from_be(u16_at(payload, port_at)?)))
    };
    Some(Connection {
        local: address(LOCAL_ADDRESS_AT, 4)?,
        peer: address(PEER_ADDRESS_AT, 6)?,
        is_orphan: u32_at(payload, INODE_AT)? == 0,
        can_send: matches!(state, ESTABLISHED | CLOSE_WAIT),
        can_receive: matches!(state, ESTABLISHED | FIN_WAIT1 | FIN_WAIT2),
        unacknowledged_bytes,
        silent_for: Duration::from_millis(silent_ms.into()),
        family: *payload.first()?,
        id: *payload.get(4..)?.first_chunk()?,
    })
}

fn read_owner(payload: &[u8]) -> Option<Owner> {
    let (state, inode) = (*payload.get(1)?, u32_at(payload, INODE_AT)?);
    // Without the connection, the kernel answers with a listener on its port. For a closed socket, it reports root.
    if state == LISTEN || inode == 0 {
        return None;
    }
    Some(Owner { uid: u32_at(payload, UID_AT)?, inode: inode.into() })
}

fn address_at(payload: &[u8], offset: usize) -> Option<IpAddr> {
    let bytes = payload.get(offset..)?;
    Some(match i32::from(*payload.first()?) {
        libc::AF_INET => IpAddr::from(*bytes.first_chunk::<4>()?),
        _ => IpAddr::from(*bytes.first_chunk::<16>()?).to_canonical(),
    })
}

/// Reads a counter; an older kernel without it counts as having transferred data.
fn count_at(info: &[u8], offset: usize) -> u64 {
    let bytes = info.get(offset..offset + 8).and_then(|bytes| bytes.try_into().ok());
    bytes.map_or(u64::MAX, u64::from_ne_bytes)
}

#[cfg(test)]
mod tests {
    use std::net::{Ipv4Addr, TcpListener, TcpStream};
    use std::os::fd::OwnedFd;
    use std::os::unix::fs::MetadataExt;
    use std::time::{Duration, Instant};

    use super::*;
    use crate::Protocol;

    #[test]
    #[ignore = "needs root"]
    fn only_an_open_end_of_a_connection_has_an_owner() {
        let socket = Socket::open(Protocol::SockDiag).unwrap();
        let loopback = |address: SocketAddr| SocketAddrV4::new(Ipv4Addr::LOCALHOST, address.port());
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let server = loopback(listener.local_addr().unwrap());
        let stream = TcpStream::connect(server).unwrap();
        let client = loopback(stream.local_addr().unwrap());
        let file = std::fs::File::from(OwnedFd::from(stream));
        std::os::unix::fs::fchown(&file, Some(1234), None).unwrap();
        let inode = file.metadata().unwrap().ino();

        assert_eq!(owner(&socket, client, server).unwrap(), Some(Owner { uid: 1234, inode }));
        assert_eq!(owner(&socket, server, server).unwrap(), None, "a listener");
        assert_eq!(owner(&socket, client, client).unwrap(), None, "no socket");
        drop(file);
        // A child process of another test has a copy of the descriptor until it executes its program.
        let deadline = Instant::now() + Duration::from_secs(30);
        while let Some(found) = owner(&socket, client, server).unwrap() {
            assert!(Instant::now() < deadline, "a closed socket has the owner {found:?}");
            std::thread::yield_now();
        }
    }
}
