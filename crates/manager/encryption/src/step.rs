//! The transitions between phases, and between generations of keys.

use model::EncryptionPhase::{Enforced, Prepared, Probing, Sending};
use model::{Encryption, EncryptionPhase, TunnelSettings};
use store::View;

use crate::nodes::{down_after_failure, has_applied, has_reported, live, members, without_clear_path};

/// Returns the value that `Cluster::encryption` should have next, which is the current one while nodes are awaited.
pub fn next_state(view: &View) -> Option<Encryption> {
    let cluster = view.cluster()?;
    let requested_port = cluster.requested_tunnel_port();
    let Some(current) = cluster.encryption else {
        return Some(Encryption::new(Prepared, requested_port?, view.index() + 1));
    };
    // A switch starts again for another port.
    let next = if requested_port == Some(current.tunnel.port) {
        enable(view, current)
    } else {
        disable(view, current)?
    };
    Some(Encryption { tunnel: replace_keys(view, next.tunnel), ..next })
}

fn enable(view: &View, current: Encryption) -> Encryption {
    if current.is_confirmed {
        return current;
    }
    let next = match current.tunnel.phase {
        Prepared => Probing,
        Probing => Sending,
        Sending => Enforced,
        Enforced => {
            return Encryption {
                is_confirmed: members(view).all(|node| has_applied(node, &current)),
                ..current
            };
        }
    };
    let is_complete = live(view).all(|node| has_applied(node, &current))
        && down_after_failure(view, &current).next().is_none();
    if is_complete { enter(view, current, next) } else { current }
}

fn disable(view: &View, current: Encryption) -> Option<Encryption> {
    // The first step back needs no wait, since no node is in a higher phase. A failed tunnel does not stop later steps:
    // it may be the reason to switch off.
    let is_waiting = current.is_disabling && !live(view).all(|node| has_reported(node, &current));
    if is_waiting {
        return Some(current);
    }
    match current.tunnel.phase {
        Enforced => Some(enter(view, current, Sending)),
        Sending if without_clear_path(view, &current).next().is_some() => Some(current),
        Sending => Some(enter(view, current, Prepared)),
        Probing | Prepared => None,
    }
}

fn enter(view: &View, current: Encryption, phase: EncryptionPhase) -> Encryption {
    Encryption {
        tunnel: TunnelSettings { phase, epoch: view.index() + 1, ..current.tunnel },
        is_disabling: phase < current.tunnel.phase,
        is_confirmed: false,
    }
}

/// Activates the next keys once they are known, so that one assignment changes the key of a node and those of its peers.
fn replace_keys(view: &View, tunnel: TunnelSettings) -> TunnelSettings {
    match tunnel.next_key_generation {
        Some(next) if live(view).all(|node| node.tunnel_key(next).is_some()) => {
            TunnelSettings { key_generation: next, next_key_generation: None, ..tunnel }
        }
        Some(_) | None => tunnel,
    }
}
