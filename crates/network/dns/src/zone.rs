//! The names of one network.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};
use std::net::{Ipv4Addr, Ipv6Addr};

/// The prefix of a name that returns the addresses of all tasks instead of the virtual IP.
const TASKS_PREFIX: &str = "tasks.";

/// The number by which the caller identifies a service of a zone.
type ServiceKey = u128;

/// The names of one network, with forward and reverse lookup.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Zone {
    network: String,
    services: BTreeMap<ServiceKey, ServiceEntry>,
    /// The tasks of all services, by address.
    tasks: BTreeSet<(Ipv4Addr, ServiceKey)>,
    /// The keys of services by name or alias, in lower case.
    service_names: BTreeMap<String, BTreeSet<ServiceKey>>,
    /// The names of containers by address; the first is the result of the reverse lookup.
    members: BTreeMap<Ipv4Addr, Vec<String>>,
    /// The addresses of containers by name, in lower case.
    member_names: BTreeMap<String, BTreeSet<Ipv4Addr>>,
    /// The IPv6 addresses of containers, by their IPv4 addresses.
    ipv6_addresses: BTreeMap<Ipv4Addr, Ipv6Addr>,
    /// The tasks that are not ready, by address. Those that run are members too.
    starting: BTreeMap<Ipv4Addr, StartingTask>,
    /// Their names in lower case, with their addresses.
    starting_names: BTreeSet<(String, Ipv4Addr)>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
struct StartingTask {
    names: Vec<String>,
    service: ServiceKey,
}

/// The addresses of a service.
#[derive(Debug, Clone, PartialEq, Eq)]
struct ServiceEntry {
    /// The first is the result of the reverse lookup of the virtual IP.
    names: Vec<String>,
    stack: Option<String>,
    virtual_ip: Option<Ipv4Addr>,
    tasks: BTreeSet<Ipv4Addr>,
    ports: Vec<Port>,
}

/// A service with its names and addresses.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Service {
    /// The name and the aliases.
    pub names: Vec<String>,
    /// The stack whose tasks prefer these names to those of other services.
    pub stack: Option<String>,
    /// The virtual IP; without one, names resolve to the addresses of all tasks (DNS round robin).
    pub virtual_ip: Option<Ipv4Addr>,
    /// The addresses of the tasks that are ready.
    pub tasks: Vec<Ipv4Addr>,
    /// The ports of its SRV records.
    pub ports: Vec<Port>,
}

/// A port on which the tasks of a service listen.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Port {
    /// The name, such as `http`; may be empty.
    pub name: String,
    /// `tcp`, `udp` or `sctp`.
    pub protocol: &'static str,
    pub number: u16,
}

/// An address to which a name resolves.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Target<'a> {
    pub address: Ipv4Addr,
    /// The ports of the service; none if the name is that of a container.
    pub ports: &'a [Port],
    /// `false` for the virtual IP of a service without tasks, and for a task that does not run yet.
    pub is_serving: bool,
}

/// A container with its names and its address.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ContainerRecord {
    /// The names; the first is the result of the reverse lookup.
    pub names: Vec<String>,
    pub address: Ipv4Addr,
}

impl Zone {
    /// Creates the zone of a network. A name that several services or containers have resolves to all of them. The
    /// addresses of the containers must be unique. The keys of the services are their indexes.
    pub fn new(network: &str, services: &[Service], members: &[ContainerRecord]) -> Self {
        let mut zone = Self { network: network.to_ascii_lowercase(), ..Self::default() };
        for (service, key) in services.iter().zip(0..) {
            zone.add_service(key, service.clone());
        }
        members.iter().for_each(|member| zone.add(member.clone(), None));
        zone
    }

    /// Adds a service with an unused key.
    pub fn add_service(&mut self, key: ServiceKey, service: Service) {
        let Service { names, stack, virtual_ip, tasks, ports } = service;
        for name in names.iter().filter(|name| !name.is_empty()) {
            self.service_names.entry(name.to_ascii_lowercase()).or_default().insert(key);
        }
        self.tasks.extend(tasks.iter().map(|address| (*address, key)));
        let tasks = tasks.into_iter().collect();
        self.services.insert(key, ServiceEntry { names, stack, virtual_ip, tasks, ports });
    }

    /// Removes a service. Its containers keep their own names.
    pub fn remove_service(&mut self, key: ServiceKey) {
        let Some(service) = self.services.remove(&key) else { return };
        remove_names(&mut self.service_names, &service.names, &key);
        for address in service.tasks {
            self.tasks.remove(&(address, key));
        }
    }

