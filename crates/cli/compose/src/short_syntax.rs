//! The short syntax of mappings, converted to the long one.

use std::ops::RangeInclusive;

use engine_json::{PortConfig, is_cdi_name};
use flags::service::expand_port_ranges;

use crate::location::{Diagnostics, Location, Problem};
use crate::yaml::{Node, Value};

type LongSyntax = Result<Vec<Node>, Problem>;

/// The highest port number.
const PORT_MAX: u32 = 65_535;

/// `FILE`
pub(crate) fn path(text: &str, at: &Location, _: &mut Diagnostics) -> LongSyntax {
    Ok(vec![Node::map([("path", Node::text(text, at))], at)])
}

/// `true` or `false`, for a backup policy
pub(crate) fn backup(text: &str, at: &Location, _: &mut Diagnostics) -> LongSyntax {
    let enabled = Node::text(text, at);
    enabled.boolean()?;
    Ok(vec![Node::map([("enabled", enabled)], at)])
}

/// `CONTEXT`
pub(crate) fn build(text: &str, at: &Location, _: &mut Diagnostics) -> LongSyntax {
    Ok(vec![Node::map([("context", Node::text(text, at))], at)])
}

/// `SERVICE`
pub(crate) fn extended(text: &str, at: &Location, _: &mut Diagnostics) -> LongSyntax {
    Ok(vec![Node::map([("service", Node::text(text, at))], at)])
}

/// A cron expression, for a schedule
pub(crate) fn cron(text: &str, at: &Location, _: &mut Diagnostics) -> LongSyntax {
    Ok(vec![Node::map([("cron", Node::text(text, at))], at)])
}

/// `SECRET` or `CONFIG`
pub(crate) fn file_reference(text: &str, at: &Location, _: &mut Diagnostics) -> LongSyntax {
    Ok(vec![Node::map([("source", Node::text(text, at))], at)])
}

/// `COUNT`, for both limits
pub(crate) fn ulimit(text: &str, at: &Location, _: &mut Diagnostics) -> LongSyntax {
    Ok(vec![Node::map([("hard", Node::text(text, at)), ("soft", Node::text(text, at))], at)])
}

/// `all` or a number
pub(crate) fn gpus(text: &str, at: &Location, _: &mut Diagnostics) -> LongSyntax {
    Ok(vec![Node::map([("count", Node::text(text, at))], at)])
}

/// `true` or `false`
pub(crate) fn external(text: &str, at: &Location, _: &mut Diagnostics) -> LongSyntax {
    let is_external = Node::text(text, at).boolean()?;
    Ok(vec![if is_external { Node::map([], at) } else { Node::new(Value::Null, at) }])
}

/// `DEVICE[:INSIDE][:rwm]`, or a CDI name
pub(crate) fn device(text: &str, at: &Location, _: &mut Diagnostics) -> LongSyntax {
    if is_cdi_name(text) {
        return Ok(vec![Node::map([("source", Node::text(text, at))], at)]);
    }
    let is_access = |text: &str| !text.is_empty() && text.chars().all(|c| "rwm".contains(c));
    let (source, target, access) = match text.split(':').collect::<Vec<_>>().as_slice() {
        [source] => (*source, *source, "rwm"),
        [source, access] if is_access(access) => (*source, *source, *access),
        [source, target] => (*source, *target, "rwm"),
        [source, target, access] if is_access(access) => (*source, *target, *access),
        _ => return Err(at.problem(format!("invalid device {text:?}: write DEVICE[:INSIDE][:rwm]"))),
    };
    let text = |text| Node::text(text, at);
    Ok(vec![Node::map(
        [("source", text(source)), ("target", text(target)), ("permissions", text(access))],
        at,
    )])
}

/// Parses the URL of a route.
pub(crate) fn route(text: &str, at: &Location, _: &mut Diagnostics) -> LongSyntax {
    Ok(vec![Node::map([("url", Node::text(text, at))], at)])
}

