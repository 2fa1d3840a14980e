//! The agent's journal: its assignments and the observed task statuses on disk, so that a restarted agent can
//! continue without a manager.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, PoisonError};

use file_system::atomic::SyncMode;
use file_system::{FileSystem, OpenMode};
use wire::assignment::AssignmentItems;
use wire::journal::Statuses;

/// An error of the journal file.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error("read the agent's journal {path}")]
    Read { path: PathBuf, source: std::io::Error },
    #[error("read the agent's journal {path}")]
    NewerFormat { path: PathBuf, source: wire::Error },
    #[error("write the agent's journal {path}")]
    Write { path: PathBuf, source: std::io::Error },
}

/// The state stored in a journal.
#[derive(Debug, Clone, PartialEq, Default)]
pub(crate) struct AgentState {
    pub items: AssignmentItems,
    pub statuses: Statuses,
}

/// The journal file, an append-only log with compaction. It is not synced, since managers send the complete state
/// again after a power failure.
///
/// Each write appends the changes. When they exceed the size of the initial snapshot, the file is replaced by a new
/// snapshot. So the cost of a write is proportional to the changes, however large the state is.
#[derive(Debug, Clone)]
pub(crate) struct Journal {
    file_system: Arc<dyn FileSystem>,
    path: PathBuf,
    /// `None` before the first write and after a failed one.
    written: Arc<Mutex<Option<FileContents>>>,
}

/// The contents of the file.
#[derive(Debug)]
struct FileContents {
    state: Arc<AgentState>,
    snapshot_bytes: usize,
    appended_bytes: usize,
}

/// Smaller files are not compacted.
const COMPACTION_BYTES_MIN: usize = 64 << 10;

impl Journal {
    /// Opens the journal and returns its state. A damaged journal counts as empty, since managers send the complete
    /// state again.
    pub fn open(file_system: Arc<dyn FileSystem>, dir: &Path) -> Result<(Self, AgentState), Error> {
        let path = dir.join("agent.journal");
        let state = match file_system.read(&path) {
            Ok(bytes) => match replay(&bytes) {
                Ok(state) => state,
                Err(source @ wire::Error::Format(_)) => return Err(Error::NewerFormat { path, source }),
                Err(error) => {
                    tracing::warn!(path = %path.display(), %error, "the agent's journal is damaged and will be ignored");
                    AgentState::default()
                }
            },
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => AgentState::default(),
            Err(source) => return Err(Error::Read { path, source }),
        };
        // The file may end with an incomplete entry, so the first write replaces it.
        Ok((Self { file_system, path, written: Arc::default() }, state))
    }

    /// Writes the difference between the stored and the given state.
    pub fn write(&self, state: &Arc<AgentState>) -> Result<(), Error> {
        // The value is only replaced as a whole, so poisoning can be ignored.
        let mut written = self.written.lock().unwrap_or_else(PoisonError::into_inner);
        let result = match written.take() {
            Some(previous) => self.append(previous, state),
            None => self.write_snapshot(state),
        };
        *written = Some(result.map_err(|source| Error::Write { path: self.path.clone(), source })?);
        Ok(())
    }

    fn append(&self, previous: FileContents, state: &Arc<AgentState>) -> io::Result<FileContents> {
        let entry = encode_entry(&previous.state, state);
        let appended_bytes = previous.appended_bytes + entry.len();
        if appended_bytes > previous.snapshot_bytes.max(COMPACTION_BYTES_MIN) {
            return self.write_snapshot(state);
        }
        self.file_system.open(&self.path, OpenMode::Append)?.write_all(&entry)?;
        Ok(FileContents { state: state.clone(), appended_bytes, ..previous })
    }

    fn write_snapshot(&self, state: &Arc<AgentState>) -> io::Result<FileContents> {
        let snapshot = encode_entry(&AgentState::default(), state);
        file_system::atomic::replace_in(&*self.file_system, &self.path, &snapshot, 0o666, SyncMode::None)
            .map_err(|error| error.source)?;
        Ok(FileContents { state: state.clone(), snapshot_bytes: snapshot.len(), appended_bytes: 0 })
    }
}

fn encode_entry(written: &AgentState, latest: &AgentState) -> Vec<u8> {
    wire::journal::encode_entry((&written.items, &written.statuses), (&latest.items, &latest.statuses))
}

fn replay(bytes: &[u8]) -> Result<AgentState, wire::Error> {
    wire::journal::replay(bytes).map(|(items, statuses)| AgentState { items, statuses })
}

#[cfg(test)]
mod tests {
    use model::TaskState;
    use wire::assignment::AssignmentItem;

    use super::*;
    use crate::fake;

    #[test]
    fn journal_of_a_later_release_is_refused() {
        let dir = tempfile::tempdir().unwrap();
        // An entry of two bytes, whose field 5 states format version 99.
        std::fs::write(dir.path().join("agent.journal"), [2, 0x28, 99]).unwrap();

        let refused = Journal::open(file_system::real(), dir.path()).unwrap_err();

        assert!(matches!(refused, Error::NewerFormat { .. }), "{refused}");
    }

    #[test]
    fn journal_appends_changes_and_is_compacted_when_large() {
        let dir = tempfile::tempdir().unwrap();
        let assignment = fake::assignment("1→a assigned");
        let (journal, mut state) = Journal::open(file_system::real(), dir.path()).unwrap();
        let (spec, task) = (AssignmentItem::TaskTemplate(assignment.spec.clone()), assignment.task.clone());
        state.items.insert(spec.key(), spec);
        let size = || std::fs::metadata(dir.path().join("agent.journal")).unwrap().len() as usize;

        let mut sizes = Vec::new();
        for number in 0..1500 {
            let mut status = task.status.clone();
            status.state = TaskState::Running;
            status.message = format!("look {number}").into();
            state.statuses.insert(task.id, status);
            journal.write(&Arc::new(state.clone())).unwrap();
            sizes.push(size());
            let (_, reopened) = Journal::open(file_system::real(), dir.path()).unwrap();
            assert_eq!(reopened, state, "{number}");
        }

        assert!(sizes[1] > sizes[0] && sizes[1] - sizes[0] < sizes[0], "{:?}", &sizes[..2]);
        let most = sizes.iter().max().unwrap();
        assert!((COMPACTION_BYTES_MIN / 2..2 * COMPACTION_BYTES_MIN).contains(most), "{most}");
        assert!(sizes.windows(2).any(|pair| pair[1] < pair[0]));
    }
}
