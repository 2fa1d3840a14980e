//! Advice for an upgraded cluster that lacks the network settings of a new one.

use model::{FormatVersion, Subnet};
use problem::{Detected, Kind, Object, Remedy, Severity};
use store::View;

/// A setting that has a value was chosen, also if it is off.
pub(crate) fn advice(view: &View) -> Option<Detected> {
    // The step follows the upgrade, during which clients of format 6 would count the unknown kind as a problem.
    let cluster = view.cluster().filter(|cluster| cluster.format >= FormatVersion::V7)?;
    let (mut causes, mut conditions) = (Vec::new(), Vec::new());
    if !cluster.spec.labels.contains_key(label::DATA_PATH_ENCRYPTION.name) {
        let port = cluster.spec.tunnel_port(cluster.data_path_port);
        causes.push("traffic between its nodes is not encrypted".to_owned());
        conditions.push(format!(
            "firewalls have to accept {port}/udp between nodes, and everything on the link dwg0"
        ));
    }
    if !cluster.spec.labels.contains_key(label::PROXY_SUBNET.name) {
        causes.push(format!("replicas see the proxy in {}, which is not private", Subnet::PROXIES));
        conditions.push("applications that trust the proxy by its address need the new subnet".to_owned());
    }
    if causes.is_empty() {
        return None;
    }
    let remedy =
        Remedy::new("run `swarm update --production`; containers keep running", conditions.join("; "));
    let cause = causes.join(", and ");
    Some(Detected::new(Kind::NetworkDefaultsMissing, Severity::Warning, Object::cluster(), cause, remedy))
}
