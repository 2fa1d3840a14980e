//! The last two images of each service on this node, so that a rollback needs no registry.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Mutex, MutexGuard};

use file_system::atomic::SyncMode;
use image::Digest;
use serde::{Deserialize, Serialize};

/// Services without a container on this node for this long are considered removed, since nodes are not notified of
/// that.
const RETENTION_S: u64 = 30 * DAY_S;
/// Interval after which the file is rewritten even if only the time has changed.
const DAY_S: u64 = 24 * 60 * 60;

/// The images of services, also in a file. The methods block while it is written.
pub struct ServiceImages {
    path: PathBuf,
    table: Mutex<Table>,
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
    /// The last use on this node in seconds since 1970, accurate to a day.
    seen_s: u64,
}

impl ServiceImages {
    /// Reads the file, if it exists.
    pub fn open(path: PathBuf) -> io::Result<Self> {
        let table = match fs::read(&path) {
            Ok(bytes) => serde_json::from_slice(&bytes).map_err(|error| {
                let path = path.display();
                io::Error::other(format!("read {path}: move it away to start without it: {error}"))
            })?,
            Err(error) if error.kind() == io::ErrorKind::NotFound => Table::default(),
            Err(error) => {
                return Err(io::Error::new(error.kind(), format!("read {}: {error}", path.display())));
            }
        };
        Ok(Self { path, table: Mutex::new(table) })
    }

    /// Records that a service runs an image on this node, unless the file cannot be written.
    pub fn record(&self, service: &str, image: Digest, now_s: u64) -> io::Result<()> {
        let mut table = self.lock();
        let mut changed = table.clone();
        changed.record(service, image, now_s);
        if changed != *table {
            write(&self.path, &changed)?;
            *table = changed;
        }
        Ok(())
    }

    /// Returns the images to keep, after removing expired services.
    pub fn images_in_use(&self, present: &BTreeSet<String>, now_s: u64) -> BTreeSet<Digest> {
        let mut table = self.lock();
        let count = table.0.len();
        table.remove_expired(present, now_s);
        if table.0.len() < count
            && let Err(error) = write(&self.path, &table)
        {
            // Images must be removed also on a full disk. The next process finds the same services expired.
            tracing::warn!(%error, "cannot remove expired services from the list of their images");
        }
        table.images_in_use()
    }

    fn lock(&self) -> MutexGuard<'_, Table> {
        self.table.lock().expect("no holder of this lock panics")
    }
}

impl Table {
    fn record(&mut self, service: &str, image: Digest, now_s: u64) {
        let new_entry = || ServiceEntry { current: image, previous: None, seen_s: now_s };
        let entry = self.0.entry(service.to_owned()).or_insert_with(new_entry);
        if entry.current != image {
            entry.previous = Some(std::mem::replace(&mut entry.current, image));
            entry.seen_s = now_s;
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

fn write(path: &Path, table: &Table) -> io::Result<()> {
    Ok(file_system::atomic::replace(path, &serde_json::to_vec(table)?, 0o666, SyncMode::File)?)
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
