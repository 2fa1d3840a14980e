//! Conversion of assignments.

use std::net::{IpAddr, Ipv4Addr};
use std::sync::Arc;

use model::{ForwardingMode, PortTimeouts, ProxyProtocolVersion, Timestamp};
use route::{ProxyHeader, TrustedProxies};

use crate::assignment::{
    AssignedEndpoint, AssignedNetwork, AssignedNode, AssignedPort, AssignedService, Assignment,
    AssignmentItem, ItemKey,
};
use crate::field::{
    Choice, convert_addresses, convert_enum, convert_list, convert_message, convert_number, convert_optional,
    convert_required, required, to_messages,
};
use crate::{Error, pb};

impl From<&Assignment> for pb::Assignment {
    fn from(assignment: &Assignment) -> Self {
        let Assignment { sequence, log_index, put, removed } = assignment;
        Self {
            sequence: *sequence,
            log_index: *log_index,
            put: put.iter().map(pb::Item::from).collect(),
            removed: removed.iter().map(|key| pb::ItemKey::from(*key)).collect(),
        }
    }
}

impl TryFrom<pb::Assignment> for Assignment {
    type Error = Error;

    fn try_from(assignment: pb::Assignment) -> Result<Self, Error> {
        let pb::Assignment { sequence, log_index, put, removed } = assignment;
        Ok(Self {
            sequence,
            log_index,
            put: convert_list(put, "put")?,
            removed: convert_list(removed, "removed")?,
        })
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
            Kind::Certificate(certificate) => Self::Certificate(Arc::new(certificate.into())),
        })
    }
}

impl From<&AssignedNetwork> for pb::AssignedNetwork {
    fn from(network: &AssignedNetwork) -> Self {
        let AssignedNetwork {
            id,
            vni,
            data_path_port,
            subnet,
            additional_subnets,
            internal,
            ingress,
            name,
            mtu,
            attachments,
            attachable,
            created_at,
            labels,
            options,
        } = network;
        Self {
            id: Some((*id).into()),
            vni: *vni,
            data_path_port: Some((*data_path_port).into()),
            subnet: Some(subnet.into()),
            additional_subnets: to_messages(additional_subnets),
            internal: *internal,
            ingress: *ingress,
            name: name.clone(),
            mtu: *mtu,
            attachments: to_messages(attachments),
            attachable: *attachable,
            created_at: created_at.0,
            labels: labels.clone(),
            options: options.clone(),
        }
    }
}

impl TryFrom<pb::AssignedNetwork> for AssignedNetwork {
    type Error = Error;

    fn try_from(network: pb::AssignedNetwork) -> Result<Self, Error> {
        let pb::AssignedNetwork {
            id,
            vni,
            data_path_port,
            subnet,
            additional_subnets,
            internal,
            ingress,
            name,
            mtu,
            attachments,
            attachable,
            created_at,
            labels,
            options,
        } = network;
        Ok(Self {
            id: convert_required(id, "id")?,
            vni,
            data_path_port: match data_path_port {
                Some(port) => convert_number(port, "data_path_port")?,
                None => model::Cluster::DATA_PATH_PORT_DEFAULT,
            },
            subnet: convert_required(subnet, "subnet")?,
            additional_subnets: convert_list(additional_subnets, "additional_subnets")?,
            internal,
            ingress,
            name,
            mtu,
            attachments: convert_list(attachments, "attachments")?,
            attachable,
            created_at: Timestamp(created_at),
            labels,
            options,
        })
    }
}

impl From<&AssignedEndpoint> for pb::AssignedEndpoint {
    fn from(endpoint: &AssignedEndpoint) -> Self {
        let AssignedEndpoint {
            network,
            task,
            service,
            address,
            node,
            serving,
            name,
            hostname,
            is_node_down,
            accepts_client_address,
            spec_version,
            is_waiting,
            is_fallback,
        } = endpoint;
        Self {
            network: Some((*network).into()),
            task: Some((*task).into()),
            service: Some((*service).into()),
            address: address.to_bits(),
            node: Some((*node).into()),
            serving: *serving,
            name: name.clone(),
            hostname: hostname.clone(),
            is_node_down: *is_node_down,
            accepts_client_address: *accepts_client_address,
            spec_version: spec_version.0,
            is_waiting: *is_waiting,
            is_fallback: *is_fallback,
        }
    }
}

impl TryFrom<pb::AssignedEndpoint> for AssignedEndpoint {
    type Error = Error;

