//! Keys and peers of the kernel's WireGuard links, over generic netlink (`linux/wireguard.h`).
//!
//! The few attributes are written by hand: converting to and from the types of `netlink-packet-wireguard` takes about as
//! much code.

use std::io;
use std::net::{IpAddr, SocketAddr};
use std::time::{Duration, SystemTime};

use rtnetlink::packet_core::{NLM_F_ACK, NLM_F_DUMP, NLM_F_REQUEST};

use crate::reader::{Attributes, address, address_v4, field, u16_at};
use crate::writer::AttributeWriter;
use crate::{Error, Ipv4Net, Protocol, Socket};

const GENL_HEADER_BYTES: usize = 4;
const WG_CMD_GET_DEVICE: u8 = 0;
const WG_CMD_SET_DEVICE: u8 = 1;
const WGDEVICE_A_IFNAME: u16 = 2;
const WGDEVICE_A_PRIVATE_KEY: u16 = 3;
const WGDEVICE_A_PUBLIC_KEY: u16 = 4;
const WGDEVICE_A_FLAGS: u16 = 5;
const WGDEVICE_A_LISTEN_PORT: u16 = 6;
const WGDEVICE_A_PEERS: u16 = 8;
const WGDEVICE_F_REPLACE_PEERS: u32 = 1;
const WGPEER_A_PUBLIC_KEY: u16 = 1;
const WGPEER_A_FLAGS: u16 = 3;
const WGPEER_A_ENDPOINT: u16 = 4;
const WGPEER_A_PERSISTENT_KEEPALIVE_INTERVAL: u16 = 5;
const WGPEER_A_LAST_HANDSHAKE_TIME: u16 = 6;
const WGPEER_A_ALLOWEDIPS: u16 = 9;
const WGPEER_F_REMOVE_ME: u32 = 1;
const WGPEER_F_REPLACE_ALLOWEDIPS: u32 = 2;
const WGALLOWEDIP_A_FAMILY: u16 = 1;
const WGALLOWEDIP_A_IPADDR: u16 = 2;
const WGALLOWEDIP_A_CIDR_MASK: u16 = 3;
const AF_INET: u16 = libc::AF_INET as u16;
const AF_INET6: u16 = libc::AF_INET6 as u16;

/// The length of the list of peers is a 16-bit number, and a peer with one allowed prefix takes up to 120 bytes.
const PEERS_PER_MESSAGE: usize = 128;

/// A private or public key of Curve25519.
pub type Key = [u8; 32];

/// The configuration of a peer.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Peer {
    pub public_key: Key,
    pub allowed_ips: Vec<Ipv4Net>,
    /// WireGuard replaces it by the source of the last authenticated packet.
    pub endpoint: Option<SocketAddr>,
    /// The interval of the persistent keepalive; 0 if it is off.
    pub keepalive_seconds: u16,
}

/// The state of a link.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Device {
    pub public_key: Option<Key>,
    pub port: u16,
    /// Each with the time of its last handshake.
    pub peers: Vec<(Peer, Option<SystemTime>)>,
}

/// A client for one link.
#[derive(Debug)]
pub struct Client {
    socket: Socket,
    family: u16,
    link: &'static str,
}

impl Client {
    /// Opens a socket in the calling thread's namespace.
    pub fn open(link: &'static str) -> Result<Client, Error> {
        let socket =
            Socket::open(Protocol::Generic).map_err(Error::during("open a generic netlink socket"))?;
        let family =
            family_id(&socket, "wireguard").map_err(Error::during("find WireGuard in the kernel"))?;
        Ok(Client { socket, family, link })
    }

    pub fn device(&self) -> Result<Device, Error> {
        let mut device = Device::default();
        let name = |request: &mut AttributeWriter<'_>| request.text(WGDEVICE_A_IFNAME, self.link);
        let request = |sequence| encode(self.family, WG_CMD_GET_DEVICE, NLM_F_DUMP, sequence, &name);
        let listed = self.socket.list(request, |_, payload| read_device(&mut device, payload));
        listed.map_err(Error::during(format!("list the peers of {}", self.link)))?;
        Ok(device)
    }

    /// Sets the key and the UDP port, and removes all peers.
    pub fn reset(&self, private_key: &Key, port: u16) -> Result<(), Error> {
        self.set(&format!("set the key and the port {port}/udp"), &|device| {
            device.bytes(WGDEVICE_A_PRIVATE_KEY, private_key);
            device.bytes(WGDEVICE_A_LISTEN_PORT, &port.to_ne_bytes());
            device.bytes(WGDEVICE_A_FLAGS, &WGDEVICE_F_REPLACE_PEERS.to_ne_bytes());
        })
    }

