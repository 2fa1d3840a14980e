//! Secret files and env files that Git does not track. Each copy of a project has its own, often for development, so
//! that a stack with stored variables takes a new content only from the directory that has supplied the running one.

use engine_json::{ServiceSpec, UntrackedFile};
use model::{Risk, RiskFinding, SuppliedFile};

use crate::planner::Planner;
use crate::services::ServiceChange;
use crate::unset_variables::environment;

impl Planner<'_> {
    pub(crate) fn untracked_file_risks(&self, change: &ServiceChange<'_>) -> Vec<RiskFinding> {
        let Some(current) = change.current_spec().filter(|_| self.has_stored_variables()) else {
            return Vec::new();
        };
        let mut findings = Vec::new();
        for file in &self.request.variables.untracked_files {
            let remedy = if file.secrets.iter().any(|name| self.replaces_secret(current, name)) {
                "move that file away, or take the secret from a stored variable with `environment:`"
            } else if self.replaces_variables(current, &change.spec, file) {
                "copy the deployed file here, or store its variables with `drover stack env import` and read `.env`"
            } else {
                continue;
            };
            let text = format!(
                "{}, which Git does not track, would replace what another directory has deployed",
                file.path
            );
            findings.push(RiskFinding::new(Risk::FileConflict, text, remedy));
        }
        findings
    }

    fn replaces_secret(&self, current: &ServiceSpec, name: &str) -> bool {
        let wanted = self.request.secrets.iter().find(|it| it.name == name).and_then(|it| it.spec.as_ref());
        let Some((wanted, running)) = wanted.zip(self.version_in(current, name)) else { return false };
        wanted.data != running.spec.data
            && self.supplied(name).is_none_or(|earlier| earlier.directory != self.request.variables.directory)
    }

    fn replaces_variables(&self, current: &ServiceSpec, wanted: &ServiceSpec, file: &UntrackedFile) -> bool {
        let Some(earlier) = self.supplied(&file.path) else { return false };
        file.services.contains(&wanted.name)
            && earlier.digest != file.digest
            && earlier.directory != self.request.variables.directory
            && environment(current) != environment(wanted)
    }

    fn supplied(&self, name: &str) -> Option<&SuppliedFile> {
        let inputs = &self.view.stack_record(self.stack)?.deployments.inputs;
        inputs.iter().flat_map(|input| &input.untracked_files).rfind(|file| file.name == name)
    }

    /// Returns the files to record, also without stored variables, which may follow.
    pub(crate) fn supplied_files(&self) -> Vec<SuppliedFile> {
        let kept = self.request.missing_secrets.keys().filter_map(|name| self.supplied(name));
        let mut files = Vec::from_iter(kept.cloned());
        for file in &self.request.variables.untracked_files {
            for name in file.secrets.iter().chain((!file.services.is_empty()).then_some(&file.path)) {
                let same = self.supplied(name).filter(|earlier| earlier.digest == file.digest);
                let directory = same.map_or(&self.request.variables.directory, |it| &it.directory).clone();
                files.push(SuppliedFile { name: name.clone(), digest: file.digest.clone(), directory });
            }
        }
        files
    }
}
