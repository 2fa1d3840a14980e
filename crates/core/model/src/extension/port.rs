//! Options of published ports for the ingress proxy. They are stored in service labels, so that any client can set
//! them.

use std::time::Duration;

use crate::{EndpointSpec, Invalid, Labels, PortSpec, Protocol, PublishMode, label_duration};

/// The prefix of all port labels.
const PREFIX: &str = "drover.port.";
/// The suffix of the label for the application protocol.
const APP_PROTOCOL: &str = "app_protocol";
/// The suffix of the label for the PROXY protocol.
const PROXY_PROTOCOL: &str = "proxy_protocol";
/// The suffix of the label that decides whether tasks see the address of the client.
pub const CLIENT_ADDRESS: &str = "client_address";
const CONNECT_TIMEOUT: &str = "connect_timeout";
const HEADER_TIMEOUT: &str = "header_timeout";
const IDLE_TIMEOUT: &str = "idle_timeout";
const STREAM_IDLE_TIMEOUT: &str = "stream_idle_timeout";
/// The suffixes of the labels for [`PortTimeouts`].
pub const PORT_TIMEOUT_NAMES: [&str; 4] =
    [CONNECT_TIMEOUT, HEADER_TIMEOUT, IDLE_TIMEOUT, STREAM_IDLE_TIMEOUT];

/// The way the ingress proxy forwards the traffic of a published port.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum ForwardingMode {
    /// Forwards bytes or datagrams.
    #[default]
    Bytes,
    /// Forwards bytes after a PROXY protocol header, which contains the client's address.
    ProxyProtocol(ProxyProtocolVersion),
    /// Forwards HTTP requests, each load balanced separately.
    Http,
}

/// A version of the PROXY protocol.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ProxyProtocolVersion {
    /// The text format.
    V1,
    /// The binary format.
    V2,
}

/// The timeouts of a published port. `None` stands for the default of the ingress proxy, and zero for no limit.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct PortTimeouts {
    /// The time that a task has to accept a connection.
    pub connect: Option<Duration>,
    /// The time that the header of an HTTP request may take.
    pub header: Option<Duration>,
    /// The time that an HTTP connection may be without a request, or a UDP flow without a datagram.
    pub idle: Option<Duration>,
    /// The time that an HTTP request may be without a byte in either direction.
    pub stream_idle: Option<Duration>,
}

impl PortTimeouts {
    /// Returns the timeouts that the service's labels specify for a port; invalid labels are ignored.
    pub fn from_labels(labels: &Labels, target: u16) -> Self {
        let timeout = |name| label_duration::parse(labels.get(&port_label(target, name))?);
        Self {
            connect: timeout(CONNECT_TIMEOUT),
            header: timeout(HEADER_TIMEOUT),
            idle: timeout(IDLE_TIMEOUT),
            stream_idle: timeout(STREAM_IDLE_TIMEOUT),
        }
    }
}

impl ForwardingMode {
    /// Returns the mode that the service's labels specify for a port; invalid labels are ignored.
    pub fn from_labels(labels: &Labels, target: u16) -> Self {
        Self::parse(labels, target).unwrap_or_default()
    }

    fn parse(labels: &Labels, target: u16) -> Result<Self, Invalid> {
        let label = |name: &str| labels.get(&port_label(target, name)).map(String::as_str);
        let is_http = match label(APP_PROTOCOL) {
            None | Some("" | "tcp") => false,
            Some("http") => true,
            Some(other) => return Err(refused(target, APP_PROTOCOL, other, "http or tcp")),
        };
        let header = match label(PROXY_PROTOCOL) {
            None | Some("") => None,
            Some("v1") => Some(ProxyProtocolVersion::V1),
            Some("v2") => Some(ProxyProtocolVersion::V2),
            Some(other) => return Err(refused(target, PROXY_PROTOCOL, other, "v1 or v2")),
        };
        match (is_http, header) {
            (false, None) => Ok(Self::Bytes),
            (false, Some(header)) => Ok(Self::ProxyProtocol(header)),
            (true, None) => Ok(Self::Http),
            (true, Some(_)) => Err(Invalid::because(format!(
                "port {target} cannot have both {APP_PROTOCOL}=http and {PROXY_PROTOCOL}: HTTP carries the client's \
                 address in a header of its own"
            ))),
        }
    }
}

/// Returns `true` if the ingress proxy connects to a port with the address of its client. HTTP and the PROXY protocol carry
/// it themselves, and their servers expect the address of a proxy. UDP has no fallback for a client that a task cannot
/// answer, so that it has to be asked for.
pub fn preserves_client_address(labels: &Labels, target: u16, protocol: Protocol) -> bool {
    let value = labels.get(&port_label(target, CLIENT_ADDRESS)).map(String::as_str);
    match protocol {
        Protocol::Tcp => {
            value != Some("hide") && ForwardingMode::from_labels(labels, target) == ForwardingMode::Bytes
        }
        Protocol::Udp | Protocol::Sctp => value == Some("preserve"),
    }
}

