//! The risk that a checkout without Git LFS deploys pointers in the place of files.

use std::collections::BTreeSet;
use std::path::PathBuf;

use engine_json::{Risk, RiskFinding};
use image_reference::familiar;
use model::FormatVersion;

use crate::images::images_of;
use crate::planner::Planner;
use crate::services::ServiceChange;

impl Planner<'_> {
    /// Returns the risk of a service that would get pointers, with its name.
    pub(crate) fn lfs_risk(&self, change: &ServiceChange<'_>) -> Option<(String, RiskFinding)> {
        let pointers: BTreeSet<&PathBuf> =
            self.mounted_pointers(change).into_iter().chain(self.built_pointers(change)).collect();
        // Nodes of format 6 could not read its acceptance.
        if pointers.is_empty() || self.view.format() < FormatVersion::V7 {
            return None;
        }
        let dir = &self.request.project.dir;
        let names = pointers.iter().map(|path| path.strip_prefix(dir).unwrap_or(path).display().to_string());
        let names = format::abridged(names.collect()).join(", ");
        let text =
            format!("this checkout has only a pointer of Git LFS for {}", format::escape::line(&names));
        let remedy = "run `git lfs pull`, or set `lfs: true` for actions/checkout";
        Some((change.spec.name.clone(), RiskFinding::new(Risk::LfsPointer, text, remedy)))
    }

    fn mounted_pointers(&self, change: &ServiceChange<'_>) -> Vec<&PathBuf> {
        let (project, mut pointers) = (&self.request.project, Vec::new());
        let planned = change.spec.task_template.container_spec.iter().flat_map(|it| &it.mounts);
        for mount in project.mounts.iter().filter(|mount| mount.service == change.spec.name) {
            if !planned.clone().any(|it| it.target == mount.target && it.kind == "bind") {
                pointers.extend(project.lfs_pointers.iter().filter(|path| path.starts_with(&mount.source)));
            }
        }
        pointers
    }

    fn built_pointers(&self, change: &ServiceChange<'_>) -> Vec<&PathBuf> {
        let images = &self.request.images;
        let is_built =
            |name: &String| images.built.contains_key(name) && !self.output.pulled_images.contains(name);
        let built = images_of(&change.request.spec).map(familiar).filter(is_built);
        built.filter_map(|name| images.lfs_pointers.get(&name)).flatten().collect()
    }
}
