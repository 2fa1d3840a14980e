//! What the bindings record about missing standbys, so that every manager can tell why a volume has none.

use std::collections::BTreeMap;

use model::VolumeBinding;
use store::{Change, View};

use crate::group::{Eligibility, Group, has_cutover};
use crate::observation::Observations;

/// The reason for which a volume gets no standby.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum NoStandbyReason {
    HostDirectory,
    ExcludedFromBackups,
    MountOptions,
    Spread,
    PerSlot,
    OtherData,
    TooLarge,
    NoNode,
    NoRoom,
}

impl NoStandbyReason {
    fn as_str(self) -> &'static str {
        match self {
            Self::HostDirectory => "it is a host directory",
            Self::ExcludedFromBackups => "it is excluded from backups",
            Self::MountOptions => "it has mount options",
            Self::Spread => "it has copies on several nodes",
            Self::PerSlot => "its replicas have volumes per slot",
            Self::OtherData => "its replicas also use a host directory, or a volume without backups",
            Self::TooLarge => "the volumes of its replicas exceed 50 GB",
            Self::NoNode => "no other node of this architecture can run its replicas",
            Self::NoRoom => "no other node has enough free space, on an encrypted disk if this one is",
        }
    }
}

/// Returns the bindings whose reason or protection has changed.
pub(crate) fn changes(view: &View, eligibility: &Eligibility, observed: &Observations) -> Vec<Change> {
    let groups: BTreeMap<&String, &Group> = eligibility
        .groups
        .iter()
        .flat_map(|group| group.members.keys().map(move |name| (name, group)))
        .collect();
    let mut changes = Vec::new();
    for binding in view.volume_bindings().filter(|binding| !has_cutover(view, &binding.name)) {
        let (refusal, group) = (eligibility.refused.get(&binding.name), groups.get(&binding.name));
        let reason = match group {
            Some(group) => reason_of(view, group, observed, binding.no_standby_reason.as_deref()),
            None => refusal.map(|reason| reason.as_str()),
        };
        let is_on = refusal.is_some() || group.is_some();
        let was_protected = is_on && (binding.was_protected || view.has_standby_or_backup(binding));
        if reason != binding.no_standby_reason.as_deref() || was_protected != binding.was_protected {
            let no_standby_reason = reason.map(str::to_owned);
            changes.push(Change::Put(
                VolumeBinding { no_standby_reason, was_protected, ..VolumeBinding::clone(binding) }.into(),
            ));
        }
    }
    changes
}

/// Returns why a group that could have a standby has none. The stored reason stays until this leader has tried itself.
fn reason_of<'a>(
    view: &View,
    group: &Group,
    observed: &Observations,
    stored: Option<&'a str>,
) -> Option<&'a str> {
    if observed.is_too_large(group) {
        return Some(NoStandbyReason::TooLarge.as_str());
    }
    if observed.current(view, group).is_some() {
        return None;
    }
    let found = observed.groups.get(&group.members).and_then(|history| history.placement_failure);
    found.map(NoStandbyReason::as_str).or(stored)
}

#[cfg(test)]
mod tests {
    use testkit::notation::parse;

    use super::*;
    use crate::samples::{DB, cluster, observe};

    /// Applies the changes, after which there are no more, and returns the binding of `data`.
    fn settle(view: &mut View, observed: &Observations) -> VolumeBinding {
        for change in changes(view, &Eligibility::of(view), observed) {
            view.apply_unchecked(&change);
        }
        assert_eq!(changes(view, &Eligibility::of(view), observed).len(), 0);
        VolumeBinding::clone(view.volume_binding("data").unwrap())
    }

    #[test]
    fn binding_names_what_the_cluster_state_has_against_a_standby() {
        for (text, expected) in [
            ("node b | DB | bound data a:x=db.1", None),
            ("DB | bound data a:x=db.1", Some(NoStandbyReason::NoNode)),
            (
                "node b | DB drover.backup.enabled=false | bound data a:x=db.1",
                Some(NoStandbyReason::ExcludedFromBackups),
            ),
            ("node b | DB | bound data a=db.1", None),
            ("db volume=data | bound data a:x=db.1", None),
            ("node b | DB | bound data a:x=db.1 b:y=db.2", Some(NoStandbyReason::Spread)),
            ("node b | DB volume=log-{{.Task.Slot}} | bound data a:x=db.1", Some(NoStandbyReason::PerSlot)),
        ] {
            let mut view = parse(&format!("node a | {}", text.replace("DB", DB)));
            let observed = observe(&view, 0);

            let binding = settle(&mut view, &observed);

            assert_eq!(binding.no_standby_reason.as_deref(), expected.map(NoStandbyReason::as_str), "{text}");
        }
    }

    #[test]
    fn failed_placement_outlasts_its_leader_and_protection_its_standby() {
        let no_room = Some(NoStandbyReason::NoRoom.as_str());
        let mut binding = VolumeBinding::clone(cluster("", "").volume_binding("data").unwrap());
        // Each step has a new leader.
        for (text, standbys, found, expected) in [
            ("", "", Some(NoStandbyReason::NoRoom), (no_room, false)),
            ("", "", None, (no_room, false)),
            ("", "s b copying", None, (None, false)),
            ("", "s b", None, (None, true)),
            ("", "", Some(NoStandbyReason::NoRoom), (no_room, true)),
            ("db volume=data", "", None, (None, false)),
        ] {
            let mut view = cluster(text, standbys);
            view.apply_unchecked(&Change::Put(binding.into()));
            let mut observed = observe(&view, 0);
            observed.groups.values_mut().for_each(|history| history.placement_failure = found);

            binding = settle(&mut view, &observed);

            assert_eq!(
                (binding.no_standby_reason.as_deref(), binding.was_protected),
                expected,
                "{text} {standbys}"
            );
        }
    }
}