/// Returns the label with this suffix for a port.
pub fn port_label(target: u16, name: &str) -> String {
    format!("{PREFIX}{target}.{name}")
}

fn refused(target: u16, name: &str, value: &str, reason: &str) -> Invalid {
    let label = port_label(target, name);
    Invalid::because(format!("invalid value {value:?} of the label {label}: use {reason}"))
}

/// Validates the port labels.
pub(crate) fn validate(labels: &Labels, endpoint: &EndpointSpec) -> Result<(), Invalid> {
    for (label, value) in labels.range(PREFIX.to_owned()..) {
        let Some(rest) = label.strip_prefix(PREFIX) else { break };
        let parts = rest.split_once('.').and_then(|(target, name)| Some((target.parse().ok()?, name)));
        let is_known = |name| {
            [APP_PROTOCOL, PROXY_PROTOCOL, CLIENT_ADDRESS].contains(name) || PORT_TIMEOUT_NAMES.contains(name)
        };
        let Some((target, name)) = parts.as_ref().filter(|(_, name)| is_known(name)).copied() else {
            return Err(Invalid::because(format!(
                "unknown label {label}: ports have {PREFIX}TARGET.NAME with the names {APP_PROTOCOL}, \
                 {PROXY_PROTOCOL}, {CLIENT_ADDRESS}, {}",
                PORT_TIMEOUT_NAMES.join(", ")
            )));
        };
        let mode = ForwardingMode::parse(labels, target)?;
        let is_proxied =
            |port: &&PortSpec| port.protocol == Protocol::Tcp && port.mode == PublishMode::Ingress;
        let ports: Vec<&PortSpec> = endpoint.ports.iter().filter(|port| port.target == target).collect();
        if PORT_TIMEOUT_NAMES.contains(&name) {
            validate_timeout(target, name, value, mode, &ports)?;
        } else if name == CLIENT_ADDRESS {
            validate_client_address(target, value, mode, &ports)?;
        } else if mode != ForwardingMode::Bytes
            && !ports.iter().any(is_proxied)
            && let Some(port) = ports.first()
        {
            return Err(Invalid::because(format!(
                "the label {label}={value} is for tcp ports published with ingress mode, and port {target}/{} is not",
                port.protocol.as_str()
            )));
        }
    }
    Ok(())
}

fn validate_client_address(
    target: u16,
    value: &str,
    mode: ForwardingMode,
    ports: &[&PortSpec],
) -> Result<(), Invalid> {
    let is_carried = mode != ForwardingMode::Bytes && ports.iter().all(|port| port.protocol == Protocol::Tcp);
    match value {
        "preserve" if is_carried => Err(refused(
            target,
            CLIENT_ADDRESS,
            value,
            "the header in which HTTP or the PROXY protocol has the address",
        )),
        "preserve" | "hide" => Ok(()),
        _ => Err(refused(target, CLIENT_ADDRESS, value, "preserve or hide")),
    }
}

