//! The services of a removed stack, which `backup restore STACK` takes from a saved cluster state.

use control::is_stack_removed;
use engine_json::BackupEntry;
use store::View;

use crate::{BackupSelector, Manifest, choose};

/// A stack without services, and a state that has them.
pub struct RemovedStack {
    pub name: String,
    pub manifest: Manifest,
    pub state: View,
}

impl RemovedStack {
    /// Returns the saved states that `at` allows, newest first, if a stack is removed. That of another cluster is never
    /// used: its services would run twice, with its secrets.
    pub(crate) fn candidates<'a>(
        view: &View,
        manifests: &'a [Manifest],
        name: &str,
        at: &BackupSelector,
    ) -> Vec<&'a Manifest> {
        if !is_stack_removed(view, name) {
            return Vec::new();
        }
        let cluster = view.cluster().map(|cluster| cluster.id.to_string()).unwrap_or_default();
        let mut states =
            Vec::from_iter(manifests.iter().filter(|it| it.state().is_some() && it.cluster == cluster));
        let mut candidates = Vec::new();
        while let Some(manifest) = choose(states.iter().copied(), at) {
            candidates.push(manifest);
            states.retain(|other| other.id != manifest.id);
        }
        candidates
    }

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
