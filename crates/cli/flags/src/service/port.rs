//! Published ports, in short and long syntax.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::num::IntErrorKind;
use std::ops::RangeInclusive;

use crate::text::split_commas;
use crate::{InvalidFlag, PortBudget, Result, refuse};
use engine_json::PortConfig;
use label::{Group, Label, Type};

/// The ports of one flag, which may be a range. It is expanded only when it is used, after [`check_total`].
#[derive(Debug, Clone)]
pub(crate) struct Ports {
    /// The fields that all ports share.
    config: PortConfig,
    targets: RangeInclusive<u32>,
    published: Option<RangeInclusive<u32>>,
    /// The proxy options by their names.
    options: BTreeMap<String, String>,
    flag_bytes: usize,
}

impl Ports {
    /// Parses one `--publish`: `[[ADDRESS:]PUBLISHED:]TARGET[/PROTOCOL]`, or
    /// `published=,target=,protocol=,mode=,name=,host_ip=,app_protocol=,proxy_protocol=` and timeouts. Both accept ranges.
    pub(crate) fn parse(text: &str) -> Result<Self> {
        if text.contains('=') { parse_long(text) } else { parse_short(text) }
    }

    /// Returns the single ports.
    pub(crate) fn configs(&self) -> Vec<PortConfig> {
        expand_port_ranges(&self.config, self.targets.clone(), self.published.clone())
            .expect("the lengths of the ranges have been checked")
    }

    /// Returns the service labels with the proxy options of the ports.
    pub(crate) fn labels(&self) -> impl Iterator<Item = (String, String)> {
        let given =
            || Group::Port.options().filter_map(|option| Some((option, self.options.get(option.option())?)));
        self.targets.clone().flat_map(move |target| {
            given().map(move |(option, value)| (label_name(target, option), value.clone()))
        })
    }
}

/// Refuses flags that expand to too many ports.
pub(crate) fn check_total(flags: &[Ports]) -> Result<()> {
    let mut budget = PortBudget::default();
    flags.iter().try_for_each(|ports| {
        budget.deduct(count_ports(&ports.targets, ports.published.as_ref()).unwrap_or(0), ports.flag_bytes)
    })
}

/// Returns the number of ports that [`expand_port_ranges`] returns, or `None` if the ranges do not fit together.
pub fn count_ports(targets: &RangeInclusive<u32>, published: Option<&RangeInclusive<u32>>) -> Option<usize> {
    let target_count = targets.clone().count();
    let count = published.map_or(target_count, |published| published.clone().count());
    (target_count == 1 || target_count == count).then_some(count)
}

/// Returns the names of the labels that may hold proxy options of a target port.
pub(crate) fn label_names(target: u32) -> impl Iterator<Item = String> {
    Group::Port.options().map(move |option| label_name(target, option))
}

fn label_name(target: u32, option: &Label) -> String {
    option.for_port(u16::try_from(target).unwrap_or_default())
}

fn parse_long(text: &str) -> Result<Ports> {
    let mut config =
        PortConfig { protocol: "tcp".into(), publish_mode: "ingress".into(), ..PortConfig::default() };
    let (mut targets, mut published) = (0..=0, None);
    let mut options = BTreeMap::new();
    for field in split_commas(text)? {
        let Some((key, value)) = field.split_once('=') else {
            return refuse(format!("invalid field: {field}"));
        };
        match key.trim().to_ascii_lowercase().as_str() {
            "protocol" => config.protocol = protocol(value)?,
            "mode" if matches!(value, "ingress" | "host") => config.publish_mode = value.to_owned(),
            "mode" => {
                return refuse(format!(
                    "invalid publish mode value ({value}): must be either 'ingress' or 'host'"
                ));
            }
            "target" => targets = number_or_range(value, "target")?,
            "published" => published = Some(number_or_range(value, "published")?),
            "host_ip" if config.host_ips.is_empty() => config.host_ips.push(host_ip(value)?),
            "host_ip" => return refuse("host_ip is given twice: repeat the flag for each address"),
            "name" => config.name = value.to_owned(),
            key => {
                let Some(option) = Group::Port.find(key) else {
                    return refuse(format!("invalid field key: {key}"));
                };
                // The manager validates the other types.
                if let Type::Choice(words) = option.value
                    && !words.contains(&value)
                {
                    let words = words.join("' or '");
                    return refuse(format!("invalid {key} value ({value}): must be either '{words}'"));
                }
                options.insert(key.to_owned(), value.to_owned());
            }
        }
    }
    if targets == (0..=0) {
        return refuse("missing mandatory field 'target'");
    }
    let published = published.filter(|ports| *ports != (0..=0));
    if count_ports(&targets, published.as_ref()).is_none() {
        return refuse(
            "the ranges of 'published' and 'target' must have the same length, unless 'target' is one port",
        );
    }
    Ok(Ports { config, targets, published, options, flag_bytes: text.len() })
}