    /// Adds or changes peers. A new one with a keepalive gets a handshake at once.
    pub fn set_peers(&self, peers: &[Peer]) -> Result<(), Error> {
        peers
            .chunks(PEERS_PER_MESSAGE)
            .try_for_each(|part| self.set("set peers", &|device| write_peers(device, part)))
    }

    /// Removes a peer; idempotent.
    pub fn remove_peer(&self, public_key: &Key) -> Result<(), Error> {
        let write = |peer: &mut AttributeWriter<'_>| {
            peer.bytes(WGPEER_A_PUBLIC_KEY, public_key);
            peer.bytes(WGPEER_A_FLAGS, &WGPEER_F_REMOVE_ME.to_ne_bytes());
        };
        self.set("remove a peer", &|device| device.nest(WGDEVICE_A_PEERS, |list| list.nest(0, write)))
    }

    fn set(&self, action: &str, fill: &dyn Fn(&mut AttributeWriter<'_>)) -> Result<(), Error> {
        let request = |sequence| {
            encode(self.family, WG_CMD_SET_DEVICE, NLM_F_ACK, sequence, &|device| {
                device.text(WGDEVICE_A_IFNAME, self.link);
                fill(device);
            })
        };
        self.socket.list(request, |_, _| {}).map_err(Error::during(format!("{action} of {}", self.link)))
    }
}

/// Returns the message type that the kernel has given to a family of generic netlink.
fn family_id(socket: &Socket, name: &str) -> io::Result<u16> {
    const GENL_ID_CTRL: u16 = 16;
    const CTRL_CMD_GETFAMILY: u8 = 3;
    const CTRL_ATTR_FAMILY_ID: u16 = 1;
    const CTRL_ATTR_FAMILY_NAME: u16 = 2;
    let fill = |request: &mut AttributeWriter<'_>| request.text(CTRL_ATTR_FAMILY_NAME, name);
    let mut id = None;
    socket.list(
        |sequence| encode(GENL_ID_CTRL, CTRL_CMD_GETFAMILY, NLM_F_ACK, sequence, &fill),
        |_, payload| {
            id = payload.get(GENL_HEADER_BYTES..).and_then(|all| u16_at(field(all, CTRL_ATTR_FAMILY_ID)?, 0))
        },
    )?;
    id.ok_or_else(|| io::ErrorKind::InvalidData.into())
}

