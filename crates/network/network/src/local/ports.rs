//! Published ports of containers on local networks.

use std::net::Ipv4Addr;

use super::record::LocalRecord;
use crate::controller::NetworkController;
use crate::host_port::Reservation;
use crate::ipv6_proxy::ProxyGuard;
use crate::{Error, HostPort, LocalAttachmentStatus, Protocol};

/// The published ports of a container; dropping it releases them.
#[derive(Debug, Default)]
pub(crate) struct PortReservations {
    _reservations: Vec<Reservation>,
    _ipv6_proxies: Vec<ProxyGuard>,
}

impl NetworkController {
    /// Publishes a container's ports and stores its record.
    pub(super) fn publish(
        &self,
        id: &str,
        previous: &LocalRecord,
        attachment: &mut LocalAttachmentStatus,
        requested: &[HostPort],
    ) -> Result<(), Error> {
        let published_address = attachment.published_address();
        let requested = if published_address.is_some() { requested } else { &[] };
        check_udp_over_ipv6(attachment, requested)?;
        let is_unchanged = previous.requested_ports == requested
            && previous.attachment.published_address() == published_address;
        let new_reservations = match published_address {
            _ if is_unchanged => None,
            Some(address) => {
                let (assigned, ports) = self.reserve_ports(id, previous, requested, address)?;
                attachment.host_ports = assigned;
                Some(ports)
            }
            None => Some(PortReservations::default()),
        };
        if is_unchanged {
            attachment.host_ports.clone_from(&previous.attachment.host_ports);
        }
        let record = LocalRecord { attachment: attachment.clone(), requested_ports: requested.to_vec() };
        if let Err(error) = record.write(&self.paths.locals.join(id)) {
            if new_reservations.is_some() {
                drop(new_reservations);
                self.restore_ports(id, previous);
            }
            return Err(error);
        }
        let mut state = self.locals.state();
        let container = state.containers.entry(id.to_owned()).or_default();
        let before = container.published();
        container.record = record;
        let Some(ports) = new_reservations else { return self.apply_ipv6_rules(&state) };
        container.ports = ports;
        let after = container.redirects();
        self.locals.table.replace_ports(&before, &after)?;
        self.apply_ipv6_rules(&state)?;
        drop(state);
        self.conntrack.update_udp_entries(before, after);
        Ok(())
    }

    /// Reserves published ports. If that fails, the container gets its former ones back.
    fn reserve_ports(
        &self,
        id: &str,
        previous: &LocalRecord,
        requested: &[HostPort],
        address: Ipv4Addr,
    ) -> Result<(Vec<HostPort>, PortReservations), Error> {
        // A port that the kernel chose earlier is kept.
        let reuse_port = |requested: &HostPort| {
            let mut pairs = previous.requested_ports.iter().zip(&previous.attachment.host_ports);
            pairs.find(|(before, _)| *before == requested).map_or(*requested, |(_, assigned)| *assigned)
        };
        let requested: Vec<HostPort> = requested.iter().map(reuse_port).collect();
        let before = {
            let mut state = self.locals.state();
            state.containers.get_mut(id).map(|container| std::mem::take(&mut container.ports))
        };
        drop(before);
        let result = requested.iter().map(Reservation::reserve).collect::<Result<Vec<_>, _>>();
        let result = result.inspect_err(|_| self.restore_ports(id, previous))?;
        let (mut reservations, assigned): (Vec<_>, Vec<_>) = result.into_iter().unzip();
        let ipv6_proxies = self.start_ipv6_proxies(Some(address), &mut reservations);
        Ok((assigned, PortReservations { _reservations: reservations, _ipv6_proxies: ipv6_proxies }))
    }

    /// Reserves the ports again that a container had before a change that failed.
    fn restore_ports(&self, id: &str, previous: &LocalRecord) {
        let Some(address) = previous.attachment.published_address() else { return };
        let restored = self.reserve_same_ports(&previous.attachment.host_ports, address);
        if let (Ok(ports), Some(container)) = (restored, self.locals.state().containers.get_mut(id)) {
            container.ports = ports;
        }
    }

    pub(crate) fn reserve_same_ports(
        &self,
        assigned: &[HostPort],
        address: Ipv4Addr,
    ) -> Result<PortReservations, Error> {
        let reserved = assigned.iter().map(Reservation::reserve).collect::<Result<Vec<_>, _>>()?;
        let mut reservations: Vec<_> = reserved.into_iter().map(|(reservation, _)| reservation).collect();
        let ipv6_proxies = self.start_ipv6_proxies(Some(address), &mut reservations);
        Ok(PortReservations { _reservations: reservations, _ipv6_proxies: ipv6_proxies })
    }
}

/// Refuses UDP ports on IPv6 addresses that the packet filter cannot redirect to the container.
fn check_udp_over_ipv6(attachment: &LocalAttachmentStatus, requested: &[HostPort]) -> Result<(), Error> {
    let has_ipv6 = attachment.ipv6_default_interface().is_some();
    let mut udp = requested.iter().filter(|port| port.protocol == Protocol::Udp && port.host_ip.is_ipv6());
    let refused = udp.find(|port| !has_ipv6 || port.host_ip.is_loopback());
    refused.map_or(Ok(()), |port| Err(Error::UdpOverIpv6 { port: port.to_string() }))
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::net::TcpListener;

    use crate::namespace::run_in_new;
    use crate::{
        Attachment, Config, DEFAULT_NETWORK, HostPort, LocalAttachment, LocalEndpoint, Network, Protocol,
    };

    #[test]
    #[ignore = "needs root"]
    fn ports_stay_reserved_if_their_change_cannot_be_stored() {
        let directory = tempfile::tempdir().unwrap();
        run_in_new(|| {
            let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
            let network = Network::open(Config::new(directory.path(), None)).unwrap();
            let publish = |published| {
                let host_ip = std::net::Ipv4Addr::UNSPECIFIED.into();
                let endpoint = LocalEndpoint { network: DEFAULT_NETWORK.into(), ..LocalEndpoint::default() };
                let desired = LocalAttachment {
                    endpoints: vec![endpoint],
                    default_route_network: Some(DEFAULT_NETWORK.into()),
                    host_ports: vec![HostPort { host_ip, published, target: 80, protocol: Protocol::Tcp }],
                };
                runtime.block_on(network.attach_local("a", &desired))
            };
            runtime.block_on(network.attach("a", &Attachment::default())).unwrap();
            publish(8080).unwrap();
            // A directory cannot be replaced by the new record.
            let record = directory.path().join("local/a");
            fs::remove_file(&record).unwrap();
            fs::create_dir(&record).unwrap();

            assert!(publish(9090).is_err());

            assert!(TcpListener::bind("0.0.0.0:8080").is_err());
            assert!(TcpListener::bind("0.0.0.0:9090").is_ok());
            fs::remove_dir(&record).unwrap();
            runtime.block_on(network.destroy()).unwrap();
        });
    }
}
