//! Sockets to backends that have the address of their client as the source (transparent proxying). The crate `network`
//! arranges for the answers to come back.

use std::io;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::os::fd::AsFd;
use std::sync::{PoisonError, RwLock};

use nix::sys::socket::{setsockopt, sockopt};
use socket2::SockRef;

/// The [`Table::local_subnets`](crate::Table::local_subnets), shared by all workers.
#[derive(Debug, Default)]
pub(crate) struct LocalSubnets(RwLock<Vec<(Ipv4Addr, u8)>>);

impl LocalSubnets {
    pub(crate) fn set(&self, subnets: Vec<(Ipv4Addr, u8)>) {
        *self.0.write().unwrap_or_else(PoisonError::into_inner) = subnets;
    }

    /// Returns the address of a client if a backend can answer it. Overlay networks have IPv4 only.
    pub(crate) fn source_for(&self, client: SocketAddr) -> Option<Ipv4Addr> {
        let IpAddr::V4(address) = client.ip().to_canonical() else { return None };
        let is_inside = |(base, prefix): &(Ipv4Addr, u8)| {
            (address.to_bits() ^ base.to_bits()).leading_zeros() >= u32::from(*prefix)
        };
        let is_local = address.is_loopback()
            || self.0.read().unwrap_or_else(PoisonError::into_inner).iter().any(is_inside);
        (!is_local && !address.is_unspecified()).then_some(address)
    }
}

/// Binds a socket to the address of a client. Its port is not kept: the kernel gives a bound port to no connection of any
/// other address, so that many clients would use up all ports.
pub(crate) fn bind(socket: &impl AsFd, source: Ipv4Addr) -> io::Result<()> {
    setsockopt(socket, sockopt::IpTransparent, &true)?;
    setsockopt(socket, sockopt::IpBindAddressNoPort, &true)?;
    SockRef::from(socket).bind(&SocketAddr::from((source, 0)).into())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_addresses_that_backends_can_answer_are_used() {
        let subnets = LocalSubnets::default();
        subnets.set(vec![(Ipv4Addr::new(172, 31, 0, 0), 16)]);

        for (client, expected) in [
            ("192.0.2.1:5", Some("192.0.2.1")),
            ("[::ffff:172.30.0.2]:5", Some("172.30.0.2")),
            ("172.31.255.2:5", None),
            ("[::ffff:127.0.0.1]:5", None),
            ("[2001:db8::1]:5", None),
        ] {
            assert_eq!(
                subnets.source_for(client.parse().unwrap()),
                expected.map(|text| text.parse().unwrap()),
                "{client}"
            );
        }
    }
}
