//! The steps that move the files of a volume between dockerd and Drover.
//!
//! In both directions the files pass through `_data.moving`, beside dockerd's `_data`, where no container can mount them.
//! Each step is atomic, and the directories are the only state. If a crash leaves both that directory and an imported
//! volume, the volume counts: containers may have written to it since.

#[cfg(test)]
mod tests;

use std::fs::{self, File};
use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use engine_json::Labels;
use engine_json::import::Location;
use volume::{CopyProgress, RemovalCondition, Volume, Volumes};

use crate::Error;
use crate::disk_usage::DiskUsage;
use crate::location::{Conflict, Content, Copies};

pub(crate) const DATA: &str = "_data";
const MOVING: &str = "_data.moving";
/// The original of a volume that had to be copied.
const OUTDATED: &str = "_data.outdated";

/// The move of a volume. Only one may run for a name.
pub(crate) struct VolumeMove<'a> {
    pub name: &'a str,
    pub volumes: &'a Volumes,
    /// The directory of the volume in dockerd's data root.
    pub directory: PathBuf,
}

impl VolumeMove<'_> {
    pub fn drover_volume(&self) -> Result<Option<Volume>, Error> {
        match self.volumes.get(self.name) {
            Err(volume::Error::NotFound { .. }) => Ok(None),
            found => Ok(Some(found?)),
        }
    }

    pub fn copies(&self) -> Result<Copies, Error> {
        let (drover, has_label) = match self.drover_volume()? {
            None => (Content::Absent, false),
            Some(volume) if !volume.options.is_empty() => (Content::Files, false),
            Some(volume) => {
                (content(&volume.mount_point)?, volume.labels.contains_key(label::IMPORT_ID.name))
            }
        };
        Ok(Copies {
            docker: content(&self.directory.join(DATA))?,
            drover,
            is_imported: has_label && drover != Content::Absent,
            is_moving: content(&self.directory.join(MOVING))? != Content::Absent,
        })
    }

    pub fn locate(&self) -> Result<Location, Error> {
        let location = self.copies()?.locate().map_err(|conflict| Error::blocked(self.name, conflict))?;
        if self.drover_volume()?.is_some_and(|volume| !volume.options.is_empty()) {
            return Err(Error::blocked(self.name, Conflict::MountOptions));
        }
        Ok(location)
    }

    /// Returns what a copy adds to Drover's file system.
    pub fn import_usage(&self) -> Result<DiskUsage, Error> {
        match self.copies()? {
            Copies { is_imported: true, .. } => Ok(DiskUsage::default()),
            Copies { is_moving, .. } => {
                DiskUsage::measure(&self.directory.join(if is_moving { MOVING } else { DATA }))
            }
        }
    }

    /// Returns what a copy adds to dockerd's file system, where it replaces the outdated original.
    pub fn revert_usage(&self) -> Result<DiskUsage, Error> {
        let Some(volume) = self.drover_volume()? else { return Ok(DiskUsage::default()) };
        Ok(DiskUsage::measure(&volume.mount_point)?
            .saturating_sub(DiskUsage::measure(&self.directory.join(OUTDATED))?))
    }

    /// Takes the files from dockerd, whose containers then fail to start.
    pub fn detach(&self) -> Result<(), Error> {
        self.rename(DATA, MOVING)
    }

    /// Gives detached files to dockerd.
    pub fn attach(&self) -> Result<(), Error> {
        self.rename(MOVING, DATA)
    }

    /// Turns detached files into a volume of Drover.
    pub fn move_in(&self, mut labels: Labels, progress: CopyProgress<'_>) -> Result<(), Error> {
        if !self.copies()?.is_imported {
            self.remove_empty_volume()?;
            labels.insert(label::IMPORT_ID.name.to_owned(), self.name.to_owned());
            self.volumes.move_in(self.name, labels, &self.directory.join(MOVING), progress)?;
        }
        self.retire_original()
    }

    /// Turns Drover's volume into detached files.
    pub fn move_out(&self, progress: CopyProgress<'_>) -> Result<(), Error> {
        let copies = self.copies()?;
        if copies.docker != Content::Absent {
            let empty = self.directory.join(DATA);
            fs::remove_dir(&empty).map_err(Error::file("remove", &empty))?;
        }
        if copies.is_moving && !copies.is_imported {
            return self.remove_empty_volume();
        }
        self.retire_original()?;
        self.remove_outdated()?;
        Ok(self.volumes.move_out(self.name, &self.directory.join(MOVING), progress)?)
    }

    /// Removes Drover's volume if it has no files, and what an interrupted move has left of it.
    fn remove_empty_volume(&self) -> Result<(), Error> {
        if let Ok(volume::VolumeState { id: Some(id), generation }) = self.volumes.state(self.name)
            && self.copies()?.drover == Content::Empty
        {
            self.volumes.remove_if(self.name, &RemovalCondition { id, generation: Some(generation) })?;
        }
        Ok(self.volumes.complete_move_out(self.name)?)
    }

    /// Marks detached files as outdated, once Drover has a copy.
    fn retire_original(&self) -> Result<(), Error> {
        if !self.copies()?.is_moving {
            return Ok(());
        }
        self.remove_outdated()?;
        self.rename(MOVING, OUTDATED)
    }

    fn remove_outdated(&self) -> Result<(), Error> {
        let path = self.directory.join(OUTDATED);
        match fs::remove_dir_all(&path) {
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(()),
            result => result.map_err(Error::file("remove", &path)),
        }
    }

    fn rename(&self, from: &str, to: &str) -> Result<(), Error> {
        let from = self.directory.join(from);
        fs::rename(&from, self.directory.join(to))
            .and_then(|()| File::open(&self.directory)?.sync_all())
            .map_err(Error::file("rename", &from))
    }
}

pub(crate) fn content(directory: &Path) -> Result<Content, Error> {
    match fs::read_dir(directory) {
        Ok(mut entries) => Ok(if entries.next().is_some() { Content::Files } else { Content::Empty }),
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(Content::Absent),
        Err(error) => Err(Error::file("read", directory)(error)),
    }
}
