//! Random nodes.

use super::*;

pub(super) fn node() -> BoxedStrategy<Node> {
    let address =
        maybe(prop_oneof![any::<[u8; 4]>().prop_map(IpAddr::from), any::<[u8; 16]>().prop_map(IpAddr::from)]);
    let state = select(vec![NodeState::Unknown, NodeState::Down, NodeState::Ready, NodeState::Disconnected]);
    let status =
        (state, text(), address, maybe(time())).prop_map(|(state, message, address, restart_deadline)| {
            NodeStatus { state, message, address, restart_deadline }
        });
    let spec =
        (node_spec(), version(), select(vec![model::DrainMode::Immediate, model::DrainMode::Graceful]));
    (node_id(), meta(), spec, role(), maybe(description()), status, any::<Option<u32>>())
        .prop_map(|(id, meta, (spec, spec_based_on, drain_mode), role, description, status, number)| Node {
            id,
            meta,
            spec,
            spec_based_on,
            drain_mode,
            drain_delay_end: status.restart_deadline.map(|_| model::Timestamp(1)),
            role,
            description: description.map(Box::new),
            status,
            number,
        })
        .boxed()
}

fn node_spec() -> BoxedStrategy<NodeSpec> {
    let availability = select(vec![Availability::Active, Availability::Pause, Availability::Drain]);
    (text(), labels(), role(), availability)
        .prop_map(|(name, labels, role, availability)| NodeSpec { name, labels, role, availability })
        .boxed()
}

fn description() -> BoxedStrategy<NodeDescription> {
    let plugins = vec((text(), text()).prop_map(|(kind, name)| Plugin { kind, name }), 0..3);
    let engine = (text(), labels(), plugins).prop_map(|(version, labels, plugins)| EngineDescription {
        version,
        labels,
        plugins,
    });
    let failure = (port(), text(), time()).prop_map(|(port, error, since)| PortFailure {
        port: port.published,
        protocol: port.protocol,
        error,
        since,
    });
    let data_path = (maybe(encryption::status()), any::<Option<u32>>());
    let state = (tls_info(), volume::inventory(), vec(failure, 0..3), vec(subnet(), 0..3), data_path);
    (text(), platform(), any::<u64>(), any::<u64>(), generic(), engine, state)
        .prop_map(|(hostname, platform, nano_cpus, memory_bytes, generic, engine, state)| {
            let (tls_info, volumes, port_failures, host_networks, (tunnel, path_mtu)) = state;
            NodeDescription {
                hostname,
                platform,
                nano_cpus,
                memory_bytes,
                generic,
                engine,
                tls_info,
                volumes,
                port_failures,
                host_networks,
                tunnel,
                path_mtu,
            }
        })
        .boxed()
}
