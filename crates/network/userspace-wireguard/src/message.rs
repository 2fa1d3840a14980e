//! The messages between the daemon and the process, each a line of JSON.
//!
//! Only [`Request::Status`] is sent to a process of another build. If its reply cannot be read, the next process starts
//! without the learned endpoints.

use std::io::{self, BufRead, BufReader, Read, Write};
use std::net::{Ipv4Addr, SocketAddr};
use std::path::PathBuf;
use std::time::SystemTime;

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

/// Enough for the status of 65,536 peers.
const BYTES_MAX: u64 = 64 << 20;

/// A private or public key of Curve25519.
pub type Key = [u8; 32];

/// The configuration of a peer.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Peer {
    pub public_key: Key,
    /// The only allowed IP. An address belongs to the peer that was given it last.
    pub address: Option<Ipv4Addr>,
    /// The endpoint until another is learned from the packets of the peer. Setting the same one again has no effect.
    pub endpoint: Option<SocketAddr>,
    /// The interval of the persistent keepalive, or 0 for none.
    pub keepalive_seconds: u16,
}

/// The state of a peer.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct PeerStatus {
    pub peer: Peer,
    /// The endpoint in use, configured or learned.
    pub endpoint: Option<SocketAddr>,
    /// The time of the last completed handshake.
    pub last_handshake: Option<SystemTime>,
    pub received_bytes: u64,
    pub sent_bytes: u64,
}

/// The state of the process.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Status {
    pub public_key: Key,
    pub port: u16,
    pub peers: Vec<PeerStatus>,
}

/// The standard input of the process. It answers on its standard output with an error message or `null`.
#[derive(Serialize, Deserialize)]
pub(crate) struct Startup {
    pub build: String,
    pub socket: PathBuf,
    pub link: String,
    pub private_key: Key,
    pub port: u16,
    pub peers: Vec<Peer>,
    /// What the former process had learned. A peer behind NAT is unreachable without it, until its next handshake.
    pub learned_endpoints: Vec<(Key, SocketAddr)>,
}

/// The only request of a control connection.
#[derive(Serialize, Deserialize)]
pub(crate) enum Request {
    Status,
    UpdatePeers { removed: Vec<Key>, set: Vec<Peer> },
}

#[derive(Serialize, Deserialize)]
pub(crate) struct Reply {
    pub build: String,
    /// The answer to [`Request::Status`].
    pub status: Option<Status>,
}

pub(crate) fn send(writer: &mut dyn Write, message: &impl Serialize) -> io::Result<()> {
    let mut line = serde_json::to_vec(message)?;
    line.push(b'\n');
    writer.write_all(&line)
}

/// Receives the only message of a stream.
pub(crate) fn receive<T: DeserializeOwned>(reader: &mut dyn Read) -> io::Result<T> {
    let mut line = Vec::new();
    if BufReader::new(reader.take(BYTES_MAX)).read_until(b'\n', &mut line)? == 0 {
        return Err(io::ErrorKind::UnexpectedEof.into());
    }
    Ok(serde_json::from_slice(&line)?)
}
