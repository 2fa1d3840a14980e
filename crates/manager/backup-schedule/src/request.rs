//! The run that a user requests. It is in the log, so that it continues with another leader, and without the user.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use control::Control;
use model::BackupSubject;
use store::{BackupGroup, CoveredCopy, View};
use tokio::time::{Instant, sleep};

use crate::state::STATE;
use crate::{Backups, Error, Progress, Step};

const POLL: Duration = Duration::from_millis(250);
/// The time for which the user waits for a leader.
const LEADER_TIMEOUT: Duration = Duration::from_secs(60);

/// The result of a backup or a verification.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Outcome {
    /// A copy of a volume, the cluster state, or a repository.
    pub subject: String,
    pub error: Option<String>,
}

impl Backups {
    /// Requests backups of the volumes of a stack, or of all, and then of the state. Waits for one attempt of each.
    /// Only the leader knows the progress within a backup.
    pub async fn run(
        &self,
        control: &Control,
        stack: Option<&str>,
        progress: Progress<'_>,
    ) -> Result<Vec<Outcome>, Error> {
        let (_, mut pending) = control.request_backup(stack).await?;
        let (mut outcomes, mut reported, mut read_at) = (Vec::new(), BTreeMap::new(), Instant::now());
        for subject in &pending {
            progress(Step {
                subject: name(subject, &control.view()),
                action: "requested".into(),
                ..Step::default()
            });
        }
        while !pending.is_empty() {
            sleep(POLL).await;
            let view = match control.linearizable_view().await {
                Err(_) if read_at.elapsed() < LEADER_TIMEOUT => continue,
                result => result?,
            };
            read_at = Instant::now();
            if view.backup_target().is_none_or(|target| target.is_read_only()) {
                return Err(Error::Superseded);
            }
            outcomes.extend(take_ended(&mut pending, &view));
            let steps = self.steps.borrow().clone();
            for (subject, step) in &steps {
                if pending.contains(subject) && reported.get(subject) != Some(step) {
                    progress(step.clone());
                }
            }
            reported = steps;
        }
        Ok(outcomes)
    }
}

/// Removes the subjects whose requests are answered, or never will be, and returns their outcomes.
fn take_ended(pending: &mut Vec<BackupSubject>, view: &View) -> Vec<Outcome> {
    let groups = BackupGroup::all(view);
    let copies = groups.iter().flat_map(|group| &group.copies).map(CoveredCopy::subject);
    let covered: BTreeSet<_> = copies.chain([BackupSubject::State]).collect();
    let mut outcomes = Vec::new();
    pending.retain(|subject| {
        let error = match view.backup_record(subject).filter(|_| covered.contains(subject)) {
            Some(record) if record.requested_at.is_some() => return true,
            Some(record) if record.attempted_at.is_some() => record.error.clone(),
            _ => Some(Error::Superseded.to_string()),
        };
        outcomes.push(Outcome { subject: name(subject, view), error });
        false
    });
    outcomes
}

fn name(subject: &BackupSubject, view: &View) -> String {
    match subject {
        BackupSubject::Volume { name, node } => {
            format!("{name} on {}", view.node(*node).map_or_else(|| node.to_string(), |node| node.name()))
        }
        BackupSubject::State => STATE.to_owned(),
        BackupSubject::Verification => "verification".to_owned(),
    }
}
