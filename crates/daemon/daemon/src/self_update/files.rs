//! The binary of the daemon, and the files beside it. All functions block.

use std::fs::{self, File};
use std::io::{self, Read};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use image_reference::{Digest, Digester};

use crate::self_update::Error;

/// The files of the package, according to dpkg.
const PACKAGE_LIST: &str = "/var/lib/dpkg/info/drover.list";
const READ_BYTES: usize = 1 << 20;

/// The paths of the binaries. They are in one directory, so that a rename replaces one by another.
pub(crate) struct BinaryPaths {
    pub current: PathBuf,
    pub staged: PathBuf,
    pub previous: PathBuf,
}

impl BinaryPaths {
    pub fn beside(current: &Path) -> Self {
        let name = current.file_name().unwrap_or_default().display();
        Self {
            current: current.to_owned(),
            staged: current.with_file_name(format!(".{name}.staged")),
            previous: current.with_file_name(format!("{name}.previous")),
        }
    }

    /// Returns `true` if the current binary belongs to the Debian package.
    pub fn is_packaged(&self) -> bool {
        fs::read_to_string(PACKAGE_LIST)
            .is_ok_and(|list| list.lines().any(|line| self.current == Path::new(line)))
    }

    /// Keeps the running binary as the previous one, and makes the staged one current. The current path exists at all
    /// times, since the daemon starts shims from it.
    pub fn replace(&self, running: &Path) -> Result<(), Error> {
        let metadata = fs::metadata(running).map_err(Error::file("read", running))?;
        fs::set_permissions(&self.staged, metadata.permissions())
            .map_err(Error::file("set the mode of", &self.staged))?;
        self.keep(running, &metadata).map_err(Error::file("write", &self.previous))?;
        fs::rename(&self.staged, &self.current).map_err(Error::file("replace", &self.current))?;
        let directory = self.current.parent().unwrap_or(Path::new("/"));
        // The rename has taken effect. After a power failure, the host has one of two complete binaries.
        if let Err(error) = File::open(directory).and_then(|directory| directory.sync_all()) {
            tracing::warn!(%error, "cannot sync the directory of the binary");
        }
        Ok(())
    }

    fn keep(&self, running: &Path, metadata: &fs::Metadata) -> io::Result<()> {
        remove_if_present(&self.previous)?;
        // Somebody may have replaced the file without a restart.
        let is_running = fs::metadata(&self.current)
            .is_ok_and(|current| (current.dev(), current.ino()) == (metadata.dev(), metadata.ino()));
        if is_running && fs::hard_link(&self.current, &self.previous).is_ok() {
            return Ok(());
        }
        let copied = fs::copy(running, &self.previous).and_then(|_| File::open(&self.previous)?.sync_all());
        copied.inspect_err(|_| drop(fs::remove_file(&self.previous)))
    }

    /// Removes the staged binary, if there is one. An error is logged.
    pub fn remove_staged(&self) {
        if let Err(error) = remove_if_present(&self.staged) {
            tracing::warn!(path = %self.staged.display(), %error, "cannot remove a staged binary");
        }
    }
}

/// Returns `true` if this is the path of a staged binary. All releases give it the same name.
pub(crate) fn is_staged(path: &Path) -> bool {
    path.extension().is_some_and(|extension| extension == "staged")
}

/// Returns the SHA-256 digest of a file.
pub(crate) fn digest(path: &Path) -> io::Result<Digest> {
    let (mut file, mut digester, mut buffer) = (File::open(path)?, Digester::default(), vec![0; READ_BYTES]);
    loop {
        match file.read(&mut buffer)? {
            0 => return Ok(digester.finish()),
            count => digester.update(&buffer[..count]),
        }
    }
}

fn remove_if_present(path: &Path) -> io::Result<()> {
    // A read-only file system refuses the removal of a missing file too.
    if path.symlink_metadata().is_ok() { fs::remove_file(path) } else { Ok(()) }
}
