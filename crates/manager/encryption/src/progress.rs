//! The state of encryption as users see it.

use model::{Encryption, EncryptionPhase, Node};
use store::View;

use crate::nodes::{
    down_after_failure, has_applied, has_reported, is_down, is_testing_clear_text, live, members,
    unreachable_peers, without_clear_path,
};

/// The maximum length of [`Progress::errors`].
const ERRORS_MAX: usize = 10;

/// The state of a cluster that has tunnels, or is to have them.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum State {
    Enabling,
    /// No node sends or accepts clear text.
    Enabled,
    Disabling,
}

/// The state of encryption, and what it waits for.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Progress {
    pub state: State,
    /// Absent before the first step and after the last one.
    pub phase: Option<EncryptionPhase>,
    /// The UDP port of tunnels.
    pub port: u16,
    pub is_replacing_keys: bool,
    /// The names of the nodes for which the current step waits.
    pub pending: Vec<String>,
    /// The names of the nodes that are down, and may still send clear text after the last step or lack the current keys.
    pub down: Vec<String>,
    /// The first failures of nodes and of pairs of nodes. While clear text is tested, only those that stop the switch.
    pub errors: Vec<String>,
}

/// Returns the progress, or `None` if encryption is off.
pub fn progress(view: &View) -> Option<Progress> {
    let cluster = view.cluster()?;
    let state = match (cluster.spec.requests_encryption(), cluster.encryption) {
        (true, Some(encryption)) if encryption.is_confirmed => State::Enabled,
        (true, _) => State::Enabling,
        (false, _) => State::Disabling,
    };
    if let Some(encryption) = &cluster.encryption {
        return Some(of_phase(view, state, encryption));
    }
    let pending = names(live(view).filter(|node| node.tunnel().is_some()));
    let is_enabling = state == State::Enabling;
    (is_enabling || !pending.is_empty()).then(|| Progress {
        state,
        phase: None,
        port: cluster.spec.tunnel_port(cluster.data_path_port),
        is_replacing_keys: false,
        pending,
        down: Vec::new(),
        errors: Vec::new(),
    })
}

fn of_phase(view: &View, state: State, encryption: &Encryption) -> Progress {
    let tunnel = encryption.tunnel;
    let is_replacing_key = |node: &Node| match tunnel.next_key_generation {
        Some(next) => node.tunnel_key(next).is_none(),
        None => has_reported(node, encryption) && node.tunnel().is_some_and(|status| status.keys.len() > 1),
    };
    let is_last_step = state == State::Enabling && tunnel.phase == EncryptionPhase::Enforced;
    let is_outdated = |node: &Node| match state {
        State::Enabled => node.tunnel_key(tunnel.key_generation).is_none(),
        State::Enabling | State::Disabling => is_last_step && !has_applied(node, encryption),
    };
    let errors = if state == State::Disabling && tunnel.phase == EncryptionPhase::Sending {
        clear_text_errors(view, encryption)
    } else {
        tunnel_errors(view, encryption)
    };
    Progress {
        state,
        phase: Some(tunnel.phase),
        port: tunnel.port,
        is_replacing_keys: tunnel.next_key_generation.is_some() || live(view).any(is_replacing_key),
        pending: names(live(view).filter(|node| !has_applied(node, encryption) || is_replacing_key(node))),
        down: names(members(view).filter(|node| is_down(node) && is_outdated(node))),
        errors,
    }
}

fn clear_text_errors(view: &View, encryption: &Encryption) -> Vec<String> {
    let Some(port) = view.cluster().map(|cluster| cluster.data_path_port) else { return Vec::new() };
    let errors = without_clear_path(view, encryption).flat_map(|node| {
        if is_down(node) {
            return vec![down_error(node, "path for clear text")];
        }
        // The other peers may not accept clear text yet.
        let peers = unreachable_peers(view, node).filter(|peer| has_reported(peer, encryption));
        peers.map(|peer| pair_error(node, peer, port)).collect()
    });
    errors.take(ERRORS_MAX).collect()
}

fn tunnel_errors(view: &View, encryption: &Encryption) -> Vec<String> {
    let down = down_after_failure(view, encryption).map(|node| down_error(node, "tunnel"));
    down.chain(live(view).flat_map(|node| tunnel_errors_of(view, node, encryption)))
        .take(ERRORS_MAX)
        .collect()
}

fn tunnel_errors_of(view: &View, node: &Node, encryption: &Encryption) -> Vec<String> {
    let Some(status) = node.tunnel().filter(|_| has_reported(node, encryption)) else { return Vec::new() };
    if !status.error.is_empty() {
        return vec![format!("the tunnel of {} has failed: {}", node.name(), status.error)];
    }
    let peers = unreachable_peers(view, node).filter(|_| !is_testing_clear_text(encryption));
    peers.map(|peer| pair_error(node, peer, encryption.tunnel.port)).collect()
}

fn pair_error(node: &Node, peer: &Node, port: u16) -> String {
    format!("{} cannot reach {} on port {port}/udp", node.name(), peer.name())
}

fn down_error(node: &Node, path: &str) -> String {
    let name = node.name();
    format!("{name} is down, and its {path} did not work before: start it, or run 'drover node rm {name}'")
}

fn names<'a>(nodes: impl Iterator<Item = &'a Node>) -> Vec<String> {
    let mut names: Vec<String> = nodes.map(Node::name).collect();
    names.sort();
    names
}
