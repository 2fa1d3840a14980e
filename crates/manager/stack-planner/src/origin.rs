//! The services that a deployment removes, the files that it omits, and what it records for the next one.

use std::collections::BTreeSet;

use image_reference::Digest;
use model::{DeployedFile, DeploymentRecord, Risk, RiskFinding, StackBuild, StackInput, StackOrigin};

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
        let inactive = Vec::from_iter(self.request.origin.iter().flat_map(|it| &it.inactive_services));
        let (skipped, kept): (Vec<String>, Vec<String>) =
            kept.into_iter().partition(|it| inactive.contains(&it));
        if !skipped.is_empty() {
            let line =
                format!("These services are not updated without their --profile: {}", skipped.join(", "));
            self.output.warnings.push(line);
        }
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

    /// Returns the risk of a service that changes or is removed, if the checkout has one of its files that the request lacks.
    pub(crate) fn omitted_file_risk(&mut self, service: &str) -> Option<RiskFinding> {
        let (request, record) = (self.request, self.view.stack_record(self.stack)?);
        let files = &request.origin.as_ref()?.files;
        let mut origins = record.deployments.origins.iter();
        let earlier = origins.find(|origin| origin.services.iter().any(|name| name == service))?;
        let mut omitted = Vec::new();
        for file in earlier.files.iter().filter(|file| !files.contains(file)) {
            match request.omitted_files.get(file) {
                Some(Some(names)) if names.is_empty() || names.contains(service) => {
                    omitted.push(file.as_str())
                }
                Some(_) => {}
                None => _ = self.queries.client.compose_files.insert(file.clone()),
            }
        }
        if omitted.is_empty() {
            return None;
        }
        let text = format!("it was deployed with {}, and would change without it", omitted.join(" and "));
        let remedy = format!("name the files of that deployment: `-c {}`", earlier.files.join(" -c "));
        Some(RiskFinding::new(Risk::OmittedFile, text, remedy))
    }

    fn service_names(&self) -> Vec<String> {
        self.request.release.services.iter().map(|it| it.spec.name.clone()).collect()
    }

    fn origin(&self) -> Option<StackOrigin> {
        let (origin, services) = (self.request.origin.as_ref()?, self.service_names());
        Some(StackOrigin { project: origin.project.clone(), files: origin.files.clone(), services })
    }

    /// Returns the files of `--env-file` to record. A checkout that lacks them does not end their use.
    fn named_env_files(&self) -> Vec<String> {
        let named = &self.request.variables.named_env_files;
        if !named.is_empty() || self.has_stored_variables() || self.current.services.is_empty() {
            return named.clone();
        }
        crate::stack_project(self.view, self.stack).env_files
    }

    /// Returns what the release adds to the record of the stack.
    pub(crate) fn deployment_record(
        &self,
        untracked_files: Vec<DeployedFile>,
        notes: Vec<u64>,
        host_files: &BTreeSet<u64>,
    ) -> DeploymentRecord {
        let images = &self.request.images;
        let builds = images.built.iter().filter_map(|(name, built)| {
            Some(StackBuild {
                name: name.clone(),
                image: built.as_ref()?.image.clone(),
                sources: images.sources.clone(),
                checkout: images.checkout.clone(),
            })
        });
        let input = StackInput {
            services: self.service_names(),
            env_files: self.request.variables.env_files.iter().cloned().collect(),
            unset_variables: self.unset_variable_digests(),
            notes,
            host_files: host_files.iter().copied().take(StackInput::DIGESTS_MAX).collect(),
            named_env_files: self.named_env_files(),
        };
        DeploymentRecord {
            origins: Vec::from_iter(self.origin()),
            builds: builds.collect(),
            inputs: vec![input],
            untracked_files,
            removed_variables: self.removed_variables(),
        }
    }
}

/// Returns the digest of a text for a [`DeploymentRecord`].
pub(crate) fn digest(text: &str) -> u64 {
    let digest = Digest::of(text.as_bytes());
    digest.as_bytes().first_chunk().map_or(0, |bytes| u64::from_be_bytes(*bytes))
}
