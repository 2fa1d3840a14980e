//! Cryptokey routing: finds the peer of each packet and datagram, and checks the source addresses of peers.

use std::collections::{BTreeMap, HashMap};
use std::net::Ipv4Addr;
use std::sync::Arc;
use std::time::Duration;

use gotatun::noise::TunnResult;
use gotatun::noise::handshake::parse_handshake_anon;
use gotatun::noise::index_table::IndexTable;
use gotatun::noise::rate_limiter::RateLimiter;
use gotatun::packet::{Packet, WgKind};
use gotatun::x25519::{PublicKey, StaticSecret};

use crate::message::{Key, Peer, Startup, Status};
use crate::peer::{Context, PeerState};
use crate::udp::{Endpoint, Sender};

/// The handshake messages per second from one address, above which it must present a cookie.
const HANDSHAKE_RATE_MAX: u64 = 100;
/// The handshakes without traffic that start at once. Those of a large cluster would pause all packets for a second.
const HANDSHAKE_BURST: usize = 64;
const HANDSHAKE_BURST_INTERVAL: Duration = Duration::from_millis(30);
const TIMER_INTERVAL: Duration = Duration::from_millis(250);
/// Padding must not exceed the MTU of the link, which is at least this on a path that can carry IPv6.
const PADDED_BYTES_MAX: usize = 1200;
/// Offsets in the header of IPv4.
const SOURCE_OFFSET: usize = 12;
const DESTINATION_OFFSET: usize = 16;

pub(crate) struct Device<'a> {
    public_key: PublicKey,
    port: u16,
    peers: BTreeMap<Key, PeerState>,
    peers_by_address: BTreeMap<Ipv4Addr, Key>,
    context: Context<'a>,
}

impl<'a> Device<'a> {
    pub fn new(startup: &Startup, sender: Sender<'a>) -> Self {
        let private_key = StaticSecret::from(startup.private_key);
        let public_key = PublicKey::from(&private_key);
        let context = Context {
            private_key,
            rate_limiter: Arc::new(RateLimiter::new(&public_key, HANDSHAKE_RATE_MAX)),
            indices: IndexTable::from_os_rng(),
            peers_by_index: HashMap::new(),
            sender,
        };
        let mut device = Self {
            public_key,
            port: startup.port,
            peers: BTreeMap::new(),
            peers_by_address: BTreeMap::new(),
            context,
        };
        startup.peers.iter().for_each(|peer| device.set_peer(*peer));
        for (key, endpoint) in &startup.learned_endpoints {
            device.peers.entry(*key).and_modify(|peer| peer.endpoint = Some((*endpoint).into()));
        }
        // Peers would use their sessions with the former process for another 15 s.
        device.peers.values_mut().for_each(|peer| peer.is_handshake_due = true);
        device
    }

    pub fn update_peers(&mut self, removed: &[Key], set: &[Peer]) {
        for key in removed {
            self.release_address(key);
            self.peers.remove(key);
        }
        set.iter().for_each(|peer| self.set_peer(*peer));
    }

    fn set_peer(&mut self, config: Peer) {
        let key = config.public_key;
        self.release_address(&key);
        if let Some(former) = config.address.and_then(|address| self.peers_by_address.insert(address, key)) {
            self.peers.entry(former).and_modify(|peer| peer.config.address = None);
        }
        self.peers.entry(key).or_insert_with(|| PeerState::new(config)).reconfigure(config);
    }

    fn release_address(&mut self, key: &Key) {
        if let Some(address) = self.peers.get(key).and_then(|peer| peer.config.address) {
            self.peers_by_address.remove(&address);
        }
    }

    pub fn status(&self) -> Status {
        let peers = self.peers.values().map(PeerState::status).collect();
        Status { public_key: self.public_key.to_bytes(), port: self.port, peers }
    }

    /// Sends a packet of the link to the peer that has its destination, at the latest with [`Device::flush`].
    pub fn send(&mut self, bytes: &[u8]) {
        let key =
            ipv4_address(bytes, DESTINATION_OFFSET).and_then(|address| self.peers_by_address.get(&address));
        let Some(peer) = key.and_then(|key| self.peers.get_mut(key)) else { return };
        let mut packet = Packet::from_bytes(bytes.into());
        if bytes.len() < PADDED_BYTES_MAX {
            packet.buf_mut().resize(bytes.len().next_multiple_of(16), 0);
        }
        peer.send(packet, &mut self.context);
    }

    pub fn flush(&mut self) {
        self.context.sender.flush();
    }

    /// Handles a datagram, and returns its packet for the link. The kernel removes the padding.
    pub fn receive(&mut self, from: Endpoint, datagram: &[u8]) -> Option<Packet> {
        let message =
            match self.context.rate_limiter.verify_packet(from.remote, Packet::from_bytes(datagram.into())) {
                Ok(message) => message,
                Err(TunnResult::WriteToNetwork(cookie)) => {
                    self.context.sender.push(from, &Packet::from(cookie));
                    return None;
                }
                Err(_) => return None,
            };
        let peer = self.peers.get_mut(&self.sender_of(&message)?)?;
        let packet = peer.receive(from, message, &mut self.context)?;
        (ipv4_address(&packet, SOURCE_OFFSET)? == peer.config.address?).then_some(packet)
    }

    /// Returns the peer that a message claims to be from.
    fn sender_of(&self, message: &WgKind) -> Option<Key> {
        let index = match message {
            WgKind::HandshakeInit(initiation) => {
                let handshake = parse_handshake_anon(&self.context.private_key, &self.public_key, initiation);
                return Some(handshake.ok()?.peer_static_public);
            }
            WgKind::HandshakeResp(response) => response.receiver_idx,
            WgKind::CookieReply(reply) => reply.receiver_idx,
            WgKind::Data(data) => data.header.receiver_idx,
        };
        self.context.peers_by_index.get(&index.get()).copied()
    }

    /// Runs the timers of all peers, and returns the time until the next run.
    pub fn update_timers(&mut self) -> Duration {
        let context = &mut self.context;
        context.rate_limiter.try_reset_count();
        context.peers_by_index.retain(|index, _| context.indices.in_use(*index));
        self.peers.values_mut().for_each(|peer| peer.update_timers(context));
        let mut due = self.peers.values_mut().filter(|peer| peer.is_handshake_due && peer.endpoint.is_some());
        due.by_ref().take(HANDSHAKE_BURST).for_each(|peer| peer.start_handshake(context));
        if due.next().is_some() { HANDSHAKE_BURST_INTERVAL } else { TIMER_INTERVAL }
    }
}

fn ipv4_address(packet: &[u8], offset: usize) -> Option<Ipv4Addr> {
    let octets: [u8; 4] = *packet.get(offset..)?.first_chunk()?;
    (packet[0] >> 4 == 4).then_some(octets.into())
}