    fn try_from(endpoint: pb::AssignedEndpoint) -> Result<Self, Error> {
        let pb::AssignedEndpoint {
            network,
            task,
            service,
            address,
            node,
            serving,
            name,
            hostname,
            is_node_down,
            accepts_client_address,
            spec_version,
            is_waiting,
            is_fallback,
        } = endpoint;
        Ok(Self {
            network: convert_required(network, "network")?,
            task: convert_required(task, "task")?,
            service: convert_required(service, "service")?,
            address: Ipv4Addr::from_bits(address),
            node: convert_required(node, "node")?,
            serving,
            name,
            hostname,
            is_node_down,
            accepts_client_address,
            spec_version: model::SpecVersion(spec_version),
            is_waiting,
            is_fallback,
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
            trusted_proxies,
            proxy_subnet: convert_optional(proxy_subnet, "proxy_subnet")?,
            health: route::NodeHealth { port: port.transpose()?, is_drained, ends_keep_alive },
            data_path: convert_optional(data_path, "data_path")?.unwrap_or_default(),
        })
    }
}

impl From<&AssignedPort> for pb::AssignedPort {
    fn from(port: &AssignedPort) -> Self {
        let AssignedPort {
            published,
            protocol,
            target,
            service,
            service_name,
            forwarding_mode,
            timeouts,
            preserves_client_address,
            host_ips,
        } = port;
        let PortTimeouts { connect, header, idle, stream_idle } = timeouts;
        Self {
            published: (*published).into(),
            protocol: pb::Protocol::from(*protocol).into(),
            target: (*target).into(),
            service: Some((*service).into()),
            service_name: service_name.clone(),
            preserves_client_address: *preserves_client_address,
            host_ips: host_ips.iter().map(ToString::to_string).collect(),
            connect_timeout: connect.as_ref().map(Into::into),
            header_timeout: header.as_ref().map(Into::into),
            idle_timeout: idle.as_ref().map(Into::into),
            stream_idle_timeout: stream_idle.as_ref().map(Into::into),
            traffic: match forwarding_mode {
                ForwardingMode::Bytes => pb::PortTraffic::Bytes,
                ForwardingMode::Http => pb::PortTraffic::Http,
                ForwardingMode::ProxyProtocol(ProxyProtocolVersion::V1) => pb::PortTraffic::ProxyV1,
                ForwardingMode::ProxyProtocol(ProxyProtocolVersion::V2) => pb::PortTraffic::ProxyV2,
            }
            .into(),
        }
    }
}

impl TryFrom<pb::AssignedPort> for AssignedPort {
    type Error = Error;

    fn try_from(port: pb::AssignedPort) -> Result<Self, Error> {
        let pb::AssignedPort {
            published,
            protocol,
            target,
            service,
            service_name,
            traffic: forwarding_mode,
            connect_timeout,
            header_timeout,
            idle_timeout,
            stream_idle_timeout,
            preserves_client_address,
            host_ips,
        } = port;
        Ok(Self {
            published: convert_number(published, "published")?,
            protocol: convert_enum(protocol, "protocol")?,
            target: convert_number(target, "target")?,
            service: convert_required(service, "service")?,
            service_name,
            forwarding_mode: convert_enum(forwarding_mode, "traffic")?,
            host_ips: convert_addresses(&host_ips, "host_ips")?,
            preserves_client_address,
            timeouts: PortTimeouts {
                connect: convert_optional(connect_timeout, "connect_timeout")?,
                header: convert_optional(header_timeout, "header_timeout")?,
                idle: convert_optional(idle_timeout, "idle_timeout")?,
                stream_idle: convert_optional(stream_idle_timeout, "stream_idle_timeout")?,
            },
        })
    }
}

impl Choice for ForwardingMode {
    fn from_number(number: i32) -> Option<Self> {
        Some(match pb::PortTraffic::try_from(number).ok()? {
            pb::PortTraffic::Bytes => Self::Bytes,
            pb::PortTraffic::Http => Self::Http,
            pb::PortTraffic::ProxyV1 => Self::ProxyProtocol(ProxyProtocolVersion::V1),
            pb::PortTraffic::ProxyV2 => Self::ProxyProtocol(ProxyProtocolVersion::V2),
        })
    }
}

impl From<&AssignedService> for pb::AssignedService {
    fn from(service: &AssignedService) -> Self {
        let AssignedService { network, service, name, aliases, stack, virtual_ip, ports } = service;
        Self {
            network: Some((*network).into()),
            service: Some((*service).into()),
            name: name.clone(),
            aliases: aliases.clone(),
            stack: stack.clone(),
            virtual_ip: virtual_ip.map(Ipv4Addr::to_bits),
            ports: to_messages(ports),
        }
    }
}

impl TryFrom<pb::AssignedService> for AssignedService {
    type Error = Error;

    fn try_from(service: pb::AssignedService) -> Result<Self, Error> {
        let pb::AssignedService { network, service, name, aliases, stack, virtual_ip, ports } = service;
        Ok(Self {
            network: convert_required(network, "network")?,
            service: convert_required(service, "service")?,
            name,
            aliases,
            stack,
            virtual_ip: virtual_ip.map(Ipv4Addr::from_bits),
            ports: convert_list(ports, "ports")?,
        })
    }
}
