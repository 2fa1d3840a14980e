//! The ports of this daemon, which are not published for any service.
//!
//! Managers refuse such services, but stored ones may have such a port, and a daemon can be given a port that is
//! published already. The proxy would take it as soon as the daemon restarts.

use std::collections::BTreeSet;

use dataplane::ListenFailure;
use ingress::{Table, Transport};
use model::{PortSpec, Protocol};

const REASON: &str = "the port is reserved for the daemon";

/// The refusal of a task's host-mode port.
#[derive(Debug, thiserror::Error)]
#[error("cannot publish {number}/{}: {REASON}; publish another port", .protocol.as_str())]
pub(crate) struct PortIsReserved {
    number: u16,
    protocol: Protocol,
}

/// The ports on which this daemon listens, or will listen as a manager.
#[derive(Debug, Clone, Copy)]
pub(crate) struct ReservedPorts<'a> {
    pub(crate) tcp: &'a BTreeSet<u16>,
    /// The UDP ports of the overlays and of the tunnel, if these exist.
    pub(crate) udp: [Option<u16>; 2],
}

impl ReservedPorts<'_> {
    /// Removes the reserved ports from a table. Returns those that it had.
    pub(crate) fn remove_from(self, table: &mut Table) -> Vec<ListenFailure> {
        let mut failures = Vec::new();
        let mut fail =
            |port, transport| failures.push(ListenFailure { port, transport, error: REASON.into() });
        table.ports.retain(|number, port| {
            if self.tcp.contains(number) && port.tcp.take().is_some() {
                fail(*number, Transport::Tcp);
            }
            if self.udp.contains(&Some(*number)) && port.udp.take().is_some() {
                fail(*number, Transport::Udp);
            }
            port.tcp.is_some() || port.udp.is_some()
        });
        failures
    }

    /// Refuses the host-mode port of a task if it is reserved.
    pub(crate) fn check(self, port: &PortSpec) -> Result<(), PortIsReserved> {
        let is_reserved = match port.protocol {
            Protocol::Tcp => self.tcp.contains(&port.published),
            Protocol::Udp => self.udp.contains(&Some(port.published)),
            Protocol::Sctp => false,
        };
        if is_reserved {
            return Err(PortIsReserved { number: port.published, protocol: port.protocol });
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use ingress::{AppProtocol, PublishedPort, TcpPort};
    use model::PublishMode;

    use super::*;

    #[test]
    fn proxy_gets_no_port_of_the_daemon() {
        let tcp = Some(TcpPort { carries: AppProtocol::Bytes, backends: Vec::new() });
        let both = PublishedPort { tcp: tcp.clone(), udp: Some(Vec::new()), ..PublishedPort::default() };
        let mut table = Table::default();
        table.ports.extend([2377, 4789, 8080].map(|number| (number, both.clone())));
        table.ports.insert(2376, PublishedPort { tcp, ..PublishedPort::default() });

        let failures =
            ReservedPorts { tcp: &[2376, 2377].into(), udp: [Some(4789), None] }.remove_from(&mut table);

        let failed: Vec<_> = failures.iter().map(|failure| (failure.port, failure.transport)).collect();
        assert_eq!(failed, [(2376, Transport::Tcp), (2377, Transport::Tcp), (4789, Transport::Udp)]);
        let left = table.ports.iter().map(|(number, port)| (*number, port.tcp.is_some(), port.udp.is_some()));
        assert_eq!(left.collect::<Vec<_>>(), [(2377, false, true), (4789, true, false), (8080, true, true)]);
    }

    #[test]
    fn task_gets_no_port_of_the_daemon() {
        let reserved = ReservedPorts { tcp: &[2377].into(), udp: [Some(4789), Some(4790)] };

        for (published, protocol, is_allowed) in [
            (2377, Protocol::Tcp, false),
            (4789, Protocol::Udp, false),
            (4790, Protocol::Udp, false),
            (2377, Protocol::Udp, true),
            (4789, Protocol::Tcp, true),
        ] {
            let port = PortSpec {
                name: String::new(),
                protocol,
                target: 80,
                published,
                mode: PublishMode::Host,
                host_ips: Vec::new(),
            };
            assert_eq!(reserved.check(&port).is_ok(), is_allowed, "{port:?}");
        }
    }
}
