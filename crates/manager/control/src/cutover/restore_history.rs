//! The record of a restore in its bindings, from which the migrations follow that have to run again. Pure.

use std::collections::BTreeSet;
use std::sync::Arc;

use model::{
    AttemptPhase, CutoverAttempt, FormatVersion, PastRestore, RestoreKind, RestoredVolume, Timestamp,
    VolumeBinding, VolumeRestore, inactive_name,
};
use store::{Change, Object, View};

/// The number of restores that a binding remembers.
const RESTORES_MAX: usize = 20;

/// Adds a restore to the bindings among the changes that commit it. Earlier phases may still be undone.
pub(super) fn record(
    view: &View,
    request: &VolumeRestore,
    attempt: &CutoverAttempt,
    changes: &mut [Change],
    now: Timestamp,
) {
    if attempt.phase != AttemptPhase::Committed || view.format() < FormatVersion::V7 {
        return;
    }
    for change in changes {
        let Change::Put(Object::VolumeBinding(binding)) = change else { continue };
        let Some(volume) = request.volumes.iter().find(|it| it.name == binding.name) else { continue };
        let saved_at = if request.kind == RestoreKind::Revert && !request.is_takeover() {
            Some(binding.replaced_at(&inactive_name(&volume.name, attempt.new_ids[&volume.name])))
        } else {
            saved_at(request, volume)
        };
        let Some(saved_at) = saved_at else { continue };
        let former = attempt.replaced.iter().find(|it| it.name == volume.name && it.was_bound);
        let former_copy = former.map(|it| inactive_name(&it.name, it.id)).unwrap_or_default();
        let restores = &mut Arc::make_mut(binding).restores;
        restores.push(PastRestore { at: now, saved_at, former_copy });
        if restores.len() > RESTORES_MAX {
            restores.remove(0);
        }
    }
}

/// The data of another volume, or an empty one, has none of the writes to this volume.
fn saved_at(request: &VolumeRestore, volume: &RestoredVolume) -> Option<Timestamp> {
    let is_own = volume.source == volume.name || request.is_takeover();
    request.saved_at.map(|time| if is_own { time } else { PastRestore::UNRELATED })
}

/// Describes the migrations that restoring a volume from a backup would undo now.
pub fn planned_migration_note(
    view: &View,
    request: &VolumeRestore,
    volume: &RestoredVolume,
) -> Option<String> {
    let mut binding = VolumeBinding::clone(view.volume_binding(&volume.name)?);
    let (at, saved_at) = (Timestamp(i64::MAX), saved_at(request, volume)?);
    binding.restores.push(PastRestore { at, saved_at, former_copy: String::new() });
    describe(view, &[&binding])
}

/// Describes the migrations that a committed restore has undone.
pub(super) fn migration_note(view: &View, request: &VolumeRestore) -> Option<String> {
    let bindings = request.volumes.iter().filter_map(|volume| view.volume_binding(&volume.name));
    describe(view, &Vec::from_iter(bindings.map(|binding| &**binding)))
}

fn describe(view: &View, bindings: &[&VolumeBinding]) -> Option<String> {
    let jobs = bindings.iter().flat_map(|binding| view.undone_migrations(binding));
    let names = BTreeSet::from_iter(jobs.map(|job| job.spec.name.as_str()));
    if names.is_empty() {
        return None;
    }
    let names = problem::name_some(names);
    Some(format!(
        "the restored data predates the migration {names}, which the next `drover stack deploy` runs again"
    ))
}
