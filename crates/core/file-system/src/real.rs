//! The file system of the kernel.

use std::ffi::OsString;
use std::fs::{self, DirBuilder, OpenOptions};
use std::io::{self, ErrorKind, Write};
use std::os::unix::fs::{DirBuilderExt, FileExt, MetadataExt, OpenOptionsExt};
use std::path::Path;
use std::sync::Arc;

use crate::{File, FileSystem, Metadata, OpenMode};

/// The file system of the kernel.
#[derive(Debug, Clone, Copy)]
pub struct RealFileSystem;

/// Returns a handle of the file system of the kernel.
pub fn real() -> Arc<dyn FileSystem> {
    Arc::new(RealFileSystem)
}

impl FileSystem for RealFileSystem {
    fn is_blocking(&self) -> bool {
        true
    }

    fn open(&self, path: &Path, mode: OpenMode) -> io::Result<Box<dyn File>> {
        let mut options = OpenOptions::new();
        match mode {
            OpenMode::Existing => options.write(true),
            OpenMode::Append => options.append(true),
            OpenMode::Truncate => options.write(true).create(true).truncate(true),
            OpenMode::Create { mode } => options.write(true).create(true).truncate(false).mode(mode),
        };
        Ok(Box::new(options.open(path)?))
    }

    fn read(&self, path: &Path) -> io::Result<Vec<u8>> {
        fs::read(path)
    }

    fn metadata(&self, path: &Path) -> io::Result<Metadata> {
        fs::metadata(path).map(convert)
    }

    fn list(&self, dir: &Path) -> io::Result<Vec<OsString>> {
        fs::read_dir(dir)?.map(|entry| Ok(entry?.file_name())).collect()
    }

    fn create_dir_all(&self, dir: &Path, mode: u32) -> io::Result<()> {
        DirBuilder::new().recursive(true).mode(mode).create(dir)
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        fs::rename(from, to)
    }

    fn link_or_copy(&self, from: &Path, to: &Path) -> io::Result<()> {
        match fs::hard_link(from, to) {
            Err(error) if error.kind() == ErrorKind::CrossesDevices => fs::copy(from, to).map(drop),
            linked => linked,
        }
    }

    fn remove_file(&self, path: &Path) -> io::Result<()> {
        fs::remove_file(path)
    }

    fn remove_dir_all(&self, dir: &Path) -> io::Result<()> {
        fs::remove_dir_all(dir)
    }

    fn sync_dir(&self, dir: &Path) -> io::Result<()> {
        fs::File::open(dir)?.sync_all()
    }
}

impl File for fs::File {
    fn write_all(&mut self, bytes: &[u8]) -> io::Result<()> {
        Write::write_all(self, bytes)
    }

    fn write_all_at(&self, bytes: &[u8], offset: u64) -> io::Result<()> {
        FileExt::write_all_at(self, bytes, offset)
    }

    fn set_len(&self, length: u64) -> io::Result<()> {
        fs::File::set_len(self, length)
    }

    fn sync_data(&self) -> io::Result<()> {
        fs::File::sync_data(self)
    }

    fn sync_all(&self) -> io::Result<()> {
        fs::File::sync_all(self)
    }

    fn metadata(&self) -> io::Result<Metadata> {
        fs::File::metadata(self).map(convert)
    }

    fn lock(&self) -> io::Result<()> {
        fs::File::lock(self)
    }

    fn try_lock(&self) -> io::Result<()> {
        Ok(fs::File::try_lock(self)?)
    }

    fn unlock(&self) -> io::Result<()> {
        fs::File::unlock(self)
    }
}

fn convert(metadata: fs::Metadata) -> Metadata {
    Metadata {
        device: metadata.dev(),
        inode: metadata.ino(),
        size_bytes: metadata.len(),
        mode: metadata.mode() & 0o7777,
    }
}
