//! Errors of cgroups.

use std::io;
use std::path::{Path, PathBuf};

/// A failure to create or join cgroups, or to set their limits.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error("{action} {path}")]
    File { action: &'static str, path: PathBuf, source: io::Error },
    #[error("write {value} to {path}")]
    Write { value: String, path: PathBuf, source: io::Error },
    #[error("this host has no cgroup controller {0}")]
    MissingController(&'static str),
    #[error("limit the I/O of {0}: it is not a block device")]
    NotBlockDevice(PathBuf),
    #[error("limit the I/O of {device}: {requirement}")]
    BlockLimit { device: PathBuf, requirement: &'static str, source: Box<Error> },
    #[error("start the systemd unit {unit} in {slice}")]
    StartScope { unit: String, slice: String, source: io::Error },
    #[error("start the systemd unit {unit} in {slice}: its cgroup is not {cgroup}; choose another slice")]
    MisplacedScope { unit: String, slice: String, cgroup: PathBuf },
    #[error("set the properties of the systemd unit {unit}")]
    UpdateScope { unit: String, source: io::Error },
}

impl Error {
    pub(crate) fn file(action: &'static str, path: &Path) -> impl FnOnce(io::Error) -> Error {
        move |source| Error::File { action, path: path.to_owned(), source }
    }

    pub(crate) fn write(value: &str, path: &Path) -> impl FnOnce(io::Error) -> Error {
        move |source| Error::Write { value: value.to_owned(), path: path.to_owned(), source }
    }
}
