//! The sessions with one peer, its endpoint, and the packets that wait for a handshake.

use std::collections::{HashMap, VecDeque};
use std::sync::Arc;
use std::time::{Duration, Instant, SystemTime};

use gotatun::noise::index_table::IndexTable;
use gotatun::noise::rate_limiter::RateLimiter;
use gotatun::noise::{Tunn, TunnResult};
use gotatun::packet::{Packet, WgKind};
use gotatun::x25519::StaticSecret;

use crate::message::{Key, Peer, PeerStatus};
use crate::udp::{Endpoint, Sender};

/// The packets that wait for a handshake, as many as in the kernel. The oldest is dropped first.
const STAGED_PACKETS_MAX: usize = 128;
/// `REKEY_TIMEOUT` of the protocol: the time that a handshake has before traffic starts another.
const REKEY_TIMEOUT: Duration = Duration::from_secs(5);
/// The age at which a session with a keepalive is renewed. `Tunn` renews only sessions with data, after 120 s, and lets
/// the others expire after 180 s.
const IDLE_REKEY_AGE: Duration = Duration::from_secs(150);

/// What all peers share.
pub(crate) struct Context<'a> {
    pub private_key: StaticSecret,
    pub rate_limiter: Arc<RateLimiter>,
    pub indices: IndexTable,
    /// The peer of each index that was sent in a handshake.
    pub peers_by_index: HashMap<u32, Key>,
    pub sender: Sender<'a>,
}

pub(crate) struct PeerState {
    pub config: Peer,
    pub endpoint: Option<Endpoint>,
    /// Whether a handshake should start without waiting for traffic.
    pub is_handshake_due: bool,
    /// Created on first use, since that takes two scalar multiplications and about 20 kB.
    noise: Option<Box<Tunn>>,
    /// The queue of `Tunn` is not used: a responder would empty it before the session is confirmed.
    staged: VecDeque<Packet>,
    /// Whether there is a session that the peer has confirmed.
    is_established: bool,
    /// The index of the last handshake response, until data for it arrives.
    unconfirmed_index: Option<u32>,
    handshake_sent: Option<Instant>,
    last_handshake: Option<SystemTime>,
}

impl PeerState {
    pub fn new(config: Peer) -> Self {
        Self {
            config,
            endpoint: config.endpoint.map(Endpoint::from),
            is_handshake_due: config.keepalive_seconds > 0,
            noise: None,
            staged: VecDeque::new(),
            is_established: false,
            unconfirmed_index: None,
            handshake_sent: None,
            last_handshake: None,
        }
    }

    pub fn reconfigure(&mut self, config: Peer) {
        if config.endpoint != self.config.endpoint && config.endpoint.is_some() {
            self.endpoint = config.endpoint.map(Endpoint::from);
        }
        if let Some(noise) = &mut self.noise
            && config.keepalive_seconds != self.config.keepalive_seconds
        {
            noise.set_persistent_keepalive(Some(config.keepalive_seconds));
        }
        let needs_session = config.keepalive_seconds > 0 || !self.staged.is_empty();
        self.is_handshake_due |= config != self.config && needs_session && !self.is_established;
        self.config = config;
    }

    pub fn status(&self) -> PeerStatus {
        let (_, sent, received, ..) = self.noise.as_ref().map(|noise| noise.stats()).unwrap_or_default();
        PeerStatus {
            peer: self.config,
            endpoint: self.endpoint.map(|endpoint| endpoint.remote),
            last_handshake: self.last_handshake,
            received_bytes: received as u64,
            sent_bytes: sent as u64,
        }
    }

    /// Encrypts and sends an IP packet, or keeps it until there is a session.
    pub fn send(&mut self, mut packet: Packet, context: &mut Context) {
        if self.is_established {
            match self.noise(context).encapsulate_with_session(packet) {
                Ok(message) => return self.transmit(message.into(), context),
                Err(unsent) => packet = unsent,
            }
            self.is_established = false;
        }
        if self.endpoint.is_none() {
            return;
        }
        if self.staged.len() == STAGED_PACKETS_MAX {
            self.staged.pop_front();
        }
        self.staged.push_back(packet);
        self.retry_handshake(context);
    }

