//! The log drivers of the role `deploy`. A forwarder runs as root in the namespaces of the node.

use std::net::{IpAddr, SocketAddr};

use model::{Labels, LogDriver};

use crate::scope::Scope;
use crate::{Denied, refuse};

/// The drivers that write only the files of their container.
const FILE_DRIVERS: [&str; 4] = ["", "none", "json-file", "local"];
/// The options that choose neither a destination nor a file.
const FORMAT_OPTIONS: [&str; 28] = [
    "cache-compress",
    "cache-disabled",
    "cache-max-file",
    "cache-max-size",
    "env",
    "env-regex",
    "fluentd-async",
    "fluentd-async-connect",
    "fluentd-async-reconnect-interval",
    "fluentd-buffer-limit",
    "fluentd-max-retries",
    "fluentd-read-timeout",
    "fluentd-request-ack",
    "fluentd-retry-wait",
    "fluentd-sub-second-precision",
    "fluentd-write-timeout",
    "gelf-compression-level",
    "gelf-compression-type",
    "gelf-tcp-max-reconnect",
    "gelf-tcp-reconnect-delay",
    "labels",
    "labels-regex",
    "max-buffer-size",
    "mode",
    "syslog-facility",
    "syslog-format",
    "syslog-tls-skip-verify",
    "tag",
];

/// Refuses a driver with a destination on the node, unless the cluster's default or the service has it already.
pub(crate) fn check(scope: Scope<'_>, driver: &LogDriver, current: Option<&LogDriver>) -> Result<(), Denied> {
    let LogDriver { name, options } = driver;
    let default = scope.view.cluster().and_then(|cluster| cluster.spec.log_driver.as_ref());
    let is_same =
        |other: &LogDriver| other.name == *name && destination(&other.options).eq(destination(options));
    if FILE_DRIVERS.contains(&name.as_str()) || [default, current].into_iter().flatten().any(is_same) {
        return Ok(());
    }
    let is_remote = match destination(options).collect::<Vec<_>>()[..] {
        [(option, address)] if *option == format!("{name}-address") => {
            parse_address(address).is_some_and(|address| !is_local(scope, address))
        }
        _ => false,
    };
    if is_remote {
        return Ok(());
    }
    refuse(format!(
        "has the log driver {name} with a socket, file or host name that may be on a node: use the IP address of \
         another host, or let an administrator set the driver"
    ))
}

fn destination(options: &Labels) -> impl Iterator<Item = (&String, &String)> {
    options.iter().filter(|(option, _)| !FORMAT_OPTIONS.contains(&option.as_str()))
}

/// Returns the IP address in `[SCHEME://]ADDRESS[:PORT]`. A name could resolve to anything on the node.
fn parse_address(text: &str) -> Option<IpAddr> {
    let schemes = ["udp://", "tcp://", "tls://", "tcp+tls://"];
    let rest = schemes.iter().find_map(|scheme| text.strip_prefix(scheme)).unwrap_or(text);
    let with_port = rest.parse::<SocketAddr>().or_else(|_| format!("{rest}:0").parse());
    Some(with_port.ok()?.ip().to_canonical())
}

fn is_local(scope: Scope<'_>, address: IpAddr) -> bool {
    address.is_loopback()
        || address.is_unspecified()
        || address.is_multicast()
        || scope.view.nodes().any(|node| node.status.address == Some(address))
}