/// `[[ADDRESS:]PUBLISHED:]TARGET[/PROTOCOL]`, with ranges
pub(crate) fn ports(text: &str, at: &Location, _: &mut Diagnostics) -> LongSyntax {
    let refuse = |reason: &str| {
        at.problem(format!(
            "invalid port {text:?}: {reason}; write [PUBLISHED:]TARGET[/PROTOCOL], such as \"8080:80\""
        ))
    };
    let PortMapping { address, published, target, protocol } = split_port(text);
    let targets = range(target).ok_or_else(|| refuse("the target port is not valid"))?;
    let published = match published.filter(|text| !is_any_port(text)) {
        None => None,
        Some(text) => Some(range(text).ok_or_else(|| refuse("the published port is not valid"))?),
    };
    let Some(ports) = expand_port_ranges(&PortConfig::default(), targets, published) else {
        return Err(refuse("both ranges must have the same length"));
    };
    let address = address.filter(|address| !address.is_empty());
    let entry = |port: PortConfig| {
        let target = Node::text(port.target_port.to_string(), at);
        let mut fields =
            Node::map([("target", target), ("protocol", Node::text(protocol.to_ascii_lowercase(), at))], at);
        if port.published_port != 0 {
            fields.set("published", Node::text(port.published_port.to_string(), at));
        }
        if let Some(address) = address {
            fields.set("host_ip", Node::text(address.trim_matches(['[', ']']), at));
        }
        fields
    };
    Ok(ports.into_iter().map(entry).collect())
}

/// The parts of a port in short syntax.
pub(crate) struct PortMapping<'t> {
    pub address: Option<&'t str>,
    pub published: Option<&'t str>,
    pub target: &'t str,
    pub protocol: &'t str,
}

pub(crate) fn split_port(text: &str) -> PortMapping<'_> {
    let (ports, protocol) = text.split_once('/').unwrap_or((text, "tcp"));
    let (rest, target) = ports.rsplit_once(':').map_or((None, ports), |(rest, target)| (Some(rest), target));
    let (address, published) = match rest {
        None => (None, None),
        Some(rest) => match rest.rsplit_once(':') {
            None => (None, Some(rest)),
            Some((address, published)) => (Some(address), Some(published)),
        },
    };
    PortMapping { address, published, target, protocol }
}

/// Returns `true` if a published port leaves the choice to the cluster.
pub(crate) fn is_any_port(published: &str) -> bool {
    matches!(published, "" | "0")
}

/// Parses `PORT` or `FIRST-LAST`.
pub(crate) fn range(text: &str) -> Option<RangeInclusive<u32>> {
    let (first, last) = text.split_once('-').unwrap_or((text, text));
    let port = |text: &str| text.parse::<u32>().ok().filter(|port| (1..=PORT_MAX).contains(port));
    let (first, last) = (port(first)?, port(last)?);
    (first <= last).then_some(first..=last)
}

/// `[SOURCE:]TARGET[:OPTIONS]`
pub(crate) fn mount(text: &str, at: &Location, diagnostics: &mut Diagnostics) -> LongSyntax {
    if is_windows_path(text) {
        return Err(
            at.problem(format!("invalid volume `{text}`: it has a Windows path, and nodes run Linux"))
        );
    }
    if text.contains(':') && text.split(':').any(str::is_empty) {
        return Err(at.problem(format!("invalid spec: {text}: empty section between colons")));
    }
    let (source, target, options) = match text.split(':').collect::<Vec<_>>().as_slice() {
        [target] => (None, *target, ""),
        [source, target] => (Some(*source), *target, ""),
        [source, target, options] if !options.contains('/') => (Some(*source), *target, *options),
        _ => return Err(at.problem(format!("invalid volume {text:?}: write [SOURCE:]TARGET[:ro]"))),
    };
    if !target.starts_with('/') {
        return Err(at.problem(format!("invalid volume {text:?}: {target:?} must be an absolute path")));
    }
    let is_path = source.is_some_and(|source| source.starts_with(['.', '/', '~']));
    let kind = if is_path { "bind" } else { "volume" };
    let mut node = Node::map([("type", Node::text(kind, at)), ("target", Node::text(target, at))], at);
    if let Some(source) = source {
        node.set("source", Node::text(source, at));
    }
    if is_path {
        // With this section, Compose creates a missing path.
        node.set("bind", Node::map([], at));
    }
    for option in options.split(',').filter(|option| !option.is_empty()) {
        match option {
            "ro" => node.set("read_only", Node::text("true", at)),
            "rw" => drop(node.take("read_only")),
            // Containers have no SELinux labels, so that files need none.
            "z" | "Z" => {}
            "nocopy" | "volume-nocopy" => {
                node.set("volume", Node::map([("nocopy", Node::text("true", at))], at))
            }
            "cached" | "consistent" | "delegated" => node.set("consistency", Node::text(option, at)),
            "shared" | "rshared" | "slave" | "rslave" | "private" | "rprivate" => {
                node.set("bind", Node::map([("propagation", Node::text(option, at))], at));
            }
            _ => diagnostics.warn(at.problem(format!(
                "the unknown volume option `{option}` is ignored: there are ro, rw, nocopy and propagations such as \
                 rslave, separated by commas"
            ))),
        }
    }
    Ok(vec![node])
}

