//! Conversion of assignments.

use std::net::IpAddr;
use std::sync::Arc;

use model::PortTimeouts;
use route::{ProxyHeader, TrustedProxies};

use crate::assignment::{
    AssignedEndpoint, AssignedNetwork, AssignedNode, AssignedPort, AssignedService, Assignment,
    AssignmentItem, ItemKey,
};
use crate::field::{
    convert_enum, convert_message, convert_number, convert_optional, convert_required, required,
};
use crate::{Error, pb};

messages! {
    Assignment { sequence, log_index, put, removed }
    AssignedNetwork {
        id, vni, data_path_port with port_or_default, subnet, additional_subnets, internal, ingress, name,
        mtu, attachments, attachable, created_at, labels, options,
    }
    AssignedEndpoint {
        network, task, service, address, node, serving, name, hostname, is_node_down, accepts_client_address,
        spec_version, is_waiting, is_fallback,
    }
    AssignedPort {
        published, protocol, target, service, service_name, forwarding_mode as traffic,
        preserves_client_address, host_ips, port_moves;
        timeouts: PortTimeouts {
            connect as connect_timeout, header as header_timeout, idle as idle_timeout,
            stream_idle as stream_idle_timeout,
        }
    }
    AssignedService { network, service, name, aliases, stack, virtual_ip, ports }
}

nested!(AssignmentItem as pb::Item, ItemKey as pb::ItemKey);

impl From<&ItemKey> for pb::ItemKey {
    fn from(key: &ItemKey) -> Self {
        (*key).into()
    }
}

impl From<ItemKey> for pb::ItemKey {
    fn from(key: ItemKey) -> Self {
        use pb::item_key::Kind;
        let kind = match key {
            ItemKey::Task(id) => Kind::Task(id.into()),
            ItemKey::TaskTemplate(id) => Kind::TaskTemplate(id.into()),
            ItemKey::Network(id) => Kind::Network(id.into()),
            ItemKey::Endpoint(network, task) => {
                Kind::Endpoint(pb::EndpointKey { network: Some(network.into()), task: Some(task.into()) })
            }
            ItemKey::Node(id) => Kind::Node(id.into()),
            ItemKey::Port(published, protocol) => Kind::Port(pb::PortKey {
                published: published.into(),
                protocol: pb::Protocol::from(protocol).into(),
            }),
            ItemKey::Service(network, service) => {
                Kind::Service(pb::ServiceKey { network: Some(network.into()), service: Some(service.into()) })
            }
            ItemKey::Secret(id) => Kind::Secret(id.into()),
            ItemKey::Image(id) => Kind::Image(id.into()),
            ItemKey::Policy(id) => Kind::Policy(id.into()),
            ItemKey::Routes(id) => Kind::Routes(id.into()),
            ItemKey::Certificate(id) => Kind::Certificate(id.into()),
        };
        Self { kind: Some(kind) }
    }
}

impl TryFrom<pb::ItemKey> for ItemKey {
    type Error = Error;

    fn try_from(key: pb::ItemKey) -> Result<Self, Error> {
        use pb::item_key::Kind;
        let pb::ItemKey { kind } = key;
        Ok(match required(kind, "kind")? {
            Kind::Task(id) => Self::Task(id.into()),
            Kind::TaskTemplate(id) => Self::TaskTemplate(convert_message(id, "task_template")?),
            Kind::Network(id) => Self::Network(id.into()),
            Kind::Endpoint(pb::EndpointKey { network, task }) => Self::Endpoint(
                convert_required(network, "endpoint.network")?,
                convert_required(task, "endpoint.task")?,
            ),
            Kind::Node(id) => Self::Node(id.into()),
            Kind::Port(pb::PortKey { published, protocol }) => Self::Port(
                convert_number(published, "port.published")?,
                convert_enum(protocol, "port.protocol")?,
            ),
            Kind::Service(pb::ServiceKey { network, service }) => Self::Service(
                convert_required(network, "service.network")?,
                convert_required(service, "service.service")?,
            ),
            Kind::Secret(id) => Self::Secret(id.into()),
            Kind::Image(id) => Self::Image(id.into()),
            Kind::Policy(id) => Self::Policy(id.into()),
            Kind::Routes(id) => Self::Routes(id.into()),
            Kind::Certificate(id) => Self::Certificate(id.into()),
        })
    }
}

impl From<&AssignmentItem> for pb::Item {
    fn from(item: &AssignmentItem) -> Self {
        use pb::item::Kind;
        let kind = match item {
            AssignmentItem::Task(task) => Kind::Task((&**task).into()),
            AssignmentItem::TaskTemplate(spec) => Kind::TaskTemplate((&**spec).into()),
            AssignmentItem::Network(network) => Kind::Network(network.into()),
            AssignmentItem::Endpoint(endpoint) => Kind::Endpoint(endpoint.into()),
            AssignmentItem::Node(node) => Kind::Node(node.into()),
            AssignmentItem::Port(port) if !port.host_ips.is_empty() => Kind::RestrictedPort(port.into()),
            AssignmentItem::Port(port) => Kind::Port(port.into()),
            AssignmentItem::Service(service) => Kind::Service(service.into()),
            AssignmentItem::Secret(secret) => Kind::Secret((&**secret).into()),
            AssignmentItem::Image(image) => Kind::Image((&**image).into()),
            AssignmentItem::Policy(policy) => Kind::Policy(policy.into()),
            AssignmentItem::Routes(routes) => Kind::Routes((&**routes).into()),
            AssignmentItem::Certificate(certificate) => Kind::Certificate((&**certificate).into()),
        };
        Self { kind: Some(kind) }
    }
}

