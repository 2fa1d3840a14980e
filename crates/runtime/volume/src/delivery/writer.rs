//! Writes the files of a delivery. Each is prepared and synced first, and then renamed, so that none is ever incomplete.

use std::ffi::OsStr;
use std::fs::{self, File, Permissions};
use std::io;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

use archive::{Error, Root};
use engine_json::{ProjectFile, ProjectFileKind};
use nix::errno::Errno;
use nix::fcntl::{AtFlags, OFlag, openat, renameat};
use nix::sys::stat::{FileStat, Mode, SFlag, mkdirat};
use nix::unistd::{UnlinkatFlags, fchownat, symlinkat, syncfs, unlinkat};

use super::failed;
use super::listing::{Listing, file_type, stat};
use crate::project::create_missing;

/// It is in the volume, whose directory may be the mount point of another file system.
const STAGING: &str = ".drover-delivery";

pub(super) struct Writer<'a> {
    data: PathBuf,
    root: Root,
    listing: &'a Listing,
    /// Each has its index as its name in the staging directory.
    files: &'a [&'a ProjectFile],
}

impl<'a> Writer<'a> {
    /// Copies files from the directory `content` to the staging directory.
    pub(super) fn stage(
        data: &Path,
        listing: &'a Listing,
        content: &Path,
        files: &'a [&'a ProjectFile],
    ) -> Result<Self, Error> {
        let writer = Self { data: data.to_owned(), root: Root::open_volume(data)?, listing, files };
        writer.remove_staging();
        if files.is_empty() {
            return Ok(writer);
        }
        mkdirat(&writer.root, STAGING, Mode::S_IRWXU).map_err(failed("create", STAGING))?;
        let staging = writer.root.open_subdirectory(Path::new(STAGING))?;
        for (index, file) in
            files.iter().enumerate().filter(|(_, file)| file.kind != ProjectFileKind::Directory)
        {
            let copied = writer.copy(file, &content.join(&file.path), &staging, &index.to_string());
            copied.map_err(failed("write", &file.path))?;
        }
        writer.sync()?;
        Ok(writer)
    }

    /// Removes files, and moves the staged ones to their places. What the application has changed since the listing stays.
    pub(super) fn commit(self, removed: &[&str]) -> Result<(), Error> {
        for path in removed {
            if let Some((directory, name)) = self.unchanged_entry(path)? {
                unlinkat(&directory, name, UnlinkatFlags::NoRemoveDir).map_err(failed("remove", path))?;
            }
        }
        for (index, file) in self.files.iter().enumerate() {
            self.install(file, &index.to_string())?;
        }
        self.remove_staging();
        self.sync()
    }

    /// A file keeps the owner and the permissions of the one that it replaces. A new one belongs to the owner of its folder.
    fn copy(&self, file: &ProjectFile, source: &Path, staging: &Root, name: &str) -> io::Result<()> {
        let replaced = self.listing.stats.get(&file.path).filter(|stat| file_type(stat) == SFlag::S_IFREG);
        if file.kind == ProjectFileKind::Symlink {
            symlinkat(&fs::read_link(source)?, staging, name)?;
        } else {
            let flags = OFlag::O_WRONLY | OFlag::O_CREAT | OFlag::O_EXCL | OFlag::O_CLOEXEC;
            let mut target = File::from(openat(staging, name, flags, Mode::S_IRUSR)?);
            io::copy(&mut File::open(source)?, &mut target)?;
            let is_executable = file.kind == ProjectFileKind::Executable;
            let kept = replaced.map_or(0o644, |stat| stat.st_mode & 0o777);
            // Whoever may read an executable file may also run it.
            target.set_permissions(Permissions::from_mode(if is_executable {
                kept | (kept & 0o444) >> 2
            } else {
                kept
            }))?;
        }
        let mut folders = Path::new(&file.path).ancestors().skip(1).filter_map(Path::to_str);
        let Some(owner) = replaced.or_else(|| folders.find_map(|folder| self.listing.stats.get(folder)))
        else {
            return Ok(());
        };
        let (uid, gid) = (owner.st_uid.into(), owner.st_gid.into());
        Ok(fchownat(staging, name, Some(uid), Some(gid), AtFlags::AT_SYMLINK_NOFOLLOW)?)
    }

    fn install(&self, file: &ProjectFile, staged_name: &str) -> Result<(), Error> {
        let path = Path::new(&file.path);
        create_missing(&self.root, path.parent().unwrap_or(path))?;
        let Some((directory, name)) = self.unchanged_entry(&file.path)? else { return Ok(()) };
        let present = self.listing.stats.get(&file.path).map(file_type);
        if file.kind == ProjectFileKind::Directory {
            if present.is_some() {
                unlinkat(&directory, name, UnlinkatFlags::NoRemoveDir)
                    .map_err(failed("replace", &file.path))?;
            }
            return create_missing(&self.root, path);
        }
        if present == Some(SFlag::S_IFDIR) {
            match unlinkat(&directory, name, UnlinkatFlags::RemoveDir) {
                Err(Errno::ENOTEMPTY) => return Ok(()),
                result => result.map_err(failed("replace", &file.path))?,
            }
        }
        let staging = self.root.open_subdirectory(Path::new(STAGING))?;
        renameat(&staging, staged_name, &directory, name).map_err(failed("replace", &file.path))
    }

    /// Returns the folder and the name of a path, unless it differs from the listing.
    fn unchanged_entry<'p>(&self, path: &'p str) -> Result<Option<(Root, &'p OsStr)>, Error> {
        let (folder, name) = path.rsplit_once('/').unwrap_or(("", path));
        let (directory, name) = (self.root.open_subdirectory(Path::new(folder))?, OsStr::new(name));
        // The delivery itself changes the times of directories.
        let version = |stat: &FileStat| {
            (
                stat.st_ino,
                (file_type(stat) != SFlag::S_IFDIR).then_some((
                    stat.st_size,
                    stat.st_mtime,
                    stat.st_mtime_nsec,
                )),
            )
        };
        let is_unchanged =
            stat(&directory, name)?.as_ref().map(version) == self.listing.stats.get(path).map(version);
        Ok(is_unchanged.then_some((directory, name)))
    }

    fn sync(&self) -> Result<(), Error> {
        let directory = File::open(&self.data).map_err(failed("open", "."))?;
        syncfs(&directory).map_err(failed("sync", "."))
    }

    /// This follows no symbolic link. If it fails, the next delivery reports that the directory exists.
    fn remove_staging(&self) {
        let _ = fs::remove_dir_all(self.data.join(STAGING));
    }
}

impl Drop for Writer<'_> {
    fn drop(&mut self) {
        self.remove_staging();
    }
}
