//! Containers, services and nodes on a network.

use std::collections::{BTreeMap, BTreeSet};

use engine_json as json;
use engine_json::container::Summary;
use model::{Attachment, EndpointSpec, Network, NodeId, PortSpec, Service, Task};
use store::View;

/// Returns the containers of this host on a network, by id.
pub(super) fn containers(summaries: &[Summary], network: &str) -> BTreeMap<String, json::NetworkContainer> {
    let connected = summaries.iter().filter_map(|container| {
        let mut endpoints = container.network_settings.networks.values();
        let endpoint = endpoints.find(|endpoint| endpoint.network_id == network && is_active(container))?;
        let name = container.names.first().map(|name| name.trim_start_matches('/')).unwrap_or_default();
        let with_prefix = |address: &str, prefix: u8| match address {
            "" => String::new(),
            address => format!("{address}/{prefix}"),
        };
        let entry = json::NetworkContainer {
            name: name.to_owned(),
            endpoint_id: endpoint.endpoint_id.clone(),
            mac_address: endpoint.mac_address.clone(),
            ipv4_address: with_prefix(&endpoint.ip_address, endpoint.ip_prefix_len),
            ipv6_address: with_prefix(&endpoint.global_ipv6_address, endpoint.global_ipv6_prefix_len),
        };
        Some((container.id.clone(), entry))
    });
    connected.collect()
}

fn is_active(container: &Summary) -> bool {
    matches!(container.state.as_str(), "running" | "paused" | "restarting")
}

/// Returns the services on a network of the cluster with their tasks, by name. Standalone containers have an empty
/// name, as in Docker.
pub(super) fn services(view: &View, network: &Network) -> BTreeMap<String, json::NetworkService> {
    let connected = view.services().filter_map(|service| {
        let virtual_ip =
            service.endpoint.virtual_ips.iter().find(|virtual_ip| virtual_ip.network == network.id);
        let tasks: Vec<json::NetworkTask> = view
            .tasks_of_service(service.id)
            .filter_map(|task| task_json(view, service, task, network))
            .collect();
        if virtual_ip.is_none() && tasks.is_empty() {
            return None;
        }
        let ports = if network.spec.ingress { ports_of(service) } else { Vec::new() };
        let vip = virtual_ip.map(|virtual_ip| virtual_ip.address.to_string()).unwrap_or_default();
        Some((service.spec.name.clone(), json::NetworkService { vip, ports, local_lb_index: 0, tasks }))
    });
    let others: Vec<json::NetworkTask> =
        network.attachments.iter().map(|attachment| attachment_json(view, network, attachment)).collect();
    let others = (!others.is_empty()).then(|| {
        let (vip, ports) = (String::new(), Vec::new());
        (String::new(), json::NetworkService { vip, ports, local_lb_index: 0, tasks: others })
    });
    connected.chain(others).collect()
}

/// Returns the nodes that participate in a network of the cluster.
pub(super) fn peers(view: &View, network: &Network) -> Vec<json::NetworkPeer> {
    let node_ids: BTreeSet<NodeId> = match network.spec.ingress {
        true => view.nodes().map(|node| node.id).collect(),
        false => {
            let tasks = view.tasks().filter(|task| task.is_live() && address_on(task, network).is_some());
            let others = network.attachments.iter().map(|attachment| attachment.node);
            tasks.filter_map(|task| task.node).chain(others).collect()
        }
    };
    let nodes = node_ids.into_iter().filter_map(|node| view.node(node));
    let peers = nodes.map(|node| json::NetworkPeer {
        name: node.description.as_ref().map(|description| description.hostname.clone()).unwrap_or_default(),
        ip: node.status.address.map(|address| address.to_string()).unwrap_or_default(),
    });
    peers.collect()
}

fn address_on(task: &Task, network: &Network) -> Option<std::net::Ipv4Addr> {
    task.addresses.iter().find(|endpoint| endpoint.network == network.id).map(|endpoint| endpoint.address)
}

fn task_json(view: &View, service: &Service, task: &Task, network: &Network) -> Option<json::NetworkTask> {
    let address = address_on(task, network).filter(|_| task.is_live())?;
    view.node(task.node?)?;
    Some(json::NetworkTask {
        name: format!("{}.{}.{}", service.spec.name, task.slot, task.id),
        endpoint_id: endpoint_id(task.id.bits(), network),
        endpoint_ip: address.to_string(),
        info: host_of(view, task.node),
    })
}

fn attachment_json(view: &View, network: &Network, attachment: &Attachment) -> json::NetworkTask {
    let Attachment { id, node, container, address, names } = attachment;
    json::NetworkTask {
        name: names.first().unwrap_or(container).clone(),
        endpoint_id: endpoint_id(id.bits(), network),
        endpoint_ip: address.to_string(),
        info: host_of(view, Some(*node)),
    }
}

fn endpoint_id(user: u128, network: &Network) -> String {
    format!("{user:032x}{:032x}", network.id.bits())
}

fn host_of(view: &View, node: Option<NodeId>) -> BTreeMap<String, String> {
    let address = node.and_then(|node| view.node(node)).and_then(|node| node.status.address);
    [("Host IP".to_owned(), address.map(|address| address.to_string()).unwrap_or_default())].into()
}

fn ports_of(service: &Service) -> Vec<String> {
    let allocated = EndpointSpec { ports: service.endpoint.ports.clone(), ..EndpointSpec::default() };
    let format_port = |port: &PortSpec| format!("Target: {}, Publish: {}", port.target, port.published);
    allocated.ingress_ports().map(format_port).collect()
}
