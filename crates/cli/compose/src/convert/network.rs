//! Conversion of networks, and of the aliases of services.

use std::collections::{BTreeMap, BTreeSet};
use std::net::Ipv4Addr;

use engine_json::{NetworkAttachmentConfig, NetworkCreate, NetworkIpam, NetworkIpamConfig};

use super::validation::{self, Validator};
use super::{Namespace, check_key, is_external};
use crate::location::{Diagnostics, Problem};
use crate::stack::{Network, ObjectKind, Service};
use crate::yaml::{Entry, Map, Node};

/// The network of services that do not list any.
const DEFAULT: &str = "default";
/// Networks that exist on every node.
pub(crate) const NODE_NETWORKS: [&str; 2] = ["host", "none"];

/// Returns the network attachments of a service, sorted by name.
pub(super) fn attachments(
    key: &str,
    node: &Node,
    namespace: &Namespace<'_>,
) -> Result<Vec<NetworkAttachmentConfig>, Problem> {
    let network_fields = node.get("networks").and_then(Node::fields);
    if let Some(mode) = node.get("network_mode") {
        if network_fields.is_some() {
            return Err(mode.problem("a service has either a `network_mode` or `networks`"));
        }
        match mode.as_text().unwrap_or_default() {
            "bridge" | DEFAULT => {}
            network if NODE_NETWORKS.contains(&network) => {
                return Ok(vec![NetworkAttachmentConfig {
                    target: network.to_owned(),
                    ..NetworkAttachmentConfig::default()
                }]);
            }
            other => {
                return Err(mode.problem(format!(
                    "{other:?} is not possible, since two tasks may run on two nodes: there are host, none and `networks`"
                )));
            }
        }
    }
    let attachment = |name: &str, settings: Option<&Node>| {
        let target = namespace.name_of("networks", name);
        let is_of_node = NODE_NETWORKS.contains(&target.as_str());
        let mut aliases = settings.map(|node| node.words_of("aliases")).unwrap_or_default();
        let uses_name =
            settings.and_then(|node| node.get("use_service_name_alias")).map_or(Ok(true), Node::boolean)?;
        if !is_of_node {
            aliases.extend(uses_name.then(|| key.to_owned()));
            let container_name = container_alias(node, namespace).filter(|name| !aliases.contains(name));
            aliases.extend(container_name);
        }
        let driver_opts = settings.map(|node| node.labels_of("driver_opts")).unwrap_or_default();
        Ok::<_, Problem>(NetworkAttachmentConfig { target, aliases, driver_opts })
    };
    let Some(network_fields) = network_fields.filter(|networks| !networks.is_empty()) else {
        return Ok(vec![attachment(DEFAULT, None)?]);
    };
    let mut attachments = Vec::new();
    for (name, entry) in network_fields {
        if name != DEFAULT && namespace.find("networks", name).is_none() {
            return Err(entry
                .at
                .problem(format!("there is no network `{name}`: add it under `networks` at the top")));
        }
        attachments.push(attachment(name, Some(&entry.node))?);
    }
    attachments.sort_by(|a, b| a.target.cmp(&b.target));
    Ok(attachments)
}

/// Returns the `ipv4_address` of a service on each of its networks, by their keys.
fn requested_addresses(node: &Node) -> impl Iterator<Item = (&str, &Node)> {
    let networks = node.get("networks").and_then(Node::fields).into_iter().flatten();
    let addresses = networks.filter_map(|(key, it)| Some((key.as_str(), it.node.get("ipv4_address")?)));
    addresses.filter(|(_, address)| address.as_text() != Some(""))
}

/// Returns `true` if a service has a virtual IP on the network with this key. An external one is checked by the managers.
fn has_virtual_ip(node: &Node, network: &str, namespace: &Namespace<'_>) -> bool {
    let driver = namespace.find("networks", network).map(|it| it.text_of("driver")).unwrap_or_default();
    ["", "bridge", "overlay"].contains(&driver.as_str())
        && node.get("deploy").is_none_or(|deploy| deploy.text_of("endpoint_mode") != "dnsrr")
}

/// Returns the label with the fixed virtual IPs of a service, if it has any.
pub(super) fn virtual_ip_label(
    node: &Node,
    namespace: &Namespace<'_>,
) -> Result<Option<(String, String)>, Problem> {
    let mut addresses = BTreeMap::new();
    for (key, value) in requested_addresses(node).filter(|(key, _)| has_virtual_ip(node, key, namespace)) {
        let text = value.as_text().unwrap_or_default();
        let address: Ipv4Addr =
            text.parse().map_err(|_| value.problem(format!("{text:?} is not an IPv4 address")))?;
        addresses.insert(namespace.name_of("networks", key), address);
    }
    Ok((!addresses.is_empty()).then(|| (label::VIRTUAL_IPS.name.to_owned(), virtual_ip_text(&addresses))))
}

/// Returns the value of [`label::VIRTUAL_IPS`].
pub(crate) fn virtual_ip_text(addresses: &BTreeMap<String, Ipv4Addr>) -> String {
    let items: Vec<_> = addresses.iter().map(|(network, address)| format!("{network}={address}")).collect();
    items.join(",")
}

