//! Which daemon has the files of a volume; pure.

use engine_json::import::Location;

/// The content of a directory.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Content {
    Absent,
    Empty,
    Files,
}

/// What a host has under the name of a volume.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Copies {
    pub docker: Content,
    pub drover: Content,
    /// Whether Drover's volume came from dockerd.
    pub is_imported: bool,
    /// Whether the directory of an unfinished move exists.
    pub is_moving: bool,
}

/// The reason why no copy can be chosen.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub(crate) enum Conflict {
    #[error(
        "dockerd and Drover each have a volume of this name: remove the one that is not needed with `docker volume rm` \
         or `drover volume rm`"
    )]
    Both,
    #[error("its directory in dockerd has both _data and _data.moving: remove the one that is not needed")]
    Recreated,
    #[error(
        "its files are not on this node: if they were moved to another one, bring them back with `drover volume move`; \
         if they were deleted, create the directory that `docker volume inspect` shows as Mountpoint on this node, and \
         restore a backup there or leave it empty"
    )]
    Missing,
    #[error(
        "it has mount options in Drover, but none in dockerd: save its files, create it in Drover again without options, \
         and restore them"
    )]
    MountOptions,
}

impl Copies {
    /// Returns the location of the current files. An empty volume yields to them, as a task may have created it.
    pub fn locate(self) -> Result<Location, Conflict> {
        let is_in_drover = self.is_imported || self.drover == Content::Files;
        match (self.docker, self.is_moving) {
            (Content::Files, true) => Err(Conflict::Recreated),
            (Content::Absent | Content::Empty, true) if self.is_imported => Ok(Location::Moving),
            (Content::Absent, false) if is_in_drover => Ok(Location::Drover),
            (Content::Empty, false) if self.is_imported => Ok(Location::Drover),
            _ if is_in_drover => Err(Conflict::Both),
            (Content::Absent | Content::Empty, true) => Ok(Location::Moving),
            (Content::Absent, false) => Err(Conflict::Missing),
            (Content::Empty | Content::Files, false) => Ok(Location::Docker),
        }
    }
}
