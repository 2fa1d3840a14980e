//! Copying files into and out of containers (`docker cp`, `docker export`), whether they are running or not.

use std::io::{self, Read, Write};
use std::path::Path;

use archive::{MountPolicy, Owner, PackOptions, Replace, Root, Stat, TopEntry, TopMetadata, UnpackOptions};
use container_config::mounts::clean_path;
use engine_json::container::{FilesystemChange, PathStat};
use tokio::sync::mpsc;

use crate::decompressor::Decompressor;
use crate::engine::json_time;
use crate::events::Action;
use crate::record::Record;
use crate::{ContainerId, Engine, Error};

/// The size of the chunks in which an archive is sent.
const CHUNK_BYTES: usize = 128 << 10;
/// The maximum number of chunks in the channel, which limits how far packing runs ahead of the client.
pub(crate) const CHUNKS_MAX: usize = 8;

/// The chunks of a tar archive. An error is always the last item.
pub type ArchiveChunks = mpsc::Receiver<io::Result<Vec<u8>>>;

/// The options for extracting an archive into a container.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct ExtractOptions {
    /// Whether a directory must not be replaced by a non-directory, and vice versa.
    pub no_overwrite_dir_non_dir: bool,
    /// Whether the extracted files are owned by the container's user.
    pub copy_uid_gid: bool,
}

impl Engine {
    /// Returns the metadata of a file in a container.
    pub async fn path_stat(&self, name: &str, path: &str) -> Result<PathStat, Error> {
        let entry = self.entry(name)?;
        let absolute_path = Path::new("/").join(path);
        let stat = self
            .containers()
            .with_rootfs(&entry.id, move |root| Root::from_directory(root)?.stat(&absolute_path))
            .await?;
        Ok(to_path_stat(stat.map_err(|error| archive_error(&error, name, path))?))
    }

    /// Packs a file or directory of a container into a tar archive.
    pub async fn get_archive(&self, name: &str, path: &str) -> Result<(PathStat, ArchiveChunks), Error> {
        let stat = self.path_stat(name, path).await?;
        let entry = self.entry(name)?;
        let options = PackOptions { top: TopEntry::BaseName, mounts: MountPolicy::Cross };
        self.publish_event(&entry, Action::ArchivePath, []);
        Ok((stat, self.pack_archive(&entry.id, path, options)))
    }

    /// Packs the container's root file system into a tar archive, without the contents of mounts.
    pub async fn export(&self, name: &str) -> Result<ArchiveChunks, Error> {
        let entry = self.entry(name)?;
        let options = PackOptions { top: TopEntry::Omitted, mounts: MountPolicy::Empty };
        self.publish_event(&entry, Action::Export, []);
        Ok(self.pack_archive(&entry.id, "/", options))
    }

    fn pack_archive(&self, id: &ContainerId, path: &str, options: PackOptions) -> ArchiveChunks {
        let (sender, receiver) = mpsc::channel(CHUNKS_MAX);
        let (engine, id, path) = (self.clone(), id.to_owned(), Path::new("/").join(path));
        // Completes with the archive, or when the receiver is dropped.
        tokio::spawn(async move {
            let error_sender = sender.clone();
            let pack = move |root: &std::fs::File| {
                Root::from_directory(root)?.pack(&path, options, ChunkWriter::buffered(sender))
            };
            let result = engine.containers().with_rootfs(&id, pack).await;
            let error = match result {
                Ok(Ok(())) => return,
                Ok(Err(error)) => Error::internal(&error),
                Err(error) => error.into(),
            };
            // Fails if the receiver was dropped.
            let _ = error_sender.send(Err(io::Error::other(error))).await;
        });
        receiver
    }

    /// Extracts a tar stream, compressed or not, into a directory of a container.
    pub async fn put_archive(
        &self,
        name: &str,
        path: &str,
        options: ExtractOptions,
        archive: impl Read + Send + 'static,
    ) -> Result<(), Error> {
        let entry = self.entry(name)?;
        let record = entry.record().clone();
        check_writable(&record, path)?;
        let unpack_options = UnpackOptions {
            owner: extracted_owner(&record, options),
            replace: if options.no_overwrite_dir_non_dir { Replace::SameKind } else { Replace::Anything },
            top: TopMetadata::Keep,
        };
        let (target, archive) = (Path::new("/").join(path), Decompressor::new(archive));
        let extract =
            move |root: &std::fs::File| Root::from_directory(root)?.unpack(&target, archive, unpack_options);
        let result = self.containers().with_rootfs(&entry.id, extract).await?;
        // A stopped container has not acquired its volumes.
        record
            .mounts
            .iter()
            .filter_map(|mount| mount.volume_name())
            .for_each(|name| self.volumes().record_write(name));
        result.map_err(|error| match error {
            archive::Error::NotADirectory { .. } => Error::invalid("extraction point is not a directory"),
            error => archive_error(&error, name, path),
        })?;
        self.publish_event(&entry, Action::ExtractToDir, [("path", path.to_owned())]);
        Ok(())
    }

