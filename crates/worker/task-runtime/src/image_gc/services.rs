//! The last two images of each service on this node, so that a rollback needs no registry.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::sync::{Mutex, MutexGuard};

use file_system::atomic::SyncMode;
use image::Digest;
use serde::{Deserialize, Serialize};

/// Services without a container on this node for this long are considered removed, since nodes are not notified of
/// that.
const RETENTION_S: u64 = 30 * DAY_S;
/// Interval after which an entry is written even if only the time has changed.
const DAY_S: u64 = 24 * 60 * 60;
/// The file is rewritten once the log has an entry for this many of its own, which bounds the average cost of a change.
const COMPACTION_RATIO: usize = 64;

/// The images of services, also in a file. The methods block while it is written.
///
/// The latest changes of a large table are in a log beside the file, which earlier releases ignore.
pub struct ServiceImages {
    path: PathBuf,
    state: Mutex<State>,
}

struct State {
    table: Table,
    log_entries: usize,
}

/// The images of each service, by service id. For a mounted image, the target of the mount follows the id.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
struct Table(BTreeMap<String, ServiceEntry>);

/// The current and the previous image of a service.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
struct ServiceEntry {
    current: Digest,
    previous: Option<Digest>,
    /// The last use on this node in seconds since 1970, accurate to a day. It orders entries, so it does not decrease.
    seen_s: u64,
}

impl ServiceImages {
    /// Reads the file, if it exists.
    pub fn open(path: PathBuf) -> io::Result<Self> {
        let mut table: Table = match fs::read(&path) {
            Ok(bytes) => serde_json::from_slice(&bytes).map_err(|error| {
                let path = path.display();
                io::Error::other(format!("read {path}: move it away to start without it: {error}"))
            })?,
            Err(error) if error.kind() == io::ErrorKind::NotFound => Table::default(),
            Err(error) => {
                return Err(io::Error::new(error.kind(), format!("read {}: {error}", path.display())));
            }
        };
        let log = match fs::read(log_path(&path)) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Vec::new(),
            result => result?,
        };
        let lines: Vec<&[u8]> = log.split(|byte| *byte == b'\n').skip(1).collect();
        // A failed write leaves an incomplete line.
        let entries =
            lines.iter().filter_map(|line| serde_json::from_slice::<(String, ServiceEntry)>(line).ok());
        for (service, entry) in entries {
            // After a downgrade, the file can be newer than the log.
            if table.0.get(&service).is_none_or(|stored| stored.seen_s <= entry.seen_s) {
                table.0.insert(service, entry);
            }
        }
        Ok(Self { path, state: Mutex::new(State { table, log_entries: lines.len() }) })
    }

    /// Records that a service runs an image on this node, unless the file cannot be written.
    pub fn record(&self, service: &str, image: Digest, now_s: u64) -> io::Result<()> {
        let mut state = self.lock();
        let previous = state.table.0.get(service).cloned();
        state.table.record(service, image, now_s);
        if state.table.0.get(service) == previous.as_ref() {
            return Ok(());
        }
        self.store(&mut state, service).inspect_err(|_| {
            state.table.0.remove(service);
            state.table.0.extend(previous.map(|entry| (service.to_owned(), entry)));
        })
    }

    fn store(&self, state: &mut State, service: &str) -> io::Result<()> {
        let is_due = (state.log_entries + 1) * COMPACTION_RATIO > state.table.0.len();
        // A log may outlive its compaction in a crash, so it needs the last entry too.
        if !is_due || state.log_entries > 0 {
            let line = format!("\n{}", serde_json::to_string(&(service, &state.table.0[service]))?);
            let mut log = fs::OpenOptions::new().create(true).append(true).open(log_path(&self.path))?;
            state.log_entries += 1;
            log.write_all(line.as_bytes())?;
            log.sync_data()?;
        }
        if is_due { self.compact(state) } else { Ok(()) }
    }

    /// Writes the whole table to the file, and empties the log.
    fn compact(&self, state: &mut State) -> io::Result<()> {
        let sync = if state.log_entries == 0 { SyncMode::File } else { SyncMode::FileAndDirectory };
        file_system::atomic::replace(&self.path, &serde_json::to_vec(&state.table)?, 0o666, sync)?;
        if state.log_entries > 0 {
            fs::File::create(log_path(&self.path))?.sync_data()?;
            state.log_entries = 0;
        }
        Ok(())
    }

    /// Returns the images to keep, after removing expired services.
    pub fn images_in_use(&self, present: &BTreeSet<String>, now_s: u64) -> BTreeSet<Digest> {
        let mut state = self.lock();
        let count = state.table.0.len();
        state.table.remove_expired(present, now_s);
        if state.table.0.len() < count
            && let Err(error) = self.compact(&mut state)
        {
            // Images must be removed also on a full disk. The next process finds the same services expired.
            tracing::warn!(%error, "cannot remove expired services from the list of their images");
        }
        state.table.images_in_use()
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().expect("no holder of this lock panics")
    }
}

impl Table {
    fn record(&mut self, service: &str, image: Digest, now_s: u64) {
        let new_entry = || ServiceEntry { current: image, previous: None, seen_s: now_s };
        let entry = self.0.entry(service.to_owned()).or_insert_with(new_entry);
        if entry.current != image {
            entry.previous = Some(std::mem::replace(&mut entry.current, image));
            entry.seen_s = entry.seen_s.max(now_s);
        } else if now_s.saturating_sub(entry.seen_s) >= DAY_S {
            entry.seen_s = now_s;
        }
    }

