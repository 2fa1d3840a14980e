//! The project volumes that a deployment leaves behind, and in which nothing was written. Their files are those of the
//! project, so that adding `:ro` or renaming a directory abandons no data.

use std::collections::BTreeSet;

use engine_json::ServiceSpec;

use crate::planner::Planner;
use crate::services::ServiceChange;

impl Planner<'_> {
    /// The mounts of the project have to be converted already. Adds a query for each volume that nodes have to look at.
    pub(crate) fn unwritten_volumes(&mut self, changes: &[ServiceChange<'_>]) -> BTreeSet<String> {
        let kept: BTreeSet<_> = changes.iter().flat_map(|change| project_volumes(&change.spec)).collect();
        let mounted = self.current.services.iter().flat_map(|service| project_volumes(&service.spec));
        let mut unwritten = BTreeSet::new();
        for volume in mounted.filter(|volume| !kept.contains(volume)) {
            match self.observed.deliveries.get(volume) {
                Some(copies) if copies.iter().all(|copy| copy.is_unwritten) => {
                    unwritten.insert(volume.clone());
                }
                Some(_) => {}
                None => _ = self.queries.nodes.deliveries.insert(volume.clone(), Vec::new()),
            }
        }
        unwritten
    }
}

pub(crate) fn project_volumes(spec: &ServiceSpec) -> impl Iterator<Item = &String> {
    let mounts = spec.task_template.container_spec.iter().flat_map(|container| &container.mounts);
    let of_project = mounts.filter(|mount| {
        mount.volume_options.as_ref().is_some_and(|it| model::project_source_in(&it.labels).is_some())
    });
    of_project.map(|mount| &mount.source)
}
