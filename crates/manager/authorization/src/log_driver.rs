//! The log drivers of the role `deploy`. A forwarder runs as root in the namespaces of the node.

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

/// Refuses a destination unless the cluster's default or the service has it already. Managers know neither all addresses
/// of a node, nor how it resolves a name.
pub(crate) fn check(scope: Scope<'_>, driver: &LogDriver, current: Option<&LogDriver>) -> Result<(), Denied> {
    let LogDriver { name, options } = driver;
    let default = scope.view.cluster().and_then(|cluster| cluster.spec.log_driver.as_ref());
    let is_same =
        |other: &LogDriver| other.name == *name && destination(&other.options).eq(destination(options));
    if FILE_DRIVERS.contains(&name.as_str()) || [default, current].into_iter().flatten().any(is_same) {
        return Ok(());
    }
    refuse(format!(
        "has the log driver {name}, whose destination may be on a node: an administrator can set it for the service, \
         or as the default of the cluster"
    ))
}

fn destination(options: &Labels) -> impl Iterator<Item = (&String, &String)> {
    options.iter().filter(|(option, _)| !FORMAT_OPTIONS.contains(&option.as_str()))
}
