//! The calls of one process to a simulated file system. Planned faults happen here.

use std::ffi::OsString;
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};

use super::tree::InodeNumber;
use super::{Operation, SimulatedFileSystem, State, Unsynced};
use crate::{File, FileSystem, Metadata, OpenMode};

#[derive(Debug, Clone)]
pub(super) struct Process {
    file_system: SimulatedFileSystem,
    number: u64,
}

struct OpenFile {
    process: Process,
    /// The number that identifies this open file as the holder of a lock.
    number: u64,
    inode: InodeNumber,
    path: PathBuf,
    /// The offset of the next sequential write, or `None` for the end of the file.
    position: Option<u64>,
}

impl Process {
    pub fn new(file_system: SimulatedFileSystem) -> Self {
        let number = file_system.state().process;
        Self { file_system, number }
    }

    fn call<T>(
        &self,
        operation: Operation,
        path: &Path,
        effect: impl FnOnce(&mut State) -> io::Result<T>,
    ) -> io::Result<T> {
        self.call_or_else(operation, path, effect, |_| ())
    }

    /// Performs an operation unless a fault prevents it. A failure has `on_failure` as its effect instead.
    fn call_or_else<T>(
        &self,
        operation: Operation,
        path: &Path,
        effect: impl FnOnce(&mut State) -> io::Result<T>,
        on_failure: impl FnOnce(&mut State),
    ) -> io::Result<T> {
        self.while_alive(|state| {
            if operation != Operation::Read
                && state.crash.take_if(|trigger| trigger.fires(operation, path)).is_some()
            {
                state.has_crashed = true;
                return Err(crashed());
            }
            state.sync_count += u64::from(matches!(operation, Operation::Sync | Operation::SyncDirectory));
            let Some((_, failure)) = state.failure.take_if(|(trigger, _)| trigger.fires(operation, path))
            else {
                return effect(state);
            };
            if failure.is_after_effect {
                let _ = effect(state);
            } else {
                on_failure(state);
            }
            Err(failure.error())
        })
    }

    fn while_alive<T>(&self, action: impl FnOnce(&mut State) -> io::Result<T>) -> io::Result<T> {
        let mut state = self.file_system.state();
        if state.process != self.number || state.has_crashed {
            return Err(crashed());
        }
        action(&mut state)
    }
}

fn crashed() -> io::Error {
    io::Error::other("the simulated process has crashed")
}

impl FileSystem for Process {
    fn is_blocking(&self) -> bool {
        false
    }

    fn open(&self, path: &Path, mode: OpenMode) -> io::Result<Box<dyn File>> {
        let permissions = match mode {
            OpenMode::Existing | OpenMode::Append => None,
            OpenMode::Truncate => Some(0o666),
            OpenMode::Create { mode } => Some(mode),
        };
        let operation = if permissions.is_some() { Operation::Create } else { Operation::Read };
        let (inode, number) = self.call(operation, path, |state| {
            let inode = match permissions {
                Some(permissions) => state.tree.create_file(path, permissions)?,
                None => state.tree.find(path)?,
            };
            let content = state.tree.content(inode)?;
            if mode == OpenMode::Truncate && content.cache.len > 0 {
                content.set_len(0);
            }
            state.open_count += 1;
            Ok((inode, state.open_count))
        })?;
        let position = (mode != OpenMode::Append).then_some(0);
        Ok(Box::new(OpenFile { process: self.clone(), number, inode, path: path.to_owned(), position }))
    }

    fn read(&self, path: &Path) -> io::Result<Vec<u8>> {
        self.call(Operation::Read, path, |State { tree, .. }| {
            let inode = tree.find(path)?;
            Ok(tree.content(inode)?.cache.to_vec())
        })
    }

    fn metadata(&self, path: &Path) -> io::Result<Metadata> {
        self.call(Operation::Read, path, |State { tree, .. }| {
            tree.find(path).map(|inode| tree.metadata(inode))
        })
    }

    fn list(&self, dir: &Path) -> io::Result<Vec<OsString>> {
        self.call(Operation::Read, dir, |state| state.tree.list(dir))
    }

