//! Warnings about DNS names that services of several stacks have.

use std::collections::{BTreeMap, BTreeSet};

use model::{NetworkId, STACK_LABEL, ServiceId, ServiceSpec};
use store::View;

/// The maximum number of warnings for a service, and of services in a warning.
const LISTED_MAX: usize = 5;

/// A service that has a name on an overlay.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Owner<'a> {
    service: &'a str,
    stack: Option<&'a str>,
    /// The id of the overlay.
    network: &'a str,
    network_name: &'a str,
}

/// Returns a warning for each ambiguous name that a stored service has, or that its tasks resolve.
pub fn ambiguous_name_warnings(view: &View, id: ServiceId) -> Vec<String> {
    let Some(spec) = view.service(id).map(|service| &service.spec) else { return Vec::new() };
    // Each warning is about a name that has an owner on a network of the service.
    if !networks(spec).any(|it| it.parse::<NetworkId>().is_ok_and(|id| view.has_repeated_name(id))) {
        return Vec::new();
    }
    AmbiguousNames::new(view, &[spec]).warnings(spec)
}

/// An index for the warnings of many services, which reads the other services only once.
pub struct AmbiguousNames<'a> {
    /// For each network of these services, the networks that share a scope with it.
    visible: BTreeMap<&'a str, BTreeSet<&'a str>>,
    /// The names that have owners in several stacks.
    owners: BTreeMap<String, Vec<Owner<'a>>>,
}

impl<'a> AmbiguousNames<'a> {
    /// Indexes the names that concern some stored services.
    pub fn new(view: &'a View, specs: &[&'a ServiceSpec]) -> Self {
        let own: BTreeSet<&str> = specs.iter().flat_map(|spec| networks(spec)).collect();
        let mut visible: BTreeMap<&str, BTreeSet<&str>> = BTreeMap::new();
        for scope in scopes(view, &own) {
            for network in scope.intersection(&own) {
                visible.entry(network).or_default().extend(&scope);
            }
        }
        let all: BTreeSet<&str> = visible.values().flatten().copied().collect();
        let attached = attached_specs(view, &all);
        let stacks: BTreeSet<_> = attached.iter().copied().map(stack).collect();
        // A stack that shares no network needs no index of names.
        let mut owners =
            if stacks.len() > 1 { owners_by_name(view, &attached, &all) } else { BTreeMap::new() };
        owners.retain(|_, owners| owners.iter().any(|owner| owner.stack != owners[0].stack));
        Self { visible, owners }
    }

    /// Returns the [`ambiguous_name_warnings`] of one of these services.
    pub fn warnings(&self, spec: &ServiceSpec) -> Vec<String> {
        let (own_stack, own_networks) = (stack(spec), networks(spec).collect());
        let mut warnings = Vec::new();
        for (name, owners) in &self.owners {
            let mut involved = conflicts_as_owner(spec, owners, &self.visible);
            if involved.is_empty() {
                involved = conflicts_as_client(own_stack, &own_networks, owners);
            }
            if !involved.is_empty() {
                warnings.push(message(name, &involved));
            }
        }
        truncate(&mut warnings, "more names are ambiguous");
        warnings.iter().map(|warning| format!("service {}: {warning}", spec.name)).collect()
    }
}

fn stack(spec: &ServiceSpec) -> Option<&str> {
    spec.labels.get(STACK_LABEL).map(String::as_str)
}

fn networks(spec: &ServiceSpec) -> impl Iterator<Item = &str> {
    spec.task.networks.iter().map(|attachment| attachment.target.as_str())
}

/// Returns the sets of networks in which a name should have one meaning, as far as they overlap `own`: the networks of
/// each stack, and of each service without a stack.
fn scopes<'a>(view: &'a View, own: &BTreeSet<&'a str>) -> BTreeSet<BTreeSet<&'a str>> {
    let mut scopes: BTreeMap<_, BTreeSet<&'a str>> = BTreeMap::new();
    for spec in attached_specs(view, own) {
        let stack = stack(spec);
        let of_stack = || {
            let services = stack.into_iter().flat_map(|stack| view.services_of_stack(stack));
            services.flat_map(|service| networks(&service.spec)).collect::<BTreeSet<&'a str>>()
        };
        let key = (stack, stack.is_none().then_some(&spec.name));
        scopes.entry(key).or_insert_with(of_stack).extend(networks(spec));
    }
    scopes.into_values().collect()
}

/// Returns the specs of the services on some networks.
fn attached_specs<'a>(view: &'a View, networks: &BTreeSet<&str>) -> Vec<&'a ServiceSpec> {
    let ids = networks.iter().filter_map(|target| target.parse::<NetworkId>().ok());
    let services = ids.flat_map(|id| view.services_on_network(id));
    services.map(|service| (service.id, &service.spec)).collect::<BTreeMap<_, _>>().into_values().collect()
}

