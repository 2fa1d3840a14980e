//! Decides which records a name should have. Pure.
//!
//! 1. A record belongs to the cluster if its address is, or has been, a public address of a node.
//! 2. It is removed once its node does not serve, and a node that does has a record of the same type.
//! 3. It is added once its node has served for a time that grows with its failures, or at once if no serving node has one.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::time::Duration;

use dns_provider::{Action, Address, Addresses, TTL_SECONDS};
use model::{AddressRecord, Availability, DnsName, DnsStatus, NodeState, Timestamp};
use store::View;

/// The time that a node serves before it gets a record, by the number of its recent failures. The first lets its proxy
/// receive routes and endpoints.
const HOLD_DOWN_SECONDS: [u64; 5] = [5, 30, 120, 480, 900];
/// The time after which a node's failures are no longer recent.
const STABLE_AFTER: Duration = Duration::from_secs(3600);
/// What follows the TTL: the transfer to secondary servers, the rounding of caches, and requests in progress.
const CACHE_MARGIN: Duration = Duration::from_secs(5);
/// BIND refuses more records of one type, and the cluster object has an entry for each name and address.
const ADDRESSES_MAX: usize = 100;

/// The state of the node that has an address. If several nodes have it, the first of these states counts.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Health {
    Serving,
    Drained,
    Failed,
}

/// The public addresses of all nodes.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct Targets(BTreeMap<IpAddr, Health>);

impl Targets {
    pub fn of(view: &View) -> Self {
        let mut targets = BTreeMap::new();
        for node in view.nodes() {
            // A node stays ready during a planned restart of its daemon, in which its proxy keeps serving.
            let health = match (node.spec.availability, node.status.state) {
                (Availability::Drain, _) => Health::Drained,
                (Availability::Active | Availability::Pause, NodeState::Ready) => Health::Serving,
                (Availability::Active | Availability::Pause, _) => Health::Failed,
            };
            for address in node.public_addresses() {
                let best = targets.entry(address).or_insert(health);
                *best = health.min(*best);
            }
        }
        Self(targets)
    }

    pub fn is_serving(&self, address: IpAddr) -> bool {
        self.0.get(&address) == Some(&Health::Serving)
    }

    /// Returns the serving addresses with the same IP version as this one.
    pub fn serving_like(&self, address: IpAddr) -> impl Iterator<Item = IpAddr> {
        self.0
            .keys()
            .copied()
            .filter(move |other| other.is_ipv4() == address.is_ipv4() && self.is_serving(*other))
    }
}

/// Returns `true` while a restored cluster must leave the records of a name to the original.
pub fn is_suspended(view: &View, name: &DnsName) -> bool {
    view.is_rehearsal() || name.status == DnsStatus::Suspended
}

/// All that is known about a name.
pub(crate) struct Input<'a> {
    pub targets: &'a Targets,
    pub stored: &'a BTreeMap<IpAddr, AddressRecord>,
    /// The records at the provider.
    pub present: &'a Addresses,
    pub propagation_delay: Duration,
    pub now: Timestamp,
}

#[derive(Debug, Default)]
pub(crate) struct Plan {
    /// What has to be stored before the changes are made.
    pub records: BTreeMap<IpAddr, AddressRecord>,
    pub foreign: BTreeSet<IpAddr>,
    /// Removals come first: they are urgent, and rely on no addition.
    pub changes: Vec<(Action, Address)>,
    /// The end of the next hold-down.
    pub wake_at: Option<Timestamp>,
    /// What no change can repair.
    pub error: Option<PlanError>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub(crate) enum PlanError {
    #[error("no node has a public address: set the label {} of the nodes", label::PUBLIC_ADDRESSES.name)]
    NoAddress,
    #[error(
        "the nodes have more than {ADDRESSES_MAX} public addresses: set {}=none on some of them",
        label::PUBLIC_ADDRESSES.name
    )]
    TooManyAddresses,
    #[error(
        "no node has the address {0} any more, but its record is the last of its type: remove it at the provider"
    )]
    LastRecord(IpAddr),
}

