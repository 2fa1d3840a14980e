//! The directory of scheduled backups.
//!
//! The names of its files are the only state of the schedule, which therefore survives restarts and restores. Files with
//! a time in the future, from a clock that was wrong, neither delay a backup nor displace one.

use std::io::ErrorKind;
use std::num::NonZeroUsize;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use engine_json::Time;
use file_system::FileSystem;
use jiff::Timestamp;
use jiff::civil::DateTime;
use jiff::tz::Offset;
use model::ClusterId;

use crate::{EncryptedBackup, Passphrase, SaveError, destination};

/// The time in the name of a file, in UTC. It has no colons, which some file systems and `scp` do not accept.
const TIME_FORMAT: &str = "%Y%m%dT%H%M%SZ";
const EXTENSION: &str = ".backup";

/// The backups of one cluster in a directory, named `drover-CLUSTER-TIME.backup`. Other files are left alone.
#[derive(Debug, Clone)]
pub struct Directory {
    file_system: Arc<dyn FileSystem>,
    path: PathBuf,
    prefix: String,
}

impl Directory {
    pub fn new(file_system: Arc<dyn FileSystem>, path: &Path, cluster: ClusterId) -> Self {
        Self { file_system, path: path.to_owned(), prefix: format!("drover-{cluster}-") }
    }

    /// Returns the time of the newest backup.
    pub fn newest(&self, now: Time) -> Result<Option<Time>, SaveError> {
        Ok(self.names()?.iter().filter_map(|name| self.time_of(name)).filter(|time| *time <= now).max())
    }

    /// Saves and verifies a backup, and returns its path. The directory is created, but not its parent, which may be on
    /// a disk that is not mounted.
    pub fn add(&self, backup: &EncryptedBackup, passphrase: &Passphrase) -> Result<PathBuf, SaveError> {
        let parent = self.file_system.metadata(self.path.parent().unwrap_or(&self.path));
        parent
            .and_then(|_| self.file_system.create_dir_all(&self.path, 0o700))
            .map_err(SaveError::file("create the directory", &self.path))?;
        let path = self.path.join(self.name(backup.created_at()));
        let saved = destination::save(&*self.file_system, &path, backup, passphrase);
        if saved.is_err() {
            // It would count as a backup. The first error is the one to report.
            let _ = self.file_system.remove_file(&path);
        }
        saved.map(|_| path)
    }

    /// Removes all but the `keep` newest backups up to `newest`, and the temporary files of interrupted ones.
    pub fn prune(&self, newest: Time, keep: NonZeroUsize) -> Result<(), SaveError> {
        let mut result = Ok(());
        for name in self.obsolete(self.names()?, newest, keep) {
            let path = self.path.join(name);
            // Another manager may use the same directory.
            if let Err(error) = self.file_system.remove_file(&path)
                && error.kind() != ErrorKind::NotFound
            {
                result = result.and(Err(SaveError::file("remove", path)(error)));
            }
        }
        result
    }

    fn obsolete(&self, mut names: Vec<String>, newest: Time, keep: NonZeroUsize) -> Vec<String> {
        names.sort_by(|a, b| b.cmp(a));
        let is_past = |name: &str| self.time_of(name).is_some_and(|time| time <= newest);
        let is_leftover = |name: &&String| {
            name.strip_prefix('.').and_then(|name| name.strip_suffix(".tmp")).is_some_and(is_past)
        };
        let old = names.iter().filter(|name| is_past(name)).skip(keep.get());
        old.chain(names.iter().filter(is_leftover)).cloned().collect()
    }

    fn names(&self) -> Result<Vec<String>, SaveError> {
        let entries = match self.file_system.list(&self.path) {
            Err(error) if error.kind() == ErrorKind::NotFound => return Ok(Vec::new()),
            entries => entries.map_err(SaveError::file("read the directory", &self.path))?,
        };
        Ok(entries.into_iter().filter_map(|name| name.into_string().ok()).collect())
    }

    fn name(&self, time: Time) -> String {
        let time = Timestamp::try_from(SystemTime::from(time)).unwrap_or_default().strftime(TIME_FORMAT);
        format!("{}{time}{EXTENSION}", self.prefix)
    }

    fn time_of(&self, name: &str) -> Option<Time> {
        let text = name.strip_prefix(&self.prefix)?.strip_suffix(EXTENSION)?;
        let time = Offset::UTC.to_timestamp(DateTime::strptime(TIME_FORMAT, text).ok()?).ok()?;
        let time = Time::from_nanoseconds(time.as_nanosecond().try_into().ok()?);
        // The parser also accepts other spellings, which are files of someone else.
        (self.name(time) == name).then_some(time)
    }
}

/// Returns the time until the next backup, which is zero if one is due.
pub fn time_until_due(newest: Option<Time>, interval: Duration, now: Time) -> Duration {
    newest.map_or(Duration::ZERO, |newest| interval.saturating_sub(now.since(newest)))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::samples::{backup, encrypted, passphrase};

    const CLUSTER: ClusterId = ClusterId::from_bits(1);

    fn day(day: u8) -> Time {
        format!("2026-03-{day:02}T00:00:00Z").parse().unwrap()
    }

    #[test]
    fn backup_is_due_an_interval_after_the_newest() {
        let days = |count: u64| Duration::from_secs(count * 24 * 3600);

        assert_eq!(time_until_due(None, days(7), day(3)), days(0));
        assert_eq!(time_until_due(Some(day(1)), days(7), day(3)), days(5));
        assert_eq!(time_until_due(Some(day(1)), days(7), day(20)), days(0));
    }

    #[test]
    fn only_old_backups_of_the_cluster_are_removed() {
        let dir = tempfile::tempdir().unwrap();
        let directory = Directory::new(file_system::real(), dir.path(), CLUSTER);
        let name = |number| directory.name(day(number));
        let other_cluster =
            Directory::new(file_system::real(), dir.path(), ClusterId::from_bits(2)).name(day(1));
        let mut kept = [name(3), name(4), name(30), other_cluster, name(1) + ".keep", "notes".into()];
        let leftover = file_system::atomic::temporary_path(Path::new(&name(2))).display().to_string();
        for name in kept.iter().chain(&[name(1), name(2), leftover]) {
            std::fs::write(dir.path().join(name), "").unwrap();
        }

        directory.prune(day(4), NonZeroUsize::new(2).unwrap()).unwrap();

        let mut names = directory.names().unwrap();
        names.sort();
        kept.sort();
        assert_eq!(names, kept);
        assert_eq!(directory.newest(day(5)).unwrap(), Some(day(4)), "the future does not count");
    }

    #[test]
    fn directory_is_created_but_not_its_parent() {
        let dir = tempfile::tempdir().unwrap();
        let directory = Directory::new(file_system::real(), &dir.path().join("backups"), CLUSTER);
        let unmounted = Directory::new(file_system::real(), &dir.path().join("disk/backups"), CLUSTER);
        assert_eq!(directory.newest(day(9)).unwrap(), None);

        let path = directory.add(&encrypted(), &passphrase()).unwrap();

        assert!(path.ends_with(format!("backups/drover-{CLUSTER}-20260301T040506Z.backup")), "{path:?}");
        assert_eq!(directory.newest(day(9)).unwrap(), Some(backup().created_at));
        let error = unmounted.add(&encrypted(), &passphrase()).unwrap_err();
        assert!(error.to_string().starts_with("create the directory"), "{error}");
    }
}
