//! The conversion of the host addresses in flags and compose files to the labels of a spec.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv4Addr};

pub use model::parse_host_ip;
use model::{HostIps, Protocol};

use crate::{Labels, PortConfig};

/// Writes the addresses of the ports into labels, and merges ports that differ in nothing else.
///
/// A port without an address keeps what the label of its target says, and is open on all addresses if there is no label.
pub fn move_host_ips_to_labels(ports: &mut Vec<PortConfig>, labels: &mut Labels) {
    let mut by_target = BTreeMap::<u32, Vec<&PortConfig>>::new();
    ports.iter().for_each(|port| by_target.entry(port.target_port).or_default().push(port));
    by_target.retain(|_, ports| ports.iter().any(|port| !port.host_ips.is_empty()));
    for (target, ports) in &by_target {
        write_label(label::PORT_HOST_IP.for_port(u16::try_from(*target).unwrap_or_default()), ports, labels);
    }
    let targets: BTreeSet<u32> = by_target.into_keys().collect();
    let mut seen = BTreeSet::new();
    ports.retain_mut(|port| {
        port.host_ips.clear();
        !targets.contains(&port.target_port)
            || seen.insert((port.target_port, key(port), port.publish_mode == "host"))
    });
}

fn write_label(name: String, ports: &[&PortConfig], labels: &mut Labels) {
    let current = match labels.get(&name).map(|text| HostIps::parse(text)) {
        // The manager refuses the invalid label.
        Some(None) => return,
        current => current.flatten(),
    };
    let mut by_port = BTreeMap::<_, BTreeSet<IpAddr>>::new();
    for port in ports {
        let (published, protocol) = key(port);
        let addresses = by_port.entry((published, protocol)).or_default();
        match &current {
            _ if !port.host_ips.is_empty() => addresses.extend(&port.host_ips),
            Some(current) => addresses.extend(current.of(published, protocol)),
            None => addresses.extend([IpAddr::from(Ipv4Addr::UNSPECIFIED)]),
        }
    }
    let is_open =
        |addresses: &BTreeSet<IpAddr>| !addresses.is_empty() && addresses.iter().all(IpAddr::is_unspecified);
    if by_port.values().all(is_open) {
        labels.remove(&name);
    } else {
        labels.insert(name, HostIps::new(by_port).to_string());
    }
}

fn key(port: &PortConfig) -> (u16, Protocol) {
    let protocol = match port.protocol.as_str() {
        "udp" => Protocol::Udp,
        "sctp" => Protocol::Sctp,
        _ => Protocol::Tcp,
    };
    (u16::try_from(port.published_port).unwrap_or_default(), protocol)
}

impl PortConfig {
    /// Returns the addresses as they stand before a port number; `*` for all.
    pub fn hosts(&self) -> Vec<String> {
        let host =
            |address: &IpAddr| if address.is_ipv6() { format!("[{address}]") } else { address.to_string() };
        if self.host_ips.is_empty() { vec!["*".to_owned()] } else { self.host_ips.iter().map(host).collect() }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use crate::ServiceSpec;

    fn convert(target: &str, value: &str, network: &str, port: &Value) -> model::ServiceSpec {
        let spec = json!({
            "Name": "a",
            "Labels": {format!("drover.port.{target}.host_ip"): value},
            "TaskTemplate": {"ContainerSpec": {"Image": "a"}, "Networks": [{"Target": network}]},
            "EndpointSpec": {"Ports": [port]},
        });
        serde_json::from_value::<ServiceSpec>(spec).unwrap().try_into().unwrap()
    }

    #[test]
    fn ports_get_their_addresses_from_the_label_alone() {
        for (value, expected) in [
            ("::1, 127.0.0.1", "[127.0.0.1, ::1]"),
            ("::ffff:127.0.0.1", "[127.0.0.1]"),
            ("0.0.0.0,[::]", "[]"),
            ("0.0.0.0,[::1]:81/tcp,127.0.0.1:81/udp", "[::1]"),
        ] {
            let spec = convert("80", value, "net", &json!({"TargetPort": 80, "PublishedPort": 81}));

            assert_eq!(spec.validate(), Ok(()));
            assert_eq!(format!("{:?}", spec.endpoint.ports[0].host_ips), expected);
            assert!(!json!(ServiceSpec::from(&spec)).to_string().contains("HostIPs"));
        }
    }

    #[test]
    fn address_that_would_not_protect_its_port_is_refused() {
        let port = json!({"TargetPort": 80, "PublishedPort": 81, "PublishMode": "host", "Protocol": "udp"});
        let with_field = json!({"TargetPort": 80, "HostIPs": ["::1"]});
        let nine = (1..=9).map(|host| format!("127.0.0.{host}")).collect::<Vec<_>>().join(",");
        for (target, value, network, port, reason) in [
            ("81", "127.0.0.1", "net", &port, "restricts no port"),
            ("080", "127.0.0.1", "net", &port, "unknown label"),
            ("80", "", "net", &port, "invalid value"),
            ("80", "localhost", "net", &port, "invalid value"),
            ("80", "127.0.0.1:82/udp", "net", &port, "only other ports"),
            ("80", "127.0.0.1,0.0.0.0", "net", &port, "both on all addresses"),
            ("80", "224.0.0.1", "net", &port, "multicast"),
            ("80", "::1", "net", &port, "needs mode=ingress"),
            ("80", &nine, "net", &port, "8 addresses"),
            ("80", "127.0.0.1", "host", &port, "host network"),
            ("80", "0.0.0.0", "net", &with_field, "read-only"),
        ] {
            let error = convert(target, value, network, port).validate().unwrap_err().to_string();

            assert!(error.contains(reason), "{value}: {error}");
        }
    }
}
