//! Random assignment items.

use super::*;
use crate::assignment::{self, AssignmentItem};

pub(crate) fn item() -> impl Strategy<Value = AssignmentItem> {
    let ids = (network_id(), task_id(), service_id(), node_id());
    let endpoint = (ids, address(), any::<[bool; 5]>(), text(), text()).prop_map(
        |(
            (network, task, service, node),
            address,
            [serving, is_node_down, accepts_client_address, is_waiting, is_fallback],
            name,
            hostname,
        )| assignment::AssignedEndpoint {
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
            spec_version: model::SpecVersion(u32::from(serving)),
            is_waiting,
            is_fallback,
        },
    );
    let service = (
        network_id(),
        service_id(),
        text(),
        texts(),
        maybe(text()),
        maybe(address()),
        vec(super::port(), 0..3),
    )
        .prop_map(|(network, service, name, aliases, stack, virtual_ip, ports)| {
            assignment::AssignedService { network, service, name, aliases, stack, virtual_ip, ports }
        });
    prop_oneof![
        task().prop_map(|task| AssignmentItem::Task(task.into())),
        spec().prop_map(|spec| AssignmentItem::TaskTemplate(spec.into())),
        assigned_network().prop_map(AssignmentItem::Network),
        endpoint.prop_map(AssignmentItem::Endpoint),
        assigned_node().prop_map(AssignmentItem::Node),
        assigned_port().prop_map(AssignmentItem::Port),
        service.prop_map(AssignmentItem::Service),
        assigned_image().prop_map(|image| AssignmentItem::Image(image.into())),
        assigned_policy().prop_map(AssignmentItem::Policy),
        secret().prop_map(|secret| AssignmentItem::Secret(secret.into())),
        super::routes::assigned_routes().prop_map(|routes| AssignmentItem::Routes(routes.into())),
        super::routes::assigned_certificate()
            .prop_map(|certificate| AssignmentItem::Certificate(certificate.into())),
    ]
}

fn assigned_node() -> impl Strategy<Value = assignment::AssignedNode> {
    let node = (node_id(), maybe(any::<u32>().prop_map(|bits| IpAddr::V4(Ipv4Addr::from_bits(bits)))));
    let trusted = route::TrustedProxies::parse("10.0.0.0/8,::1").unwrap();
    let trusted = route::TrustedProxies { header: route::ProxyHeader::Forwarded, ..trusted };
    let health = any::<(Option<u16>, bool, bool)>().prop_map(|(port, is_drained, ends_keep_alive)| {
        route::NodeHealth { port, is_drained, ends_keep_alive }
    });
    let proxy = (maybe(Just(trusted)), health, maybe(subnet()));
    (node, any::<Option<u32>>(), maybe(text()), labels(), proxy, encryption::data_path()).prop_map(
        |((id, address), number, manager_address, bound_volumes, proxy, data_path)| {
            let (trusted, health, proxy_subnet) = proxy;
            assignment::AssignedNode {
                id,
                address,
                number,
                manager_address,
                max_pause_ms: bound_volumes.keys().cloned().zip(number).collect(),
                project_sources: bound_volumes.clone(),
                accepted_conflicts: bound_volumes.keys().map(|name| (name.clone(), true)).collect(),
                bound_volumes,
                trusted_proxies: trusted.unwrap_or_default(),
                proxy_subnet,
                health,
                data_path,
            }
        },
    )
}

fn assigned_image() -> impl Strategy<Value = assignment::AssignedImage> {
    (any::<u128>(), text(), any::<u64>(), text()).prop_map(|(id, name, index, auth)| {
        assignment::AssignedImage {
            id: model::KeptImageId::from_bits(id),
            resolved: Some(image_reference::Digest::of(name.as_bytes())),
            name,
            requested_at: model::Version(index),
            state: model::KeeperState::Wanted,
            credentials: vec![model::RegistryAuth(auth)],
        }
    })
}

fn assigned_network() -> impl Strategy<Value = assignment::AssignedNetwork> {
    let network = (network_id(), any::<u32>(), subnet(), any::<[bool; 3]>(), text(), any::<Option<u32>>());
    let metadata = (vec(attachment(), 0..3), time(), labels(), labels(), any::<u16>());
    (network, metadata, vec(subnet(), 0..3)).prop_map(
        |(
            (id, vni, subnet, [internal, ingress, attachable], name, mtu),
            (attachments, created_at, labels, options, data_path_port),
            additional_subnets,
        )| assignment::AssignedNetwork {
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
        },
    )
}

fn assigned_port() -> impl Strategy<Value = assignment::AssignedPort> {
    let protocol = select(vec![Protocol::Tcp, Protocol::Udp, Protocol::Sctp]);
    let forwarding_mode = select(vec![
        ForwardingMode::Bytes,
        ForwardingMode::Http,
        ForwardingMode::ProxyProtocol(ProxyProtocolVersion::V1),
        ForwardingMode::ProxyProtocol(ProxyProtocolVersion::V2),
    ]);
    let timeouts = [(); 4].map(|()| maybe(span()));
    (any::<u16>(), protocol, any::<u16>(), service_id(), forwarding_mode, timeouts).prop_map(
        |(published, protocol, target, service, forwarding_mode, [connect, header, idle, stream_idle])| {
            assignment::AssignedPort {
                published,
                protocol,
                target,
                service,
                service_name: format!("service-{published}"),
                forwarding_mode,
                timeouts: PortTimeouts { connect, header, idle, stream_idle },
                preserves_client_address: target % 2 == 0,
                host_ips: service::host_ips(published),
                port_moves: vec![super::port_move(target)],
            }
        },
    )
}

fn assigned_policy() -> impl Strategy<Value = assignment::AssignedPolicy> {
    (service_id(), [0..9u32, 0..9], any::<u16>(), span(), vec(any::<u16>(), 0..3), any::<[bool; 5]>())
        .prop_map(|(service, limits, queue_length, queue_timeout, ports, flags)| {
            let [max_concurrency, outlier_errors] = limits.map(std::num::NonZeroU32::new);
            let [retries_delivered, is_autoscaled, scales_from_zero, has_several_replicas, has_planned_gap] =
                flags;
            let balanced_ports = ports.into_iter().collect();
            let traffic = TrafficPolicy {
                max_concurrency,
                queue_length,
                queue_timeout,
                retries_delivered,
                outlier_errors,
                balanced_ports,
            };
            assignment::AssignedPolicy {
                service,
                traffic,
                is_autoscaled,
                scales_from_zero,
                has_several_replicas,
                has_planned_gap,
            }
        })
}
