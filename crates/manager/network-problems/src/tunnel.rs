//! Tunnels that cannot be set up, or whose test stops the switch to encryption.

use std::time::Duration;

use model::EncryptionPhase;
use problem::{Detected, Object, Remedy, Severity};
use store::View;

use crate::topology::network_object;

/// Nodes repair a deleted link and a dead process by themselves.
const DELAY: Duration = Duration::from_secs(4);

/// Returns the UDP port of the tunnels, if overlays send through them.
pub(crate) fn port_in_use(view: &View) -> Option<u16> {
    let tunnel = view.cluster()?.tunnel()?;
    (tunnel.phase >= EncryptionPhase::Sending).then_some(tunnel.port)
}

pub(crate) fn problem(view: &View) -> Option<Detected> {
    let encryption::Progress { port, errors, .. } = encryption::progress(view)?;
    let (first, others) = errors.split_first()?;
    let (severity, cause) = match port_in_use(view) {
        Some(_) => (Severity::Critical, first.clone()),
        None => (Severity::Warning, format!("traffic between nodes is not encrypted: {first}")),
    };
    let vxlan_port = view.cluster()?.data_path_port;
    let text = format!(
        "remove this cause; nodes retry by themselves. Tunnels need {port}/udp free on each node and open between \
         nodes, and {vxlan_port}/udp open on the link dwg0"
    );
    let detected = Detected::new(
        "tunnel-failed",
        severity,
        Object::cluster(),
        cause,
        Remedy::new(text, "none: WireGuard answers only the keys of nodes"),
    )
    .evidence(others)
    .related(view.ingress_network().map(|network| network_object(network)));
    Some(detected.delay(DELAY))
}