    /// Adds a container. If it is a task, `service` is the key of its service.
    pub fn add(&mut self, member: ContainerRecord, service: Option<ServiceKey>) {
        let ContainerRecord { names, address } = member;
        for name in names.iter().filter(|name| !name.is_empty()) {
            self.member_names.entry(name.to_ascii_lowercase()).or_default().insert(address);
        }
        self.members.insert(address, names);
        if let Some(key) = service
            && let Some(serving) = self.services.get_mut(&key)
        {
            self.tasks.insert((address, key));
            serving.tasks.insert(address);
        }
    }

    /// Adds a task that is not ready, if the zone has its service. Its names resolve unless a service or a container
    /// has them.
    pub fn add_starting(&mut self, task: ContainerRecord, service: ServiceKey) {
        if !self.services.contains_key(&service) {
            return;
        }
        let ContainerRecord { names, address } = task;
        for name in names.iter().filter(|name| !name.is_empty()) {
            self.starting_names.insert((name.to_ascii_lowercase(), address));
        }
        self.starting.insert(address, StartingTask { names, service });
    }

    /// Returns `true` if the address is that of a starting task, and the name, in lower case, one of its service.
    pub(crate) fn is_own_name(&self, address: Ipv4Addr, name: &str) -> bool {
        let Some(task) = self.starting.get(&address) else { return false };
        let is_own = |name: &str| self.service_names.get(name).is_some_and(|all| all.contains(&task.service));
        let mut names = std::iter::once(name).chain(self.strip_network(name));
        names.any(|name| is_own(name) || name.strip_prefix(TASKS_PREFIX).is_some_and(is_own))
    }

    /// Returns `true` if the address is a virtual IP without a ready task.
    pub(crate) fn lacks_backends(&self, address: Ipv4Addr) -> bool {
        let service = self.services.values().find(|service| service.virtual_ip == Some(address));
        service.is_some_and(|service| service.tasks.iter().all(|task| self.starting.contains_key(task)))
    }

    /// Returns the name, the virtual IP and the running tasks of each service.
    pub fn services(&self) -> impl Iterator<Item = (&str, Option<Ipv4Addr>, Vec<ContainerRecord>)> {
        self.services.values().map(|service| {
            let tasks = service.tasks.iter().map(|&address| {
                let names = self.members.get(&address).cloned().unwrap_or_default();
                ContainerRecord { names, address }
            });
            (service.names.first().map_or("", String::as_str), service.virtual_ip, tasks.collect())
        })
    }

    /// Adds the IPv6 address of the container with an IPv4 address.
    pub fn add_ipv6_address(&mut self, member: Ipv4Addr, address: Ipv6Addr) {
        self.ipv6_addresses.insert(member, address);
    }

    pub(crate) fn ipv6_address_of(&self, member: Ipv4Addr) -> Option<Ipv6Addr> {
        self.ipv6_addresses.get(&member).copied()
    }

    /// Returns the name of an IPv6 address, with the network's name as its suffix.
    pub(crate) fn reverse_lookup_ipv6(&self, address: Ipv6Addr) -> Option<String> {
        let (member, _) = self.ipv6_addresses.iter().find(|(_, other)| **other == address)?;
        self.reverse_lookup(*member)
    }

    /// Removes the container with an address, also from its service.
    pub fn remove(&mut self, address: Ipv4Addr) {
        self.ipv6_addresses.remove(&address);
        for name in self.starting.remove(&address).into_iter().flat_map(|task| task.names) {
            self.starting_names.remove(&(name.to_ascii_lowercase(), address));
        }
        remove_names(&mut self.member_names, &self.members.remove(&address).unwrap_or_default(), &address);
        for (_, key) in self.tasks.extract_if((address, 0)..=(address, ServiceKey::MAX), |_| true) {
            if let Some(service) = self.services.get_mut(&key) {
                service.tasks.remove(&address);
            }
        }
    }

    fn services_of_task(&self, address: Ipv4Addr) -> impl Iterator<Item = &ServiceEntry> {
        self.tasks.range((address, 0)..=(address, ServiceKey::MAX)).map(|(_, key)| &self.services[key])
    }