    /// Handles a message, and returns its decrypted content.
    pub fn receive(&mut self, from: Endpoint, message: WgKind, context: &mut Context) -> Option<Packet> {
        let completes_handshake = match &message {
            WgKind::HandshakeResp(_) => true,
            WgKind::Data(data) => self.unconfirmed_index == Some(data.header.receiver_idx.get()),
            WgKind::HandshakeInit(_) | WgKind::CookieReply(_) => false,
        };
        let (answer, packet) = match self.noise(context).handle_incoming_packet(message) {
            // A cookie reply does not authenticate its sender.
            TunnResult::Done | TunnResult::Err(_) => return None,
            TunnResult::WriteToNetwork(answer) => (Some(answer), None),
            TunnResult::WriteToTunnel(packet) => (None, Some(packet)),
        };
        self.endpoint = Some(from);
        if let Some(answer) = answer {
            self.transmit(answer, context);
        }
        if completes_handshake || (packet.is_some() && !self.is_established) {
            self.is_established = true;
            self.unconfirmed_index = None;
            self.last_handshake = Some(SystemTime::now());
            std::mem::take(&mut self.staged).into_iter().for_each(|packet| self.send(packet, context));
        }
        packet
    }

    /// Sends the keepalives and handshakes that are due, and discards expired sessions.
    pub fn update_timers(&mut self, context: &mut Context) {
        let Some(noise) = &mut self.noise else { return };
        let result = noise.update_timers();
        let age = noise.time_since_last_handshake();
        self.is_established &= age.is_some();
        let needs_renewal = self.config.keepalive_seconds > 0 && age.is_some_and(|age| age >= IDLE_REKEY_AGE);
        match result {
            Ok(Some(message)) => self.transmit(message, context),
            Ok(None) if !self.staged.is_empty() => self.retry_handshake(context),
            Ok(None) => self.is_handshake_due |= needs_renewal && !self.is_handshake_pending(),
            // `Tunn` gives up after 90 s in spite of a keepalive. A host behind NAT would then stay unreachable.
            Err(_expired) => {
                self.staged.clear();
                self.is_handshake_due |= self.config.keepalive_seconds > 0;
            }
        }
    }

    /// Starts a handshake, also if one is in progress.
    pub fn start_handshake(&mut self, context: &mut Context) {
        if let Some(initiation) = self.noise(context).format_handshake_initiation(true) {
            self.transmit(initiation.into(), context);
        }
    }

    /// Starts a handshake, unless one may still complete. Two busy peers would otherwise cancel each other's.
    fn retry_handshake(&mut self, context: &mut Context) {
        if !self.is_handshake_pending()
            && let Some(initiation) = self.noise(context).format_handshake_initiation(false)
        {
            self.transmit(initiation.into(), context);
        }
    }

    fn is_handshake_pending(&self) -> bool {
        self.handshake_sent.is_some_and(|sent| sent.elapsed() < REKEY_TIMEOUT)
    }

    fn transmit(&mut self, message: WgKind, context: &mut Context) {
        let Some(endpoint) = self.endpoint else { return };
        let mut fallback = None;
        match &message {
            WgKind::HandshakeInit(initiation) => {
                self.record_handshake(initiation.sender_idx.get(), context);
                // A learned endpoint may be outdated. If both copies arrive, the peer ignores the second.
                fallback = self.config.endpoint.filter(|configured| *configured != endpoint.remote);
            }
            WgKind::HandshakeResp(response) => {
                self.record_handshake(response.sender_idx.get(), context);
                self.unconfirmed_index = Some(response.sender_idx.get());
            }
            WgKind::CookieReply(_) | WgKind::Data(_) => {}
        }
        let datagram = Packet::from(message);
        context.sender.push(endpoint, &datagram);
        if let Some(fallback) = fallback {
            context.sender.push(fallback.into(), &datagram);
        }
    }

    fn record_handshake(&mut self, index: u32, context: &mut Context) {
        context.peers_by_index.insert(index, self.config.public_key);
        self.handshake_sent = Some(Instant::now());
        self.is_handshake_due = false;
    }

    fn noise(&mut self, context: &Context) -> &mut Tunn {
        self.noise.get_or_insert_with(|| {
            Box::new(Tunn::new(
                context.private_key.clone(),
                self.config.public_key.into(),
                None,
                Some(self.config.keepalive_seconds),
                context.indices.clone(),
                context.rate_limiter.clone(),
            ))
        })
    }
}
