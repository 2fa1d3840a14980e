//! The files of the archive: for each task a directory with its log files and their description.
//!
//! The description is written last, and a directory without one is deleted. Like logs, it is not synced.

use std::fs::{self, DirBuilder, File};
use std::io::{self, Read, Seek, SeekFrom};
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};
use std::sync::{Mutex, MutexGuard, OnceLock, PoisonError};

use engine_json::extension::ArchivedLog;
use model::TaskId;

use super::retention::{Entries, Entry};

const DESCRIPTION: &str = "task.json";
const LOG: &str = "json.log";
/// The unit in which file systems allocate space.
const BLOCK_BYTES: u64 = 4096;
/// The maximum that is copied from a file that cannot be linked.
const COPY_BYTES_MAX: u64 = 16 << 20;

/// The directory of the archive, and its index. All methods block.
pub(super) struct Directory {
    root: PathBuf,
    entries: OnceLock<Mutex<Entries>>,
}

impl Directory {
    pub fn new(root: PathBuf) -> Self {
        Self { root, entries: OnceLock::new() }
    }

    pub fn entries(&self) -> MutexGuard<'_, Entries> {
        self.entries.get_or_init(|| Mutex::new(self.load())).lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub fn log_path(&self, task: TaskId) -> Option<PathBuf> {
        self.entries().contains_key(&task).then(|| self.dir(task).join(LOG))
    }

    /// Adds the last `bytes_max` of the log at `source`, unless it is empty or was added before.
    pub fn add(&self, task: TaskId, log: ArchivedLog, source: &Path, bytes_max: u64) -> io::Result<()> {
        let (files, mut entries) = (log_files(source), self.entries());
        if bytes_max == 0
            || entries.contains_key(&task)
            || files.iter().all(|(_, size_bytes)| *size_bytes == 0)
        {
            return Ok(());
        }
        let dir = self.dir(task);
        let write = || {
            DirBuilder::new().recursive(true).mode(0o700).create(&dir)?;
            link_newest(source, &files, &dir.join(LOG), bytes_max)?;
            fs::write(dir.join(DESCRIPTION), serde_json::to_vec(&log)?)?;
            read_entry(&dir)
        };
        entries.insert(task, write().inspect_err(|_| delete(&dir))?);
        Ok(())
    }

    /// Deletes the logs that a function selects.
    pub fn remove(&self, select: impl FnOnce(&Entries) -> Vec<TaskId>) {
        let mut entries = self.entries();
        for task in select(&entries) {
            entries.remove(&task);
            delete(&self.dir(task));
        }
    }

    fn dir(&self, task: TaskId) -> PathBuf {
        self.root.join(task.to_string())
    }

    fn load(&self) -> Entries {
        let dirs = fs::read_dir(&self.root).into_iter().flatten().flatten();
        let tasks = dirs.filter_map(|dir| dir.file_name().to_str()?.parse::<TaskId>().ok());
        let entries = tasks.filter_map(|task| {
            let entry = read_entry(&self.dir(task)).inspect_err(|error| {
                tracing::warn!(%task, %error, "deleting an incomplete archived log");
                delete(&self.dir(task));
            });
            Some((task, entry.ok()?))
        });
        entries.collect()
    }
}

fn read_entry(dir: &Path) -> io::Result<Entry> {
    let log = serde_json::from_slice(&fs::read(dir.join(DESCRIPTION))?)?;
    let mut size_bytes = BLOCK_BYTES;
    for file in fs::read_dir(dir)? {
        size_bytes += file?.metadata()?.len().next_multiple_of(BLOCK_BYTES);
    }
    Ok(Entry { log, size_bytes })
}

fn delete(dir: &Path) {
    if let Err(error) = fs::remove_dir_all(dir)
        && error.kind() != io::ErrorKind::NotFound
    {
        tracing::warn!(%error, "cannot delete {}", dir.display());
    }
}

/// Returns the suffixes and the sizes of the files of a log, from the newest to the oldest.
fn log_files(log: &Path) -> Vec<(String, u64)> {
    let find = |suffix: String| with_suffix(log, &suffix).metadata().ok().map(|file| (suffix, file.len()));
    let rotated = (1..u32::MAX)
        .map_while(|number| find(format!(".{number}")).or_else(|| find(format!(".{number}.gz"))));
    find(String::new()).into_iter().chain(rotated).collect()
}

/// Links the newest files that fit, and copies the end of the next. Readers skip its incomplete first line.
fn link_newest(source: &Path, files: &[(String, u64)], target: &Path, mut left_bytes: u64) -> io::Result<()> {
    for (suffix, size_bytes) in files {
        let (source, target) = (with_suffix(source, suffix), with_suffix(target, suffix));
        if *size_bytes <= left_bytes && fs::hard_link(&source, &target).is_ok() {
            left_bytes -= size_bytes;
            continue;
        }
        if !suffix.ends_with(".gz") {
            let (mut file, length) = (File::open(source)?, left_bytes.min(COPY_BYTES_MAX));
            file.seek(SeekFrom::Start(size_bytes.saturating_sub(length)))?;
            io::copy(&mut file.take(length), &mut File::create_new(target)?)?;
        }
        break;
    }
    Ok(())
}

fn with_suffix(path: &Path, suffix: &str) -> PathBuf {
    let mut name = path.as_os_str().to_owned();
    name.push(suffix);
    name.into()
}

#[cfg(test)]
mod tests {
    use container::{LogQuery, LogReader};

    use super::*;

    const TASK: TaskId = TaskId::from_bits(1);

    fn line(text: char) -> String {
        format!("{{\"log\":\"{text}\",\"stream\":\"stdout\",\"time\":\"2030-01-01T00:00:00Z\"}}\n")
    }

    #[test]
    fn end_of_a_log_outlives_its_container_and_the_daemon() {
        for (lines_max, expected) in [(9, "abcdef"), (3, "def"), (1, "f")] {
            let [container, root] = [(); 2].map(|()| tempfile::tempdir().unwrap());
            let source = container.path().join("c.log");
            for (suffix, text) in [(".2", "ab"), (".1", "cd"), ("", "ef")] {
                fs::write(with_suffix(&source, suffix), text.chars().map(line).collect::<String>()).unwrap();
            }
            let open = || Directory::new(root.path().join("archive"));

            for _repeated in 0..2 {
                open()
                    .add(TASK, ArchivedLog::default(), &source, lines_max * line('a').len() as u64 + 9)
                    .unwrap();
            }
            drop(container);

            let lines =
                LogReader::open(open().log_path(TASK).unwrap(), LogQuery::default()).batch(9).unwrap();
            assert_eq!(lines.into_iter().map(|line| line.line).collect::<String>(), expected);
        }
    }

    #[test]
    fn empty_and_incomplete_logs_are_not_kept() {
        let root = tempfile::tempdir().unwrap();
        let (directory, source) = (Directory::new(root.path().to_owned()), root.path().join("empty"));
        fs::create_dir(directory.dir(TASK)).unwrap();
        fs::write(directory.dir(TASK).join(DESCRIPTION), "").unwrap();
        fs::write(&source, "").unwrap();

        directory.add(TASK, ArchivedLog::default(), &source, 1000).unwrap();

        assert!(directory.entries().is_empty() && !directory.dir(TASK).exists());
    }
}
