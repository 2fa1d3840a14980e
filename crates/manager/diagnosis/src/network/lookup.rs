//! Names that tasks fail to resolve, and where these names exist.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use engine_json::container_id;
use model::{Network, NodeId, Service, ServiceId};
use problem::{Detected, Kind, Object, Remedy, Severity, name_some};
use store::View;

use crate::network::topology::{NodeReports, find_network};

/// The services of a stack are created one after the other.
const DELAY: Duration = Duration::from_secs(2);
const NAMES_PER_SERVICE_MAX: usize = 4;
/// The number of names for which a similar one is searched among those of all services.
const SUGGESTIONS_MAX: usize = 32;
/// Names that libraries try in order to detect their environment.
const OPTIONAL_NAMES: [&str; 4] = ["instance-data", "localhost", "metadata", "wpad"];

/// The failures of one service to resolve one name.
#[derive(Default)]
struct Failures {
    nodes: BTreeSet<NodeId>,
    /// A task has tried again, or the one that replaced it.
    is_repeated: bool,
    /// The slots that have tried; in a global service, the nodes.
    replicas: BTreeSet<(u32, Option<NodeId>)>,
}

/// A service that has a name, and the network on which it does.
type Owner<'v> = (&'v Service, Option<&'v Network>);

pub(crate) fn problems(view: &View, reports: &NodeReports<'_>) -> Vec<Detected> {
    let failures = failures(view, reports);
    if failures.is_empty() {
        return Vec::new();
    }
    let (names, mut problems) = (Names::new(view), Vec::new());
    for (id, by_name) in failures {
        let Some(service) = view.service(id) else { continue };
        let client =
            Client { service, networks: networks_of(view, service).map(|(network, _)| network).collect() };
        let unresolved =
            by_name.into_iter().filter(|(name, it)| it.is_repeated && !names.is_known_to(&client, name));
        for (name, Failures { nodes, .. }) in unresolved.take(NAMES_PER_SERVICE_MAX) {
            let (reason, remedy) = match names.owners.get(name) {
                Some(owners) => on_other_network(&client, owners),
                None if name.contains('.') => (
                    "no DNS server returns an address for it".to_owned(),
                    Remedy::advice(
                        "check its spelling and its DNS record, and that the DNS servers of the node or of --dns answer",
                    ),
                ),
                None => unknown(
                    (problems.len() < SUGGESTIONS_MAX).then(|| names.similar(&client, name)).flatten(),
                ),
            };
            let cause = format!("its tasks cannot resolve the name {name}: {reason}");
            let node_names = name_some(nodes.iter().filter_map(|node| Some(view.node(*node)?.name())));
            let detected = Detected::new(
                Kind::NameUnresolved,
                Severity::Warning,
                Object::service(service),
                cause,
                remedy,
            )
            .evidence([
                format!("lookups have failed repeatedly on {node_names}"),
                client.describe_networks(),
            ]);
            problems.push(detected.key(name).reported_by(nodes).delay(DELAY));
        }
    }
    problems
}

/// Returns the failures by service and name. Those of tasks that an update has replaced do not count.
fn failures<'a>(view: &View, reports: &NodeReports<'a>) -> BTreeMap<ServiceId, BTreeMap<&'a str, Failures>> {
    let mut all: BTreeMap<ServiceId, BTreeMap<&str, Failures>> = BTreeMap::new();
    for (node, report) in reports.iter().filter(|(_, report)| !report.failed_lookups.is_empty()) {
        let tasks: BTreeMap<_, _> =
            view.tasks_on_node(node.id).map(|task| (container_id(task.id), task)).collect();
        for lookup in &report.failed_lookups {
            let Some(task) = tasks.get(&lookup.container) else { continue };
            let is_current =
                view.service(task.service).is_some_and(|service| service.spec_version == task.spec_version);
            let name =
                lookup.name.strip_prefix("tasks.").filter(|rest| !rest.contains('.')).unwrap_or(&lookup.name);
            if is_optional(name) || (task.desired_state.is_stop() && !is_current) {
                continue;
            }
            let failures = all.entry(task.service).or_default().entry(name).or_default();
            let is_first = failures.replicas.insert((task.slot, task.node.filter(|_| task.slot == 0)));
            failures.is_repeated |= lookup.is_repeated || !is_first;
            failures.nodes.insert(node.id);
        }
    }
    all
}

/// Returns `true` also for the default hostname of a container, which its peers remember after it was replaced.
fn is_optional(name: &str) -> bool {
    OPTIONAL_NAMES.contains(&name) || (name.len() == 12 && name.bytes().all(|byte| byte.is_ascii_hexdigit()))
}

/// Returns the overlays of a service, each with the aliases on it.
fn networks_of<'v>(
    view: &'v View,
    service: &'v Service,
) -> impl Iterator<Item = (&'v Network, &'v [String])> {
    let attachments = service.spec.task.networks.iter();
    attachments
        .filter_map(|attachment| Some((find_network(view, &attachment.target)?, &attachment.aliases[..])))
}