    /// Removes services without a container on this node whose last use is too long ago.
    fn remove_expired(&mut self, present: &BTreeSet<String>, now_s: u64) {
        self.0.retain(|key, entry| {
            let service = key.split_once('/').map_or(key.as_str(), |(service, _target)| service);
            present.contains(service) || now_s.saturating_sub(entry.seen_s) < RETENTION_S
        });
    }

    fn images_in_use(&self) -> BTreeSet<Digest> {
        self.0.values().flat_map(|entry| [Some(entry.current), entry.previous]).flatten().collect()
    }
}

fn log_path(path: &Path) -> PathBuf {
    path.with_extension("log")
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Checks which images are kept on `day`, with the services in `present`. Uses are written as
    /// `day:service=image`.
    fn check(uses: &str, day: u64, present: &str, expected: &str) {
        let mut table = Table::default();
        let mut names = BTreeMap::new();
        for item in uses.split_whitespace() {
            let (used_on, assignment) = item.split_once(':').unwrap();
            let (service, image) = assignment.split_once('=').unwrap();
            let digest = Digest::of(image.as_bytes());
            names.insert(digest, image);
            table.record(service, digest, used_on.parse::<u64>().unwrap() * DAY_S);
        }
        table.remove_expired(&present.split_whitespace().map(str::to_owned).collect(), day * DAY_S);

        let mut kept: Vec<&str> = table.images_in_use().iter().map(|digest| names[digest]).collect();
        kept.sort_unstable();

        assert_eq!(kept.join(" "), expected, "{uses} on day {day}");
    }

    #[test]
    fn current_and_previous_image_of_each_service_are_kept() {
        check("", 1, "", "");
        check("1:web=a", 1, "", "a");
        check("1:web=a 1:web=a 1:web=b", 1, "", "a b");
        check("1:web=a 1:web=b 1:web=c", 1, "", "b c");
        check("1:web=a 1:web=b 1:web=a", 1, "", "a b");
        check("1:web=a 1:web=b 1:web=a 1:web=c", 1, "", "a c");
        check("1:web=a 1:db=x 1:web=b 1:db=y", 1, "", "a b x y");
    }

    #[test]
    fn expired_services_are_removed() {
        check("1:web=a 20:db=x", 31, "", "x");
        check("1:web=a 20:db=x", 31, "web", "a x");
        check("1:web=a 1:web/www=b 1:web/bin=c", 31, "web", "a b c");
        check("1:web=a 29:web=a", 40, "", "a");
        check("1:web=a 1:web=b", 500, "web", "a b");
    }

    #[test]
    fn table_is_read_from_the_file() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("services.json");
        let (first, second) = (Digest::of(b"1"), Digest::of(b"2"));
        let images = ServiceImages::open(path.clone()).unwrap();
        images.record("web", first, 1).unwrap();
        images.record("web", second, 1).unwrap();

        let again = ServiceImages::open(path.clone()).unwrap();

        assert_eq!(again.images_in_use(&BTreeSet::new(), 1), [first, second].into());
        fs::write(&path, "{").unwrap();
        assert!(ServiceImages::open(path).is_err());
    }

    #[test]
    fn changes_of_a_large_table_are_appended_until_it_is_compacted() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("services.json");
        let mut table = Table::default();
        (0..4 * COMPACTION_RATIO).for_each(|number| table.record(&number.to_string(), Digest::of(b"1"), 1));
        let initial = serde_json::to_vec(&table).unwrap();
        fs::write(&path, &initial).unwrap();
        fs::write(log_path(&path), "\n[\"incomplete").unwrap();

        for number in 0..6u8 {
            ServiceImages::open(path.clone()).unwrap().record("web", Digest::of(&[number]), 1).unwrap();

            table.record("web", Digest::of(&[number]), 1);
            assert_eq!(ServiceImages::open(path.clone()).unwrap().lock().table, table);
            assert_eq!(fs::read(&path).unwrap() == initial, number < 3, "{number}");
        }
    }

    #[test]
    fn log_does_not_undo_the_later_changes_of_an_earlier_release() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("services.json");
        let mut table = Table::default();
        (0..4 * COMPACTION_RATIO).for_each(|number| table.record(&number.to_string(), Digest::of(b"1"), 10));
        fs::write(&path, serde_json::to_vec(&table).unwrap()).unwrap();
        let images = ServiceImages::open(path.clone()).unwrap();
        images.record("0", Digest::of(b"2"), 20).unwrap();
        // The clock was set back.
        images.record("1", Digest::of(b"3"), 5).unwrap();

        table.record("0", Digest::of(b"4"), 30);
        fs::write(&path, serde_json::to_vec(&table).unwrap()).unwrap();

        let in_use = ServiceImages::open(path).unwrap().images_in_use(&BTreeSet::new(), 30);
        assert_eq!(in_use, BTreeSet::from([Digest::of(b"1"), Digest::of(b"3"), Digest::of(b"4")]));
    }

    #[test]
    fn expired_images_can_be_removed_although_the_file_cannot_be_written() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("services.json");
        let images = ServiceImages::open(path.clone()).unwrap();
        images.record("web", Digest::of(b"1"), 1).unwrap();
        fs::create_dir(file_system::atomic::temporary_path(&path)).unwrap();

        let in_use = images.images_in_use(&BTreeSet::new(), 40 * DAY_S);

        assert_eq!(in_use, BTreeSet::new());
    }
}