/// Refuses an address that two services ask for, and warns of one that cannot be a virtual IP.
pub(super) fn check_addresses(services: &Map, namespace: &Namespace<'_>, diagnostics: &mut Diagnostics) {
    let mut owners = BTreeMap::new();
    for (service, entry) in services {
        for (network, address) in requested_addresses(&entry.node) {
            if !has_virtual_ip(&entry.node, network, namespace) {
                diagnostics.warn(address.problem(
                    "`ipv4_address` has no effect: it needs an overlay network, and the `endpoint_mode` vip",
                ));
            } else if let Some(other) = owners.insert((network, address.as_text()), service) {
                let conflict = address.problem(format!("service `{other}` has this address too"));
                diagnostics.record_error::<()>(Err(conflict));
            }
        }
    }
}

/// Returns the `container_name` of a service, unless it is no host name or names a service already.
fn container_alias(node: &Node, namespace: &Namespace<'_>) -> Option<String> {
    Some(node.text_of("container_name"))
        .filter(|name| model::is_host_name(name) && namespace.find("services", name).is_none())
}

/// Returns the networks that services are attached to.
pub(super) fn all(
    services: &[Service],
    namespace: &Namespace<'_>,
    validator: &Validator,
    diagnostics: &mut Diagnostics,
) -> Vec<Network> {
    let attachments = services.iter().flat_map(|service| &service.spec.task_template.networks);
    let mut used_names: BTreeSet<&str> = attachments.map(|attachment| attachment.target.as_str()).collect();
    let at = &namespace.project.at;
    let default = Entry { at: at.clone(), node: Node::map([], at) };
    let definitions = namespace.project.get("networks").and_then(Node::fields).into_iter().flatten();
    let mut networks = Vec::new();
    for (key, entry) in definitions.map(|(key, entry)| (key.as_str(), entry)).chain([(DEFAULT, &default)]) {
        let name = namespace.name_of("networks", key);
        // Several keys may name one network, which is created once.
        if !used_names.remove(name.as_str()) {
            continue;
        }
        if is_external(&entry.node) {
            networks.push(Network { name, create: None });
            continue;
        }
        if entry.node.get("name").is_none()
            && diagnostics.record_error(check_key(ObjectKind::Network, key, &entry.at)).is_none()
        {
            continue;
        }
        let pools = entry.node.get("ipam").into_iter().flat_map(|ipam| ipam.items_of("config"));
        for pool in pools.filter(|pool| is_ipv6(pool)) {
            diagnostics
                .warn(pool.problem("this subnet has no effect: networks of the cluster have only IPv4"));
        }
        let convert = |node: &Node| create(&name, node, namespace);
        let checked = validator.check(entry, |node| Ok(validation::network(convert(node)?)));
        let create = diagnostics.record_error(checked.and_then(|()| convert(&entry.node)));
        networks.push(Network { name, create });
    }
    networks
}

fn create(name: &str, node: &Node, namespace: &Namespace<'_>) -> Result<NetworkCreate, Problem> {
    let driver = match node.text_of("driver").as_str() {
        // A compose file for a single host uses `bridge` for a network of its own.
        "" | "bridge" => "overlay".to_owned(),
        driver => driver.to_owned(),
    };
    let ipam = node.get("ipam").map(|ipam| NetworkIpam {
        driver: ipam.text_of("driver"),
        options: ipam.get("options").map(Node::labels),
        config: ipam.items_of("config").iter().filter(|item| !is_ipv6(item)).map(pool).collect(),
    });
    Ok(NetworkCreate {
        name: name.to_owned(),
        scope: if driver == "overlay" { "" } else { "swarm" }.to_owned(),
        driver,
        ipam,
        internal: node.read("internal", Node::boolean)?.unwrap_or(false),
        attachable: node.read("attachable", Node::boolean)?.unwrap_or(false),
        options: node.labels_of("driver_opts"),
        labels: namespace.labeled(node.labels_of("labels")),
        ..NetworkCreate::default()
    })
}

fn is_ipv6(pool: &Node) -> bool {
    pool.text_of("subnet")
        .split_once('/')
        .is_some_and(|(address, _)| address.parse::<std::net::Ipv6Addr>().is_ok())
}

fn pool(item: &Node) -> NetworkIpamConfig {
    NetworkIpamConfig {
        subnet: item.text_of("subnet"),
        ip_range: item.text_of("ip_range"),
        gateway: item.text_of("gateway"),
        auxiliary_addresses: item.labels_of("aux_addresses"),
    }
}

#[cfg(test)]
mod tests {
    use crate::fixture::stack;

    #[test]
    fn fixed_address_is_a_virtual_ip_of_one_service_on_an_overlay() {
        let convert = |driver: &str, other: &str| {
            let service =
                |address: &str| format!("{{image: x, networks: {{n: {{ipv4_address: '{address}'}}}}}}");
            let (first, second) = (service("10.9.0.2"), service(other));
            let file = format!(
                "services: {{a: {first}, b: {second}}}\nnetworks: {{n: {{name: lan, driver: {driver}}}}}"
            );
            stack(&[("compose.yaml", &file)])
        };

        let (overlay, macvlan) = (convert("bridge", "").unwrap(), convert("macvlan", "").unwrap());

        assert_eq!(overlay.services[0].spec.labels[label::VIRTUAL_IPS.name], "lan=10.9.0.2");
        assert!(!overlay.services[1].spec.labels.contains_key(label::VIRTUAL_IPS.name));
        assert!(!macvlan.services[0].spec.labels.contains_key(label::VIRTUAL_IPS.name));
        assert!(overlay.warnings.is_empty() && macvlan.warnings[0].what.contains("has no effect"));
        for (other, expected) in [("10.9.0.2", "has this address too"), ("10.9", "not an IPv4 address")] {
            assert!(convert("bridge", other).unwrap_err().0[0].what.contains(expected), "{other}");
        }
    }
}
