//! The run that a user requests. It is in the log, so that it continues with another leader, and without the user.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use control::Control;
use model::{BackupRecord, BackupSubject, Timestamp};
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
        let (requested_at, mut pending) = control.request_backup(stack).await?;
        let (mut outcomes, mut reported, mut read_at) = (Vec::new(), BTreeMap::new(), Instant::now());
        for subject in &pending {
            progress(Step {
                subject: subject_name(subject, &control.view()),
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
            outcomes.extend(take_ended(&mut pending, requested_at, &view));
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

    /// Returns the run of the newest backup of a stack's volumes, or else of the state.
    pub async fn newest_run(&self, view: &View, stack: Option<&str>) -> Result<Option<String>, Error> {
        let mut manifests = self.list(view.backup_target().ok_or(Error::NoTarget)?).await?;
        let of_stack = manifests.iter().rfind(|manifest| {
            stack.is_some_and(|stack| manifest.volumes().iter().any(|it| it.stacks(view).contains(stack)))
        });
        Ok(of_stack.map(|it| it.run.clone()).or_else(|| manifests.pop().map(|it| it.run)))
    }
}

/// Removes the subjects whose requests are answered, or never will be, and returns their outcomes.
fn take_ended(pending: &mut Vec<BackupSubject>, requested_at: Timestamp, view: &View) -> Vec<Outcome> {
    let groups = BackupGroup::all(view);
    let copies = groups.iter().flat_map(|group| &group.copies).map(CoveredCopy::subject);
    let covered: BTreeSet<_> = copies.chain([BackupSubject::State]).collect();
    let mut outcomes = Vec::new();
    pending.retain(|subject| {
        let error = match view.backup_record(subject).filter(|_| covered.contains(subject)) {
            Some(record) if is_awaited(record, requested_at) => return true,
            Some(record) if record.attempted_at.is_some() => record.error.clone(),
            _ => Some(unanswered_error(subject, view).to_string()),
        };
        outcomes.push(Outcome { subject: subject_name(subject, view), error });
        false
    });
    outcomes
}

/// Returns `true` if a request has no answer yet. A later one may replace it, or follow its answer at once.
fn is_awaited(record: &BackupRecord, requested_at: Timestamp) -> bool {
    record.requested_at.is_some_and(|time| time == requested_at || record.attempted_at < Some(requested_at))
}

/// Returns the reason why a request will not be answered.
fn unanswered_error(subject: &BackupSubject, view: &View) -> Error {
    let BackupSubject::Volume { name, node } = subject else { return Error::Superseded };
    let has_moved =
        view.volume_binding(name).is_some_and(|it| !it.copies.is_empty() && !it.copies.contains_key(node));
    if has_moved { Error::Moved } else { Error::Superseded }
}

pub(crate) fn subject_name(subject: &BackupSubject, view: &View) -> String {
    match subject {
        BackupSubject::Volume { name, node } => {
            format!("{name} on {}", view.node(*node).map_or_else(|| node.to_string(), |node| node.name()))
        }
        BackupSubject::State => STATE.to_owned(),
        BackupSubject::Verification => "verification".to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn move_ends_a_backup_and_is_named_in_its_outcome() {
        let view = |copy: &str| {
            testkit::notation::parse(&format!("node a | node b | db volume=p | bound p {copy}=db.1"))
        };
        let group = BackupGroup::all(&view("a:x")).remove(0);
        for (copy, is_bound, expected) in [("a:x", true, Error::Superseded), ("b:y", false, Error::Moved)] {
            let mut pending = vec![group.copies[0].subject()];

            let outcomes = take_ended(&mut pending, testkit::notation::NOW, &view(copy));

            assert_eq!(outcomes[0].error, Some(expected.to_string()), "{copy}");
            assert_eq!(crate::group::is_bound(&group, &view(copy)), is_bound, "{copy}");
        }
    }
}
