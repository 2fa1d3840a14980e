//! The delivery of the files of a project archive or an image to an existing volume, while containers use it.
//!
//! A label of the volume names the last source, and the [manifest] lists what has arrived. `project_archive::compare` decides
//! what changes. Containers can replace any path meanwhile, so all access is confined to the volume.

mod host_path;
mod image;
mod listing;
pub(crate) mod manifest;
mod writer;

use std::path::{Path, PathBuf};

use engine_json::{DeliveryPlan, FileAction, FileChange, ProjectFile};

pub use self::image::ImageDelivery;
use self::listing::Listing;
use self::writer::{Content, Writer};
use crate::volumes::lock;
use crate::{Error, Volumes, name};

/// The input of [`Volumes::deliver`].
#[derive(Clone, Copy)]
pub struct Delivery<'a> {
    /// The name of the project archive.
    pub source: &'a str,
    /// Returns the place of one of its files on this host.
    pub locate: &'a dyn Fn(&str) -> PathBuf,
    pub files: &'a [ProjectFile],
    /// The [manifest](Volumes::delivery_manifest), or else the files of the last archive; empty if they are unknown.
    pub last: &'a [ProjectFile],
    pub on_conflict: OnConflict,
}

/// What a delivery does if it would change a file that the application has changed too.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum OnConflict {
    /// It changes nothing.
    Fail,
    /// It delivers the other files.
    Keep,
}

/// What a volume gets its files from.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum SourceKind {
    Project,
    Image,
}

impl Volumes {
    /// Returns what the delivery of some files would change, without the name of the last archive. `name` may be
    /// a host path.
    pub fn plan_delivery(
        &self,
        name: &str,
        last: &[ProjectFile],
        files: &[ProjectFile],
    ) -> Result<DeliveryPlan, Error> {
        if model::is_host_directory(name) {
            return host_path::plan(name, files).map_err(Error::content("read", name));
        }
        let listing = self.list_for_delivery(name, last, files)?;
        Ok(DeliveryPlan {
            changes: project_archive::compare(last, files, &listing.entries),
            // The listing assumes that files which the project has not changed are as delivered. Only with an empty
            // project does it check the content of every file, which this answer needs.
            is_as_delivered: files.is_empty() && project_archive::is_as_delivered(last, &listing.entries),
            ..DeliveryPlan::default()
        })
    }

    /// Delivers a project archive, and returns the changes. After an interruption, the same call completes it.
    pub fn deliver(&self, name: &str, delivery: Delivery<'_>) -> Result<Vec<FileChange>, Error> {
        self.deliver_from(SourceKind::Project, name, delivery)
    }

    /// Returns the project archive of which a volume may have only some files. Before another delivery, it has to be completed,
    /// or those files would count as written by the application.
    pub fn interrupted_delivery(&self, name: &str) -> Option<String> {
        self.disk.interrupted_delivery(name)
    }

    fn list_for_delivery(
        &self,
        name: &str,
        last: &[ProjectFile],
        files: &[ProjectFile],
    ) -> Result<Listing, Error> {
        Listing::read(&self.get(name)?.mount_point, last, files).map_err(Error::content("read", name))
    }

    fn deliver_from(
        &self,
        kind: SourceKind,
        name: &str,
        delivery: Delivery<'_>,
    ) -> Result<Vec<FileChange>, Error> {
        let user = name::random_name();
        let data = self.acquire(name, &user)?;
        let delivered = self.deliver_to(kind, name, &data, delivery);
        let released = self.release(name, &user);
        delivered.and_then(|changes| released.map(|()| changes))
    }

    fn deliver_to(
        &self,
        kind: SourceKind,
        name: &str,
        data: &Path,
        delivery: Delivery<'_>,
    ) -> Result<Vec<FileChange>, Error> {
        let Delivery { source, locate, files, last, on_conflict } = delivery;
        let mount_lock = self.lock().get(name)?.mount_lock.clone();
        let _guard = lock(&mount_lock);
        let to_error = Error::content("deliver files to", name);
        let listing = self.list_for_delivery(name, last, files)?;
        let changes = project_archive::compare(last, files, &listing.entries);
        let with_action = |actions: &'static [FileAction]| {
            changes
                .iter()
                .filter(move |change| actions.contains(&change.action))
                .map(|change| change.path.as_str())
        };
        let conflicts: Vec<_> =
            with_action(&[FileAction::Conflict]).map(format::escape::line).map(String::from).collect();
        if on_conflict == OnConflict::Fail && !conflicts.is_empty() {
            return Err(Error::FileConflicts { name: name.to_owned(), paths: format::abridged(conflicts) });
        }
        let find = |path: &str| {
            files.binary_search_by(|file| file.path.as_str().cmp(path)).ok().map(|at| &files[at])
        };
        let written: Vec<_> = with_action(&[FileAction::Add, FileAction::Update]).filter_map(find).collect();
        let removed: Vec<_> = with_action(&[FileAction::Remove]).collect();

        // A full disk is noticed before anything has changed.
        let writer = Writer::stage(data, &listing, Content { kind, locate }, &written).map_err(&to_error)?;
        self.disk
            .stage_manifest(name, &project_archive::next_manifest(last, files, &listing.entries, &changes))?;
        self.disk.begin_delivery(name, source)?;
        writer.commit(&removed).map_err(&to_error)?;
        self.disk.commit_manifest(name)?;

        let mut state = self.lock();
        let mut volume = state.get(name)?.volume.clone();
        let label = match kind {
            SourceKind::Project => label::PROJECT_SOURCE.name,
            SourceKind::Image => label::IMAGE_SOURCE.name,
        };
        volume.labels.insert(label.to_owned(), source.to_owned());
        self.disk.update_metadata(&volume)?;
        state.get(name)?.volume = volume;
        self.disk.end_delivery(name)?;
        Ok(changes)
    }
}

/// Writes the files of a project archive to an empty directory, and syncs it.
pub(crate) fn fill(
    data: &Path,
    files: &[ProjectFile],
    locate: &dyn Fn(&str) -> PathBuf,
) -> Result<(), archive::Error> {
    if let Some(private) = files.first().filter(|top| top.path.is_empty()).and_then(|top| top.private) {
        crate::project::make_private(&archive::Root::open_volume(data)?, Path::new("/"), private)?;
    }
    let listing = Listing::read(data, &[], &[])?;
    let written: Vec<_> = files.iter().filter(|file| !file.path.is_empty()).collect();
    Writer::stage(data, &listing, Content { kind: SourceKind::Project, locate }, &written)?.commit(&[])
}

fn failed<E: Into<std::io::Error>>(action: &'static str, path: &str) -> impl Fn(E) -> archive::Error {
    move |error| archive::Error::File { action, path: path.into(), source: error.into() }
}
