//! Packing of a directory as the archive that the daemon receives.

use std::fs::{self, File, Metadata};
use std::io::{self, Read, Write};
use std::os::unix::fs::FileTypeExt;
use std::path::{Path, PathBuf};
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use dockerfile::IgnorePatterns;
use tokio::io::{AsyncRead, AsyncReadExt, DuplexStream, ReadBuf};
use tokio::task::JoinHandle;
use tokio_util::io::SyncIoBridge;

const BUFFER_BYTES: usize = 1 << 20;

/// A directory to build from.
pub(crate) struct ContextDirectory {
    pub(crate) path: PathBuf,
    pub(crate) ignored: IgnorePatterns,
    /// The names of files that are sent although they are ignored.
    pub(crate) always_sent: Vec<String>,
    /// Names and contents of further files.
    pub(crate) added: Vec<(String, Vec<u8>)>,
}

impl ContextDirectory {
    /// Returns the files as a tar archive, which is written while it is read. If a file cannot be read, the archive has
    /// no end, and reading it fails.
    pub(crate) fn into_archive(self) -> impl AsyncRead + Send + Unpin {
        let (reader, writer) = tokio::io::duplex(BUFFER_BYTES);
        let packing = tokio::task::spawn_blocking(move || {
            let mut builder = tar::Builder::new(ArchiveWriter(Some(SyncIoBridge::new(writer))));
            builder.follow_symlinks(false);
            let packed = self.pack(&mut builder).and_then(|()| builder.finish());
            // The builder would write the end when it is dropped.
            builder.get_mut().0 = None;
            packed
        });
        reader.chain(PackingResult(Some(packing)))
    }

    fn pack<W: Write>(&self, builder: &mut tar::Builder<W>) -> io::Result<()> {
        self.visit(Path::new(""), &mut |name, metadata| {
            append(builder, &self.path.join(name), metadata, name)
        })?;
        self.added.iter().try_for_each(|(name, bytes)| append_text(builder, name, bytes))
    }

    /// Passes on the relative paths below a directory that are not ignored, sorted.
    pub(crate) fn visit(
        &self,
        directory: &Path,
        visitor: &mut impl FnMut(&Path, &Metadata) -> io::Result<()>,
    ) -> io::Result<()> {
        let full = self.path.join(directory);
        let entries = fs::read_dir(&full).and_then(|entries| entries.collect::<io::Result<Vec<_>>>());
        let mut names: Vec<_> = entries.map_err(failed(&full))?.iter().map(fs::DirEntry::file_name).collect();
        names.sort();
        for name in names {
            let path = directory.join(name);
            let file = self.path.join(&path);
            let metadata = match fs::symlink_metadata(&file) {
                // It was removed meanwhile.
                Err(error) if error.kind() == io::ErrorKind::NotFound => continue,
                result => result.map_err(failed(&file))?,
            };
            let text = path.to_string_lossy();
            let is_needed = self.always_sent.iter().any(|sent| Path::new(sent).starts_with(&path));
            if !self.ignored.is_ignored(&text) || is_needed {
                visitor(&path, &metadata).map_err(failed(&file))?;
            }
            if metadata.is_dir() && (!self.ignored.is_pruned(&text) || is_needed) {
                self.visit(&path, visitor)?;
            }
        }
        Ok(())
    }
}

fn failed(path: &Path) -> impl Fn(io::Error) -> io::Error {
    move |error| io::Error::new(error.kind(), format!("read {}: {error}", path.display()))
}

fn append<W: Write>(
    builder: &mut tar::Builder<W>,
    file: &Path,
    metadata: &Metadata,
    path: &Path,
) -> io::Result<()> {
    if metadata.file_type().is_socket() {
        // Archives cannot have sockets, and nothing listens on a copy.
        return Ok(());
    }
    if !metadata.is_file() {
        return builder.append_path_with_name(file, path);
    }
    let content = File::open(file)?;
    let metadata = content.metadata()?;
    let mut header = tar::Header::new_gnu();
    header.set_metadata(&metadata);
    // A file that is written to meanwhile has the length that its header names.
    builder.append_data(&mut header, path, content.chain(io::repeat(0)).take(metadata.len()))
}

/// Appends a file that is not on disk.
pub(crate) fn append_text<W: Write>(
    builder: &mut tar::Builder<W>,
    name: &str,
    bytes: &[u8],
) -> io::Result<()> {
    let mut header = tar::Header::new_gnu();
    header.set_size(bytes.len() as u64);
    header.set_mode(0o644);
    builder.append_data(&mut header, name, bytes)
}

/// The writing end of an archive; `None` once it is closed.
struct ArchiveWriter(Option<SyncIoBridge<DuplexStream>>);

impl Write for ArchiveWriter {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0.as_mut().ok_or(io::ErrorKind::BrokenPipe)?.write(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.0.as_mut().map_or(Ok(()), Write::flush)
    }
}

/// The end of an archive: an error if packing has failed.
struct PackingResult(Option<JoinHandle<io::Result<()>>>);

impl AsyncRead for PackingResult {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        _buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let Some(packing) = &mut self.0 else { return Poll::Ready(Ok(())) };
        let result = ready!(Pin::new(packing).poll(context));
        self.0 = None;
        Poll::Ready(result.unwrap_or_else(|error| Err(io::Error::other(error))))
    }
}

#[cfg(test)]
mod tests {
    use std::ffi::OsStr;
    use std::os::unix::ffi::OsStrExt;
    use std::os::unix::net::UnixListener;

    use super::*;

    fn context(path: &Path, patterns: &str) -> ContextDirectory {
        ContextDirectory {
            path: path.to_owned(),
            ignored: IgnorePatterns::parse(patterns),
            always_sent: vec!["docker/Dockerfile".to_owned(), ".dockerignore".to_owned()],
            added: vec![("added".to_owned(), b"x".to_vec())],
        }
    }

    async fn names(context: ContextDirectory) -> io::Result<Vec<PathBuf>> {
        let mut bytes = Vec::new();
        context.into_archive().read_to_end(&mut bytes).await?;
        let mut archive = tar::Archive::new(&*bytes);
        archive.entries()?.map(|entry| Ok(entry?.path()?.into_owned())).collect()
    }

    #[tokio::test]
    async fn files_are_sent_unless_they_are_ignored() {
        let directory = tempfile::tempdir().unwrap();
        let odd = OsStr::from_bytes(b"caf\xe9");
        fs::create_dir(directory.path().join("docker")).unwrap();
        for name in
            [OsStr::new("docker/Dockerfile"), OsStr::new("docker/x"), OsStr::new(".dockerignore"), odd]
        {
            fs::write(directory.path().join(name), "x").unwrap();
        }
        let _listener = UnixListener::bind(directory.path().join("socket")).unwrap();

        let all = names(context(directory.path(), "")).await.unwrap();
        let few = names(context(directory.path(), "*")).await.unwrap();

        let expected = [OsStr::new(".dockerignore"), odd, "docker".as_ref(), "docker/Dockerfile".as_ref()]
            .map(PathBuf::from);
        assert_eq!(all[..4], expected);
        assert_eq!(all[4..], ["docker/x", "added"].map(PathBuf::from));
        assert_eq!(few, [".dockerignore", "docker", "docker/Dockerfile", "added"].map(PathBuf::from));
    }

    #[tokio::test]
    async fn archive_with_an_unreadable_file_has_no_end() {
        let directory = tempfile::tempdir().unwrap();
        let missing = directory.path().join("missing");

        let error = names(context(&missing, "")).await.unwrap_err();

        assert!(error.to_string().starts_with(&format!("read {}", missing.display())), "{error}");
    }
}
