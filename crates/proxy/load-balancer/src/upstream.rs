//! The backends of one port or route.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError, RwLock};

use rand::seq::IteratorRandom;

use crate::pool::{Pool, Position, Preference};
use crate::{
    Backend, BackendCounters, BackendGuard, BackendRegistry, PickError, PoolMember, Service, TriedBackends,
    Unit, lock,
};

/// The backends of one port or route, shared by all worker threads.
#[derive(Debug)]
pub struct Upstream {
    registry: Arc<BackendRegistry>,
    /// The service while the table names none.
    default_service: Arc<Service>,
    pool: RwLock<Arc<Pool>>,
    removed_backends: Mutex<RemovedBackends>,
}

/// The traffic of an upstream since it was created.
#[derive(Debug)]
pub struct UpstreamCounters {
    pub bytes_in: u64,
    pub bytes_out: u64,
    /// The current backends.
    pub backends: Vec<BackendCounters>,
}

/// The traffic of backends that are no longer in the table. It still belongs to the port, whose counters never decrease.
#[derive(Debug, Default)]
struct RemovedBackends {
    bytes_in: u64,
    bytes_out: u64,
    /// Those that may still have traffic.
    draining: Vec<Arc<PoolMember>>,
}

impl Upstream {
    /// Creates an upstream without backends.
    pub fn new(registry: Arc<BackendRegistry>) -> Upstream {
        let pool = Arc::new(Pool::default());
        let default_service = pool.service.clone();
        Upstream { registry, default_service, pool: RwLock::new(pool), removed_backends: Mutex::default() }
    }

    /// Replaces the service and the backends; one that stays keeps its counters and connections.
    pub fn replace(&self, service: Option<Arc<Service>>, backends: Vec<Backend>) {
        let service = service.unwrap_or_else(|| self.default_service.clone());
        let previous = self.pool();
        let is_same_service = Arc::ptr_eq(&previous.service, &service);
        let mut previous_members: BTreeMap<&Backend, &Arc<PoolMember>> =
            previous.members_and_fallbacks().map(|member| (&member.backend, member)).collect();
        let member = |backend| {
            let kept = if is_same_service { previous_members.remove(&backend) } else { None };
            kept.cloned().unwrap_or_else(|| self.registry.register(backend, &service))
        };
        let members = backends.into_iter().map(member).collect();
        self.install(service, members, previous_members.into_values().collect());
    }

    /// Adds and removes backends; the others stay as they are. Copies one pointer for each.
    pub fn apply_delta(&self, removed: &[Backend], added: &[Backend]) {
        let previous = self.pool();
        let is_removed = |member: &&Arc<PoolMember>| removed.contains(&member.backend);
        let (removed, remaining): (Vec<_>, Vec<_>) = previous.members_and_fallbacks().partition(is_removed);
        let added = added.iter().map(|backend| self.registry.register(backend.clone(), &previous.service));
        let members = remaining.into_iter().cloned().chain(added).collect();
        self.install(previous.service.clone(), members, removed);
    }

    /// Installs a new snapshot, drains the backends that are no longer in it, and serves the waiting clients.
    fn install(
        &self,
        service: Arc<Service>,
        mut members: Vec<Arc<PoolMember>>,
        removed: Vec<&Arc<PoolMember>>,
    ) {
        let fallbacks = members.extract_if(.., |member| member.backend.is_fallback).collect();
        let versions = self.pool().versions.next(&members, &removed);
        let pool = Pool { service, members: members.into(), fallbacks, versions };
        let previous = std::mem::replace(
            &mut *self.pool.write().unwrap_or_else(PoisonError::into_inner),
            Arc::new(pool),
        );
        let mut removed_backends = lock(&self.removed_backends);
        for member in removed {
            member.start_draining();
            removed_backends.draining.push(member.clone());
        }
        removed_backends.collect_drained();
        drop(removed_backends);
        previous.service.queue.dispatch();
    }

    pub(crate) fn pool(&self) -> Arc<Pool> {
        self.pool.read().unwrap_or_else(PoisonError::into_inner).clone()
    }

    pub(crate) fn pick(
        &self,
        unit: Unit,
        preference: Preference,
        tried: &TriedBackends,
    ) -> Result<BackendGuard, PickError> {
        if tried.is_full() {
            return Err(PickError::NoBackend);
        }
        loop {
            if let Some(guard) = self.pool().pick(unit, preference, tried, Position::Last)? {
                return Ok(guard);
            }
        }
    }

    /// Picks a backend for a UDP flow, which never waits, and adds it to `tried`. Returns `None` if none is left.
    pub fn pick_for_flow(&self, tried: &mut TriedBackends) -> Option<BackendGuard> {
        self.pick(Unit::Connection, Preference::Any, tried).ok().inspect(|guard| tried.add(guard.member().id))
    }

    /// Returns the backend of a task, unless its sticky clients have to move.
    pub fn sticky_member(&self, task: &[u8]) -> Option<Arc<PoolMember>> {
        let pool = self.pool();
        let member = pool.members.iter().find(|member| member.backend.task.as_bytes() == task)?;
        member.keeps_sticky_clients().then(|| member.clone())
    }

    /// Returns a random backend of a version, even an ejected one.
    pub fn member_of_version(&self, version: u32) -> Option<Arc<PoolMember>> {
        let pool = self.pool();
        pool.members
            .iter()
            .filter(|member| member.backend.version == version)
            .choose(&mut rand::rng())
            .cloned()
    }

    /// Returns `true` if more than one version serves, or has served until a moment ago.
    pub fn has_several_versions(&self) -> bool {
        self.pool.read().unwrap_or_else(PoisonError::into_inner).versions.are_several()
    }

    pub fn belongs_to(&self, service_id: &str) -> bool {
        self.pool().service.queue.service_id == service_id
    }

