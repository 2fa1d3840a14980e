//! The services that a deployment removes, and what it records for the next one.

use model::{DeploymentRecord, StackBuild, StackOrigin};

use crate::planner::Planner;

impl Planner<'_> {
    /// Returns the names of the services to remove, and warns of the others that the files do not have.
    pub(crate) fn services_to_remove(&mut self) -> Vec<String> {
        let wanted = &self.request.release.services;
        let mut names: Vec<String> = self.current.services.iter().map(|it| it.spec.name.clone()).collect();
        names.retain(|name| wanted.iter().all(|service| service.spec.name != *name));
        names.sort_unstable();
        let deleted = self.deleted_services();
        let is_removed = |name: &String| self.request.prune.unwrap_or_else(|| deleted.contains(name));
        let (removed, kept): (Vec<String>, Vec<String>) = names.into_iter().partition(is_removed);
        if !kept.is_empty() {
            let kept = kept.join(", ");
            let line =
                format!("Services that are not in the files stay until you deploy with --prune: {kept}");
            self.output.warnings.push(line);
        }
        removed
    }

    /// Returns the services that the same files were the last to define, and that no profile of them has now.
    fn deleted_services(&self) -> Vec<String> {
        let Some((origin, record)) = self.origin().zip(self.view.stack_record(self.stack)) else {
            return Vec::new();
        };
        let earlier = record.deployments.origins.iter().find(|earlier| earlier.has_same_files(&origin));
        let mut names = earlier.map(|earlier| earlier.services.clone()).unwrap_or_default();
        let inactive = Vec::from_iter(self.request.origin.iter().flat_map(|it| &it.inactive_services));
        names.retain(|name| !origin.services.contains(name) && !inactive.contains(&name));
        names
    }

    fn origin(&self) -> Option<StackOrigin> {
        let origin = self.request.origin.as_ref()?;
        let services = self.request.release.services.iter().map(|it| it.spec.name.clone()).collect();
        Some(StackOrigin { project: origin.project.clone(), files: origin.files.clone(), services })
    }

    /// Returns what the release adds to the record of the stack.
    pub(crate) fn deployment_record(&self) -> DeploymentRecord {
        let images = &self.request.images;
        let builds = images.built.iter().filter_map(|(name, built)| {
            Some(StackBuild {
                name: name.clone(),
                image: built.as_ref()?.image.clone(),
                sources: images.sources.clone(),
                checkout: images.checkout.clone(),
            })
        });
        DeploymentRecord {
            origins: Vec::from_iter(self.origin()),
            builds: builds.collect(),
            inputs: Vec::new(),
        }
    }
}