    fn create_dir_all(&self, dir: &Path, mode: u32) -> io::Result<()> {
        self.call(Operation::Create, dir, |state| {
            if state.is_full && state.tree.find(dir).is_err() {
                return Err(ErrorKind::StorageFull.into());
            }
            state.tree.create_dir_all(dir, mode)
        })
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        self.call(Operation::Rename, to, |state| state.tree.rename(from, to))
    }

    fn link_or_copy(&self, from: &Path, to: &Path) -> io::Result<()> {
        self.call(Operation::Create, to, |state| state.tree.link(from, to))
    }

    fn remove_file(&self, path: &Path) -> io::Result<()> {
        self.call(Operation::Remove, path, |State { tree, .. }| {
            let inode = tree.find(path)?;
            tree.content(inode)?;
            tree.unlink(path)
        })
    }

    fn remove_dir_all(&self, dir: &Path) -> io::Result<()> {
        let mut paths = self.call(Operation::Read, dir, |state| state.tree.descendants(dir))?;
        paths.push(dir.to_owned());
        paths.iter().try_for_each(|path| self.call(Operation::Remove, path, |state| state.tree.unlink(path)))
    }

    fn sync_dir(&self, dir: &Path) -> io::Result<()> {
        self.call(Operation::SyncDirectory, dir, |state| state.tree.sync_dir(dir))
    }
}

impl OpenFile {
    /// Writes at an offset, or at the end. On a full disk, it writes the part for which the file has blocks.
    fn write(&self, bytes: &[u8], offset: Option<u64>) -> io::Result<()> {
        self.process.call(Operation::Write, &self.path, |state| {
            let content = state.tree.content(self.inode)?;
            let offset = offset.map_or(content.cache.len, |offset| offset as usize);
            let room = if state.is_full { content.cache.len.saturating_sub(offset) } else { usize::MAX };
            content.write(offset, &bytes[..bytes.len().min(room)]);
            if bytes.len() > room { Err(ErrorKind::StorageFull.into()) } else { Ok(()) }
        })
    }
}

impl File for OpenFile {
    fn write_all(&mut self, bytes: &[u8]) -> io::Result<()> {
        self.write(bytes, self.position)?;
        self.position = self.position.map(|position| position + bytes.len() as u64);
        Ok(())
    }

    fn write_all_at(&self, bytes: &[u8], offset: u64) -> io::Result<()> {
        self.write(bytes, Some(offset))
    }

    fn set_len(&self, length: u64) -> io::Result<()> {
        self.process.call(Operation::Truncate, &self.path, |state| {
            state.tree.content(self.inode).map(|content| content.set_len(length as usize))
        })
    }

    fn sync_data(&self) -> io::Result<()> {
        self.sync_all()
    }

    fn sync_all(&self) -> io::Result<()> {
        self.process.call_or_else(
            Operation::Sync,
            &self.path,
            |State { tree, random, .. }| {
                tree.content(self.inode).map(|content| content.write_back(Unsynced::Kept, random))
            },
            |State { tree, random, .. }| {
                if let Ok(content) = tree.content(self.inode) {
                    content.fail_sync(random);
                }
            },
        )
    }

    fn metadata(&self) -> io::Result<Metadata> {
        self.process.call(Operation::Read, &self.path, |state| Ok(state.tree.metadata(self.inode)))
    }

    /// In a single thread, nobody could release the lock during a wait.
    fn lock(&self) -> io::Result<()> {
        self.try_lock()
    }

    fn try_lock(&self) -> io::Result<()> {
        self.process.while_alive(|state| {
            let holder = *state.locks.entry(self.inode).or_insert(self.number);
            if holder == self.number { Ok(()) } else { Err(ErrorKind::WouldBlock.into()) }
        })
    }

    fn unlock(&self) -> io::Result<()> {
        self.process.file_system.state().locks.retain(|_, holder| *holder != self.number);
        Ok(())
    }
}

impl Drop for OpenFile {
    fn drop(&mut self) {
        let _ = self.unlock();
    }
}
