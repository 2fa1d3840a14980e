//! Data path addresses of both IP versions, which VXLAN cannot connect without tunnels.

use problem::{Detected, Kind, Object, Remedy, Severity, name_some};
use store::View;

use crate::network::topology::{live_nodes, network_object};
use crate::network::tunnel;

pub(crate) fn problem(view: &View) -> Option<Detected> {
    let nodes = live_nodes(view).filter_map(|node| Some((node.status.address?, node)));
    let (ipv4, ipv6): (Vec<_>, Vec<_>) = nodes.partition(|(address, _)| address.is_ipv4());
    if ipv4.is_empty() || ipv6.is_empty() || tunnel::port_in_use(view).is_some() {
        return None;
    }
    let [with_ipv4, with_ipv6] =
        [&ipv4, &ipv6].map(|nodes| name_some(nodes.iter().map(|(_, node)| node.name())));
    let cause =
        format!("overlays cannot connect nodes with IPv4 ({with_ipv4}) and nodes with IPv6 ({with_ipv6})");
    let remedy = Remedy::new(
        "let the nodes of one IP version leave, and join with a --data-path-addr of the other",
        "leaving removes the tasks of a node; demote a manager first",
    );
    let fewer = std::cmp::min_by_key(ipv4, ipv6, Vec::len);
    let detected =
        Detected::new(Kind::IpVersionMismatch, Severity::Critical, Object::cluster(), cause, remedy)
            .related(view.ingress_network().map(|network| network_object(network)));
    Some(detected.related(fewer.iter().map(|(_, node)| Object::node(node))))
}
