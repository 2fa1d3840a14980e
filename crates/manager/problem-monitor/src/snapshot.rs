//! What a leader hands on: to its followers, and through a file to itself after a restart.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use file_system::FileSystem;
use file_system::atomic::SyncMode;
use problem::{Problem, ProblemList, SilencedProblem};
use serde::{Deserialize, Serialize};
use tokio::sync::watch;

use crate::outbox::Outbox;

const SAVE_BACKOFF: Duration = Duration::from_secs(5);

/// The result of the leader.
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct Snapshot {
    /// The Raft term in which the list was computed.
    pub(crate) term: u64,
    /// Counts the changes within a term.
    pub(crate) version: u64,
    pub(crate) list: ProblemList,
    /// The ids of the nodes whose reports show a problem, by its id.
    pub(crate) reporters: BTreeMap<String, Vec<String>>,
    pub(crate) outbox: Outbox,
}

impl Snapshot {
    /// Returns the part for the file, which is not encrypted.
    fn without_evidence(&self) -> Self {
        let strip =
            |problem: &Problem| Problem { evidence: Vec::new(), output: Vec::new(), ..problem.clone() };
        let list = ProblemList {
            problems: self.list.problems.iter().map(strip).collect(),
            silenced: self
                .list
                .silenced
                .iter()
                .map(|it| SilencedProblem {
                    problem: strip(&it.problem),
                    until: it.until,
                    comment: String::new(),
                })
                .collect(),
            ..ProblemList::default()
        };
        Self { term: 0, version: 0, list, reporters: self.reporters.clone(), outbox: self.outbox.clone() }
    }

    /// Returns `true` if they differ in more than the next leader detects again.
    fn has_other_history(&self, other: &Self) -> bool {
        fn starts(list: &ProblemList) -> impl Iterator<Item = (&str, i64)> {
            list.all().map(|problem| (problem.id.as_str(), problem.since))
        }
        self.outbox != other.outbox
            || self.list.silenced.len() != other.list.silenced.len()
            || starts(&self.list).ne(starts(&other.list))
    }
}

/// The file with the last snapshot. Its loss costs the start times, and repeats the notifications of open problems.
#[derive(Clone)]
pub struct SnapshotFile {
    pub(crate) file_system: Arc<dyn FileSystem>,
    path: PathBuf,
}

impl SnapshotFile {
    pub fn new(file_system: Arc<dyn FileSystem>, state_dir: &Path) -> Self {
        Self { file_system, path: state_dir.join("problems.json") }
    }

    pub(crate) fn load(&self) -> Snapshot {
        serde_json::from_slice(&self.file_system.read(&self.path).unwrap_or_default()).unwrap_or_default()
    }

    /// Saves the snapshots that follow the one that was loaded.
    pub(crate) async fn save_changes(
        &self,
        mut saved: Arc<Snapshot>,
        snapshots: &watch::Sender<Arc<Snapshot>>,
    ) -> Infallible {
        let mut snapshots = snapshots.subscribe();
        loop {
            let next = snapshots
                .wait_for(|next| next.has_other_history(&saved))
                .await
                .expect("the sender is borrowed")
                .clone();
            let file = self.clone();
            match file_system::unblock(&*self.file_system, move || file.save(&next).map(|()| next)).await {
                Ok(next) => saved = next,
                Err(error) => {
                    tracing::debug!(%error, "cannot save the problems; retrying");
                    tokio::time::sleep(SAVE_BACKOFF).await;
                }
            }
        }
    }

    fn save(&self, snapshot: &Snapshot) -> Result<(), file_system::atomic::Error> {
        let json = serde_json::to_vec(&snapshot.without_evidence()).expect("all keys are text");
        file_system::atomic::replace_in(
            &*self.file_system,
            &self.path,
            &json,
            0o600,
            SyncMode::FileAndDirectory,
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::outbox::Completeness;

    #[test]
    fn file_keeps_starts_and_notifications_but_no_output() {
        let dir = tempfile::tempdir().unwrap();
        let file = SnapshotFile::new(file_system::real(), dir.path());
        let mut snapshot = Snapshot::default();
        snapshot.list.problems.push(Problem {
            since: 7,
            output: vec!["password".into()],
            ..Problem::default()
        });
        snapshot.outbox.observe(&[&snapshot.list.problems[0]], Completeness::Complete, 7);

        file.save(&snapshot).unwrap();

        assert!(!file.load().has_other_history(&snapshot));
        assert!(!std::fs::read_to_string(&file.path).unwrap().contains("password"));
        std::fs::write(&file.path, "{damaged").unwrap();
        assert_eq!(file.load(), Snapshot::default());
    }
}
