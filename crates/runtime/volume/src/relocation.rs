//! Turning a directory of the host into a volume, and back.
//!
//! The directory is renamed, or copied across file systems. Its destination appears atomically with all files. The only
//! copy is never in a staging directory, which a restart would delete.

use std::collections::BTreeMap;
use std::io::{self, BufWriter, Read, Write};
use std::path::Path;
use std::{fs, thread};

use archive::{MountPolicy, PackOptions, Root, TopEntry};

use crate::disk::{self, NewVolume};
use crate::import::{conflict, stage};
use crate::inventory::Priority;
use crate::usage::Access;
use crate::volumes::State;
use crate::{Error, Volumes, identity, name, rename};

/// A function that is called with the number of bytes that were copied since its last call.
pub type CopyProgress<'a> = &'a mut dyn FnMut(usize);

impl Volumes {
    /// Returns the directory that contains the volumes.
    pub fn directory(&self) -> &Path {
        self.disk.root()
    }

    /// Returns `true` if the subdirectories of a directory can be moved in and out without a copy.
    pub fn can_rename(&self, dir: &Path) -> bool {
        rename::is_possible(dir, self.disk.root())
    }

    /// Creates a volume from a directory. If that has to be copied, the original remains.
    pub fn move_in(
        &self,
        name: &str,
        labels: BTreeMap<String, String>,
        source: &Path,
        progress: CopyProgress<'_>,
    ) -> Result<(), Error> {
        name::check(name)?;
        let mut state = self.lock();
        self.prepare_name(&mut state, name)?;
        self.disk.create_without_content(name, labels.clone())?;
        if !try_rename(source, &self.disk.mount_point(name))? {
            self.disk.remove_without_content(name);
            drop(state);
            let staging = self.disk.staging_dir()?;
            copy(name, source, &staging.data(), progress)?;
            state = self.lock();
            self.prepare_name(&mut state, name)?;
            let id = Some(identity::random());
            self.disk.create(&staging, NewVolume { name, id, labels, options: BTreeMap::new() })?;
        }
        state.get(name)?;
        state.report(name, Priority::Required);
        Ok(())
    }

    /// Moves the files of an unused volume to a new directory, and removes the volume. A copy is prepared beside the
    /// target, with the extension `partial`.
    ///
    /// After a crash both may exist, and then the volume counts. If only the target exists, call
    /// [`Volumes::complete_move_out`].
    pub fn move_out(&self, name: &str, target: &Path, progress: CopyProgress<'_>) -> Result<(), Error> {
        const USER: &str = "move";
        let mut state = self.lock();
        let entry = state.find_intact(name)?.filter(|entry| entry.volume.options.is_empty());
        let entry = entry.ok_or_else(|| Error::NotFound { name: name.to_owned() })?;
        if !entry.users.is_empty() {
            return Err(Error::InUse { name: name.to_owned(), users: entry.users.keys().cloned().collect() });
        }
        let source = entry.volume.mount_point.clone();
        if let Some(path) = disk::find_mount(&source) {
            return Err(Error::HasMount { name: name.to_owned(), path });
        }
        // After an error, the entry of a volume without files would give the next container an empty one.
        let renamed = try_rename(&source, target).inspect_err(|_| drop(state.volumes.remove(name)));
        if !renamed? {
            self.add_user(state, name, USER, Access::Import)?;
            let copied = copy_atomically(name, &source, target, progress);
            state = self.lock();
            state.remove_user(name, USER);
            copied?;
        }
        let trash = state.move_to_trash(name).inspect_err(|_| drop(state.volumes.remove(name)))?;
        drop(state);
        trash.map_or(Ok(()), |trash| self.empty_trash(&trash))
    }

    /// Records the removal of a volume whose files were moved out, so that it does not count as lost.
    pub fn complete_move_out(&self, name: &str) -> Result<(), Error> {
        name::check(name)?;
        let mut state = self.lock();
        if state.find_intact(name)?.is_some() {
            return Ok(());
        }
        if let Some(stored) = identity::read(&self.disk.root().join(name))? {
            state.tombstones.insert(stored.id);
            state.tombstones.write()?;
        }
        self.disk.remove_without_content(name);
        let State { volumes, inventory, tombstones, .. } = &mut *state;
        volumes.remove(name);
        inventory.remove(name, tombstones.ids());
        Ok(())
    }

    /// Fails unless a new volume can get this name, and removes what an earlier one has left.
    fn prepare_name(&self, state: &mut State, name: &str) -> Result<(), Error> {
        if state.find(name)?.is_some() {
            return Err(conflict(name, "the volume exists already; remove it first"));
        }
        if !state.inventory.has_room(name, Priority::Required) {
            return Err(conflict(name, "this node has too many volumes to report another one; remove some"));
        }
        self.disk.remove_without_content(name);
        Ok(())
    }
}

/// Renames a directory durably. Returns `false` if it has to be copied.
fn try_rename(from: &Path, to: &Path) -> Result<bool, Error> {
    match rename::rename(from, to) {
        Err(error) if error.kind() == io::ErrorKind::CrossesDevices => return Ok(false),
        result => result.map_err(Error::file("move", from))?,
    }
    [to, from].into_iter().filter_map(Path::parent).try_for_each(disk::sync).map(|()| true)
}

fn copy_atomically(name: &str, from: &Path, to: &Path, progress: CopyProgress<'_>) -> Result<(), Error> {
    let partial = to.with_extension("partial");
    disk::remove_directory(&partial)?;
    fs::create_dir(&partial).map_err(Error::file("create", &partial))?;
    copy(name, from, &partial, progress).inspect_err(|_| drop(disk::remove_directory(&partial)))?;
    fs::rename(&partial, to).map_err(Error::file("create", to))?;
    to.parent().map_or(Ok(()), disk::sync)
}

/// Copies and syncs a directory. An archive keeps hard links, unlike [`Root::copy`].
fn copy(name: &str, from: &Path, to: &Path, progress: CopyProgress<'_>) -> Result<(), Error> {
    let (content_error, io_error) = (Error::content("copy", name), Error::file("copy", from));
    let (pipe, writer) = io::pipe().map_err(&io_error)?;
    let pack = || {
        let options = PackOptions { top: TopEntry::Dot, mounts: MountPolicy::Cross };
        // If the last write fails, the archive lacks its end and is refused.
        Root::open_volume(from)?.pack(Path::new("/"), options, &mut BufWriter::new(writer) as &mut dyn Write)
    };
    thread::scope(|scope| {
        let packing = thread::Builder::new().spawn_scoped(scope, pack).map_err(io_error)?;
        let mut reader = CountingReader { pipe, progress, has_ended: false };
        let unpacked = Root::open_volume(to).and_then(|root| stage(&root, &mut reader as &mut dyn Read));
        drop(reader.pipe);
        let packed = packing.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic));
        // The side that fails first makes the other one fail too.
        if reader.has_ended { packed.and(unpacked) } else { unpacked.and(packed) }.map_err(content_error)
    })
}

struct CountingReader<'a> {
    pipe: io::PipeReader,
    progress: CopyProgress<'a>,
    has_ended: bool,
}

impl Read for CountingReader<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let length = self.pipe.read(buffer)?;
        self.has_ended |= length == 0 && !buffer.is_empty();
        (self.progress)(length);
        Ok(length)
    }
}
