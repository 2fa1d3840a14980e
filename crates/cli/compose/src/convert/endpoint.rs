//! Conversion of published ports.

use std::ops::RangeInclusive;

use engine_json::{EndpointSpec, Labels, PortConfig};
use flags::service::{expand_port_ranges, host_ip};
use model::HostIps;

use crate::location::Problem;
use crate::short_syntax;
use crate::yaml::Node;

/// Returns the endpoint, and the labels with the proxy options of its ports.
pub(super) fn endpoint(node: &Node, deploy: &Node) -> Result<(EndpointSpec, Labels), Problem> {
    let mut port_labels = Labels::new();
    let mut ports = Vec::new();
    for item in node.items_of("ports") {
        for port in ports_of(item)? {
            // Other protocols are proxied as TCP; their names are only for information.
            if item.text_of("app_protocol") == "http" {
                let target = u16::try_from(port.target_port).unwrap_or_default();
                port_labels.insert(label::PORT_APP_PROTOCOL.for_port(target), "http".into());
            }
            ports.push(port);
        }
    }
    port_labels.extend(host_ip_labels(&mut ports, deploy)?);
    ports.sort_by_key(|port| port.published_port);
    let mode = deploy.read("endpoint_mode", |node| node.choice(&["vip", "dnsrr"]))?.unwrap_or_default();
    Ok((EndpointSpec { mode, ports }, port_labels))
}

/// Takes the addresses from the ports. A file may repeat them in labels, since `docker stack deploy` keeps only those.
fn host_ip_labels(ports: &mut Vec<PortConfig>, deploy: &Node) -> Result<Labels, Problem> {
    let given = deploy.labels_of("labels");
    let mut labels = given.clone();
    engine_json::move_host_ips_to_labels(ports, &mut labels);
    for (name, text) in &given {
        if labels.remove(name).and_then(|text| HostIps::parse(&text)) != HostIps::parse(text) {
            let at = deploy.get("labels").unwrap_or(deploy);
            return Err(at.problem(format!(
                "the label {name} differs from the addresses in `ports`: remove one of them"
            )));
        }
    }
    Ok(labels)
}

/// Returns the ports of one entry, which may have ranges.
pub(crate) fn ports_of(item: &Node) -> Result<Vec<PortConfig>, Problem> {
    let Some(targets) = item.read("target", number_or_range)? else {
        return Err(item.problem("a port needs its `target`, the port inside"));
    };
    let config = PortConfig {
        name: item.text_of("name"),
        host_ips: Vec::from_iter(item.read("host_ip", address)?),
        protocol: item.read("protocol", |node| node.choice(&["tcp", "udp", "sctp"]))?.unwrap_or_default(),
        publish_mode: item
            .read("mode", |node| node.choice(&["ingress", "host"]))?
            .unwrap_or_else(|| "ingress".into()),
        ..PortConfig::default()
    };
    let published = item.get("published").filter(|_| !short_syntax::is_any_port(&item.text_of("published")));
    expand_port_ranges(&config, targets, published.map(number_or_range).transpose()?).ok_or_else(|| {
        item.problem(
            "the ranges of `published` and `target` must have the same length, unless `target` is one port",
        )
    })
}

/// An empty `host_ip` is refused, since it is usually a variable that is not set.
fn address(node: &Node) -> Result<std::net::IpAddr, Problem> {
    host_ip(node.as_text().unwrap_or_default()).map_err(|error| node.problem(error.to_string()))
}

fn number_or_range(node: &Node) -> Result<RangeInclusive<u32>, Problem> {
    let text = node.as_text().unwrap_or_default();
    short_syntax::range(text).ok_or_else(|| {
        node.problem(format!("{text:?} is not a port number: use 1 to 65535, or a range such as 8000-8010"))
    })
}

#[cfg(test)]
mod tests {
    use crate::fixture::stack;

    fn convert(port: &str) -> Result<String, String> {
        let file = format!("services: {{a: {{image: x, ports: [{port}]}}}}");
        let stack = stack(&[("compose.yaml", &file)]).map_err(|problems| problems.to_string())?;
        let spec = &stack.services[0].spec;
        let ports = spec.endpoint_spec.iter().flat_map(|endpoint| &endpoint.ports);
        let ports =
            ports.map(|port| format!("{}:{}/{}", port.published_port, port.target_port, port.publish_mode));
        let labels = spec.labels.keys().filter(|key| key.starts_with("drover.port")).cloned();
        Ok(ports.chain(labels).collect::<Vec<_>>().join(" "))
    }

    #[test]
    fn host_addresses_become_labels() {
        for (keys, expected) in [
            ("ports: ['127.0.0.1:81:80']", Ok("127.0.0.1")),
            ("ports: ['127.0.0.1:81-82:79-80', '127.0.0.1::80/udp']", Ok("127.0.0.1")),
            ("ports: ['[::1]:81:80', {target: 80, published: 81, host_ip: 127.0.0.1}]", Ok("127.0.0.1,::1")),
            ("ports: ['127.0.0.1:81:80', '82:80']", Ok("127.0.0.1:81/tcp,0.0.0.0:82/tcp")),
            ("ports: ['0.0.0.0:81:80', '[::]:81:80', '81:80']", Ok("")),
            ("ports: ['[::1]:81:80'], deploy: {labels: {drover.port.80.host_ip: '[::1]'}}", Ok("[::1]")),
            ("ports: ['[::1]:81:80'], deploy: {labels: {drover.port.80.host_ip: '::2'}}", Err("differs")),
            ("ports: ['127.0.0.1:81:80', '81:80']", Err("both on all addresses")),
            ("ports: ['localhost:81:80']", Err("invalid host address")),
            ("ports: [':81:80']", Ok("")),
            ("ports: [{target: 80, host_ip: ''}]", Err("invalid host address")),
        ] {
            let result = stack(&[("compose.yaml", &format!("services: {{a: {{image: x, {keys}}}}}"))]);

            match expected {
                Ok(label) => {
                    let labels = result.unwrap().services.remove(0).spec.labels;
                    assert_eq!(
                        labels.get("drover.port.80.host_ip").map_or("", String::as_str),
                        label,
                        "{keys}"
                    );
                }
                Err(reason) => assert!(result.unwrap_err().to_string().contains(reason), "{keys}"),
            }
        }
    }

    #[test]
    fn long_syntax_has_ranges() {
        for (port, expected) in [
            ("{target: 8500-8501, published: 9500-9501, mode: host}", "9500:8500/host 9501:8501/host"),
            ("{target: 80, published: '8000-8001'}", "8000:80/ingress 8001:80/ingress"),
            ("{target: 80, published: 0}, {target: 81, published: ''}", "0:80/ingress 0:81/ingress"),
            ("'8000:80', '8000:80/tcp', {target: 80, published: 8000}", "8000:80/ingress"),
            ("'8000-8001:80'", "8000:80/ingress 8001:80/ingress"),
            (
                "{target: 80-81, app_protocol: http}",
                "0:80/ingress 0:81/ingress drover.port.80.app_protocol drover.port.81.app_protocol",
            ),
        ] {
            assert_eq!(convert(port).as_deref(), Ok(expected), "{port}");
        }
        for (port, expected) in [
            ("{target: 80-82, published: 80-81}", "must have the same length"),
            ("{target: 81-80}", "\"81-80\" is not a port number"),
            ("{target: 80, published: 70000}", "\"70000\" is not a port number"),
        ] {
            assert!(convert(port).unwrap_err().contains(expected), "{port}");
        }
    }
}