/// Returns `true` if a mount starts with a drive letter or has backslashes as separators. `c:/data` is the volume `c`.
fn is_windows_path(mount: &str) -> bool {
    match mount.as_bytes() {
        [drive, b':', b'\\', ..] => drive.is_ascii_alphabetic(),
        [drive, b':', b'/', ..] => drive.is_ascii_alphabetic() && mount[2..].contains(":/"),
        _ => [".\\", "..\\", "\\\\"].iter().any(|start| mount.starts_with(start)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::yaml::{DollarEscaping, write};

    fn check(read: crate::schema::ShortSyntax, text: &str) -> Result<String, String> {
        let at = Location::start_of(&"f".into());
        let to_text = |node: &Node| write(node, DollarEscaping::Unescaped).trim_end().replace('\n', " ");
        let parsed = read(text, &at, &mut Diagnostics::default()).map_err(|problem| problem.what)?;
        Ok(parsed.iter().map(to_text).collect::<Vec<_>>().join(" | "))
    }

    #[test]
    fn short_port_syntax_expands_to_single_ports() {
        for (text, expected) in [
            ("80", "protocol: tcp target: \"80\""),
            ("8080:80/udp", "protocol: udp published: \"8080\" target: \"80\""),
            ("127.0.0.1:8080:80", "host_ip: \"127.0.0.1\" protocol: tcp published: \"8080\" target: \"80\""),
            ("[::1]:0:80/TCP", "host_ip: \"::1\" protocol: tcp target: \"80\""),
            ("127.0.0.1::80", "host_ip: \"127.0.0.1\" protocol: tcp target: \"80\""),
            (
                "9000-9001:80-81",
                "protocol: tcp published: \"9000\" target: \"80\" | protocol: tcp published: \"9001\" target: \"81\"",
            ),
        ] {
            assert_eq!(check(ports, text).unwrap(), expected, "{text}");
        }
        for text in ["", "x", "0", "70000", "1-", "2-1", "1-3:1-2", "a:1"] {
            assert!(check(ports, text).unwrap_err().starts_with("invalid port"), "{text}");
        }
    }

    #[test]
    fn volumes_are_paths_or_names() {
        for (text, expected) in [
            ("/data", "target: /data type: volume"),
            ("c:/data:ro,rw", "source: c target: /data type: volume"),
            (
                "site:/data:ro,nocopy",
                "read_only: \"true\" source: site target: /data type: volume volume:   nocopy: \"true\"",
            ),
            ("./a:/a:rslave", "bind:   propagation: rslave source: ./a target: /a type: bind"),
        ] {
            assert_eq!(check(mount, text).unwrap(), expected, "{text}");
        }
        for text in ["a", "a:b", "a:/b:/c", "a:/b:c:d"] {
            assert!(check(mount, text).unwrap_err().starts_with("invalid volume"), "{text}");
        }
        for text in ["C:\\data:/data", "c:/data:/data", ".\\data:/data", "\\\\host\\share:/data"] {
            assert!(check(mount, text).unwrap_err().contains("Windows path"), "{text}");
        }
        // An unset variable must not result in an anonymous volume.
        for text in [":/data", "/a:/a:", "a::ro"] {
            let refusal = format!("invalid spec: {text}: empty section between colons");
            assert_eq!(check(mount, text).unwrap_err(), refusal);
        }
    }

    #[test]
    fn device_target_and_permissions_are_parsed_with_defaults() {
        assert_eq!(check(device, "/dev/a:r").unwrap(), "permissions: r source: /dev/a target: /dev/a");
        assert_eq!(check(device, "/dev/a:/dev/b").unwrap(), "permissions: rwm source: /dev/a target: /dev/b");
        assert!(check(device, "/dev/a:/dev/b:x").is_err());
    }
}
