//! A blocking connection to a collector, with timeouts.

use std::io::{self, Read, Write};
use std::net::ToSocketAddrs;
use std::sync::Arc;
use std::time::{Duration, Instant};

use http_client::{ClientCertificate, FileError, Tls, Verification, read_certificates};
use rustls::ClientConnection;
use socket2::{SockAddr, Socket, Type};

use crate::Driver;
use crate::address::{Address, HostPort, TlsFiles};

const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
/// The pause after which a connection is checked before it is used.
const IDLE_TIME: Duration = Duration::from_millis(5);
const ACKNOWLEDGEMENT_BYTES_MAX: usize = 256;

pub(crate) struct Connection {
    socket: Socket,
    tls: Option<ClientConnection>,
    pub opened_at: Instant,
    used_at: Instant,
}

impl Connection {
    pub(crate) fn open(Driver { address, delivery, .. }: &Driver) -> io::Result<Connection> {
        let mut socket = match address {
            Address::Udp(target) => connect_to_host(target, Type::DGRAM)?,
            Address::Tcp(target) | Address::Tls(target, _) => connect_to_host(target, Type::STREAM)?,
            Address::Unix(path) => {
                let address = SockAddr::unix(path)?;
                connect(&address, Type::DGRAM).or_else(|_| connect(&address, Type::STREAM))?
            }
        };
        socket.set_write_timeout(Some(delivery.write_timeout))?;
        socket.set_read_timeout(Some(delivery.read_timeout))?;
        let tls = match address {
            Address::Tls(target, files) => Some(handshake(&mut socket, &target.host, files)?),
            Address::Udp(_) | Address::Tcp(_) | Address::Unix(_) => None,
        };
        Ok(Connection { socket, tls, opened_at: Instant::now(), used_at: Instant::now() })
    }

    /// Sends a datagram, or bytes of a stream.
    pub(crate) fn send(&mut self, bytes: &[u8]) -> io::Result<()> {
        self.used_at = Instant::now();
        let Some(tls) = &mut self.tls else { return self.socket.write_all(bytes) };
        let mut stream = rustls::Stream::new(tls, &mut self.socket);
        stream.write_all(bytes).and_then(|()| stream.flush())
    }

    /// Waits for a reply that ends with a text.
    pub(crate) fn wait_for(&mut self, ending: &str) -> io::Result<()> {
        let (mut reply, mut length) = ([0; ACKNOWLEDGEMENT_BYTES_MAX], 0);
        while !reply[..length].ends_with(ending.as_bytes()) {
            match self.read(&mut reply[length..])? {
                0 => return Err(io::Error::other("the message was not acknowledged")),
                count => length += count,
            }
        }
        Ok(())
    }

    /// Returns `true` if the collector has closed the connection during a pause. The next message would be lost
    /// otherwise, since only the write after it fails.
    pub(crate) fn is_stale(&mut self) -> bool {
        self.used_at.elapsed() >= IDLE_TIME && self.is_closed()
    }

    fn is_closed(&mut self) -> bool {
        let result =
            self.socket.set_nonblocking(true).and_then(|()| self.read(&mut [0; ACKNOWLEDGEMENT_BYTES_MAX]));
        let is_open =
            result.map_or_else(|error| error.kind() == io::ErrorKind::WouldBlock, |count| count > 0);
        self.socket.set_nonblocking(false).is_err() || !is_open
    }

    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        match &mut self.tls {
            Some(tls) => rustls::Stream::new(tls, &mut self.socket).read(buffer),
            None => self.socket.read(buffer),
        }
    }

    /// Ends the connection without losing what was sent.
    pub(crate) fn close(mut self) {
        // With unread data, such as a session ticket, the kernel would reset the connection.
        if !self.is_closed()
            && let Some(tls) = &mut self.tls
        {
            tls.send_close_notify();
            // The collector has all messages without it too.
            let _ = tls.write_tls(&mut self.socket);
        }
    }
}

/// Connects to the first address of a host that accepts.
fn connect_to_host(HostPort { host, port }: &HostPort, kind: Type) -> io::Result<Socket> {
    let mut addresses: Vec<_> = (host.as_str(), *port).to_socket_addrs()?.collect();
    // UDP cannot find out on which address of `localhost` a collector listens, and most use IPv4.
    addresses.sort_by_key(|address| address.is_ipv6());
    let mut result = Err(io::ErrorKind::AddrNotAvailable.into());
    for address in addresses {
        result = result.or_else(|_| connect(&address.into(), kind));
    }
    result
}

fn connect(address: &SockAddr, kind: Type) -> io::Result<Socket> {
    let socket = Socket::new(address.domain(), kind, None)?;
    socket.connect_timeout(address, CONNECT_TIMEOUT).map(|()| socket)
}

fn handshake(socket: &mut Socket, host: &str, files: &TlsFiles) -> io::Result<ClientConnection> {
    let with_cause = |error: FileError| io::Error::other(format!("{error}: {}", error.source));
    let mut config = tls(files).map_err(with_cause)?.into_client_config();
    config.alpn_protocols.clear();
    let name = rustls::pki_types::ServerName::try_from(host.to_owned()).map_err(io::Error::other)?;
    let mut connection = ClientConnection::new(Arc::new(config), name).map_err(io::Error::other)?;
    while connection.is_handshaking() {
        connection.complete_io(socket)?;
    }
    Ok(connection)
}

/// Reads the certificates. That is done for each connection, so that renewed ones are used.
fn tls(TlsFiles { ca, client, skips_verification }: &TlsFiles) -> Result<Tls, FileError> {
    let client = client.as_ref().map(|(certificate, key)| ClientCertificate::read(certificate, key));
    Ok(Tls {
        verification: if *skips_verification { Verification::Skipped } else { Verification::Required },
        trusted: ca.as_deref().map(read_certificates).transpose()?.unwrap_or_default(),
        client_certificates: client.transpose()?.into_iter().collect(),
    })
}