    /// Returns the differences between a container's file system and its image.
    pub async fn changes(&self, name: &str) -> Result<Vec<FilesystemChange>, Error> {
        let entry = self.entry(name)?;
        let changes = self.containers().changes(&entry.id).await?;
        let to_json = |change: container::Change| FilesystemChange {
            kind: match change.kind {
                container::ChangeKind::Modified => engine_json::container::ChangeKind::Modified,
                container::ChangeKind::Added => engine_json::container::ChangeKind::Added,
                container::ChangeKind::Deleted => engine_json::container::ChangeKind::Deleted,
            },
            path: change.path.display().to_string(),
        };
        Ok(changes.into_iter().map(to_json).collect())
    }
}

/// A writer that sends everything written as chunks over a channel.
pub(crate) struct ChunkWriter(mpsc::Sender<io::Result<Vec<u8>>>);

impl ChunkWriter {
    /// Returns a buffered writer, so that chunks have a useful size.
    pub(crate) fn buffered(sender: mpsc::Sender<io::Result<Vec<u8>>>) -> io::BufWriter<ChunkWriter> {
        io::BufWriter::with_capacity(CHUNK_BYTES, ChunkWriter(sender))
    }
}

impl Write for ChunkWriter {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let sent = self.0.blocking_send(Ok(bytes.to_vec()));
        sent.map(|()| bytes.len()).map_err(|_| io::ErrorKind::BrokenPipe.into())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// Rejects paths that are read-only for the container itself.
fn check_writable(record: &Record, path: &str) -> Result<(), Error> {
    let path = clean_path(path);
    let covers = |target: &str| Path::new(&path).starts_with(target);
    let covering_mounts = record.mounts.iter().filter(|mount| covers(&mount.target));
    let nearest = covering_mounts.max_by_key(|mount| mount.target.len());
    match nearest {
        Some(mount) if mount.read_only => {
            Err(Error::new(crate::ErrorKind::Forbidden, "mounted volume is marked read-only"))
        }
        None if record.host_config.readonly_rootfs => {
            Err(Error::new(crate::ErrorKind::Forbidden, "container rootfs is marked read-only"))
        }
        Some(_) | None => Ok(()),
    }
}

/// Returns the owner of extracted files. The container's user must be numeric, because names can be resolved only
/// inside.
fn extracted_owner(record: &Record, options: ExtractOptions) -> Owner {
    let (user, group) = record.config.user.split_once(':').unwrap_or((&record.config.user, ""));
    match user.parse::<u32>() {
        Ok(uid) if options.copy_uid_gid => Owner::Fixed { uid, gid: group.parse().unwrap_or(uid) },
        Ok(_) | Err(_) => Owner::FromArchive,
    }
}

fn to_path_stat(stat: Stat) -> PathStat {
    PathStat {
        name: stat.name.to_string_lossy().into_owned(),
        size: i64::try_from(stat.size).unwrap_or(i64::MAX),
        mode: stat.mode,
        mtime: json_time(stat.mtime),
        link_target: stat.link_target.to_string_lossy().into_owned(),
    }
}

/// Converts an archive error to Docker's error message.
fn archive_error(error: &archive::Error, name: &str, path: &str) -> Error {
    match error {
        archive::Error::NotFound { .. } => {
            Error::not_found(format!("Could not find the file {path} in container {name}"))
        }
        archive::Error::NotADirectory { .. } => Error::invalid(format!("{path}: not a directory")),
        archive::Error::Overwrite { .. } | archive::Error::InvalidEntry { .. } => {
            Error::invalid(error.to_string())
        }
        _ => Error::internal(error),
    }
}

#[cfg(test)]
mod tests {
    use container_config::mounts;

    use super::*;

    #[test]
    fn extraction_to_read_only_paths_is_refused() {
        let mut record = Record::sample("aa11", "web");
        record.host_config.binds = ["/srv:/data:ro", "/own:/data/own"].map(str::to_owned).into();
        record.mounts = mounts::resolve(&record.config, &record.host_config, &[]).unwrap();
        let error_message = |record: &Record, path: &str| {
            check_writable(record, path).err().map(|error| error.message().to_owned())
        };

        assert_eq!(error_message(&record, "/data/x").as_deref(), Some("mounted volume is marked read-only"));
        assert_eq!(error_message(&record, "/data/own/x"), None);
        assert_eq!(error_message(&record, "/database"), None);
        record.host_config.readonly_rootfs = true;
        assert_eq!(error_message(&record, "/data/own"), None);
        assert_eq!(error_message(&record, "/etc").as_deref(), Some("container rootfs is marked read-only"));
    }

    #[test]
    fn copy_uid_gid_applies_only_to_numeric_users() {
        let mut record = Record::sample("aa11", "web");
        let to_user = ExtractOptions { copy_uid_gid: true, ..ExtractOptions::default() };
        for (user, expected) in [
            ("", Owner::FromArchive),
            ("www", Owner::FromArchive),
            ("33", Owner::Fixed { uid: 33, gid: 33 }),
            ("33:5", Owner::Fixed { uid: 33, gid: 5 }),
        ] {
            record.config.user = user.into();
            assert_eq!(extracted_owner(&record, to_user), expected);
            assert_eq!(extracted_owner(&record, ExtractOptions::default()), Owner::FromArchive);
        }
    }
}
