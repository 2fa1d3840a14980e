//! The services of the table, by id.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex};

use crate::{HeldServices, Load, Policy, RequestOutcomes, Responses, Service, ServiceCounters, lock};

/// The services that have a policy or an upstream.
#[derive(Debug, Default)]
pub struct Services {
    entries: Mutex<BTreeMap<String, Entry>>,
    held: Arc<HeldServices>,
}

#[derive(Debug)]
struct Entry {
    service: Arc<Service>,
    /// Set if the service has an upstream in the current table.
    name: Option<String>,
}

impl Services {
    /// Applies the policies of a table. `update_upstreams` has to [get](Services::get) the service of each upstream.
    pub fn update<T>(&self, policies: &BTreeMap<String, Policy>, update_upstreams: impl FnOnce() -> T) -> T {
        let ids = lock(&self.entries).keys().chain(policies.keys()).cloned().collect();
        self.update_only(&ids, policies, update_upstreams)
    }

    /// Does the same for some services, which include those of `policies`.
    pub fn update_only<T>(
        &self,
        ids: &BTreeSet<String>,
        policies: &BTreeMap<String, Policy>,
        update_upstreams: impl FnOnce() -> T,
    ) -> T {
        let mut entries = lock(&self.entries);
        for id in ids {
            let entry = entries.entry(id.clone()).or_insert_with(|| self.new_entry(id));
            entry.service.set_policy(policies.get(id).copied().unwrap_or_default());
            entry.name = None;
        }
        drop(entries);
        let result = update_upstreams();
        let mut entries = lock(&self.entries);
        for id in ids.iter().filter(|id| !policies.contains_key(*id)) {
            if entries.get(id).is_some_and(|entry| entry.name.is_none()) {
                entries.remove(id);
            }
        }
        result
    }

    /// Returns the state of a service, or `None` for an empty id. The name is for metrics.
    pub fn get(&self, id: &str, name: &str) -> Option<Arc<Service>> {
        if id.is_empty() {
            return None;
        }
        let mut entries = lock(&self.entries);
        let entry = entries.entry(id.to_owned()).or_insert_with(|| self.new_entry(id));
        entry.name = Some(name.to_owned());
        Some(entry.service.clone())
    }

    /// Returns the load of each measured service, by id.
    pub fn load(&self) -> BTreeMap<String, Load> {
        let entries = lock(&self.entries);
        let measured = entries.iter().filter(|(_, entry)| entry.service.is_measured());
        measured.map(|(id, entry)| (id.clone(), entry.service.load())).collect()
    }

    /// Returns the responses of those of these versions of a service that have any.
    pub fn responses(&self, id: &str, versions: &[u32]) -> Vec<Responses> {
        lock(&self.entries).get(id).map(|entry| entry.service.responses.read(versions)).unwrap_or_default()
    }

    /// Returns the outcomes of requests since the last call, by the ids of the services that have any.
    pub fn take_outcomes(&self) -> BTreeMap<String, RequestOutcomes> {
        let entries = lock(&self.entries);
        entries
            .iter()
            .filter_map(|(id, entry)| entry.service.take_outcomes().map(|it| (id.clone(), it)))
            .collect()
    }

    pub fn counters(&self) -> Vec<ServiceCounters> {
        lock(&self.entries)
            .values()
            .filter_map(|entry| Some(entry.service.counters(entry.name.clone()?)))
            .collect()
    }

    pub fn held(&self) -> Arc<HeldServices> {
        self.held.clone()
    }

    /// Rejects the clients that wait for a first replica, as no further table will come.
    pub fn stop_holding(&self) {
        self.held.close();
        for Entry { service, .. } in lock(&self.entries).values() {
            service.set_policy(Policy { holds_from_zero: false, ..service.policy() });
        }
    }

    fn new_entry(&self, id: &str) -> Entry {
        Entry { service: Arc::new(Service::new(id, self.held.clone())), name: None }
    }
}
