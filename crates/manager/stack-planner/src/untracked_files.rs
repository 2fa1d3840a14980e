//! A compare-and-swap for the files that Git does not track: only a checkout that has deployed their present content may
//! replace it. In any other checkout, a different file is more likely for development, or outdated, than an edit.

use std::collections::BTreeMap;

use engine_json::InputKind::{EnvFile, NamedEnvFile, Other, ProjectEnvFile, Secret};
use engine_json::{InputFile, InputKind};
use model::{DeployedFile, Release, ReleaseState, Risk, RiskFinding};

use crate::origin::digest;
use crate::planner::Planner;
use crate::services::ServiceChange;
use crate::unset_variables::changes_setting;

/// The result of the comparison of a checkout with the deployed files.
pub(crate) struct Comparison {
    /// By the names of services.
    pub conflicts: BTreeMap<String, Vec<RiskFinding>>,
    /// The record after the deployment, which then has accepted the conflicts.
    pub record: Vec<DeployedFile>,
}

impl Planner<'_> {
    pub(crate) fn compare_untracked_files(&self, changes: &[ServiceChange<'_>]) -> Comparison {
        let releases = Vec::from_iter(self.view.releases_of_stack(self.stack).map(|it| &**it));
        let stored = self.view.stack_record(self.stack).map(|it| it.deployments.untracked_files.clone());
        let mut record = stored.unwrap_or_default();
        record.retain(|file| !self.current.services.is_empty() && !is_undone(file.release, &releases));
        // A deployment that changes nothing has no release of its own.
        let next_release = releases.last().map_or(1, |last| last.sequence + 1);
        let release = if changes.iter().any(ServiceChange::is_written) { next_release } else { 0 };
        let checkout = digest(&self.request.variables.checkout);
        // Without Git, a file for development cannot be told from an edit of the project.
        let has_git = !self.request.variables.checkout.is_empty();
        let mut conflicts: BTreeMap<String, Vec<RiskFinding>> = BTreeMap::new();
        for (path, file) in &self.request.variables.untracked_files {
            let content = digest(&format!("{} {}", self.observed.salt, file.digest));
            let mut deployed = DeployedFile { path: path.clone(), content, checkouts: Vec::new(), release };
            let may_edit =
                |it: &DeployedFile| it.checkouts.contains(&checkout) || file.kind == NamedEnvFile || !has_git;
            match record.iter().rposition(|it| it.path == *path) {
                // It moves to the end, since a full record drops its first entries.
                Some(last) if record[last].content == content => deployed = record.remove(last),
                Some(last) if !may_edit(&record[last]) => {
                    let changed = Vec::from_iter(changes.iter().filter(|change| is_changed_by(change, file)));
                    // A harmless difference does not make this checkout the one that may edit the file.
                    if changed.is_empty() {
                        continue;
                    }
                    for name in changed.iter().map(|change| change.spec.name.clone()) {
                        conflicts.entry(name).or_default().push(conflict(self.stack, path, file.kind));
                    }
                }
                Some(_) | None => {}
            }
            deployed.add_checkout(checkout);
            record.push(deployed);
        }
        Comparison { conflicts, record }
    }
}

fn is_changed_by(change: &ServiceChange<'_>, file: &InputFile) -> bool {
    file.settings.iter().any(|it| it.service == change.spec.name && changes_setting(change, &it.field))
}

/// Returns `true` if the release with this sequence was cancelled, or a rollback has returned to an earlier one.
fn is_undone(sequence: u64, releases: &[&Release]) -> bool {
    let Some(release) = releases.iter().find(|it| it.sequence == sequence) else { return false };
    let mut restored =
        releases.iter().filter(|it| it.sequence > sequence).filter_map(|it| it.kind.restored_number());
    release.state == ReleaseState::Cancelled
        || release.rollback.is_some()
        || restored.any(|to| Some(to) < release.number)
}

fn conflict(stack: &str, path: &str, kind: InputKind) -> RiskFinding {
    let action = match kind {
        ProjectEnvFile => {
            format!("run `drover stack env import {stack}` where production's file is, not here")
        }
        Secret => "move your file away".to_owned(),
        NamedEnvFile | EnvFile | Other => "use the file of that checkout".to_owned(),
    };
    let text = format!(
        "./{path}, which Git does not track, differs from the deployed one, which came from another checkout"
    );
    // A job that writes its own `.env` must not import it: stored variables would hide its later values.
    let replacement = if kind == ProjectEnvFile {
        "to replace them, pass `--env-file .env`"
    } else {
        "accepting replaces them"
    };
    let remedy = format!("to keep the deployed values, {action}; {replacement}");
    RiskFinding::new(Risk::UntrackedFile, text, remedy)
}
