//! Options of published ports for the ingress proxy. They are stored in service labels, so that any client can set
//! them.

use std::collections::BTreeMap;
use std::time::Duration;

use label::{Group, Label};

use super::Reader;
use crate::{EndpointSpec, HostIps, Invalid, LabelError, PortSpec, Protocol, PublishMode};

/// The resolution of the proxy's timeouts.
const TIMEOUT_MIN: Duration = Duration::from_millis(1);

/// The options of a port of the containers.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct PortOptions {
    pub forwarding_mode: ForwardingMode,
    pub timeouts: PortTimeouts,
    /// `None` for the default of the protocol.
    preserves_client_address: Option<bool>,
}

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

/// Returns the options of all ports that have any.
pub(super) fn read(reader: &mut Reader<'_>) -> BTreeMap<u16, PortOptions> {
    let mut ports = BTreeMap::<u16, PortOptions>::new();
    for (name, text) in
        label::reserved(reader.labels).filter(|(name, _)| Group::of(name) == Some(Group::Port))
    {
        let known =
            label::split_port(name).and_then(|(target, option)| Some((target, Group::Port.find(option)?)));
        reader.record(match known {
            Some((_, label)) if *label == label::PORT_HOST_IP => Ok(()),
            // A port such as `080` has no effect and gets a warning, but its value is validated.
            Some((target, label)) if label.for_port(target) != name => {
                PortOptions::default().set(target, label, text)
            }
            Some((target, label)) => ports.entry(target).or_default().set(target, label, text),
            None => Err(LabelError::UnknownPortOption { name: name.to_owned() }),
        });
    }
    ports
}

/// Returns the host addresses by target port.
pub(super) fn read_host_ips(reader: &mut Reader<'_>) -> BTreeMap<u16, HostIps> {
    let (mut ports, label) = (BTreeMap::new(), &label::PORT_HOST_IP);
    for (name, text) in label::reserved(reader.labels) {
        let Some((target, _)) = label::split_port(name).filter(|(_, option)| *option == label.option())
        else {
            continue;
        };
        reader.record(match HostIps::parse(text) {
            _ if label.for_port(target) != name => {
                Err(LabelError::UnknownPortOption { name: name.to_owned() })
            }
            Some(addresses) => {
                ports.insert(target, addresses);
                Ok(())
            }
            None => Err(LabelError::value(label, name, text)),
        });
    }
    ports
}

/// Refuses options that apply to none of the published ports with their target.
pub(crate) fn validate(options: &BTreeMap<u16, PortOptions>, endpoint: &EndpointSpec) -> Result<(), Invalid> {
    options.iter().try_for_each(|(target, options)| {
        let ports: Vec<&PortSpec> = endpoint.ports.iter().filter(|port| port.target == *target).collect();
        options.validate_mode(*target, &ports)?;
        options.validate_timeouts(*target, &ports)
    })
}

impl PortOptions {
    /// Returns `true` if the ingress proxy connects to the port with the address of its client. HTTP and the PROXY protocol
    /// carry it themselves, and their servers expect the address of a proxy. UDP has no fallback for a client that a task
    /// cannot answer, so that it has to be asked for.
    pub fn preserves_client_address(&self, protocol: Protocol) -> bool {
        match protocol {
            Protocol::Tcp => {
                self.preserves_client_address.unwrap_or(true) && self.forwarding_mode == ForwardingMode::Bytes
            }
            Protocol::Udp | Protocol::Sctp => self.preserves_client_address.unwrap_or(false),
        }
    }

    fn set(&mut self, target: u16, label: &'static Label, text: &str) -> Result<(), LabelError> {
        let timeout = || match label::value::duration(text) {
            Some(Duration::ZERO) => Ok(Duration::ZERO),
            Some(timeout) => Ok(timeout.max(TIMEOUT_MIN)),
            None => Err(LabelError::PortTimeout { name: label.for_port(target), text: text.to_owned() }),
        };
        let mut set_mode = |mode| {
            if self.forwarding_mode != ForwardingMode::Bytes {
                return Err(LabelError::TwoProtocols { target });
            }
            self.forwarding_mode = mode;
            Ok(())
        };
        match (label.option(), text) {
            ("app_protocol", "" | "tcp") | ("proxy_protocol", "") => {}
            ("app_protocol", "http") => set_mode(ForwardingMode::Http)?,
            ("proxy_protocol", "v1") => set_mode(ForwardingMode::ProxyProtocol(ProxyProtocolVersion::V1))?,
            ("proxy_protocol", "v2") => set_mode(ForwardingMode::ProxyProtocol(ProxyProtocolVersion::V2))?,
            ("client_address", "preserve") => self.preserves_client_address = Some(true),
            ("client_address", "hide") => self.preserves_client_address = Some(false),
            ("connect_timeout", _) => self.timeouts.connect = Some(timeout()?),
            ("header_timeout", _) => self.timeouts.header = Some(timeout()?),
            ("idle_timeout", _) => self.timeouts.idle = Some(timeout()?),
            ("stream_idle_timeout", _) => self.timeouts.stream_idle = Some(timeout()?),
            _ => return Err(LabelError::value(label, &label.for_port(target), text)),
        }
        Ok(())
    }