fn parse_short(text: &str) -> Result<Ports> {
    let (ports, protocol_name) = text.split_once('/').unwrap_or((text, "tcp"));
    let protocol = protocol(protocol_name)?;
    let mut parts = ports.rsplitn(3, ':');
    let target = parts.next().unwrap_or_default();
    let published = parts.next().filter(|text| !text.is_empty());
    let host_ips = parts.map(host_ip).collect::<Result<_>>()?;
    if target.is_empty() {
        return refuse(format!("no port specified: {ports}<empty>"));
    }
    let targets = range(target)
        .filter(|targets| *targets.start() != 0)
        .ok_or_else(|| InvalidFlag::new(format!("invalid containerPort: {target}")))?;
    let published = published
        .map(|text| range(text).ok_or_else(|| InvalidFlag::new(format!("invalid hostPort: {text}"))))
        .transpose()?;
    let config = PortConfig { protocol, host_ips, publish_mode: "ingress".into(), ..PortConfig::default() };
    if count_ports(&targets, published.as_ref()).is_none() {
        return refuse(format!("invalid ranges specified for container and host Ports: {ports}"));
    }
    Ok(Ports { config, targets, published, options: BTreeMap::new(), flag_bytes: text.len() })
}

/// Returns a copy of `config` for each port of the ranges: pairwise, or several published ports for one target.
/// Returns `None` if the lengths allow neither.
pub fn expand_port_ranges(
    config: &PortConfig,
    targets: RangeInclusive<u32>,
    published: Option<RangeInclusive<u32>>,
) -> Option<Vec<PortConfig>> {
    let port = |(target_port, published_port)| PortConfig { target_port, published_port, ..config.clone() };
    let Some(published) = published else { return Some(targets.map(|target| port((target, 0))).collect()) };
    count_ports(&targets, Some(&published)).map(|_| targets.cycle().zip(published).map(port).collect())
}

/// Parses the host address of a port.
pub fn host_ip(text: &str) -> Result<IpAddr> {
    engine_json::parse_host_ip(text).ok_or_else(|| {
        InvalidFlag::new(format!(
            "invalid host address {text:?}: use an IP address, such as 127.0.0.1 or [::1]"
        ))
    })
}

fn protocol(text: &str) -> Result<String> {
    let lower = text.to_ascii_lowercase();
    if ["tcp", "udp", "sctp"].contains(&lower.as_str()) {
        Ok(lower)
    } else {
        refuse(format!("invalid proto: {text}"))
    }
}

fn number_or_range(text: &str, field: &str) -> Result<RangeInclusive<u32>> {
    if text.split_once('-').is_none_or(|(first, _)| first.is_empty()) {
        return number(text, field).map(|port| port..=port);
    }
    range(text).filter(|ports| *ports.start() != 0).ok_or_else(|| {
        InvalidFlag::new(format!(
            "invalid {field} port ({text}): write a range as FIRST-LAST, from 1 to 65535"
        ))
    })
}

fn number(text: &str, field: &str) -> Result<u32> {
    text.parse::<u16>().map(u32::from).map_err(|error| {
        let reason = match error.kind() {
            IntErrorKind::PosOverflow => "value out of range",
            _ => "invalid syntax",
        };
        InvalidFlag::new(format!("invalid {field} port ({text}): value must be an integer: {reason}"))
    })
}

