//! Compares entry points: those of one exposure, and those before and after a write.

use std::net::IpAddr;

use model::{PortSpec, Protocol};
use route::{AddressRange, Middleware, Route};

use super::entry_point::restrictions;
use super::{Address, EntryPoint, Exposure, is_same_url, restriction_name};

/// The limit of the protected entry points of a service with which the others are compared.
const PROTECTED_MAX: usize = 100;

/// An entry point that lacks a restriction of another one.
#[derive(Debug)]
pub struct UnrestrictedEntryPoint<'e> {
    pub open: &'e EntryPoint,
    pub restricted: &'e EntryPoint,
    pub option: &'static str,
}

/// What counts as the same restriction after a write.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Comparison {
    /// The same option with any value that admits no further address.
    Options,
    /// The same value. An earlier one may have a revoked password or address.
    Values,
}

/// Returns a protection of the second route, if the first one gets a share of its requests without one of that kind.
pub fn missing_in_share(open: &Route, protected: &Route) -> Option<Middleware> {
    if !is_same_url(open, protected) || open.policy.is_closed() {
        return None;
    }
    let (own, others) = (restrictions(open), restrictions(protected));
    others.iter().find(|it| it.is_protection() && !is_kept(it, &others, &own)).cloned()
}

/// Returns `true` if one of the restrictions `before` is still there, or has a successor of its kind.
fn is_kept(restriction: &Middleware, before: &[Middleware], after: &[Middleware]) -> bool {
    let name = restriction_name(restriction);
    after.iter().any(|it| it == restriction || restriction_name(it) == name && !before.contains(it))
}

/// Returns `true` if the successors of a list of addresses admit one that it refuses.
fn is_weakened(restriction: &Middleware, before: &[Middleware], after: &[Middleware]) -> bool {
    let has_more = |one: &[AddressRange], other: &[AddressRange]| {
        AddressRange::count(&[one, other].concat()) != AddressRange::count(other)
    };
    if after.contains(restriction) {
        return false;
    }
    if let Middleware::Allow(old) = restriction {
        let mut successors = after.iter().filter(|it| !before.contains(it));
        return !successors.any(|it| matches!(it, Middleware::Allow(new) if !has_more(new, old)));
    }
    matches!(restriction, Middleware::Deny(_)) && has_more(&denied(before), &denied(after))
}

/// The clients that can connect to a published port, from the fewest to the most.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum Reach {
    Loopback,
    Private,
    Public,
    AllAddresses,
}

fn reach(port: &PortSpec) -> Reach {
    let of_address = |address: &IpAddr| match address.to_canonical() {
        it if it.is_loopback() => Reach::Loopback,
        // VPNs use the shared addresses of RFC 6598.
        IpAddr::V4(it)
            if it.is_private() || it.is_link_local() || matches!(it.octets(), [100, 64..=127, ..]) =>
        {
            Reach::Private
        }
        IpAddr::V6(it) if it.is_unique_local() || it.is_unicast_link_local() => Reach::Private,
        IpAddr::V4(_) | IpAddr::V6(_) => Reach::Public,
    };
    port.host_ips.iter().map(of_address).max().unwrap_or(Reach::AllAddresses)
}

fn denied(restrictions: &[Middleware]) -> Vec<AddressRange> {
    let lists =
        restrictions.iter().filter_map(|it| if let Middleware::Deny(list) = it { Some(list) } else { None });
    lists.flatten().copied().collect()
}

impl Exposure<'_> {
    /// Returns the entry points that lead to the port and path of a protected one, without its protection.
    pub fn open_entry_points(&self) -> Vec<UnrestrictedEntryPoint<'_>> {
        let served = || self.entry_points.iter().filter(|it| !it.is_closed());
        let protected: Vec<&EntryPoint> =
            served().filter(|it| it.is_protected()).take(PROTECTED_MAX).collect();
        let unrestricted = served().filter_map(|open| {
            protected.iter().find_map(|&restricted| {
                let option = bypassed_option(open, restricted)?;
                (!is_exception(open, restricted) && have_same_target([(self, open), (self, restricted)]))
                    .then_some(UnrestrictedEntryPoint { open, restricted, option })
            })
        });
        unrestricted.collect()
    }

    /// Returns the entry points that get requests without a restriction that these had `before`.
    pub fn removed_restrictions<'e>(
        &'e self,
        before: &'e Exposure<'_>,
        comparison: Comparison,
    ) -> Vec<UnrestrictedEntryPoint<'e>> {
        let served = self.entry_points.iter().filter(|it| !it.is_closed());
        let served: Vec<(&EntryPoint, bool)> = served.map(|it| (it, !before.has_address_of(it))).collect();
        let unrestricted = before.entry_points.iter().filter_map(|restricted| {
            let is_gone = !self.has_address_of(restricted);
            served.iter().find_map(|&(open, is_new)| {
                let option = removed_option(open, restricted, comparison)?;
                let sides = [(self, open), (before, restricted)];
                let is_successor = have_same_address(open, restricted)
                    || have_same_request(sides) && !have_same_request([(before, open), (before, restricted)])
                    || is_gone && is_new && have_same_target(sides);
                is_successor.then_some(UnrestrictedEntryPoint { open, restricted, option })
            })
        });
        unrestricted.collect()
    }

    /// Returns `true` if it has an entry point with the URL or the published port of this one.
    pub fn has_address_of(&self, entry: &EntryPoint) -> bool {
        self.entry_points.iter().any(|it| have_same_address(it, entry))
    }
}

