//! Published and exposed ports.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::ops::RangeInclusive;

use crate::text::split_commas;
use crate::{InvalidFlag, PortBudget, Result, refuse};
use engine_json::EmptyObject;
use engine_json::container::PortBinding;

/// The exposed ports of a container, and their bindings on the host.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct Ports {
    /// Exposed ports, such as `80/tcp`.
    pub exposed: BTreeMap<String, EmptyObject>,
    /// Bindings on the host, by exposed port.
    pub bindings: BTreeMap<String, Vec<PortBinding>>,
    budget: PortBudget,
}

impl Ports {
    /// Adds the ports of a `--publish` flag: `[[ADDRESS:][PUBLISHED]:]PORT[/PROTOCOL]`, or
    /// `published=,target=,protocol=`.
    pub(crate) fn publish(&mut self, text: &str) -> Result<()> {
        let short_syntax = if text.contains('=') { to_short_syntax(text)? } else { text.to_owned() };
        let (ports, protocol) = short_syntax.rsplit_once('/').unwrap_or((&short_syntax, "tcp"));
        let protocol = if protocol.is_empty() { "tcp".to_owned() } else { protocol.to_ascii_lowercase() };
        let (address, host, container_port) = split_parts(ports);
        let address = address.strip_prefix('[').and_then(|rest| rest.strip_suffix(']')).unwrap_or(address);
        if !address.is_empty() && address.parse::<IpAddr>().is_err() {
            return refuse(format!("invalid IP address: {address}"));
        }
        if container_port.is_empty() {
            return refuse(format!("no port specified: {ports}<empty>"));
        }
        let targets = range(container_port)
            .ok_or_else(|| InvalidFlag::new(format!("invalid containerPort: {container_port}")))?;
        let hosts = match host {
            "" => None,
            host => Some(range(host).ok_or_else(|| InvalidFlag::new(format!("invalid hostPort: {host}")))?),
        };
        if !["tcp", "udp", "sctp"].contains(&protocol.as_str()) {
            return refuse(format!("invalid proto: {protocol}"));
        }
        let is_single_target = targets.start() == targets.end();
        if hosts.as_ref().is_some_and(|hosts| hosts.len() != targets.len() && !is_single_target) {
            return refuse(format!(
                "invalid ranges specified for container and host Ports: {container_port} and {host}"
            ));
        }
        self.budget.deduct(targets.len(), text.len())?;
        for (at, target) in targets.enumerate() {
            let host_port = match &hosts {
                None => String::new(),
                // For one port of the container and several of the host, the daemon chooses one of them.
                Some(hosts) if is_single_target && hosts.len() > 1 => host.to_owned(),
                Some(hosts) => (usize::from(*hosts.start()) + at).to_string(),
            };
            let key = format!("{target}/{protocol}");
            self.exposed.insert(key.clone(), EmptyObject {});
            self.bindings
                .entry(key)
                .or_default()
                .push(PortBinding { host_ip: address.to_owned(), host_port });
        }
        Ok(())
    }

    /// Adds the ports of an `--expose` flag: `PORT[-PORT][/PROTOCOL]`.
    pub(crate) fn expose(&mut self, text: &str) -> Result<()> {
        if text.contains(':') {
            return refuse(format!("invalid port format for --expose: {text}"));
        }
        let (ports, protocol) = text.split_once('/').unwrap_or((text, "tcp"));
        let ports = range(ports).ok_or_else(|| {
            InvalidFlag::new(format!(
                "invalid range format for --expose: {text}, error: strconv.ParseUint: parsing {ports:?}: invalid syntax"
            ))
        })?;
        self.budget.deduct(ports.len(), text.len())?;
        for port in ports {
            self.exposed.insert(format!("{port}/{}", protocol.to_ascii_lowercase()), EmptyObject {});
        }
        Ok(())
    }
}

/// Splits into the address, the ports of the host and the ports of the container.
fn split_parts(text: &str) -> (&str, &str, &str) {
    let Some((rest, container_port)) = text.rsplit_once(':') else { return ("", "", text) };
    match rest.rsplit_once(':') {
        Some((address, host)) => (address, host, container_port),
        None => ("", rest, container_port),
    }
}

/// Converts the long syntax to the short one.
fn to_short_syntax(text: &str) -> Result<String> {
    let (mut published, mut target, mut protocol) = (String::new(), String::new(), "tcp".to_owned());
    for field in split_commas(text)? {
        let Some((key, value)) = field.split_once('=') else {
            return refuse(format!("invalid publish opts format (should be name=value but got '{field}')"));
        };
        match key {
            "published" => published = value.to_owned(),
            "target" => target = value.to_owned(),
            "protocol" => protocol = value.to_owned(),
            // The mode only has a meaning for services.
            "mode" => {}
            key => {
                return refuse(format!("invalid field key {key}: use published, target, protocol or mode"));
            }
        }
    }
    Ok(if published.is_empty() {
        format!("{target}/{protocol}")
    } else {
        format!("{published}:{target}/{protocol}")
    })
}

fn range(text: &str) -> Option<RangeInclusive<u16>> {
    let (first, last) = text.split_once('-').unwrap_or((text, text));
    let (first, last) = (first.parse().ok()?, last.parse().ok()?);
    (first <= last).then_some(first..=last)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn published_and_exposed_ranges_share_a_budget() {
        let mut ports = Ports::default();

        ports.publish("1-40000:1-40000").unwrap();

        assert!(ports.expose("1-65535/udp").unwrap_err().to_string().contains("more than 100000 ports"));
        assert!(Ports::default().expose(&format!("1-65535/{}", "x".repeat(100_000))).is_err());
    }
}
