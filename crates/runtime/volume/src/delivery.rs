//! The delivery of a project archive to an existing project volume, while containers use it.
//!
//! The label of the volume names the last archive, and a manifest lists what has arrived. Moves and backups keep only the label,
//! so that the files of that archive then take the place of the manifest. `project_archive::compare` decides what
//! changes. Containers can replace any path meanwhile, so all access is confined to the volume.

mod listing;
mod writer;

use std::path::Path;

use engine_json::{DeliveryPlan, FileAction, FileChange, ProjectFile};

use self::listing::Listing;
use self::writer::Writer;
use crate::volumes::lock;
use crate::{Error, Volumes, name};

/// The input of [`Volumes::deliver`].
#[derive(Debug, Clone, Copy)]
pub struct Delivery<'a> {
    /// The name of the project archive.
    pub source: &'a str,
    /// The directory with its unpacked files.
    pub content: &'a Path,
    pub files: &'a [ProjectFile],
    /// The [manifest](Volumes::delivery_manifest), or else the files of the last archive; empty if they are unknown.
    pub last: &'a [ProjectFile],
}

impl Volumes {
    /// Returns what the delivery of some files would change, without the name of the last archive.
    pub fn plan_delivery(
        &self,
        name: &str,
        last: &[ProjectFile],
        files: &[ProjectFile],
    ) -> Result<DeliveryPlan, Error> {
        let listing =
            Listing::read(&self.get(name)?.mount_point, last, files).map_err(Error::content("read", name))?;
        Ok(DeliveryPlan {
            changes: project_archive::compare(last, files, &listing.entries),
            is_unwritten: project_archive::is_unwritten(last, &listing.entries),
            ..DeliveryPlan::default()
        })
    }

    /// Delivers a project archive, and returns the changes. After an interruption, the same call completes it.
    pub fn deliver(&self, name: &str, delivery: Delivery<'_>) -> Result<Vec<FileChange>, Error> {
        let user = name::random_name();
        let data = self.acquire(name, &user)?;
        let delivered = self.deliver_to(name, &data, delivery);
        let released = self.release(name, &user);
        delivered.and_then(|changes| released.map(|()| changes))
    }

    /// Returns the files that deliveries have put in a volume, if this copy has had one.
    pub fn delivery_manifest(&self, name: &str) -> Option<Vec<ProjectFile>> {
        self.disk.read_manifest(name)
    }

    /// Returns the project archive of which a volume may have only some files. Before another delivery, it has to be completed,
    /// or those files would count as written by the application.
    pub fn interrupted_delivery(&self, name: &str) -> Option<String> {
        self.disk.interrupted_delivery(name)
    }

    fn deliver_to(&self, name: &str, data: &Path, delivery: Delivery<'_>) -> Result<Vec<FileChange>, Error> {
        let Delivery { source, content, files, last } = delivery;
        let mount_lock = self.lock().get(name)?.mount_lock.clone();
        let _guard = lock(&mount_lock);
        let to_error = Error::content("deliver files to", name);
        let listing = Listing::read(data, last, files).map_err(&to_error)?;
        let changes = project_archive::compare(last, files, &listing.entries);
        let with_action = |actions: &'static [FileAction]| {
            changes
                .iter()
                .filter(move |change| actions.contains(&change.action))
                .map(|change| change.path.as_str())
        };
        let find = |path: &str| {
            files.binary_search_by(|file| file.path.as_str().cmp(path)).ok().map(|at| &files[at])
        };
        let written: Vec<_> = with_action(&[FileAction::Add, FileAction::Update]).filter_map(find).collect();
        let removed: Vec<_> = with_action(&[FileAction::Remove]).collect();

        // A full disk is noticed before anything has changed.
        let writer = Writer::stage(data, &listing, content, &written).map_err(&to_error)?;
        self.disk.begin_delivery(name, source)?;
        writer.commit(&removed).map_err(&to_error)?;
        self.disk
            .write_manifest(name, &project_archive::next_manifest(last, files, &listing.entries, &changes))?;

        let mut state = self.lock();
        let mut volume = state.get(name)?.volume.clone();
        volume.labels.insert(label::PROJECT_SOURCE.name.to_owned(), source.to_owned());
        self.disk.update_metadata(&volume)?;
        state.get(name)?.volume = volume;
        self.disk.end_delivery(name)?;
        Ok(changes)
    }
}

fn failed<E: Into<std::io::Error>>(action: &'static str, path: &str) -> impl Fn(E) -> archive::Error {
    move |error| archive::Error::File { action, path: path.into(), source: error.into() }
}