/// Returns the names, aliases and fixed host names on some networks, in lower case.
fn owners_by_name<'a>(
    view: &'a View,
    specs: &[&'a ServiceSpec],
    networks: &BTreeSet<&str>,
) -> BTreeMap<String, Vec<Owner<'a>>> {
    let mut owners: BTreeMap<String, Vec<Owner<'_>>> = BTreeMap::new();
    for &spec in specs {
        for attachment in spec.task.networks.iter().filter(|it| networks.contains(it.target.as_str())) {
            let network = attachment.target.parse().ok().and_then(|id| view.network(id));
            let Some(network) = network.filter(|network| network.spec.is_overlay()) else { continue };
            let owner = Owner {
                service: &spec.name,
                stack: stack(spec),
                network: &attachment.target,
                network_name: &network.spec.name,
            };
            let names = attachment.aliases.iter().chain([&spec.name, &spec.task.container.hostname]);
            for name in names.filter(|name| model::is_host_name(name)) {
                owners.entry(name.to_ascii_lowercase()).or_default().push(owner);
            }
        }
    }
    owners
}

/// Returns the service and the owners of other stacks that have its name in the same scope, if there are any.
fn conflicts_as_owner<'a>(
    spec: &ServiceSpec,
    owners: &[Owner<'a>],
    visible: &BTreeMap<&str, BTreeSet<&str>>,
) -> BTreeSet<Owner<'a>> {
    let mut involved = BTreeSet::new();
    for own in owners.iter().filter(|owner| owner.service == spec.name).collect::<BTreeSet<_>>() {
        let Some(visible) = visible.get(own.network) else { continue };
        for other in owners.iter().filter(|other| other.stack != own.stack && visible.contains(other.network))
        {
            involved.extend([*own, *other]);
        }
    }
    involved
}

/// Returns the owners that a client could mean, if its networks bring those of several stacks together. Owners on one
/// network conflict without the client, and get the warning themselves.
fn conflicts_as_client<'a>(
    stack: Option<&str>,
    networks: &BTreeSet<&str>,
    owners: &[Owner<'a>],
) -> BTreeSet<Owner<'a>> {
    let is_candidate =
        |owner: &&Owner<'_>| networks.contains(owner.network) || stack.is_some() && owner.stack == stack;
    let candidates = || owners.iter().filter(is_candidate);
    let stacks: BTreeSet<_> = candidates().map(|owner| owner.stack).collect();
    let has_all_stacks = |network: &&str| {
        let present = candidates().filter(|owner| owner.network == *network);
        present.map(|owner| owner.stack).collect::<BTreeSet<_>>() == stacks
    };
    if stacks.len() < 2 || networks.iter().any(has_all_stacks) {
        BTreeSet::new()
    } else {
        candidates().copied().collect()
    }
}

fn message(name: &str, owners: &BTreeSet<Owner<'_>>) -> String {
    let mut networks: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
    for owner in owners {
        networks.entry(owner.service).or_default().push(owner.network_name);
    }
    let mut services: Vec<String> = networks
        .iter()
        .map(|(service, networks)| format!("{service} on {}", networks.join(" and ")))
        .collect();
    truncate(&mut services, "more");
    format!(
        "the name {name} is ambiguous ({}): a task gets the service of its own stack if they share a network, and \
         otherwise any that it reaches; use the full name of the service, or a unique alias",
        services.join(", ")
    )
}

fn truncate(items: &mut Vec<String>, rest: &str) {
    if items.len() > LISTED_MAX {
        let count = items.drain(LISTED_MAX - 1..).count();
        items.push(format!("{count} {rest}"));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn warnings(services: &str, service: &str) -> Vec<String> {
        let view = testkit::notation::parse(&format!("net a | net b | net p | {services}"));
        let service = view.service_by_name(service).unwrap();
        let all: Vec<_> = view.services().map(|service| &service.spec).collect();
        let warnings = ambiguous_name_warnings(&view, service.id);
        assert_eq!(AmbiguousNames::new(&view, &all).warnings(&service.spec), warnings);
        warnings
    }

    #[test]
    fn owners_and_clients_of_an_ambiguous_name_are_warned() {
        for (db_a, web_a, db_b, expected) in [
            ("on=a alias=db", "on=a on=p", "stack=b on=p alias=DB", "adb aweb bdb"),
            ("on=a alias=db", "on=a on=p", "on=p alias=db", "adb aweb bdb"),
            // `aweb` reaches only the database of the other stack.
            ("on=a alias=db", "on=p", "stack=b on=p alias=db", "adb aweb bdb"),
            ("on=p alias=db", "on=p", "stack=b on=p alias=db", "adb bdb"),
            ("on=a alias=db", "on=a on=p", "stack=b on=b alias=db on=p", ""),
            ("on=a alias=db", "on=a", "stack=b on=p alias=db", ""),
            ("on=a alias=db", "on=a alias=db", "stack=b on=a", ""),
        ] {
            let services = format!("adb stack=a {db_a} | aweb stack=a {web_a} | bdb {db_b}");

            let warned =
                ["adb", "aweb", "bdb"].into_iter().filter(|name| !warnings(&services, name).is_empty());

            assert_eq!(warned.collect::<Vec<_>>().join(" "), expected, "{services}");
        }
    }

    #[test]
    fn long_lists_are_shortened() {
        let aliases: String = (0..7).map(|n| format!(" alias=n{n}")).collect();
        let services: Vec<String> = (0..9).map(|n| format!("s{n} stack=s{n} on=p{aliases}")).collect();

        let warnings = warnings(&services.join(" | "), "s0");

        assert!(warnings[0].contains("n0 is ambiguous (s0 on p, s1 on p, s2 on p, s3 on p, 5 more)"));
        assert_eq!(warnings[4..], ["service s0: 3 more names are ambiguous"]);
    }
}
