//! Import of tar archives into volumes.
//!
//! An archive is unpacked into a staging directory and synced. One rename then turns the staging directory into a new
//! volume, or exchanges it with the content of an existing one. Where that is impossible, the archive is unpacked in
//! place.

use std::collections::BTreeMap;
use std::fmt;
use std::io::Read;
use std::path::Path;

use archive::{Owner, Replace, Root, TopMetadata, UnpackOptions};
pub use model::{ImportMode, ImportOptions};

use crate::disk::{NewVolume, StagingDir};
use crate::inventory::Priority;
use crate::usage::Access;
use crate::volumes::VolumeEntry;
use crate::{Error, Volume, Volumes, identity, name};

/// The result of an import.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Imported {
    pub volume: Volume,
    /// Set if the import was not atomic.
    pub in_place: Option<InPlaceReason>,
}

/// The reason why an archive is unpacked directly into a volume.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum InPlaceReason {
    InUse,
    MountOptions,
    /// The directory is or contains a mount point, or its file system cannot exchange directories or link its files.
    FileSystem,
}

impl fmt::Display for InPlaceReason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::InUse => "containers use the volume",
            Self::MountOptions => "the volume has mount options",
            Self::FileSystem => "the directory of the volume cannot be replaced",
        })
    }
}

impl Volumes {
    /// Extracts a complete tar stream into a volume, which is created if it does not exist.
    ///
    /// A failure or a crash changes nothing, except for an [`InPlaceReason`]. Meanwhile, an existing volume cannot be
    /// acquired.
    pub fn import(&self, name: &str, options: ImportOptions, input: impl Read) -> Result<Imported, Error> {
        name::check(name)?;
        let mut state = self.lock();
        let Some(entry) = state.find(name)? else {
            if options.id.is_some() && !state.inventory.has_room(name, Priority::Required) {
                return Err(conflict(
                    name,
                    "this node has too many volumes to report another one; remove some",
                ));
            }
            drop(state);
            return Ok(Imported { volume: self.import_new(name, options, input)?, in_place: None });
        };
        let in_place = check_existing(entry, &options)?;
        let user = format!("import {}", name::random_name());
        let path = self.add_user(state, name, &user, Access::Import)?;
        let imported = self.import_existing(name, &path, options.mode, in_place, input);
        let released = self.release(name, &user);
        let in_place = imported?;
        released?;
        Ok(Imported { volume: self.get(name)?, in_place })
    }

    fn import_new(&self, name: &str, options: ImportOptions, input: impl Read) -> Result<Volume, Error> {
        let ImportOptions { mode: _, labels, id } = options;
        let staging = self.disk.staging_dir()?;
        Root::open_volume(&staging.data())
            .and_then(|root| stage(&root, input))
            .map_err(Error::content("import", name))?;
        let mut state = self.lock();
        if state.find(name)?.is_some() {
            let reason = "a container or another command has created the volume meanwhile; remove it, and import again";
            return Err(conflict(name, reason));
        }
        let volume =
            NewVolume { name, id: id.or_else(|| Some(identity::random())), labels, options: BTreeMap::new() };
        state.insert(self.disk.create(&staging, volume)?);
        if id.is_some() {
            state.report(name, Priority::Required);
        }
        Ok(state.get(name)?.volume.clone())
    }

    fn import_existing(
        &self,
        name: &str,
        path: &Path,
        mode: ImportMode,
        in_place: Option<InPlaceReason>,
        input: impl Read,
    ) -> Result<Option<InPlaceReason>, Error> {
        let to_error = Error::content("import", name);
        let root = Root::open_volume(path).map_err(&to_error)?;
        if mode == ImportMode::EmptyOnly && !root.is_empty(Path::new("")).map_err(&to_error)? {
            return Err(Error::NotEmpty { name: name.to_owned() });
        }
        if in_place.is_none()
            && let Some((staging, structure)) = self.staging_dir_with_content(name, &root)?
        {
            Root::open_volume(&staging.data()).and_then(|root| stage(&root, input)).map_err(&to_error)?;
            if root.structure_hash().map_err(to_error)? != structure {
                return Err(conflict(name, "another program has changed the volume meanwhile; import again"));
            }
            let mut state = self.lock();
            return self.disk.exchange_content(&state.get(name)?.volume, &staging).map(|()| None);
        }
        let reason = in_place.unwrap_or(InPlaceReason::FileSystem);
        let unpacked = unpack(&root, input);
        unpacked.map_err(|source| Error::PartialImport { name: name.to_owned(), reason, source })?;
        Ok(Some(reason))
    }

    /// Returns a staging directory with links to the files of a volume, and the hash of their structure. `None` if the
    /// staging directory could not replace them.
    fn staging_dir_with_content(&self, name: &str, root: &Root) -> Result<Option<(StagingDir, u64)>, Error> {
        let to_error = Error::content("import", name);
        let staging = self.disk.staging_dir()?;
        if !self.disk.can_exchange_content(name, &staging) {
            return Ok(None);
        }
        let structure = root.structure_hash().map_err(&to_error)?;
        match Root::open_volume(&staging.data()).and_then(|target| root.link_into(&target)) {
            Ok(()) => Ok(Some((staging, structure))),
            Err(archive::Error::File { source, .. }) if is_unlinkable(&source) => Ok(None),
            Err(error) => Err(to_error(error)),
        }
    }
}

/// Fails if an import into an existing volume is not allowed, and returns the reason if it cannot be atomic.
fn check_existing(entry: &VolumeEntry, options: &ImportOptions) -> Result<Option<InPlaceReason>, Error> {
    let Volume { name, labels, .. } = &entry.volume;
    if options.id.is_some() {
        return Err(conflict(name, "the volume exists already; remove it first"));
    }
    if options.labels.iter().any(|(key, value)| labels.get(key) != Some(value)) {
        return Err(conflict(
            name,
            "the volume exists without these labels, which cannot be changed; remove it first",
        ));
    }
    if !entry.volume.options.is_empty() {
        return Ok(Some(InPlaceReason::MountOptions));
    }
    if entry.has_user(Access::Container) {
        return Ok(Some(InPlaceReason::InUse));
    }
    // The export would miss the files that are deleted after the exchange.
    if entry.has_user(Access::Export) {
        return Err(conflict(name, "the volume is being exported; import again when that has ended"));
    }
    Ok(None)
}

pub(crate) fn conflict(name: &str, reason: &'static str) -> Error {
    Error::ImportConflict { name: name.to_owned(), reason }
}

fn is_unlinkable(error: &std::io::Error) -> bool {
    use std::io::ErrorKind::{CrossesDevices, PermissionDenied, TooManyLinks, Unsupported};
    matches!(error.kind(), CrossesDevices | PermissionDenied | TooManyLinks | Unsupported)
}

pub(crate) fn stage(root: &Root, input: impl Read) -> Result<(), archive::Error> {
    unpack(root, input).and_then(|()| root.sync())
}

fn unpack(root: &Root, input: impl Read) -> Result<(), archive::Error> {
    let options = UnpackOptions {
        owner: Owner::FromArchive,
        replace: Replace::Anything,
        top: TopMetadata::FromArchive,
    };
    root.unpack_complete(Path::new("/"), input, options)
}