fn range(text: &str) -> Option<RangeInclusive<u32>> {
    let (first, last) = text.split_once('-').unwrap_or((text, text));
    let first: u16 = first.parse().ok()?;
    let last: u16 = last.parse().ok()?;
    (first <= last).then(|| u32::from(first)..=u32::from(last))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn describe_ports(text: &str) -> Result<String, String> {
        let ports = Ports::parse(text).map_err(|error| error.to_string())?;
        let labels = ports.labels().map(|(key, value)| format!("{key}={value}"));
        let show = |port: &PortConfig| {
            format!("{}:{}/{}/{}", port.published_port, port.target_port, port.protocol, port.publish_mode)
        };
        Ok(ports.configs().iter().map(show).chain(labels).collect::<Vec<_>>().join(" "))
    }

    #[test]
    fn short_and_long_syntax_match_docker() {
        for (text, expected) in [
            ("80", "0:80/tcp/ingress"),
            ("8080:80", "8080:80/tcp/ingress"),
            ("53:53/udp", "53:53/udp/ingress"),
            ("8000-8001:80-81/udp", "8000:80/udp/ingress 8001:81/udp/ingress"),
            ("8000-8001:80", "8000:80/tcp/ingress 8001:80/tcp/ingress"),
            ("published=9,target=10,mode=host", "9:10/tcp/host"),
            ("target=80,protocol=UDP", "0:80/udp/ingress"),
            (
                "published=80,target=8080,app_protocol=http",
                "80:8080/tcp/ingress drover.port.8080.app_protocol=http",
            ),
            ("target=90,connect_timeout=9s", "0:90/tcp/ingress drover.port.90.connect_timeout=9s"),
            ("proxy_protocol=v2,target=90", "0:90/tcp/ingress drover.port.90.proxy_protocol=v2"),
        ] {
            assert_eq!(describe_ports(text).as_deref(), Ok(expected), "{text}");
        }
    }

    #[test]
    fn long_syntax_has_ranges_and_names() {
        for (text, expected) in [
            ("mode=host,target=8500-8501,published=9500-9501", "9500:8500/tcp/host 9501:8501/tcp/host"),
            ("target=80,published=8000-8001", "8000:80/tcp/ingress 8001:80/tcp/ingress"),
            ("target=80-81,published=0", "0:80/tcp/ingress 0:81/tcp/ingress"),
            (
                "target=80-81,app_protocol=http",
                "0:80/tcp/ingress 0:81/tcp/ingress drover.port.80.app_protocol=http drover.port.81.app_protocol=http",
            ),
        ] {
            assert_eq!(describe_ports(text).as_deref(), Ok(expected), "{text}");
        }
        assert_eq!(Ports::parse("name=http,target=80").unwrap().configs()[0].name, "http");
    }

    #[test]
    fn all_ranges_of_a_command_share_a_budget() {
        let check = |text: &str, count| check_total(&vec![Ports::parse(text).unwrap(); count]);

        assert_eq!(check("1-65535:1-65535", 1), Ok(()));
        assert!(check("1-65535:80", 2).unwrap_err().to_string().contains("more than 100000 ports"));
        assert!(check(&format!("target=1-65535,name={}", "x".repeat(100_000)), 1).is_err());
    }

    #[test]
    fn invalid_values_are_reported() {
        for (text, expected_error) in [
            ("a:b", "invalid containerPort: b"),
            ("a:80", "invalid hostPort: a"),
            ("localhost:80:80", "invalid host address"),
            (":80:80", "invalid host address"),
            ("target=80,host_ip=", "invalid host address"),
            ("80/icmp", "invalid proto: icmp"),
            ("1-3:1-2", "invalid ranges"),
            ("0:0", "invalid containerPort"),
            ("70000", "invalid containerPort"),
            ("published=80", "missing mandatory field 'target'"),
            ("target=80,mode=x", "publish mode"),
            ("target=80,x=y", "invalid field key: x"),
            ("target=80,app_protocol=h3", "invalid app_protocol value (h3): must be either 'http' or 'tcp'"),
            ("target=80,proxy_protocol=1", "invalid proxy_protocol value (1): must be either 'v1' or 'v2'"),
            ("target=99999", "target port"),
            ("target=81-80", "invalid target port (81-80): write a range as FIRST-LAST"),
            ("target=80-81,published=0-1", "invalid published port (0-1)"),
            ("target=80-82,published=80-81", "must have the same length"),
            ("target=80-81,published=80", "must have the same length"),
        ] {
            assert!(
                describe_ports(text).unwrap_err().contains(expected_error),
                "{text}: {:?}",
                describe_ports(text)
            );
        }
    }
}