impl TryFrom<pb::Item> for AssignmentItem {
    type Error = Error;

    fn try_from(item: pb::Item) -> Result<Self, Error> {
        use pb::item::Kind;
        let pb::Item { kind } = item;
        Ok(match required(kind, "kind")? {
            Kind::Task(task) => Self::Task(Arc::new(convert_message(task, "task")?)),
            Kind::TaskTemplate(spec) => Self::TaskTemplate(Arc::new(convert_message(spec, "task_template")?)),
            Kind::Network(network) => Self::Network(convert_message(network, "network")?),
            Kind::Endpoint(endpoint) => Self::Endpoint(convert_message(endpoint, "endpoint")?),
            Kind::Node(node) => Self::Node(convert_message(node, "node")?),
            Kind::Port(port) | Kind::RestrictedPort(port) => Self::Port(convert_message(port, "port")?),
            Kind::Service(service) => Self::Service(convert_message(service, "service")?),
            Kind::Secret(secret) => Self::Secret(Arc::new(convert_message(secret, "secret")?)),
            Kind::Image(image) => Self::Image(Arc::new(convert_message(image, "image")?)),
            Kind::Policy(policy) => Self::Policy(convert_message(policy, "policy")?),
            Kind::Routes(routes) => Self::Routes(Arc::new(convert_message(routes, "routes")?)),
            Kind::Certificate(certificate) => {
                Self::Certificate(Arc::new(convert_message(certificate, "certificate")?))
            }
        })
    }
}

impl From<&AssignedNode> for pb::AssignedNode {
    fn from(node: &AssignedNode) -> Self {
        let AssignedNode {
            id,
            address,
            number,
            manager_address,
            bound_volumes,
            max_pause_ms,
            project_sources,
            accepted_conflicts,
            trusted_proxies,
            health,
            proxy_subnet,
            data_path,
        } = node;
        Self {
            id: Some((*id).into()),
            address: address.map(|address| address.to_string()).unwrap_or_default(),
            number: *number,
            manager_address: manager_address.clone(),
            bound_volumes: bound_volumes.clone(),
            max_pause_ms: max_pause_ms.clone(),
            project_sources: project_sources.clone(),
            accepted_conflicts: accepted_conflicts.clone(),
            trusted_proxies: trusted_proxies.ranges.iter().map(ToString::to_string).collect(),
            proxies_use_forwarded: trusted_proxies.header == ProxyHeader::Forwarded,
            proxy_subnet: proxy_subnet.as_ref().map(Into::into),
            health_port: health.port.map(u32::from),
            is_drained: health.is_drained,
            ends_keep_alive: health.ends_keep_alive,
            data_path: (*data_path != Default::default()).then(|| data_path.into()),
        }
    }
}

impl TryFrom<pb::AssignedNode> for AssignedNode {
    type Error = Error;

    fn try_from(node: pb::AssignedNode) -> Result<Self, Error> {
        let pb::AssignedNode {
            id,
            address,
            number,
            manager_address,
            bound_volumes,
            max_pause_ms,
            project_sources,
            accepted_conflicts,
            trusted_proxies,
            proxies_use_forwarded,
            proxy_subnet,
            health_port,
            is_drained,
            ends_keep_alive,
            data_path,
        } = node;
        let address = match address.as_str() {
            "" => None,
            text => Some(
                text.parse::<IpAddr>()
                    .map_err(|_| Error::field("address", format!("{text:?} is no address")))?,
            ),
        };
        let range = |text: &String| {
            text.parse().map_err(|_| Error::field("trusted_proxies", format!("{text:?} is no range")))
        };
        let port = health_port.map(|port| {
            u16::try_from(port).map_err(|_| Error::field("health_port", format!("{port} is no port")))
        });
        let trusted_proxies = TrustedProxies {
            ranges: trusted_proxies.iter().map(range).collect::<Result<_, _>>()?,
            header: if proxies_use_forwarded { ProxyHeader::Forwarded } else { ProxyHeader::XForwardedFor },
        };
        Ok(Self {
            id: convert_required(id, "id")?,
            address,
            number,
            manager_address,
            bound_volumes,
            max_pause_ms,
            project_sources,
            accepted_conflicts,
            trusted_proxies,
            proxy_subnet: convert_optional(proxy_subnet, "proxy_subnet")?,
            health: route::NodeHealth { port: port.transpose()?, is_drained, ends_keep_alive },
            data_path: convert_optional(data_path, "data_path")?.unwrap_or_default(),
        })
    }
}

/// The port of the data path, which older messages lack.
mod port_or_default {
    use crate::Error;
    use crate::field::Field;

    pub(super) fn encode(port: &u16) -> Option<u32> {
        Some((*port).into())
    }

    pub(super) fn decode(port: Option<u32>) -> Result<u16, Error> {
        port.map_or(Ok(model::Cluster::DATA_PATH_PORT_DEFAULT), u16::decode)
    }
}