pub(crate) fn plan(input: &Input<'_>) -> Plan {
    let Input { targets, stored, present, .. } = *input;
    if targets.0.len() > ADDRESSES_MAX {
        return Plan { records: stored.clone(), error: Some(PlanError::TooManyAddresses), ..Plan::default() };
    }
    let former = stored.keys().filter(|address| present.contains_key(address));
    let own: BTreeSet<IpAddr> = targets.0.keys().chain(former).copied().collect();
    let mut plan = Plan {
        foreign: present
            .keys()
            .filter(|address| !own.contains(address))
            .take(ADDRESSES_MAX)
            .copied()
            .collect(),
        error: targets.0.is_empty().then_some(PlanError::NoAddress),
        ..Plan::default()
    };
    own.into_iter().for_each(|address| plan_address(input, address, &mut plan));
    plan.changes.sort_by_key(|(action, _)| *action == Action::Add);
    plan
}

fn plan_address(input: &Input<'_>, ip: IpAddr, plan: &mut Plan) {
    let Input { targets, stored, present, propagation_delay, now } = *input;
    let (previous, health) = (stored.get(&ip).copied().unwrap_or_default(), targets.0.get(&ip).copied());
    let mut record =
        AddressRecord { ttl_seconds: present.get(&ip).copied(), ..with_health(previous, health, now) };
    let has_alternative = targets.serving_like(ip).any(|other| present.contains_key(&other));
    // A long TTL would keep visitors on a failed node. A shorter one is the choice of the administrator.
    let ttl_seconds = present.values().copied().fold(TTL_SECONDS, u32::min);
    let address = Address { ip, ttl_seconds };
    match (record.serving_since, record.ttl_seconds) {
        (Some(since), None) => {
            let due_at = since.plus(hold_down(record.failures));
            if now >= due_at || !has_alternative {
                record.ttl_seconds = Some(ttl_seconds);
                plan.changes.push((Action::Add, address));
            } else {
                plan.wake_at = Some(plan.wake_at.map_or(due_at, |other| other.min(due_at)));
            }
        }
        (None, Some(_)) if has_alternative => plan.changes.push((Action::Remove, address)),
        (None, Some(_)) if health.is_none() && targets.serving_like(ip).next().is_none() => {
            plan.error.get_or_insert(PlanError::LastRecord(ip));
        }
        (Some(_), Some(ttl)) if ttl > TTL_SECONDS => plan.changes.push((Action::Add, address)),
        (Some(_), Some(_)) | (None, _) => {}
    }
    // The time of the change itself is unknown, since a leader may have failed after making it.
    if let Some(former_ttl) = previous.ttl_seconds.filter(|_| record.ttl_seconds < previous.ttl_seconds) {
        let cached_for = Duration::from_secs(former_ttl.into()) + propagation_delay + CACHE_MARGIN;
        record.cached_until = record.cached_until.max(now.plus(cached_for));
    }
    plan.records.insert(ip, record);
}

/// Updates the time since which the node of a record serves, and counts its failures. A drain is none.
fn with_health(mut record: AddressRecord, health: Option<Health>, now: Timestamp) -> AddressRecord {
    if health == Some(Health::Serving) {
        record.serving_since.get_or_insert(now);
    } else if let Some(since) = record.serving_since.take() {
        let recent = if now.duration_since(since) < STABLE_AFTER { record.failures } else { 0 };
        record.failures = recent.saturating_add((health == Some(Health::Failed)).into());
    }
    record
}

fn hold_down(failures: u32) -> Duration {
    Duration::from_secs(HOLD_DOWN_SECONDS[(failures as usize).min(HOLD_DOWN_SECONDS.len() - 1)])
}

#[cfg(test)]
pub(crate) mod tests;
