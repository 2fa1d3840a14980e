//! Attachments of standalone containers (`docker run`) to overlay networks.

use std::fmt;
use std::net::Ipv4Addr;

use model::{Attachment, AttachmentId, Network, NodeId};
use store::{Draft, View};

use crate::address::{self, AddressPools, AddressStatus, NotInSubnet};
use crate::fixed_address;

/// A request to attach a standalone container to a network.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AttachedContainer {
    /// Chosen by the node.
    pub id: AttachmentId,
    pub node: NodeId,
    /// The container's id on its node.
    pub container: String,
    /// The DNS names of the container.
    pub names: Vec<String>,
    /// The requested address; `None` for any.
    pub address: Option<Ipv4Addr>,
}

/// An error of [`attach`], with a message for the user.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum AttachError {
    /// The requested address is not in the network's subnet.
    AddressOutOfSubnet(String),
    AddressInUse(String),
    NoFreeAddress(String),
}

impl fmt::Display for AttachError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::AddressOutOfSubnet(message)
            | Self::AddressInUse(message)
            | Self::NoFreeAddress(message) => f.write_str(message),
        }
    }
}

/// Returns the network object with the container attached.
///
/// A container has one attachment per network. An existing one, which its node has not released yet, is
/// replaced, and its address is kept unless another is requested.
pub fn attach(
    view: &View,
    network: &Network,
    attached_container: AttachedContainer,
) -> Result<Network, AttachError> {
    let AttachedContainer { id, node, container, names, address: requested } = attached_container;
    let mut network = network.clone();
    let is_previous = |attachment: &Attachment| attachment.node == node && attachment.container == container;
    let previous = network.attachments.iter().position(is_previous).map(|at| network.attachments.remove(at));
    let kept_address = previous.map(|attachment| attachment.address).filter(|previous_address| {
        requested.is_none_or(|requested_address| requested_address == *previous_address)
    });
    let address = match (kept_address, requested) {
        (Some(address), _) => address,
        (None, Some(address)) => {
            check_address(view, &network, address)?;
            address
        }
        (None, None) => {
            let mut address_pools = AddressPools::default();
            let address = address_pools
                .allocate(view, &network)
                .map_err(|reason| AttachError::NoFreeAddress(reason.to_string()))?;
            network.last_address = Some(address);
            address
        }
    };
    network.attachments.push(Attachment { id, node, container, address, names });
    Ok(network)
}

fn check_address(view: &View, network: &Network, address: Ipv4Addr) -> Result<(), AttachError> {
    let name = &network.spec.name;
    match address::address_status(view, network, address) {
        Ok(AddressStatus::Free) if !fixed_address::requested(view, network).contains(&address) => Ok(()),
        Ok(AddressStatus::Free | AddressStatus::InUse) => Err(AttachError::AddressInUse(format!(
            "Address already in use: network {name} has given {address} to another"
        ))),
        Err(NotInSubnet) => Err(AttachError::AddressOutOfSubnet(format!(
            "no configured subnet contains IP address {address}"
        ))),
    }
}

/// Removes the attachments of removed nodes. Containers of a node that is only unreachable may still run and
/// keep their addresses.
pub(crate) fn plan(draft: &mut Draft) {
    let is_lost = |view: &View, attachment: &Attachment| view.node(attachment.node).is_none();
    let view = draft.view().clone();
    for network in view.networks_with_attachments() {
        if network.attachments.iter().any(|attachment| is_lost(&view, attachment)) {
            let mut network = (**network).clone();
            network.attachments.retain(|attachment| !is_lost(&view, attachment));
            draft.put(network);
        }
    }
}