    fn validate_mode(&self, target: u16, ports: &[&PortSpec]) -> Result<(), Invalid> {
        let (label, value) = match self.forwarding_mode {
            ForwardingMode::Bytes => return Ok(()),
            ForwardingMode::Http => (&label::PORT_APP_PROTOCOL, "http"),
            ForwardingMode::ProxyProtocol(ProxyProtocolVersion::V1) => (&label::PORT_PROXY_PROTOCOL, "v1"),
            ForwardingMode::ProxyProtocol(ProxyProtocolVersion::V2) => (&label::PORT_PROXY_PROTOCOL, "v2"),
        };
        if let Some(port) = ports.first().filter(|_| !has_ingress_port(ports, Protocol::Tcp)) {
            return Err(Invalid::because(format!(
                "the label {}={value} is for tcp ports published with ingress mode, and port {target}/{} is not",
                label.for_port(target),
                port.protocol.as_str()
            )));
        }
        if self.preserves_client_address == Some(true)
            && ports.iter().all(|port| port.protocol == Protocol::Tcp)
        {
            return Err(Invalid::because(format!(
                "invalid value \"preserve\" of the label {}: use the header in which HTTP or the PROXY protocol has \
                 the address",
                label::PORT_CLIENT_ADDRESS.for_port(target)
            )));
        }
        Ok(())
    }

    fn validate_timeouts(&self, target: u16, ports: &[&PortSpec]) -> Result<(), Invalid> {
        let PortTimeouts { connect, header, idle, stream_idle } = self.timeouts;
        let [is_tcp, is_udp] =
            [Protocol::Tcp, Protocol::Udp].map(|protocol| has_ingress_port(ports, protocol));
        let is_http = is_tcp && self.forwarding_mode == ForwardingMode::Http;
        for (label, timeout, applies, scope) in [
            (&label::PORT_CONNECT_TIMEOUT, connect, is_tcp, "tcp ports"),
            (&label::PORT_HEADER_TIMEOUT, header, is_http, "ports with app_protocol=http"),
            (
                &label::PORT_IDLE_TIMEOUT,
                idle,
                is_http || is_udp,
                "udp ports and ports with app_protocol=http",
            ),
            (&label::PORT_STREAM_IDLE_TIMEOUT, stream_idle, is_http, "ports with app_protocol=http"),
        ] {
            if timeout.is_some() && !applies && !ports.is_empty() {
                return Err(Invalid::because(format!(
                    "the label {} is for {scope} that are published with ingress mode, and port {target} is not: \
                     remove the label, or change the port",
                    label.for_port(target)
                )));
            }
        }
        Ok(())
    }
}

fn has_ingress_port(ports: &[&PortSpec], protocol: Protocol) -> bool {
    ports.iter().any(|port| port.protocol == protocol && port.mode == PublishMode::Ingress)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ServiceLabels;

    fn validate(labels: &ServiceLabels, endpoint: &EndpointSpec) -> Result<(), Invalid> {
        labels.validate()?;
        super::validate(&labels.extensions().ports, endpoint)
    }

    fn labels(pairs: &str) -> ServiceLabels {
        let pairs = pairs.split_whitespace().map(|pair| pair.split_once('=').unwrap());
        pairs.map(|(key, value)| (format!("drover.port.{key}"), value.to_owned())).collect()
    }

    fn port(target: u16, protocol: Protocol, mode: PublishMode) -> PortSpec {
        PortSpec { name: String::new(), protocol, target, published: 0, mode, host_ips: Vec::new() }
    }

    #[test]
    fn labels_set_port_proxy_options() {
        let labels = labels(
            "80.app_protocol=http 90.proxy_protocol=v2 91.proxy_protocol=v1 92.app_protocol=tcp 93.app_protocol=x",
        );

        let modes = [80, 81, 90, 91, 92, 93].map(|target| labels.extensions().port(target).forwarding_mode);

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
            [Protocol::Tcp, Protocol::Udp]
                .map(|protocol| labels.extensions().port(target).preserves_client_address(protocol))
        });

        assert_eq!(preserved, [[true, false], [false, false], [true, true], [false, false]]);
    }

    #[test]
    fn labels_set_the_timeouts_of_their_port() {
        let labels = labels(
            "80.connect_timeout=1s 80.header_timeout=1m30s 80.stream_idle_timeout=0 81.idle_timeout=1h",
        );
        let seconds = |seconds| Some(Duration::from_secs(seconds));

        let timeouts = [80, 81].map(|target| labels.extensions().port(target).timeouts);

        let first =
            PortTimeouts { connect: seconds(1), header: seconds(90), idle: None, stream_idle: seconds(0) };
        assert_eq!(timeouts, [first, PortTimeouts { idle: seconds(3600), ..PortTimeouts::default() }]);
    }

    #[test]
    fn invalid_port_labels_are_refused() {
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
            "7.idle_timeout=1.5m",
            "080.app_protocol=http",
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
                "invalid value \"10\" of the label drover.port.80.connect_timeout: use a duration",
            ),
            ("7.idle_timeout=-1s", "or 0 for no limit"),
            ("80.idle_timeout=1s", "is for udp ports and ports with app_protocol=http"),
            ("80.stream_idle_timeout=1s", "is for ports with app_protocol=http"),
            ("53.connect_timeout=1s", "is for tcp ports"),
            ("90.connect_timeout=1s", "published with ingress mode, and port 90 is not"),
            ("80.timeout=1s", "header_timeout, idle_timeout"),
            ("80.idle-timeout=1s", "did you mean drover.port.80.idle_timeout?"),
            ("80.nope=1", "unknown label drover.port.80.nope"),
            ("x.app_protocol=http", "unknown label drover.port.x.app_protocol"),
            ("99999.app_protocol=http", "unknown label"),
        ] {
            let error = validate(&labels(bad), &endpoint).unwrap_err().to_string();

            assert!(error.contains(reason), "{bad}: {error}");
        }
    }
}