/// Validates a timeout, which has to apply to one of the ports with its target if there are any.
fn validate_timeout(
    target: u16,
    name: &str,
    value: &str,
    mode: ForwardingMode,
    ports: &[&PortSpec],
) -> Result<(), Invalid> {
    if label_duration::parse(value).is_none() {
        return Err(refused(target, name, value, &format!("{}, or 0 for no limit", label_duration::SYNTAX)));
    }
    let has =
        |protocol| ports.iter().any(|port| port.protocol == protocol && port.mode == PublishMode::Ingress);
    let is_http = has(Protocol::Tcp) && mode == ForwardingMode::Http;
    let (applies, scope) = match name {
        CONNECT_TIMEOUT => (has(Protocol::Tcp), "tcp ports"),
        IDLE_TIMEOUT => (is_http || has(Protocol::Udp), "udp ports and ports with app_protocol=http"),
        _ => (is_http, "ports with app_protocol=http"),
    };
    if applies || ports.is_empty() {
        return Ok(());
    }
    Err(Invalid::because(format!(
        "the label {} is for {scope} that are published with ingress mode, and port {target} is not: remove the \
         label, or change the port",
        port_label(target, name)
    )))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn labels(pairs: &str) -> Labels {
        let pairs = pairs.split_whitespace().map(|pair| pair.split_once('=').unwrap());
        pairs.map(|(key, value)| (format!("drover.port.{key}"), value.to_owned())).collect()
    }

    fn port(target: u16, protocol: Protocol, mode: PublishMode) -> PortSpec {
        PortSpec { name: String::new(), protocol, target, published: 0, mode }
    }

    #[test]
    fn labels_say_how_a_port_is_carried() {
        let labels = labels(
            "80.app_protocol=http 90.proxy_protocol=v2 91.proxy_protocol=v1 92.app_protocol=tcp 93.app_protocol=x",
        );

        let modes = [80, 81, 90, 91, 92, 93].map(|target| ForwardingMode::from_labels(&labels, target));

        use ForwardingMode::{Bytes, Http, ProxyProtocol};
        assert_eq!(
            modes,
            [
                Http,
                Bytes,
                ProxyProtocol(ProxyProtocolVersion::V2),
                ProxyProtocol(ProxyProtocolVersion::V1),
                Bytes,
                Bytes
            ]
        );
    }

    #[test]
    fn client_address_is_the_default_for_plain_tcp_only() {
        let labels = labels("2.client_address=hide 3.client_address=preserve 4.proxy_protocol=v1");

        let preserved = [1, 2, 3, 4].map(|target| {
            [Protocol::Tcp, Protocol::Udp].map(|protocol| preserves_client_address(&labels, target, protocol))
        });

        assert_eq!(preserved, [[true, false], [false, false], [true, true], [false, false]]);
    }

    #[test]
    fn labels_set_the_timeouts_of_their_port() {
        let labels = labels(
            "80.connect_timeout=1s 80.header_timeout=1m30s 80.stream_idle_timeout=0 81.idle_timeout=1h",
        );
        let seconds = |seconds| Some(Duration::from_secs(seconds));

        let timeouts = [80, 81].map(|target| PortTimeouts::from_labels(&labels, target));

        let first =
            PortTimeouts { connect: seconds(1), header: seconds(90), idle: None, stream_idle: seconds(0) };
        assert_eq!(timeouts, [first, PortTimeouts { idle: seconds(3600), ..PortTimeouts::default() }]);
    }

    #[test]
    fn labels_that_make_no_sense_are_refused() {
        let endpoint = EndpointSpec {
            ports: vec![
                port(80, Protocol::Tcp, PublishMode::Ingress),
                port(53, Protocol::Udp, PublishMode::Ingress),
                port(443, Protocol::Udp, PublishMode::Ingress),
                port(443, Protocol::Tcp, PublishMode::Ingress),
                port(90, Protocol::Tcp, PublishMode::Host),
            ],
            ..EndpointSpec::default()
        };
        for valid in [
            "",
            "80.app_protocol=http",
            "7.proxy_protocol=v1",
            "53.app_protocol=tcp",
            "443.app_protocol=http",
            "80.connect_timeout=10s",
            "53.idle_timeout=5m",
            "7.idle_timeout=5m",
            "80.app_protocol=http 80.header_timeout=1m 80.idle_timeout=0 80.stream_idle_timeout=1h",
        ] {
            assert_eq!(validate(&labels(valid), &endpoint), Ok(()), "{valid}");
        }
        for (bad, reason) in [
            (
                "80.app_protocol=HTTP",
                "invalid value \"HTTP\" of the label drover.port.80.app_protocol: use http or tcp",
            ),
            ("80.client_address=false", "use preserve or hide"),
            ("80.app_protocol=http 80.client_address=preserve", "use the header"),
            ("80.proxy_protocol=v3", "use v1 or v2"),
            ("80.app_protocol=http 80.proxy_protocol=v1", "port 80 cannot have both"),
            ("53.app_protocol=http", "port 53/udp is not"),
            ("90.proxy_protocol=v2", "port 90/tcp is not"),
            (
                "80.connect_timeout=10",
                "invalid value \"10\" of the label drover.port.80.connect_timeout: use whole",
            ),
            ("7.idle_timeout=-1s", "or 0 for no limit"),
            ("80.idle_timeout=1s", "is for udp ports and ports with app_protocol=http"),
            ("80.stream_idle_timeout=1s", "is for ports with app_protocol=http"),
            ("53.connect_timeout=1s", "is for tcp ports"),
            ("90.connect_timeout=1s", "published with ingress mode, and port 90 is not"),
            ("80.timeout=1s", "header_timeout, idle_timeout"),
            ("80.nope=1", "unknown label drover.port.80.nope"),
            ("x.app_protocol=http", "unknown label drover.port.x.app_protocol"),
            ("99999.app_protocol=http", "unknown label"),
        ] {
            let error = validate(&labels(bad), &endpoint).unwrap_err().to_string();

            assert!(error.contains(reason), "{bad}: {error}");
        }
    }
}