    /// Resolves a name in lower case, which may have the network's name as its suffix. Returns an empty list for a
    /// name that is known, but has no address. With a stack, only its services and their tasks count.
    pub(crate) fn targets(&self, name: &str, stack: Option<&str>) -> Option<Vec<Target<'_>>> {
        self.targets_of(name, stack).or_else(|| self.targets_of(self.strip_network(name)?, stack))
    }

    fn strip_network<'n>(&self, name: &'n str) -> Option<&'n str> {
        name.strip_suffix(&self.network)?.strip_suffix('.')
    }

    fn starting_targets(&self, name: &str, stack: Option<&str>) -> Option<Vec<Target<'_>>> {
        let stack_of =
            |address: Ipv4Addr| self.services.get(&self.starting.get(&address)?.service)?.stack.as_deref();
        let targets: Vec<Target<'_>> = self
            .starting_names
            .range((name.to_owned(), Ipv4Addr::UNSPECIFIED)..=(name.to_owned(), Ipv4Addr::BROADCAST))
            .filter(|(_, address)| stack.is_none() || stack_of(*address) == stack)
            .map(|(_, address)| Target { address: *address, ports: &[], is_serving: false })
            .collect();
        (!targets.is_empty()).then_some(targets)
    }

    fn targets_of(&self, name: &str, stack: Option<&str>) -> Option<Vec<Target<'_>>> {
        let is_included = |service: &&ServiceEntry| stack.is_none() || service.stack.as_deref() == stack;
        let named = |name: &str| -> Vec<&ServiceEntry> {
            let numbers = self.service_names.get(name).into_iter().flatten();
            numbers.map(|number| &self.services[number]).filter(is_included).collect()
        };
        let services = named(name);
        let task_services = name.strip_prefix(TASKS_PREFIX).map(named).unwrap_or_default();
        let members = self.member_names.get(name).into_iter().flatten().filter(|address| {
            stack.is_none() || self.services_of_task(**address).any(|service| is_included(&service))
        });
        let mut found: Vec<Target<'_>> =
            members.map(|address| Target { address: *address, ports: &[], is_serving: true }).collect();
        if found.is_empty() && services.is_empty() && task_services.is_empty() {
            return self.starting_targets(name, stack);
        }
        for service in services {
            match service.virtual_ip {
                Some(address) => found.push(service.target(address)),
                None => found.extend(service.task_targets()),
            }
        }
        found.extend(task_services.into_iter().flat_map(ServiceEntry::task_targets));
        Some(found)
    }

    /// Returns `true` if a task of a service has this address.
    pub(crate) fn has_task(&self, address: Ipv4Addr) -> bool {
        self.starting.contains_key(&address)
            || self.members.contains_key(&address) && self.services_of_task(address).next().is_some()
    }

    /// Returns the name of an address, with the network's name as its suffix.
    pub(crate) fn reverse_lookup(&self, address: Ipv4Addr) -> Option<String> {
        let starting = || self.starting.get(&address).map(|task| &task.names);
        let member = self.members.get(&address).or_else(starting).and_then(|names| names.first());
        let service = || self.services.values().find(|serving| serving.virtual_ip == Some(address));
        let name = member.or_else(|| service()?.names.first()).filter(|name| !name.is_empty())?;
        Some(if self.network.is_empty() { name.clone() } else { format!("{name}.{}", self.network) })
    }
}

fn remove_names<T: Ord>(index: &mut BTreeMap<String, BTreeSet<T>>, names: &[String], owner: &T) {
    for name in names {
        if let Entry::Occupied(mut named) = index.entry(name.to_ascii_lowercase()) {
            named.get_mut().remove(owner);
            if named.get().is_empty() {
                named.remove();
            }
        }
    }
}

impl ServiceEntry {
    fn target(&self, address: Ipv4Addr) -> Target<'_> {
        Target { address, ports: &self.ports, is_serving: !self.tasks.is_empty() }
    }

    fn task_targets(&self) -> impl Iterator<Item = Target<'_>> {
        self.tasks.iter().map(|address| self.target(*address))
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    const SERVICES: ServiceKey = 3;

    /// Returns a container whose names are shared with other containers and with services.
    fn member(last: u8) -> ContainerRecord {
        let names = vec![format!("web.{last}"), format!("Host-{}", last % 3), format!("s{}", last % 5)];
        ContainerRecord { names, address: Ipv4Addr::new(10, 0, 1, last) }
    }

    fn build_zone(present: &BTreeMap<u8, Option<ServiceKey>>) -> Zone {
        let service = |number: ServiceKey| Service {
            names: vec![format!("s{number}"), "all".into()],
            stack: None,
            virtual_ip: (number != 1).then(|| Ipv4Addr::new(10, 0, 1, 200 + number as u8)),
            tasks: present
                .iter()
                .filter(|(_, service)| **service == Some(number))
                .map(|(last, _)| member(*last).address)
                .collect(),
            ports: Vec::new(),
        };
        let services: Vec<Service> = (0..SERVICES).map(service).collect();
        let members: Vec<ContainerRecord> = present.keys().map(|last| member(*last)).collect();
        Zone::new("back", &services, &members)
    }

    proptest! {
        #[test]
        fn incrementally_updated_zone_equals_a_rebuilt_zone(
            steps in prop::collection::vec((0..12u8, prop::option::of(0..SERVICES)), 0..40),
        ) {
            let mut present = BTreeMap::new();
            let mut zone = build_zone(&present);
            for (last, service) in steps {
                if present.remove(&last).is_some() {
                    zone.remove(member(last).address);
                } else {
                    present.insert(last, service);
                    zone.add(member(last), service);
                }

                prop_assert_eq!(&zone, &build_zone(&present));
            }
        }
    }
}
