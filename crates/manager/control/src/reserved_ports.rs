//! The ports of the daemons, which no service may publish.

use model::{ClusterSpec, PortSpec, Protocol, ServiceSpec};
use store::View;

use crate::{Error, ErrorKind};

/// Refuses a spec that publishes a port of a daemon, in any mode.
///
/// Ports of the `current` spec stay allowed, so that a service which had one first can still be changed. Nodes do not
/// publish their own ports for it.
pub(crate) fn check(view: &View, spec: &ServiceSpec, current: Option<&ServiceSpec>) -> Result<(), Error> {
    let key = |port: &PortSpec| (port.protocol, port.published, port.mode);
    let current_ports = current.map(|current| current.endpoint.ports.as_slice()).unwrap_or_default();
    let is_new = |port: &&PortSpec| !current_ports.iter().any(|existing| key(existing) == key(port));
    if spec.endpoint.ports.is_empty() {
        return Ok(());
    }
    let reserved = view.reserved_ports();
    let conflict = spec
        .endpoint
        .ports
        .iter()
        .filter(|port| reserved.contains_key(&(port.protocol, port.published)))
        .find(is_new);
    let Some(port) = conflict else { return Ok(()) };
    let node = reserved[&(port.protocol, port.published)].and_then(|node| view.node(node));
    let user =
        node.map_or_else(|| "every node".to_owned(), |node| format!("node {}", view.describe_node(node)));
    let (number, protocol) = (port.published, port.protocol.as_str());
    let text = format!("port {number}/{protocol} is reserved for the daemon of {user}: publish another port");
    Err(Error::new(ErrorKind::Invalid, text))
}

/// Refuses a new health port that a daemon or a service uses.
pub(crate) fn check_health_port(view: &View, current: &ClusterSpec, next: &ClusterSpec) -> Result<(), Error> {
    let [current, next] = [current, next].map(|spec| spec.labels.extensions().health_port);
    let Some(port) = next.filter(|_| next != current) else { return Ok(()) };
    let publisher = view.services().find(|service| {
        let mut ports =
            service.active_specs().flat_map(|spec| &spec.endpoint.ports).chain(&service.endpoint.ports);
        ports.any(|used| (used.protocol, used.published) == (Protocol::Tcp, port))
    });
    let user = match publisher {
        Some(service) => format!("service {}", service.spec.name),
        None if view.reserved_ports().contains_key(&(Protocol::Tcp, port)) || view.is_registry_port(port) => {
            "a daemon".to_owned()
        }
        None => return Ok(()),
    };
    Err(Error::new(
        ErrorKind::FailedPrecondition,
        format!("{user} uses port {port}/tcp: choose another --health-port"),
    ))
}

#[cfg(test)]
mod tests {
    use model::PublishMode;
    use testkit::notation;

    use super::*;

    const CLUSTER: &str = "node a plugin=DaemonPort:2376 plugin=RegistryPort:5001 | node b | web";

    fn publishing(view: &View, published: u16, protocol: Protocol, mode: PublishMode) -> ServiceSpec {
        let mut spec = view.service_by_name("web").unwrap().spec.clone();
        spec.endpoint.ports = vec![PortSpec {
            name: String::new(),
            protocol,
            target: 80,
            published,
            mode,
            host_ips: Vec::new(),
        }];
        spec
    }

    #[test]
    fn ports_of_daemons_are_refused_in_both_modes() {
        let view = notation::parse(CLUSTER);

        for (port, protocol, user) in [
            (2376, Protocol::Tcp, Some("node a")),
            (2377, Protocol::Tcp, Some("every node")),
            (7946, Protocol::Tcp, Some("every node")),
            (4789, Protocol::Udp, Some("every node")),
            (4789, Protocol::Tcp, None),
            (2377, Protocol::Udp, None),
            (5000, Protocol::Tcp, None),
            (0, Protocol::Tcp, None),
        ] {
            for mode in [PublishMode::Ingress, PublishMode::Host] {
                let error = check(&view, &publishing(&view, port, protocol, mode), None).err();
                let expected = user.map(|user| {
                    format!(
                        "port {port}/{} is reserved for the daemon of {user}: publish another port",
                        protocol.as_str()
                    )
                });
                assert_eq!(error.map(|error| error.message), expected);
            }
        }
    }

    #[test]
    fn service_that_has_a_reserved_port_can_be_changed() {
        let view = notation::parse(CLUSTER);
        let current = publishing(&view, 2376, Protocol::Tcp, PublishMode::Ingress);
        let other = publishing(&view, 2377, Protocol::Tcp, PublishMode::Ingress);

        assert_eq!(check(&view, &current, Some(&current)), Ok(()));
        assert!(check(&view, &other, Some(&current)).is_err());
    }

    #[test]
    fn registry_ports_are_those_of_any_node() {
        let view = notation::parse(CLUSTER);

        assert_eq!([5000, 5001, 5002].map(|port| view.is_registry_port(port)), [true, true, false]);
    }
}