/// Returns the paths of the requests that an entry point may forward with this path.
fn sources(entry: &EntryPoint, target: &str) -> Vec<String> {
    // A rewrite may have replaced the path of the route by any number of segments.
    let rests = target.match_indices('/').map(|(at, _)| &target[at..]);
    let prefix = entry.path().trim_end_matches('/');
    let paths = [target, entry.path()]
        .map(str::to_owned)
        .into_iter()
        .chain(rests.map(|rest| format!("{prefix}{rest}")));
    paths.filter(|path| entry.target_path(entry.host(), path).as_deref() == Some(target)).collect()
}

/// Two entry points, each with its exposure.
type Sides<'e> = [(&'e Exposure<'e>, &'e EntryPoint); 2];

/// Returns a protection that `open` lacks, unless it admits its clients in another way.
fn bypassed_option(open: &EntryPoint, restricted: &EntryPoint) -> Option<&'static str> {
    let (own, others) = (&open.restrictions, &restricted.restrictions);
    if own.iter().any(|it| it.is_protection() && !matches!(it, Middleware::Deny(_)) && !others.contains(it)) {
        return None;
    }
    others.iter().find(|it| it.is_protection() && !is_kept(it, others, own)).and_then(restriction_name)
}

pub(super) fn removed_option(
    open: &EntryPoint,
    restricted: &EntryPoint,
    comparison: Comparison,
) -> Option<&'static str> {
    if let (Address::Port(new), Address::Port(old)) = (&open.address, &restricted.address) {
        return (reach(new) > reach(old)).then_some("host_ip");
    }
    let (before, after) = (&restricted.restrictions, &open.restrictions);
    let removed = before.iter().find(|it| match comparison {
        // Nothing is known about a name that has no definition.
        Comparison::Options => {
            !matches!(it, Middleware::Reference(_))
                && (!is_kept(it, before, after) || is_weakened(it, before, after))
        }
        Comparison::Values => !after.contains(it),
    });
    removed.and_then(restriction_name)
}

/// Returns `true` if a rule of Traefik tells the requests of one host apart, for example by their method.
fn is_exception(open: &EntryPoint, restricted: &EntryPoint) -> bool {
    open.route().zip(restricted.route()).is_some_and(|(one, other)| {
        (one.scheme, &one.host) == (other.scheme, &other.host)
            && one.conditions != other.conditions
            && other.policy.is_protected()
    })
}

fn have_same_address(one: &EntryPoint, other: &EntryPoint) -> bool {
    if let (Address::Port(one), Address::Port(other)) = (&one.address, &other.address) {
        return (one.published, one.target, one.protocol) == (other.published, other.target, other.protocol);
    }
    one.host() == other.host() && one.route().zip(other.route()).is_some_and(|(a, b)| is_same_url(a, b))
}

/// Returns `true` if one URL leads through both.
fn have_same_request(sides: Sides<'_>) -> bool {
    let [(_, one), (_, other)] = sides;
    let is_shared =
        |host: &str, path: &str| sides.iter().all(|(all, it)| all.forwards(it, host, path).is_some());
    one.route().zip(other.route()).is_some_and(|(a, b)| a.scheme == b.scheme && a.host.overlaps(&b.host))
        && [one.host(), other.host()]
            .into_iter()
            .any(|it| is_shared(it, one.path()) || is_shared(it, other.path()))
}

/// Returns `true` if the first leads to a port and path of the second.
fn have_same_target(sides: Sides<'_>) -> bool {
    let [(_, open), (_, restricted)] = sides;
    if open.target_port != restricted.target_port {
        return false;
    }
    if let Address::Port(port) = &open.address {
        return match &restricted.address {
            Address::Port(other) => port.protocol == other.protocol,
            Address::Route { .. } => port.protocol == Protocol::Tcp && reach(port) > Reach::Loopback,
        };
    }
    let mut targets = [restricted, open].into_iter().filter_map(|it| it.target_path(it.host(), it.path()));
    targets.any(|target| {
        let sides = sides.map(|(all, it)| (all, it, sources(it, &target)));
        sides.iter().all(|(all, it, paths)| paths.iter().any(|path| all.may_select(it, it.host(), path)))
            && sides
                .iter()
                .all(|(all, it, paths)| paths.iter().any(|path| all.forwards(it, it.host(), path).is_some()))
    })
}
