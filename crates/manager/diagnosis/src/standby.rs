//! Standbys that fall behind their primaries.

use std::time::Duration;

use model::{NodeState, Standby};
use problem::{Detected, Kind, Object, ObjectKind, Remedy, Severity, name_some};
use store::View;

/// Rounds also fail while a daemon restarts.
const DELAY: Duration = Duration::from_secs(60);

pub(crate) fn problems(view: &View) -> Vec<Detected> {
    view.standbys().filter_map(|standby| stale(view, standby)).collect()
}

fn stale(view: &View, standby: &Standby) -> Option<Detected> {
    let source = view.node(standby.source).filter(|node| node.status.state == NodeState::Ready)?;
    let node = view.node(standby.node)?;
    let (source_name, name) = (source.name(), node.name());
    let (cause, text) = if node.status.state == NodeState::Down {
        (
            format!("its standby is on {name}, which is down"),
            format!(
                "start {name}, or restore its connection to the managers. If it is lost, use `node retire {name}`"
            ),
        )
    } else {
        (
            format!("its standby on {name} is not updated: {}", standby.failure.as_ref()?.message),
            format!(
                "check that the managers reach {source_name} and {name}, and that both have free disk space. \
                 If the volume needs no standby, give its services the label drover.standby=false"
            ),
        )
    };
    let volume = standby.volumes.keys().next()?;
    let stacks = view.stacks_of_binding(view.volume_binding(volume)?);
    let stack = stacks.first().copied().unwrap_or_default().to_owned();
    let object = Object { stack, ..Object::new(ObjectKind::Volume, volume, volume) };
    let place = format!("it is the standby of {} on {source_name}", name_some(standby.volumes.keys()));
    let detected = Detected::new(Kind::StandbyStale, Severity::Warning, object, cause, Remedy::advice(text));
    Some(detected.key(standby.id).evidence([place]).related([Object::node(node)]).delay(DELAY))
}
