//! The archives that the services run, from which a client packs only the differences.

use std::collections::BTreeMap;
use std::path::Path;

use engine_json::{Mount, ProjectMount, SourceContent};
use image_reference::ProjectArchive;

use crate::planner::Planner;

impl Planner<'_> {
    /// Tells the client the present archive of each path that it is to pack.
    pub(crate) fn add_running_archives(&mut self) {
        let mut archives = BTreeMap::new();
        for query in &self.queries.client.sources {
            let archive = self.running_archive(&query.path);
            let is_volume = query.content == SourceContent::ExistingVolume
                && self.running_mounts(&query.path).iter().all(|mount| mount.kind != "bind");
            if archive.is_some() || is_volume {
                archives.insert(query.path.clone(), archive);
            }
        }
        self.queries.client.running_archives = archives;
    }

    /// Returns the archive that the services run for a path of the client.
    pub(crate) fn running_archive(&self, path: &Path) -> Option<String> {
        self.running_mounts(path).iter().find_map(|mount| self.archive_of(mount))
    }

    fn running_mounts(&self, path: &Path) -> Vec<&Mount> {
        let mounts = self.request.project.mounts.iter().filter(|mount| mount.source == path);
        mounts.filter_map(|mount| self.running_mount(mount)).collect()
    }

    fn running_mount(&self, mount: &ProjectMount) -> Option<&Mount> {
        let mut services = Vec::from_iter(&self.current.services);
        if services.iter().any(|service| service.spec.name == mount.service) {
            services.retain(|service| service.spec.name == mount.service);
        } else {
            // A renamed service takes over from one that the files no longer define.
            let defined = &self.request.release.services;
            services.retain(|service| defined.iter().all(|it| it.spec.name != service.spec.name));
        }
        let containers = services.into_iter().flat_map(|service| &service.spec.task_template.container_spec);
        containers.flat_map(|it| &it.mounts).find(|it| it.target == mount.target)
    }

    fn archive_of(&self, mount: &Mount) -> Option<String> {
        let of_volume = mount.volume_options.as_ref().and_then(|it| model::project_source_in(&it.labels));
        let archive = ProjectArchive::parse(of_volume.unwrap_or(&mount.source))?;
        archive.belongs_to(self.stack).then(|| archive.to_string())
    }
}
