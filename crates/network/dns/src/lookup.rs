//! Name resolution: decides how a container's query is answered.

use std::collections::BTreeSet;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::sync::Arc;

use crate::Zone;
use crate::zone::Target;

/// The type of a query, as far as it matters.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum QueryKind {
    /// IPv4 addresses (`A`, `ANY`).
    Address,
    /// IPv6 addresses (`AAAA`).
    Ipv6Address,
    /// A reverse lookup (`PTR`); the name is in `in-addr.arpa` or `ip6.arpa`.
    Pointer,
    /// Host names with ports (`SRV`).
    Service,
    Other,
}

/// The result of a lookup.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum LookupResult {
    /// The addresses of the name, in random order.
    Addresses(Vec<Ipv4Addr>),
    /// The IPv6 addresses of the name, in random order.
    Ipv6Addresses(Vec<Ipv6Addr>),
    /// The SRV records of the name, in random order.
    Services(Vec<SrvRecord>),
    /// The name of an address.
    Name(String),
    /// The name exists, but has no records of this type (NODATA).
    NoData,
    /// The name is in none of the zones: the query is forwarded.
    NotFound,
}

/// A port of a task or of a virtual IP.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct SrvRecord {
    /// The name that resolves to `address`.
    pub target: String,
    pub address: Ipv4Addr,
    pub port: u16,
}

/// Resolves a name in the zones of the client's networks. The seed determines the order of the records.
///
/// A name of the client's own stack hides all others, even while it has no address: a stopped database must not be
/// replaced by that of another stack.
pub fn look_up(
    zones: &[Arc<Zone>],
    stack: Option<&str>,
    name: &str,
    kind: QueryKind,
    seed: u64,
) -> LookupResult {
    let name = name.strip_suffix('.').unwrap_or(name).to_ascii_lowercase();
    if kind == QueryKind::Pointer
        && let Some(address) = parse_reverse_name(&name)
            .map(IpAddr::V4)
            .or_else(|| parse_ipv6_reverse_name(&name).map(IpAddr::V6))
    {
        let name_in = |zone: &Arc<Zone>| match address {
            IpAddr::V4(address) => zone.reverse_lookup(address),
            IpAddr::V6(address) => zone.reverse_lookup_ipv6(address),
        };
        return match zones.iter().find_map(name_in) {
            Some(name) => LookupResult::Name(name),
            None => LookupResult::NotFound,
        };
    }
    let (port, host) = match split_port_labels(&name).filter(|_| kind == QueryKind::Service) {
        Some((port, host)) => (Some(port), host),
        None => (None, name.as_str()),
    };
    let own = stack.and_then(|_| find_targets(zones, host, stack));
    let stack = stack.filter(|_| own.is_some());
    let Some((zone, targets)) = own.or_else(|| find_targets(zones, host, None)) else {
        return LookupResult::NotFound;
    };
    match kind {
        // Not NXDOMAIN, which resolvers take to mean that the name does not exist.
        _ if targets.is_empty() => LookupResult::NoData,
        QueryKind::Address => {
            LookupResult::Addresses(shuffled(targets.iter().map(|target| target.address).collect(), seed))
        }
        // The name may have IPv6 addresses only on a later network of the client.
        QueryKind::Ipv6Address => zones
            .iter()
            .find_map(|zone| ipv6_addresses(zone, host, stack))
            .map_or(LookupResult::NoData, |addresses| LookupResult::Ipv6Addresses(shuffled(addresses, seed))),
        QueryKind::Service => match srv_records(zone, &targets, port) {
            records if !records.is_empty() => LookupResult::Services(shuffled(records, seed)),
            // An alias may be a public domain, whose other SRV records are upstream.
            _ if port.is_some() => LookupResult::NotFound,
            _ => LookupResult::NoData,
        },
        QueryKind::Pointer | QueryKind::Other => LookupResult::NoData,
    }
}

/// The process of a container that has sent a query.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Sender {
    Program,
    HealthCheck,
}

/// Returns the one of a client's `addresses` that replaces the result of [`look_up`], if the client is a starting task
/// and asks for a name of its service. Its program still reaches other replicas, which it may have to join.
pub(crate) fn own_address(
    zones: &[Arc<Zone>],
    stack: Option<&str>,
    addresses: &[Ipv4Addr],
    name: &str,
    sender: Sender,
) -> Option<Ipv4Addr> {
    let name = name.strip_suffix('.').unwrap_or(name).to_ascii_lowercase();
    let own = addresses.iter().find(|address| zones.iter().any(|zone| zone.is_own_name(**address, &name)))?;
    let (zone, targets) = find_targets(zones, &name, stack).or_else(|| find_targets(zones, &name, None))?;
    let is_served = targets.iter().any(|target| target.is_serving && !zone.lacks_backends(target.address));
    (sender == Sender::HealthCheck || !is_served).then_some(*own)
}

