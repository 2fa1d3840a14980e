//! The desired peers of WireGuard, and their differences to the actual ones. Pure.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{Ipv4Addr, SocketAddr};
use std::time::{Duration, SystemTime};

use netlink::wireguard::{self, Device};
use netlink::{Differences, Ipv4Net};

use crate::tunnel::{Key, LINK, Peer, Settings};

/// Keeps the mappings of NAT gateways open, many of which expire after 30 s.
const KEEPALIVE_SECONDS: u16 = 25;
/// WireGuard renews a session after 120 s, and rejects it after 180 s.
const SESSION_AGE_MAX: Duration = Duration::from_secs(200);

/// Returns the configuration of a peer with its data path address as the endpoint; `None` if it has no key.
pub(crate) fn configuration(address: Ipv4Addr, peer: &Peer, port: u16) -> Option<wireguard::Peer> {
    Some(wireguard::Peer {
        public_key: peer.public_key?,
        allowed_ips: Vec::from_iter(Ipv4Net::new(address, 32)),
        endpoint: Some(SocketAddr::new(peer.node, port)),
        keepalive_seconds: KEEPALIVE_SECONDS,
    })
}

/// Returns the endpoints of the peers that have a session, by tunnel address.
pub(crate) fn sessions(actual: &Device, now: SystemTime) -> BTreeMap<Ipv4Addr, SocketAddr> {
    let is_recent = |time| now.duration_since(time).unwrap_or_default() < SESSION_AGE_MAX;
    let live = actual.peers.iter().filter(|(_, handshake)| handshake.is_some_and(is_recent));
    live.filter_map(|(peer, _)| Some((peer.allowed_ips.first()?.address(), peer.endpoint?))).collect()
}

/// Returns the desired peers. A node with a session keeps its endpoint, also with a new key: behind NAT, it has no
/// other. `moved` are the nodes whose data path address has changed.
pub(crate) fn desired(
    settings: &Settings,
    moved: &BTreeSet<Ipv4Addr>,
    actual: &Device,
    now: SystemTime,
) -> Vec<wireguard::Peer> {
    let mut learned = sessions(actual, now);
    learned.retain(|address, _| actual.port == settings.port && !moved.contains(address));
    let peers = settings.peers.iter().filter_map(|(address, peer)| {
        let peer = configuration(*address, peer, settings.port)?;
        Some(wireguard::Peer { endpoint: learned.get(address).copied().or(peer.endpoint), ..peer })
    });
    peers.collect()
}

/// Returns the peers to remove, and those to add or change.
pub(crate) fn changes(desired: &[wireguard::Peer], actual: &Device) -> (Vec<Key>, Vec<wireguard::Peer>) {
    let mut surplus: BTreeMap<_, _> = actual.peers.iter().map(|(peer, _)| (peer.public_key, peer)).collect();
    let changed =
        desired.iter().filter(|peer| surplus.remove(&peer.public_key) != Some(peer)).cloned().collect();
    (surplus.into_keys().collect(), changed)
}

/// Adds the peers that are missing or surplus. Endpoints do not count, since WireGuard changes them.
pub(crate) fn diff(all: &mut Differences, settings: &Settings, actual: &Device) {
    let identity = |peer: wireguard::Peer| (peer.allowed_ips, peer.public_key, peer.keepalive_seconds);
    let desired =
        settings.peers.iter().filter_map(|(address, peer)| configuration(*address, peer, settings.port));
    let found = actual.peers.iter().map(|(peer, _)| peer.clone());
    all.compare_sets(&desired.map(identity).collect(), &found.map(identity).collect(), |(allowed, ..)| {
        match allowed.first() {
            Some(net) => format!("the peer {} of {LINK}", net.address()),
            None => format!("a peer of {LINK} without an address"),
        }
    });
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tunnel::Phase;

    const ADDRESS: Ipv4Addr = Ipv4Addr::new(198, 19, 0, 2);
    const CONFIGURED: &str = "192.0.2.2:4790";
    const LEARNED: &str = "203.0.113.9:61000";

    fn settings(key: Option<u8>) -> Settings {
        let peer = Peer { node: [192, 0, 2, 2].into(), public_key: key.map(|key| [key; 32]) };
        Settings {
            phase: Phase::Enforced,
            address: [198, 19, 0, 1].into(),
            port: 4790,
            vxlan_port: 4789,
            key_generation: 1,
            next_key_generation: None,
            peers: [(ADDRESS, peer)].into(),
        }
    }

    #[test]
    fn learned_endpoint_lasts_as_long_as_the_session_and_the_address() {
        let handshake = SystemTime::UNIX_EPOCH;
        let mut peer = configuration(ADDRESS, &settings(Some(1)).peers[&ADDRESS], 4790).unwrap();
        peer.endpoint = LEARNED.parse().ok();
        let actual = Device { public_key: None, port: 4790, peers: vec![(peer, Some(handshake))] };

        for (case, key, moved, age, expected) in [
            ("unchanged", Some(1), None, 100, (0, "")),
            ("new key", Some(2), None, 100, (1, LEARNED)),
            ("new address", Some(1), Some(ADDRESS), 100, (0, CONFIGURED)),
            ("expired", Some(1), None, 300, (0, CONFIGURED)),
            ("no key", None, None, 100, (1, "")),
        ] {
            let now = handshake + Duration::from_secs(age);
            let desired = desired(&settings(key), &moved.into_iter().collect(), &actual, now);
            let (removed, changed) = changes(&desired, &actual);

            let endpoints: String = changed.iter().map(|peer| peer.endpoint.unwrap().to_string()).collect();
            assert_eq!((removed.len(), endpoints.as_str()), expected, "{case}");
        }
    }
}
