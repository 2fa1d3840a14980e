//! Tunnels that cannot be set up, and tests that stop a switch of encryption.

use std::time::Duration;

use model::EncryptionPhase;
use problem::{Detected, Kind, Object, Remedy, Severity};
use store::View;

use crate::network::topology::network_object;

/// Nodes repair a deleted link and a dead process by themselves.
const DELAY: Duration = Duration::from_secs(4);

/// Returns the UDP port of the tunnels, if overlays send through them.
pub(crate) fn port_in_use(view: &View) -> Option<u16> {
    let tunnel = view.cluster()?.tunnel()?;
    (tunnel.phase >= EncryptionPhase::Sending).then_some(tunnel.port)
}

pub(crate) fn problem(view: &View) -> Option<Detected> {
    let encryption::Progress { state, phase, port, errors, .. } = encryption::progress(view)?;
    let (first, others) = errors.split_first()?;
    let vxlan_port = view.cluster()?.data_path_port;
    let (severity, cause, remedy) =
        if state == encryption::State::Disabling && phase == Some(EncryptionPhase::Sending) {
            (
                Severity::Warning,
                format!("the switch to clear text has stopped: {first}"),
                clear_text_remedy(vxlan_port),
            )
        } else if port_in_use(view).is_some() {
            (Severity::Critical, first.clone(), tunnel_remedy(port, vxlan_port))
        } else {
            let cause = format!("traffic between nodes is not encrypted: {first}");
            (Severity::Warning, cause, tunnel_remedy(port, vxlan_port))
        };
    let detected = Detected::new(Kind::TunnelFailed, severity, Object::cluster(), cause, remedy)
        .evidence(others)
        .related(view.ingress_network().map(|network| network_object(network)));
    Some(detected.delay(DELAY))
}

fn tunnel_remedy(port: u16, vxlan_port: u16) -> Remedy {
    let text = format!(
        "nodes retry by themselves. Tunnels need {port}/udp free on each node and open between \
         nodes, and {vxlan_port}/udp open on the link dwg0"
    );
    Remedy::advice(text)
}

fn clear_text_remedy(vxlan_port: u16) -> Remedy {
    let text = format!(
        "allow {vxlan_port}/udp between nodes, or cancel the switch with `swarm update --data-path-encryption`"
    );
    Remedy::new(text, "once the port is open, traffic between nodes is not encrypted")
}
