//! Directories of volumes, archives, and descriptions of both.

use std::fs;
use std::io::{self, Read};
use std::path::{Path, PathBuf};

use nix::mount::{MntFlags, MsFlags, mount, umount2};
use volume::{CreateOptions, Volume, Volumes};

/// A temporary directory on a file system of its own, which is fast to sync and can be filled.
pub struct Host(tempfile::TempDir);

impl Host {
    pub fn new() -> Host {
        let dir = tempfile::tempdir().unwrap();
        mount(Some("tmpfs"), dir.path(), Some("tmpfs"), MsFlags::empty(), Some("size=8m")).unwrap();
        Host(dir)
    }

    pub fn path(&self, path: &str) -> PathBuf {
        self.0.path().join(path)
    }

    pub fn open(&self) -> Volumes {
        Volumes::open(&self.path("volumes")).unwrap()
    }

    /// Takes all free space with a file, and returns its path. Truncate it: a removed one keeps its space while a
    /// process that another test is starting has it open.
    pub fn fill(&self) -> PathBuf {
        let path = self.path("filler");
        let error = io::copy(&mut io::repeat(1), &mut fs::File::create(&path).unwrap()).unwrap_err();
        assert_eq!(error.kind(), io::ErrorKind::StorageFull);
        path
    }

    /// Returns the names of the drafts and of the trash.
    pub fn temporary_directories(&self) -> Vec<String> {
        let entries = fs::read_dir(self.path("volumes")).unwrap();
        let names = entries.map(|entry| entry.unwrap().file_name().into_string().unwrap());
        names.filter(|name| name.starts_with(".draft-") || name.starts_with(".trash-")).collect()
    }
}

impl Drop for Host {
    fn drop(&mut self) {
        let _ = umount2(self.0.path(), MntFlags::MNT_DETACH);
    }
}

/// Creates a volume with files, given as `PATH=CONTENT`.
pub fn create(volumes: &Volumes, name: &str, files: &str) -> Volume {
    let volume = volumes.create(CreateOptions::named(name)).unwrap();
    for (path, content) in files.split_whitespace().filter_map(|file| file.split_once('=')) {
        let path = volume.mount_point.join(path);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(path, content).unwrap();
    }
    volume
}

/// Returns an archive of files, given as `PATH=CONTENT`.
pub fn archive(files: &str) -> Vec<u8> {
    let host = Host::new();
    let (volumes, mut archive) = (host.open(), Vec::new());
    create(&volumes, "source", files);
    volumes.export("source", &mut archive).unwrap();
    archive
}

/// Describes the files of a volume as `PATH=CONTENT`; `None` if it does not exist.
pub fn files(volumes: &Volumes, name: &str) -> Option<String> {
    fn list(dir: &Path, prefix: &str) -> Vec<String> {
        let describe = |entry: io::Result<fs::DirEntry>| {
            let entry = entry.unwrap();
            let name = format!("{prefix}{}", entry.file_name().display());
            match fs::read_to_string(entry.path()) {
                Ok(content) => vec![format!("{name}={content}")],
                Err(_) => list(&entry.path(), &format!("{name}/")),
            }
        };
        fs::read_dir(dir).unwrap().flat_map(describe).collect()
    }
    let mut files = list(&volumes.get(name).ok()?.mount_point, "");
    files.sort();
    Some(files.join(" "))
}

/// Describes the inventory as `NAME:CONTENT`.
pub fn reported(volumes: &Volumes) -> String {
    let inventory = volumes.inventory().borrow().clone();
    let described = inventory.volumes.iter().map(|volume| format!("{}:{:?}", volume.name, volume.content));
    described.collect::<Vec<_>>().join(" ")
}

/// A stream that calls a function before each block.
pub struct Observed<'a, F>(pub &'a [u8], pub F);

impl<F: FnMut()> Read for Observed<'_, F> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        (self.1)();
        let length = buffer.len().min(512);
        self.0.read(&mut buffer[..length])
    }
}
