//! The project volumes that uploads replace because their mounts have got `:ro`, and in which nothing was written.
//! They have only files of the project, so that no data is abandoned.

use std::collections::BTreeSet;

use engine_json::{Mount, ServiceLabels, ServiceSpec};
use image_reference::ProjectArchive;

use crate::planner::Planner;
use crate::services::ServiceChange;

impl Planner<'_> {
    /// The mounts of the project have to be converted already. Adds a query for each volume that nodes have to look at.
    pub(crate) fn unwritten_volumes(&mut self, changes: &[ServiceChange<'_>]) -> BTreeSet<String> {
        let mounted: BTreeSet<_> =
            changes.iter().flat_map(|change| mounts(&change.spec)).map(|it| &it.source).collect();
        let replaced: BTreeSet<_> = changes.iter().flat_map(replaced_volumes).collect();
        let mut unwritten = BTreeSet::new();
        for volume in replaced.difference(&mounted).copied() {
            let Some(copies) = self.observed.deliveries.get(volume) else {
                self.queries.nodes.deliveries.insert(volume.clone(), Vec::new());
                continue;
            };
            // A user may not see every copy.
            if !copies.is_empty() && copies.iter().all(|copy| copy.is_unwritten) {
                // The application can still write until its replicas stop.
                self.output
                    .warnings
                    .push(format!("volume {volume} has no written files so far, and is kept unused"));
                unwritten.insert(volume.clone());
            }
        }
        unwritten
    }
}

/// Returns the project volumes of a service whose paths it now gets as uploads.
pub(crate) fn replaced_volumes<'c>(change: &'c ServiceChange<'_>) -> Vec<&'c String> {
    let Some(current) = change.current_spec() else { return Vec::new() };
    let path_at = |spec: &ServiceSpec, target: &String| {
        ServiceLabels::from(spec.labels.clone()).extensions().project_paths.0.get(target).cloned()
    };
    let is_uploaded = |target: &String| {
        mounts(&change.spec).any(|it| it.target == *target && ProjectArchive::parse(&it.source).is_some())
            && path_at(current, target) == path_at(&change.spec, target)
    };
    let is_project_volume = |mount: &Mount| {
        mount.volume_options.as_ref().is_some_and(|it| model::project_source_in(&it.labels).is_some())
    };
    let replaced = mounts(current).filter(|mount| is_project_volume(mount) && is_uploaded(&mount.target));
    replaced.map(|mount| &mount.source).collect()
}

fn mounts(spec: &ServiceSpec) -> impl Iterator<Item = &Mount> {
    spec.task_template.container_spec.iter().flat_map(|container| &container.mounts)
}