/// A service whose lookups fail.
struct Client<'v> {
    service: &'v Service,
    networks: Vec<&'v Network>,
}

impl Client<'_> {
    fn reaches(&self, (_, network): &Owner<'_>) -> bool {
        network.is_some_and(|network| self.networks.iter().any(|own| own.id == network.id))
    }

    fn describe_networks(&self) -> String {
        match self.networks.as_slice() {
            [] => "it is on no overlay network".to_owned(),
            networks => {
                format!("its networks: {}", name_some(networks.iter().map(|network| &network.spec.name)))
            }
        }
    }
}

/// The names of all services, in lower case.
#[derive(Default)]
struct Names<'v> {
    /// By name, alias and hostname.
    owners: BTreeMap<String, Vec<Owner<'v>>>,
    /// The text before the first placeholder in hostnames such as `db-{{.Task.Slot}}`.
    hostname_prefixes: Vec<(String, Owner<'v>)>,
}

impl<'v> Names<'v> {
    fn new(view: &'v View) -> Self {
        let mut names = Self::default();
        for service in view.services() {
            let (name, hostname) = (&service.spec.name, &service.spec.task.container.hostname);
            names.add(name, (service, None));
            for (network, aliases) in networks_of(view, service) {
                let hostname = hostname.replace("{{.Service.Name}}", name);
                aliases
                    .iter()
                    .chain([name, &hostname])
                    .for_each(|name| names.add(name, (service, Some(network))));
            }
        }
        names
    }

    fn add(&mut self, name: &str, owner: Owner<'v>) {
        match name.split_once("{{") {
            Some(("", _)) => {}
            Some((prefix, _)) => self.hostname_prefixes.push((prefix.to_ascii_lowercase(), owner)),
            None if name.is_empty() => {}
            None => self.owners.entry(name.to_ascii_lowercase()).or_default().push(owner),
        }
    }

    /// Returns `true` if the name is on a network of the client by now, or will be once its task runs.
    fn is_known_to(&self, client: &Client<'_>, name: &str) -> bool {
        let containers = client.networks.iter().flat_map(|network| &network.attachments);
        self.owners.get(name).into_iter().flatten().any(|owner| client.reaches(owner))
            || self
                .hostname_prefixes
                .iter()
                .any(|(prefix, owner)| name.starts_with(prefix) && client.reaches(owner))
            || containers.flat_map(|container| &container.names).any(|other| other.eq_ignore_ascii_case(name))
    }

    /// Returns the name on the client's networks of which this one is most likely a misspelling.
    fn similar(&self, client: &Client<'_>, name: &str) -> Option<&str> {
        let reachable =
            self.owners.iter().filter(|(_, owners)| owners.iter().any(|owner| client.reaches(owner)));
        let (distance, similar) =
            reachable.map(|(other, _)| (strsim::osa_distance(name, other), other)).min()?;
        (distance <= name.len().div_ceil(4)).then_some(similar.as_str())
    }
}

/// Returns the reason and the remedy for a name that services have, but on no network of the client.
fn on_other_network(client: &Client<'_>, owners: &[Owner<'_>]) -> (String, Remedy) {
    let stack = client.service.spec.stack();
    let own = owners.iter().filter(|(service, _)| service.spec.stack() == stack);
    let own = own.max_by_key(|(_, network)| network.is_some());
    let (joining, network, reason) = match (own, client.networks.first()) {
        (Some((owner, Some(network))), _) => {
            let reason = format!(
                "{} has it on the network {}, which they are not on",
                owner.spec.name, network.spec.name
            );
            (client.service, network, reason)
        }
        // A service on the network of the host can join no other.
        (Some((owner, None)), Some(network)) if owner.spec.task.networks.is_empty() => {
            (*owner, network, format!("{} is on no overlay network", owner.spec.name))
        }
        // The `db` of another stack is probably not the one that is meant.
        _ => {
            let names: BTreeSet<_> = owners.iter().map(|(service, _)| &service.spec.name).collect();
            let remedy = Remedy::new(
                "if that service is meant, add both to one overlay network; otherwise correct the name",
                "they can then reach each other on all ports",
            );
            return (format!("it belongs to {}, with which they share no network", name_some(names)), remedy);
        }
    };
    let (name, network) = (joining.spec.name.as_str(), network.spec.name.as_str());
    let also = if stack.is_some() { ", also in the compose file" } else { "" };
    let remedy = Remedy::new(
        format!("if they may connect, update {name} with --network-add {network}{also}"),
        format!("{name} and all services on {network} can then reach each other"),
    );
    (reason, remedy)
}

/// Returns the reason and the remedy for a name that no service has.
fn unknown(similar: Option<&str>) -> (String, Remedy) {
    match similar {
        Some(similar) => (
            format!("no service has it, but {similar} is similar"),
            Remedy::advice(format!("change the name to {similar} in the configuration of the program")),
        ),
        None => (
            "no service has it".to_owned(),
            Remedy::advice("correct the name in the configuration of the program, or create that service"),
        ),
    }
}
