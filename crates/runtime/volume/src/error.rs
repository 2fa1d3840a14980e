//! Errors of volume operations.

use std::io;
use std::path::{Path, PathBuf};

use model::VolumeId;
use nix::errno::Errno;

use crate::InPlaceReason;

/// An error of a volume operation. Where Docker has the same error, the message is Docker's.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error("the standby accepts no such round: {reason}")]
    RoundRefused { reason: &'static str },
    #[error("get {name}: no such volume")]
    NotFound { name: String },
    #[error("create {name}: {reason}")]
    InvalidName { name: String, reason: String },
    #[error("create {name}: error looking up volume plugin {driver}: plugin {driver:?} not found")]
    UnknownDriver { name: String, driver: String },
    #[error("create {name}: {reason}")]
    InvalidOption { name: String, reason: String },
    /// The volume is acquired by users, so that it cannot be removed.
    #[error("remove {name}: volume is in use - [{}]", .users.join(", "))]
    InUse {
        name: String,
        /// The users that acquired it.
        users: Vec<String>,
    },
    /// The volume is not empty, and merging was not requested.
    #[error(
        "import {name}: the volume is not empty; choose another volume, or use --merge to add the files and replace those \
         with the same name"
    )]
    NotEmpty { name: String },
    /// The volume of this name is another copy than the requested one.
    #[error("get {name}: no such volume with id {id}")]
    OtherCopy { name: String, id: VolumeId },
    /// The generation of the volume is not the requested one.
    #[error("remove {name}: the volume may have been written to since its state was read")]
    Changed { name: String },
    /// Another file system is mounted in the directory of the volume.
    #[error("remove {name}: a file system is mounted at {}, whose files would be deleted: unmount it first", .path.display())]
    HasMount { name: String, path: PathBuf },
    /// A host directory that is, or contains, a mount point cannot be renamed.
    #[error("{path} cannot be replaced, since a file system is mounted at {}: restore it with --as, and copy its files", .mount.display())]
    MountInHostPath { path: String, mount: PathBuf },
    /// A host path cannot be adopted while its files may change.
    #[error(
        "process {process} writes to {}, or its container mounts that path: stop it, as with `docker compose stop`, and \
         deploy again",
        .path.display().to_string().escape_debug()
    )]
    PathInUse { path: PathBuf, process: String },
    #[error("{} does not exist", .path.display())]
    InactivePathMissing { path: PathBuf },
    /// The copy that a replica is bound to is not on this node.
    #[error(
        "the replica's data is missing here, and nothing was started: this node lacks the copy of volume {name} with id \
         {id}; restore it, or choose another copy with `drover volume bind {name} NODE`"
    )]
    BoundCopyMissing { name: String, id: VolumeId },
    /// A task has other mount options than the volume, which containers use.
    #[error(
        "volume {name} has {stored}, and the service asks for {requested}, which cannot be applied while containers \
         use the volume: stop them (`drover service scale SERVICE=0`), or give the volume another name"
    )]
    OptionsInUse { name: String, stored: String, requested: String },
    /// A task has mount options, and the volume has local files.
    #[error(
        "volume {name} has no options, and the service asks for {requested}, which would hide its files on this node: \
         give the volume another name, or export the files and run `drover volume rm {name}` on this node"
    )]
    OptionsHideFiles { name: String, requested: String },
    /// A delivery has changed nothing.
    #[error(
        "no files were delivered to volume {name}, since the application has written its own version of {}: replace that \
         with `drover cp`, or keep it with --accept-risk file-conflict", .paths.join(", ")
    )]
    FileConflicts { name: String, paths: Vec<String> },
    /// An import is in progress.
    #[error("volume {name} is being imported: try again when the import has ended")]
    Importing { name: String },
    /// The state of the volume does not allow the import, which has changed nothing.
    #[error("import {name}: nothing was imported: {reason}")]
    ImportConflict { name: String, reason: &'static str },
    /// An import that is not atomic has failed.
    #[error("import {name}: the files unpacked so far remain, because {reason}")]
    PartialImport { name: String, reason: InPlaceReason, source: archive::Error },
    /// A staging copy or a transfer would cause disk pressure.
    #[error("the disk of the data root has no room for a copy of volume {name}")]
    NoSpaceForCopy { name: String, source: io::Error },
    /// The progress function of a pass has returned [`io::ErrorKind::Interrupted`].
    #[error("the copy of volume {name} was interrupted")]
    CopyInterrupted { name: String },
    /// Mounting the volume's device failed.
    #[error("failed to mount local volume: mount {device}:{}", .path.display())]
    Mount { device: String, path: PathBuf, source: io::Error },
    /// Reading or writing the volume's contents failed.
    #[error("{action} volume {name}")]
    Content {
        /// The operation, as a verb.
        action: &'static str,
        name: String,
        source: archive::Error,
    },
    /// The metadata of a volume cannot be read. It includes the mount options, so that the volume cannot be mounted.
    #[error(
        "volume {name} cannot be used, and its files are kept: read {}: {source}; repair that file, or remove the volume",
        .path.display()
    )]
    Unreadable { name: String, path: PathBuf, source: io::Error },
    /// Accessing a file of a volume failed.
    #[error("{action} {}", .path.display())]
    File {
        /// The operation, as a verb.
        action: &'static str,
        path: PathBuf,
        source: io::Error,
    },
}

impl Error {
    pub(crate) fn file(action: &'static str, path: &Path) -> impl Fn(io::Error) -> Self + use<> {
        let path = path.to_owned();
        move |source| Self::File { action, path: path.clone(), source }
    }

    pub(crate) fn unreadable(name: &str, path: &Path, source: io::Error) -> Self {
        Self::Unreadable { name: name.to_owned(), path: path.to_owned(), source }
    }

    pub(crate) fn mount(device: &str, path: &Path) -> impl Fn(Errno) -> Self + use<> {
        let (device, path) = (device.to_owned(), path.to_owned());
        move |errno| Self::Mount { device: device.clone(), path: path.clone(), source: errno.into() }
    }

    pub(crate) fn content(action: &'static str, name: &str) -> impl Fn(archive::Error) -> Self + use<> {
        let name = name.to_owned();
        move |source| Self::Content { action, name: name.clone(), source }
    }
}