/// Returns the targets of a name in the first zone in which something serves it. Virtual IPs of services without tasks
/// count only if nothing does, so that an alias of two services leads to the one that runs.
fn find_targets<'a>(
    zones: &'a [Arc<Zone>],
    name: &str,
    stack: Option<&str>,
) -> Option<(&'a Zone, Vec<Target<'a>>)> {
    let mut fallback: Option<(&Zone, Vec<Target<'_>>)> = None;
    for zone in zones {
        let Some(mut targets) = zone.targets(name, stack) else { continue };
        if targets.iter().any(|target| target.is_serving) {
            targets.retain(|target| target.is_serving);
            return Some((zone, targets));
        }
        if fallback.as_ref().is_none_or(|(_, earlier)| earlier.is_empty()) {
            fallback = Some((zone, targets));
        }
    }
    fallback
}

/// Returns the IPv6 addresses of a name in a zone; `None` if there are none.
fn ipv6_addresses(zone: &Zone, name: &str, stack: Option<&str>) -> Option<BTreeSet<Ipv6Addr>> {
    let addresses =
        zone.targets(name, stack)?.into_iter().filter_map(|target| zone.ipv6_address_of(target.address));
    Some(addresses.collect::<BTreeSet<_>>()).filter(|addresses| !addresses.is_empty())
}

/// The first two labels of the name of an SRV record, without their underscores (RFC 2782).
#[derive(Debug, Clone, Copy)]
struct PortLabels<'a> {
    /// The name of a port, or its number.
    service: &'a str,
    protocol: &'a str,
}

/// Splits a name such as `_http._tcp.web`.
fn split_port_labels(name: &str) -> Option<(PortLabels<'_>, &str)> {
    let (service, rest) = name.strip_prefix('_')?.split_once('.')?;
    let (protocol, host) = rest.strip_prefix('_')?.split_once('.')?;
    (!service.is_empty()).then_some((PortLabels { service, protocol }, host))
}

fn srv_records(zone: &Zone, targets: &[Target<'_>], labels: Option<PortLabels<'_>>) -> BTreeSet<SrvRecord> {
    let mut records = BTreeSet::new();
    for target in targets {
        let Some(name) = zone.reverse_lookup(target.address) else { continue };
        let record = |port| SrvRecord { target: name.clone(), address: target.address, port };
        records.extend(selected_ports(target, labels).into_iter().map(record));
    }
    records
}

/// Returns the ports of a target that the labels select; all without labels. A number selects itself, since only
/// published ports are declared.
fn selected_ports(target: &Target<'_>, labels: Option<PortLabels<'_>>) -> Vec<u16> {
    let ports = target.ports.iter();
    let Some(PortLabels { service, protocol }) = labels else {
        return ports.map(|port| port.number).collect();
    };
    if let Ok(number) = service.parse() {
        return vec![number];
    }
    let named = ports.filter(|port| port.name.eq_ignore_ascii_case(service) && port.protocol == protocol);
    named.map(|port| port.number).collect()
}

/// Parses the address of a reverse lookup, such as `4.3.2.1.in-addr.arpa`.
fn parse_reverse_name(name: &str) -> Option<Ipv4Addr> {
    let mut octets = [0; 4];
    let mut labels = name.strip_suffix(".in-addr.arpa")?.split('.');
    for octet in octets.iter_mut().rev() {
        let label = labels.next()?;
        // Only the canonical form of each octet is valid.
        *octet = label.parse().ok().filter(|value: &u8| value.to_string() == label)?;
    }
    labels.next().is_none().then_some(Ipv4Addr::from(octets))
}

/// Parses the address of a reverse lookup in `ip6.arpa`: 32 hexadecimal digits, the last one first.
fn parse_ipv6_reverse_name(name: &str) -> Option<Ipv6Addr> {
    let labels: Vec<&str> = name.strip_suffix(".ip6.arpa")?.rsplit('.').collect();
    let is_digit = |label: &&str| matches!(label.as_bytes(), [digit] if digit.is_ascii_hexdigit());
    let bits = u128::from_str_radix(&labels.concat(), 16).ok();
    bits.filter(|_| labels.len() == 32 && labels.iter().all(is_digit)).map(Ipv6Addr::from_bits)
}

fn shuffled<T>(records: BTreeSet<T>, seed: u64) -> Vec<T> {
    let mut records = Vec::from_iter(records);
    let mut state = seed;
    for last in (1..records.len()).rev() {
        state = splitmix64(state.wrapping_add(0x9e37_79b9_7f4a_7c15));
        records.swap(last, (state % (last as u64 + 1)) as usize);
    }
    records
}

/// The finalizer of SplitMix64.
fn splitmix64(mut value: u64) -> u64 {
    value = (value ^ (value >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    value = (value ^ (value >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    value ^ (value >> 31)
}

#[cfg(test)]
mod tests;
