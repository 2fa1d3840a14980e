//! VLAN links for parents of macvlan networks, such as `eth0.30`, that the host does not have.

use std::net::IpAddr;

use netlink::link::{self, Link, links};
use netlink::route::addresses;
use netlink::{Batch, Socket};

use crate::Error;

/// The alias of the links that were created here.
const ALIAS: &str = "drover-vlan";
const ID_MAX: u16 = 4094;

/// Returns the trunk and the VLAN id in the name of a link.
fn parse(name: &str) -> Option<(&str, u16)> {
    let (trunk, id) = name.split_once('.')?;
    Some((trunk, id.parse().ok().filter(|id| (1..=ID_MAX).contains(id))?))
}

/// Returns a parent link. A missing one is created if it names a VLAN of a link that is up.
pub(super) fn find_or_create(socket: &Socket, present: &[Link], name: &str) -> Result<Link, Error> {
    if let Some(found) = link::find_by_name(present, name) {
        return Ok(found.clone());
    }
    let unknown = || Error::UnknownParentLink { link: name.to_owned() };
    let (trunk, id) = parse(name).ok_or_else(unknown)?;
    let trunk = link::find_by_name(present, trunk).filter(|trunk| trunk.is_up).ok_or_else(unknown)?;
    let mut batch = Batch::default();
    batch.add_link("create the VLAN link", link::vlan(name, trunk.index, id));
    batch.send(socket, name)?;
    let created = links(socket)?.into_iter().find(|link| link.name == name).ok_or_else(unknown)?;
    let mut batch = Batch::default();
    batch.set_link("set the alias of the VLAN link", link::with_alias(created.index, ALIAS));
    batch.set_link("bring up the VLAN link", link::up(created.index));
    batch.send(socket, name)?;
    Ok(created)
}

/// Removes a link that was created here, unless the host has given it an address or a bridge since.
pub(super) fn remove_own(socket: &Socket, name: &str) -> Result<(), Error> {
    let is_own = |link: &Link| link.name == name && link.alias.as_deref() == Some(ALIAS);
    let Some(own) = links(socket)?.into_iter().find(is_own) else { return Ok(()) };
    let is_automatic = |address: IpAddr| matches!(address, IpAddr::V6(it) if it.is_unicast_link_local());
    let has_address = addresses(socket)?.iter().any(|it| it.link == own.index && !is_automatic(it.address));
    if has_address || own.master.is_some() {
        return Ok(());
    }
    let mut batch = Batch::default();
    batch.remove_link("remove the VLAN link", link::by_name(name));
    Ok(batch.send(socket, name)?)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn name_of_a_vlan_has_a_trunk_and_a_valid_id() {
        assert_eq!(parse("eth0.1"), Some(("eth0", 1)));
        assert_eq!(parse("bond0.4094"), Some(("bond0", 4094)));
        for name in ["eth0", "eth0.", "eth0.0", "eth0.4095", "eth0.x", "eth0.1.2"] {
            assert_eq!(parse(name), None, "{name}");
        }
    }
}