    pub fn has_backends(&self) -> bool {
        !self.pool().members.is_empty()
    }

    /// Returns `true` if there are backends, or if clients wait for the first one.
    pub fn accepts_clients(&self) -> bool {
        let pool = self.pool();
        !pool.members.is_empty() || pool.service.policy().holds_from_zero
    }

    pub fn counters(&self) -> UpstreamCounters {
        let mut removed = lock(&self.removed_backends);
        removed.collect_drained();
        let draining: Vec<_> = removed.draining.iter().map(|member| member.counters()).collect();
        let backends: Vec<_> = self.pool().members.iter().map(|member| member.counters()).collect();
        let sum =
            |bytes: fn(&BackendCounters) -> u64| backends.iter().chain(&draining).map(bytes).sum::<u64>();
        UpstreamCounters {
            bytes_in: removed.bytes_in + sum(|counters| counters.bytes_in),
            bytes_out: removed.bytes_out + sum(|counters| counters.bytes_out),
            backends,
        }
    }
}

impl RemovedBackends {
    /// Adds up the traffic of backends without connections, and forgets them.
    fn collect_drained(&mut self) {
        for member in self.draining.extract_if(.., |member| member.active() == 0) {
            let BackendCounters { bytes_in, bytes_out, .. } = member.counters();
            self.bytes_in += bytes_in;
            self.bytes_out += bytes_out;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn backends(ports: &[u16]) -> Vec<Backend> {
        ports.iter().map(|port| Backend::new(([127, 0, 0, 1], *port).into(), format!("t{port}"))).collect()
    }

    fn upstream(ports: &[u16]) -> Upstream {
        let upstream = Upstream::new(Arc::default());
        upstream.replace(None, backends(ports));
        upstream
    }

    #[test]
    fn fallback_gets_only_requests_that_have_no_other_backend() {
        let upstream = upstream(&[1, 2]);
        let fallback = [Backend { is_fallback: true, ..backends(&[1]).remove(0) }];
        let picked = |unit| {
            let guard = upstream.pick(unit, Preference::Any, &TriedBackends::default()).ok()?;
            Some(guard.backend().address.port())
        };

        upstream.apply_delta(&backends(&[1]), &fallback);
        assert!((0..20).all(|_| picked(Unit::Request) == Some(2)));

        upstream.apply_delta(&backends(&[2]), &[]);
        assert_eq!([Unit::Request, Unit::Connection].map(picked), [Some(1), None]);

        upstream.apply_delta(&fallback, &[]);
        assert_eq!(picked(Unit::Request), None);
    }

    #[test]
    fn held_request_avoids_a_fallback_unless_it_would_time_out() {
        for (seconds, expected) in [(3600, Some(PickError::Busy)), (1, None)] {
            let (upstream, service) = (upstream(&[]), Arc::new(Service::default()));
            let queue_timeout = std::time::Duration::from_secs(seconds);
            service.set_policy(crate::Policy { holds_from_zero: true, queue_timeout, ..Default::default() });
            upstream.replace(Some(service), vec![Backend { is_fallback: true, ..backends(&[1]).remove(0) }]);

            let picked = upstream.pick(Unit::Request, Preference::Any, &TriedBackends::default());

            assert_eq!(picked.err(), expected, "{seconds}");
        }
    }

    #[test]
    fn backend_that_stays_keeps_its_counters() {
        let upstream = upstream(&[1, 2]);
        let guard = upstream.pool().members[1].begin(Unit::Connection);

        upstream.replace(None, backends(&[2, 3, 3]));

        let counters = upstream.counters().backends;
        let seen: Vec<_> = counters.iter().map(|found| (found.backend.address.port(), found.total)).collect();
        assert_eq!(seen, [(2, 1), (3, 0), (3, 0)]);
        drop(guard);
        assert_eq!(upstream.counters().backends[0].active, 0);
    }

    #[test]
    fn traffic_of_removed_backends_still_counts() {
        let upstream = upstream(&[1, 2]);
        let guard = upstream.pool().members[0].begin(Unit::Connection).unwrap();
        guard.count_in(10);

        upstream.replace(None, backends(&[2]));
        guard.count_out(20);
        let while_draining = upstream.counters();
        drop(guard);

        for counters in [while_draining, upstream.counters(), upstream.counters()] {
            assert_eq!((counters.bytes_in, counters.bytes_out), (10, 20));
        }
        assert!(lock(&upstream.removed_backends).draining.is_empty());
    }

    #[test]
    fn backends_are_added_and_removed_without_affecting_the_rest() {
        let upstream = upstream(&[1, 2, 3]);
        let guard = upstream.pool().members[2].begin(Unit::Connection);

        let (removed, added) = (backends(&[2]), backends(&[4]));
        upstream.apply_delta(&removed, &added);

        let counters = upstream.counters().backends;
        let seen: Vec<_> = counters.iter().map(|found| (found.backend.address.port(), found.total)).collect();
        assert_eq!(seen, [(1, 0), (3, 1), (4, 0)]);
        drop(guard);
    }

    #[test]
    fn draining_backend_is_in_flight_until_its_last_use_ends() {
        let upstream = upstream(&[1, 2]);
        let mut tried = TriedBackends::default();
        tried.add(upstream.pool().members[1].id);
        let guard = upstream.pick_for_flow(&mut tried).unwrap();
        assert_eq!(guard.backend().task, "t1");

        upstream.replace(None, backends(&[2]));
        upstream.registry.prune();

        assert_eq!((upstream.registry.in_flight("t1"), upstream.registry.in_flight("t2")), (1, 0));
        drop(guard);
        upstream.registry.prune();
        assert_eq!(upstream.registry.in_flight("t1"), 0);
    }
}
