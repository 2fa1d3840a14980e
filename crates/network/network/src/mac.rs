//! The MAC address derived from an IPv4 address.

use std::net::Ipv4Addr;

use crate::Mac;

/// Returns the MAC address of an endpoint with this IPv4 address, the same on every node.
pub fn mac_of(address: Ipv4Addr) -> Mac {
    let [a, b, c, d] = address.octets();
    [0x02, 0x42, a, b, c, d]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn mac_embeds_the_ip_address() {
        assert_eq!(mac_of(Ipv4Addr::new(10, 0, 1, 7)), [0x02, 0x42, 10, 0, 1, 7]);
    }
}
