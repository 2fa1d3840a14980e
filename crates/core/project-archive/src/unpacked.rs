//! The files of an archive on a node.

use std::path::{Path, PathBuf};
use std::{fs, io};

use image_reference::ProjectArchive;

use crate::metadata;

/// The directories with the unpacked layers of an archive.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Unpacked {
    /// From the topmost to the lowest.
    pub layers: Vec<PathBuf>,
}

impl Unpacked {
    pub fn new(layers: Vec<PathBuf>) -> Self {
        Self { layers }
    }

    /// Returns where an entry is on the disk. It has to be in the listing, which rules out links among its parents. Blocks.
    pub fn path(&self, entry: &str) -> PathBuf {
        let mut path = PathBuf::new();
        for layer in &self.layers {
            path = layer.join(Self::path_in_layer(entry));
            if path.symlink_metadata().is_ok() {
                break;
            }
        }
        path
    }

    /// Unlike [`Path::join`], this adds no slash for the empty path, which a source that is a single file has.
    pub fn path_in_layer(entry: &str) -> PathBuf {
        Path::new(ProjectArchive::CONTENT).join(entry).components().collect()
    }

    /// Returns the entries that are private files. Blocks.
    pub fn private_files(&self) -> io::Result<Vec<String>> {
        let Some(top) = self.layers.first() else { return Ok(Vec::new()) };
        match fs::read_to_string(top.join(metadata::PRIVATE_FILES)) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(Vec::new()),
            text => Ok(text?.split_terminator('\0').map(str::to_owned).collect()),
        }
    }
}
