//! Standbys that fall behind their primaries, and volumes that have lost theirs.

use std::time::Duration;

use model::{NodeState, Standby, VolumeBinding};
use problem::{Detected, Kind, Object, ObjectKind, Remedy, Severity, name_some};
use store::View;

/// Rounds also fail while a daemon restarts.
const DELAY: Duration = Duration::from_secs(60);
/// The only other node may be in a reboot.
const UNPROTECTED_DELAY: Duration = Duration::from_secs(10 * 60);

pub(crate) fn problems(view: &View) -> Vec<Detected> {
    let unprotected = view.volume_bindings().filter_map(|binding| unprotected(view, binding));
    view.standbys().filter_map(|standby| stale(view, standby)).chain(unprotected).collect()
}

fn unprotected(view: &View, binding: &VolumeBinding) -> Option<Detected> {
    let reason = binding.no_standby_reason.as_ref()?;
    if !binding.was_protected || view.has_standby_or_backup(binding) {
        return None;
    }
    let cause =
        format!("it has neither a standby nor a backup any more, and gets no standby, because {reason}");
    let text = "save it with `backup target set`, or let another node keep a standby. If it needs neither, give its \
                services the label drover.standby=false";
    let (object, remedy) = (volume_object(view, binding), Remedy::advice(text));
    Some(
        Detected::new(Kind::VolumeUnprotected, Severity::Warning, object, cause, remedy)
            .delay(UNPROTECTED_DELAY),
    )
}

fn volume_object(view: &View, binding: &VolumeBinding) -> Object {
    let stack = view.stacks_of_binding(binding).first().copied().unwrap_or_default().to_owned();
    Object { stack, ..Object::new(ObjectKind::Volume, &binding.name, &binding.name) }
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
                "check that the managers reach {source_name} and {name}, and that both have free disk space \
                 and are not overloaded. If the volume needs no standby, give its services the label drover.standby=false"
            ),
        )
    };
    let object = volume_object(view, view.volume_binding(standby.volumes.keys().next()?)?);
    let place = format!("it is the standby of {} on {source_name}", name_some(standby.volumes.keys()));
    let detected = Detected::new(Kind::StandbyStale, Severity::Warning, object, cause, Remedy::advice(text));
    Some(detected.key(standby.id).evidence([place]).related([Object::node(node)]).delay(DELAY))
}
