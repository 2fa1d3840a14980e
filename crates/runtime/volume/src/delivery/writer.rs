//! Writes the files of a delivery. Each is prepared and synced first, and then renamed, so that none is ever incomplete.

use std::ffi::OsStr;
use std::fs::{self, File, Permissions};
use std::io;
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::path::{Path, PathBuf};

use archive::{Entry, Error, Owner, Root};
use engine_json::{ProjectFile, ProjectFileKind};
use nix::errno::Errno;
use nix::fcntl::{AtFlags, OFlag, openat, renameat};
use nix::sys::stat::{FileStat, Mode, SFlag, mkdirat};
use nix::unistd::{UnlinkatFlags, fchownat, symlinkat, syncfs, unlinkat};

use super::listing::{Listing, file_type, stat};
use super::{SourceKind, failed};
use crate::project::{create_missing, make_private};

/// It is in the volume, whose directory may be the mount point of another file system.
const STAGING: &str = ".drover-delivery";
const READABLE_BY_OTHERS: u32 = 0o004;

/// The files to deliver, on this host.
#[derive(Clone, Copy)]
pub(super) struct Content<'a> {
    pub kind: SourceKind,
    pub locate: &'a dyn Fn(&str) -> PathBuf,
}

/// The owner and the permissions of a file.
struct Ownership {
    uid: u32,
    gid: u32,
    mode: u32,
}

pub(super) struct Writer<'a> {
    data: PathBuf,
    root: Root,
    listing: &'a Listing,
    content: Content<'a>,
    /// Each has its index as its name in the staging directory.
    files: &'a [&'a ProjectFile],
}

impl<'a> Writer<'a> {
    /// Copies files to the staging directory.
    pub(super) fn stage(
        data: &Path,
        listing: &'a Listing,
        content: Content<'a>,
        files: &'a [&'a ProjectFile],
    ) -> Result<Self, Error> {
        let writer = Self { data: data.to_owned(), root: Root::open_volume(data)?, listing, content, files };
        writer.remove_staging();
        if files.is_empty() {
            return Ok(writer);
        }
        mkdirat(&writer.root, STAGING, Mode::S_IRWXU).map_err(failed("create", STAGING))?;
        let staging = writer.root.open_subdirectory(Path::new(STAGING))?;
        for (index, file) in
            files.iter().enumerate().filter(|(_, file)| file.kind != ProjectFileKind::Directory)
        {
            writer.copy(file, &staging, &index.to_string()).map_err(failed("write", &file.path))?;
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

    fn copy(&self, file: &ProjectFile, staging: &Root, name: &str) -> io::Result<()> {
        let (source, Ownership { uid, gid, mode }) = ((self.content.locate)(&file.path), self.access(file)?);
        let set_owner =
            || fchownat(staging, name, Some(uid.into()), Some(gid.into()), AtFlags::AT_SYMLINK_NOFOLLOW);
        if file.kind == ProjectFileKind::Symlink {
            symlinkat(&fs::read_link(source)?, staging, name)?;
            return Ok(set_owner()?);
        }
        let flags = OFlag::O_WRONLY | OFlag::O_CREAT | OFlag::O_EXCL | OFlag::O_CLOEXEC;
        let mut target = File::from(openat(staging, name, flags, Mode::S_IRUSR)?);
        io::copy(&mut File::open(source)?, &mut target)?;
        // A new owner clears the set-user-ID bit, and so comes first.
        set_owner()?;
        target.set_permissions(Permissions::from_mode(mode))
    }

    /// A file of an image keeps its owner and mode. One of a project gets those of the file that it replaces, or else belongs to
    /// the owner of its folder, unless it is private.
    fn access(&self, file: &ProjectFile) -> io::Result<Ownership> {
        if self.content.kind == SourceKind::Image {
            let original = (self.content.locate)(&file.path).symlink_metadata()?;
            return Ok(Ownership {
                uid: original.uid(),
                gid: original.gid(),
                mode: original.mode() & 0o7777,
            });
        }
        let replaced = self.listing.stats.get(&file.path).filter(|stat| file_type(stat) == SFlag::S_IFREG);
        let mut folders = Path::new(&file.path).ancestors().skip(1).filter_map(Path::to_str);
        let owner = replaced.or_else(|| folders.find_map(|folder| self.listing.stats.get(folder)));
        let (uid, gid) = owner.map_or((0, 0), |owner| (owner.st_uid, owner.st_gid));
        let is_published = file.private.is_none() && self.listing.private.contains(&file.path);
        let mode = replaced.filter(|_| !is_published).map_or(0o644, |stat| stat.st_mode & 0o777);
        Ok(match &file.private {
            Some(private) => {
                let was_private = mode & READABLE_BY_OTHERS == 0;
                Ownership { uid: if was_private { uid } else { private.uid }, gid, mode: private.mode }
            }
            // Whoever may read an executable file may also run it.
            None if file.kind == ProjectFileKind::Executable => {
                Ownership { uid, gid, mode: mode | (mode & 0o444) >> 2 }
            }
            None => Ownership { uid, gid, mode },
        })
    }

    fn create_directory(&self, directory: &ProjectFile) -> Result<(), Error> {
        let path = Path::new(&directory.path);
        create_missing(&self.root, path)?;
        if self.content.kind == SourceKind::Project {
            return directory.private.map_or(Ok(()), |private| make_private(&self.root, path, private));
        }
        let Ownership { uid, gid, mode } = self.access(directory).map_err(failed("read", &directory.path))?;
        let entry = Entry { uid, gid, mode, ..self.root.directory_entry(path)? };
        self.root.set_directory_metadata(path, &entry, Owner::FromArchive)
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
            return self.create_directory(file);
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
