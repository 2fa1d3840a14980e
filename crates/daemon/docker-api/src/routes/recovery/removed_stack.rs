//! The services of a removed stack, which `backup restore STACK` takes from a saved cluster state.

use std::time::Duration;

use backup_schedule::{BackupSelector, Backups, Manifest};
use control::{Control, StackPart, is_stack_removed};
use engine_json::{BackupEntry, OperationProgress, RestoreReport};
use model::ReleaseState;
use store::View;

use super::plan::Scope;
use crate::ApiError;
use crate::api_http::operation::Reporter;
use crate::routes::backup_target::configured;

/// The time for which a restore waits for the services, as it does for the replicas of a volume.
const RELEASE_TIMEOUT: Duration = Duration::from_secs(300);

/// A stack without services, and a state that has them.
pub struct RemovedStack {
    name: String,
    pub manifest: Manifest,
    state: View,
}

impl RemovedStack {
    /// Finds the newest state that `at` allows and that has the stack. That of another cluster is never used: its
    /// services would run twice, with its secrets.
    pub async fn find(
        backups: &Backups,
        view: &View,
        manifests: &[Manifest],
        scope: &Scope,
        at: &BackupSelector,
    ) -> Result<Option<Self>, ApiError> {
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
                return Ok(Some(Self { name: name.clone(), manifest: manifest.clone(), state }));
            }
            states.retain(|other| other.id != manifest.id);
        }
        Ok(None)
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

    /// Creates services, unless a part of their data is missing, and waits for their release.
    pub async fn restore(
        &self,
        control: &Control,
        part: StackPart<'_>,
        reporter: &Reporter,
        report: &mut RestoreReport,
    ) {
        let name = &self.name;
        let is_last = matches!(part, StackPart::All);
        if !report.remaining.is_empty() {
            let advice = format!(
                "repeat the command, which creates the services of stack {name} once its data is restored"
            );
            return report.remaining.extend(is_last.then_some(advice));
        }
        reporter.report(OperationProgress::new(name, "creating the services"));
        let id = match control.restore_stack(&self.state, name, part).await {
            Ok(release) => release.id,
            Err(error) => return report.remaining.push(format!("stack {name}: {}", error.message)),
        };
        if is_last {
            let instant = self.manifest.instant.to_fixed_width();
            report
                .notes
                .push(format!("restored the services {}, as of {instant:.19}Z", self.service_names()));
        }
        let mut views = control.proposer().views();
        let ended = views.wait_for(|view: &View| view.release(id).is_none_or(|it| it.state.has_ended()));
        let _is_late = tokio::time::timeout(RELEASE_TIMEOUT, ended).await.is_err();
        if control.view().release(id).is_none_or(|release| release.state != ReleaseState::Succeeded) {
            report.remaining.push(format!("the services of stack {name} do not run yet: see `drover why`"));
        }
    }

    fn service_names(&self) -> String {
        Vec::from_iter(self.state.services_of_stack(&self.name).map(|it| it.spec.name.as_str())).join(", ")
    }
}
