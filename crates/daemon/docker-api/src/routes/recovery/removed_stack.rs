//! The services of a removed stack, which `backup restore STACK` takes from a saved cluster state.

use backup_schedule::{BackupSelector, Backups, Manifest};
use control::is_stack_removed;
use engine_json::BackupEntry;
use store::View;

use super::plan::Scope;
use crate::ApiError;
use crate::routes::backup_target::configured;

/// A stack without services, and a state that has them.
pub struct RemovedStack {
    pub name: String,
    pub manifest: Manifest,
    pub state: View,
}

/// Finds the newest state that `at` allows and that has the stack. That of another cluster is never used: its
/// services would run twice, with its secrets.
pub async fn find(
    backups: &Backups,
    view: &View,
    manifests: &[Manifest],
    scope: &Scope,
    at: &BackupSelector,
) -> Result<Option<RemovedStack>, ApiError> {
    let Scope::Stack(name) = scope else { return Ok(None) };
    if !is_stack_removed(view, name) {
        return Ok(None);
    }
    let cluster = view.cluster().map(|cluster| cluster.id.to_string()).unwrap_or_default();
    let mut states =
        Vec::from_iter(manifests.iter().filter(|it| it.state().is_some() && it.cluster == cluster));
    while let Some(manifest) = backup_schedule::choose(states.iter().copied(), at) {
        let state = backups.read_state(configured(view)?, manifest).await?.state;
        if !is_stack_removed(&state, name) {
            return Ok(Some(RemovedStack { name: name.clone(), manifest: manifest.clone(), state }));
        }
        states.retain(|other| other.id != manifest.id);
    }
    Ok(None)
}

impl RemovedStack {
    /// Returns its line in the list of a restore.
    pub fn describe(&self) -> BackupEntry {
        BackupEntry {
            name: format!("(stack {})", self.name),
            id: self.manifest.id.clone(),
            time: Some(self.manifest.instant),
            details: format!("creates {}", self.service_names()),
            ..BackupEntry::default()
        }
    }

    pub fn service_names(&self) -> String {
        Vec::from_iter(self.state.services_of_stack(&self.name).map(|it| it.spec.name.as_str())).join(", ")
    }
}