fn encode(
    family: u16,
    command: u8,
    flags: u16,
    sequence: u32,
    fill: &dyn Fn(&mut AttributeWriter<'_>),
) -> Vec<u8> {
    const VERSION: u8 = 1;
    let mut buffer = vec![0; 4];
    buffer.extend(family.to_ne_bytes());
    buffer.extend((NLM_F_REQUEST | flags).to_ne_bytes());
    buffer.extend(sequence.to_ne_bytes());
    buffer.extend([0; 4]);
    buffer.extend([command, VERSION, 0, 0]);
    fill(&mut AttributeWriter { buffer: &mut buffer });
    let length = buffer.len() as u32;
    buffer[..4].copy_from_slice(&length.to_ne_bytes());
    buffer
}

fn write_peers(device: &mut AttributeWriter<'_>, peers: &[Peer]) {
    device.nest(WGDEVICE_A_PEERS, |list| {
        peers.iter().for_each(|peer| list.nest(0, |entry| write_peer(entry, peer)))
    });
}

fn write_peer(entry: &mut AttributeWriter<'_>, peer: &Peer) {
    let Peer { public_key, allowed_ips, endpoint, keepalive_seconds } = peer;
    entry.bytes(WGPEER_A_PUBLIC_KEY, public_key);
    entry.bytes(WGPEER_A_FLAGS, &WGPEER_F_REPLACE_ALLOWEDIPS.to_ne_bytes());
    if let Some(endpoint) = endpoint {
        entry.bytes(WGPEER_A_ENDPOINT, &to_sockaddr(*endpoint));
    }
    entry.bytes(WGPEER_A_PERSISTENT_KEEPALIVE_INTERVAL, &keepalive_seconds.to_ne_bytes());
    entry.nest(WGPEER_A_ALLOWEDIPS, |list| {
        for net in allowed_ips {
            list.nest(0, |allowed| {
                allowed.bytes(WGALLOWEDIP_A_FAMILY, &AF_INET.to_ne_bytes());
                allowed.bytes(WGALLOWEDIP_A_IPADDR, &net.address().octets());
                allowed.bytes(WGALLOWEDIP_A_CIDR_MASK, &[net.prefix()]);
            });
        }
    });
}

/// Adds one message of a dump. Its first peer may continue the last one of the previous message.
fn read_device(device: &mut Device, payload: &[u8]) {
    for (kind, value) in Attributes::after(GENL_HEADER_BYTES, payload) {
        match kind {
            WGDEVICE_A_PUBLIC_KEY => device.public_key = value.try_into().ok(),
            WGDEVICE_A_LISTEN_PORT => device.port = u16_at(value, 0).unwrap_or(0),
            WGDEVICE_A_PEERS => {
                for (peer, handshake) in Attributes::after(0, value).filter_map(|(_, entry)| read_peer(entry))
                {
                    match device.peers.last_mut().filter(|(last, _)| last.public_key == peer.public_key) {
                        Some((last, _)) => last.allowed_ips.extend(peer.allowed_ips),
                        None => device.peers.push((peer, handshake)),
                    }
                }
            }
            _ => {}
        }
    }
}

fn read_peer(entry: &[u8]) -> Option<(Peer, Option<SystemTime>)> {
    let value = |kind| field(entry, kind).unwrap_or_default();
    let allowed_ips = Attributes::after(0, value(WGPEER_A_ALLOWEDIPS)).filter_map(|(_, allowed)| {
        let prefix = field(allowed, WGALLOWEDIP_A_CIDR_MASK)?.first()?;
        Ipv4Net::new(address_v4(field(allowed, WGALLOWEDIP_A_IPADDR)?)?, *prefix)
    });
    let peer = Peer {
        public_key: value(WGPEER_A_PUBLIC_KEY).try_into().ok()?,
        allowed_ips: allowed_ips.collect(),
        endpoint: from_sockaddr(value(WGPEER_A_ENDPOINT)),
        keepalive_seconds: u16_at(value(WGPEER_A_PERSISTENT_KEEPALIVE_INTERVAL), 0).unwrap_or(0),
    };
    let seconds =
        value(WGPEER_A_LAST_HANDSHAKE_TIME).first_chunk().map_or(0, |bytes| u64::from_ne_bytes(*bytes));
    Some((peer, SystemTime::UNIX_EPOCH.checked_add(Duration::from_secs(seconds)).filter(|_| seconds > 0)))
}

/// Returns a `sockaddr_in` or `sockaddr_in6`. The kernel ignores an endpoint of any other length.
fn to_sockaddr(endpoint: SocketAddr) -> Vec<u8> {
    let port = endpoint.port().to_be_bytes();
    match endpoint.ip() {
        IpAddr::V4(ip) => [&AF_INET.to_ne_bytes()[..], &port, &ip.octets(), &[0; 8]].concat(),
        IpAddr::V6(ip) => [&AF_INET6.to_ne_bytes()[..], &port, &[0; 4], &ip.octets(), &[0; 4]].concat(),
    }
}

fn from_sockaddr(bytes: &[u8]) -> Option<SocketAddr> {
    let ip = if u16_at(bytes, 0)? == AF_INET { bytes.get(4..8) } else { bytes.get(8..24) };
    Some(SocketAddr::new(address(ip?)?, u16::from_be(u16_at(bytes, 2)?)))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn peer(number: u8, endpoint: &str) -> Peer {
        let allowed_ips = vec![format!("198.19.0.{number}/32").parse().unwrap()];
        Peer { public_key: [number; 32], allowed_ips, endpoint: endpoint.parse().ok(), keepalive_seconds: 25 }
    }

    fn read_back(messages: &[&[Peer]]) -> Vec<Peer> {
        let mut device = Device::default();
        for peers in messages {
            read_device(&mut device, &encode(0, 0, 0, 0, &|device| write_peers(device, peers))[16..]);
        }
        device.peers.into_iter().map(|(peer, _)| peer).collect()
    }

    #[test]
    #[ignore = "needs root"]
    fn kernel_resolves_families() {
        let socket = Socket::open(Protocol::Generic).unwrap();

        assert_eq!(family_id(&socket, "nlctrl").unwrap(), 16);
    }

    #[test]
    fn endpoints_have_the_sizes_of_socket_addresses() {
        let [v4, v6] = ["192.0.2.1:258", "[fd00::1]:258"].map(|text| to_sockaddr(text.parse().unwrap()));

        assert_eq!((v4.len(), &v4[2..8]), (size_of::<libc::sockaddr_in>(), &[1, 2, 192, 0, 2, 1][..]));
        assert_eq!((v6.len(), v6[8], v6[23]), (size_of::<libc::sockaddr_in6>(), 0xfd, 1));
    }

    #[test]
    fn full_message_is_read_as_it_was_written() {
        for endpoint in ["192.0.2.1:4790", "[fd00::1]:4790", "none"] {
            let peers: Vec<_> = (0..PEERS_PER_MESSAGE).map(|number| peer(number as u8, endpoint)).collect();

            assert_eq!(read_back(&[&peers]), peers);
        }
    }

    #[test]
    fn peer_that_spans_two_messages_is_joined() {
        let whole = peer(1, "192.0.2.1:4790");
        let start = Peer { allowed_ips: Vec::new(), ..whole.clone() };

        assert_eq!(read_back(&[&[start], &[peer(1, "none")]]), [whole]);
    }
}
