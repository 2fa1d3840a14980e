//! The addresses at which visitors reach a node.

use std::collections::BTreeSet;
use std::net::IpAddr;

use crate::{LabelError, Node, NodeSpec};

const NONE: &str = "none";

impl Node {
    /// Returns the addresses in the node's label, or else its advertised address if that is public.
    pub fn public_addresses(&self) -> BTreeSet<IpAddr> {
        let advertised = || self.status.address.into_iter().filter(|address| is_public(*address)).collect();
        self.spec.public_addresses().ok().flatten().unwrap_or_else(advertised)
    }
}

impl NodeSpec {
    /// Parses the label with the public addresses. It may name private ones, for visitors in a private network.
    pub fn public_addresses(&self) -> Result<Option<BTreeSet<IpAddr>>, LabelError> {
        let label = &label::PUBLIC_ADDRESSES;
        let read = |text| parse(text).ok_or_else(|| LabelError::value(label, label.name, text));
        label.text_in(&self.labels).map(read).transpose()
    }
}

fn parse(text: &str) -> Option<BTreeSet<IpAddr>> {
    if text.trim() == NONE {
        return Some(BTreeSet::new());
    }
    let address = |item: &str| item.trim().trim_matches(['[', ']']).parse::<IpAddr>().ok();
    text.split(',')
        .map(|item| address(item).map(|it| it.to_canonical()).filter(|it| is_unicast(*it)))
        .collect()
}

fn is_unicast(address: IpAddr) -> bool {
    !address.is_unspecified() && !address.is_multicast()
}

fn is_public(address: IpAddr) -> bool {
    let is_private = match address {
        IpAddr::V4(address) => {
            let is_shared = matches!(address.octets(), [100, 64..=127, _, _]);
            address.is_private() || address.is_link_local() || is_shared
        }
        IpAddr::V6(address) => address.is_unique_local() || address.is_unicast_link_local(),
    };
    is_unicast(address) && !address.is_loopback() && !is_private
}
