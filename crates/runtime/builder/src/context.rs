//! Build contexts that arrive as archives, with their Dockerfiles and `.dockerignore` files.

use std::collections::BTreeSet;
use std::ffi::OsString;
use std::fs;
use std::io::{self, Cursor, Read};
use std::os::unix::ffi::OsStringExt;
use std::path::{Path, PathBuf};

use archive::{Owner, Replace, TopMetadata, UnpackOptions};
use dockerfile::IgnorePatterns;
use image::join_path;

use crate::files::BuildContext;
use crate::{Error, tar_header};

pub(crate) const IGNORE_FILE: &str = ".dockerignore";
pub(crate) const DEFAULT_DOCKERFILE: &str = "Dockerfile";
/// Limit for a Dockerfile, which is read into memory.
const DOCKERFILE_BYTES_MAX: u64 = 4 << 20;
/// Limit for patterns that are compared with every file.
const PATTERNS_BYTES_MAX: usize = 256 << 10;

/// What the stream of a context may be.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum StreamFormat {
    Archive,
    ArchiveOrDockerfile,
}

impl BuildContext {
    /// Unpacks a tar archive, which may be compressed. A Dockerfile alone gives an empty context and its text. Blocks.
    pub(crate) fn read(
        stream: impl Read + Send,
        format: StreamFormat,
        below: &Path,
    ) -> Result<(Self, Option<String>), Error> {
        let failed = |error| Error::Context(archive::Error::Read(error));
        let mut stream = image::decompress(stream).map_err(failed)?;
        let mut start = Vec::new();
        stream.by_ref().take(tar_header::LENGTH as u64).read_to_end(&mut start).map_err(failed)?;
        // An archive without files has only zeros.
        let is_archive = tar_header::is_valid(&start) || start.iter().all(|byte| *byte == 0);
        let (context, stream) = (Self::create(below)?, Cursor::new(start).chain(stream));
        if format == StreamFormat::ArchiveOrDockerfile && !is_archive {
            return Ok((context, Some(read_dockerfile(DEFAULT_DOCKERFILE, stream)?)));
        }
        let options =
            UnpackOptions { owner: Owner::FromArchive, replace: Replace::Anything, top: TopMetadata::Keep };
        context.root.unpack(Path::new("/"), stream, options).map_err(Error::Context)?;
        Ok((context, None))
    }

    /// Returns the text of the Dockerfile, and removes the files that `COPY` must not find. Blocks.
    ///
    /// Clients apply `.dockerignore`, but always send the Dockerfile and the patterns themselves. The docker client
    /// does not know the patterns of a single Dockerfile.
    pub(crate) fn take_dockerfile(&self, name: &str) -> Result<String, Error> {
        let file = self.root.open_file(Path::new(name));
        let file = file.map_err(|error| Error::NoDockerfile {
            name: name.to_owned(),
            reason: format::error_chain(&error),
        })?;
        let text = read_dockerfile(name, file)?;
        let name = join_path("/", name).trim_start_matches('/').to_owned();
        let own_name = format!("{name}{IGNORE_FILE}");
        if let Ok(file) = self.root.open_file(Path::new(&own_name)) {
            self.remove_ignored(&read_patterns(&own_name, file)?, &self.paths()?)?;
        } else if let Ok(file) = self.root.open_file(Path::new(IGNORE_FILE)) {
            // The client has read the file, in whatever encoding.
            let patterns = read_dockerfile(IGNORE_FILE, file).unwrap_or_default();
            self.remove_ignored(&patterns, &[name.into(), IGNORE_FILE.into()])?;
        }
        Ok(text)
    }

    /// Returns the paths of all files, directories before their entries.
    fn paths(&self) -> Result<Vec<PathBuf>, Error> {
        let mut paths = Vec::new();
        let visited = self.root.visit(Path::new("/"), &mut |entry, _file| {
            paths.extend((!entry.path.is_empty()).then(|| PathBuf::from(OsString::from_vec(entry.path))));
            Ok(())
        });
        visited.map(|()| paths).map_err(Error::Context)
    }

    fn remove_ignored(&self, patterns: &str, paths: &[PathBuf]) -> Result<(), Error> {
        let names: Vec<_> = paths.iter().map(|path| path.to_string_lossy()).collect();
        let names: Vec<&str> = names.iter().map(AsRef::as_ref).collect();
        let ignored = BTreeSet::from_iter(IgnorePatterns::select_ignored(patterns, &names));
        let mut removed = paths.iter().zip(&names).rev().filter(|(_, name)| ignored.contains(**name));
        removed.try_for_each(|(path, _)| self.remove(path)).map_err(Error::Context)
    }

    /// Removes a file, a symbolic link or an empty directory, if it exists.
    fn remove(&self, path: &Path) -> Result<(), archive::Error> {
        let parent = self.host_path(path.parent().unwrap_or(Path::new("")))?;
        let path = parent.join(path.file_name().unwrap_or_default());
        let is_directory = fs::symlink_metadata(&path).is_ok_and(|metadata| metadata.is_dir());
        match if is_directory { fs::remove_dir(path) } else { fs::remove_file(path) } {
            Err(error)
                if !matches!(error.kind(), io::ErrorKind::NotFound | io::ErrorKind::DirectoryNotEmpty) =>
            {
                Err(archive::Error::Read(error))
            }
            Ok(()) | Err(_) => Ok(()),
        }
    }
}

/// A Dockerfile or `.dockerignore` that cannot be read.
#[derive(Debug, thiserror::Error)]
pub enum TextError {
    #[error(transparent)]
    Read(#[from] io::Error),
    #[error("it has more than {0} bytes")]
    TooLarge(u64),
    #[error(transparent)]
    Invalid(#[from] text_file::InvalidText),
}

pub(crate) fn read_dockerfile(name: &str, file: impl Read) -> Result<String, Error> {
    let text = read_bytes(file, DOCKERFILE_BYTES_MAX).and_then(|bytes| Ok(text_file::decode(&bytes)?));
    text.map_err(|source| Error::Text { name: name.to_owned(), source })
}

/// Reads a `.dockerignore`. Its comments may have any encoding.
pub(crate) fn read_patterns(name: &str, file: impl Read) -> Result<String, Error> {
    let text = read_bytes(file, PATTERNS_BYTES_MAX as u64)
        .and_then(|bytes| Ok(text_file::decode_with_any_comments(&bytes)?));
    text.map_err(|source| Error::Text { name: name.to_owned(), source })
}

fn read_bytes(file: impl Read, bytes_max: u64) -> Result<Vec<u8>, TextError> {
    let mut bytes = Vec::new();
    file.take(bytes_max + 1).read_to_end(&mut bytes)?;
    if bytes.len() as u64 > bytes_max { Err(TextError::TooLarge(bytes_max)) } else { Ok(bytes) }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the paths that are left in a context after its Dockerfile was read.
    fn remaining(files: &[(&str, &str)]) -> String {
        let directory = tempfile::tempdir().unwrap();
        for (name, text) in files.iter().chain(&[("Dockerfile", "FROM a")]) {
            let path = directory.path().join(name);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(path, text).unwrap();
        }
        let context = BuildContext::open(directory.path().to_owned(), Box::new(())).unwrap();

        assert_eq!(context.take_dockerfile("./Dockerfile").unwrap(), "FROM a");
        context.paths().unwrap().iter().map(|path| path.to_string_lossy()).collect::<Vec<_>>().join(" ")
    }

    #[test]
    fn only_files_that_clients_always_send_are_removed() {
        assert_eq!(remaining(&[("x", "")]), "Dockerfile x");
        assert_eq!(remaining(&[("x", ""), (".dockerignore", "*")]), "x");
    }

    #[test]
    fn patterns_of_a_dockerfile_take_precedence_and_apply_to_all_files() {
        let own = ("Dockerfile.dockerignore", "**/.env\n*ignore\na\nb\n!b/kept");
        let files = [own, (".dockerignore", "*"), ("a/x", ""), ("b/kept", ""), ("b/x", ""), ("c/.env", "")];

        assert_eq!(remaining(&files), "Dockerfile b b/kept c");
    }

    #[test]
    fn patterns_that_cannot_be_read_fail_the_build() {
        let error = |bytes: &[u8]| read_patterns(IGNORE_FILE, bytes).unwrap_err().message();

        assert!(error(&vec![b'a'; PATTERNS_BYTES_MAX + 1]).contains("more than 262144 bytes"));
        assert!(error(b".\0").contains("UTF-16"));
        assert!(error(b"# \xfc\n\xfc").contains("line 2: the file is not valid UTF-8"));
    }

    #[test]
    fn links_do_not_lead_out_of_the_context() {
        let directory = tempfile::tempdir().unwrap();
        let (outside, files) = (directory.path().join(".dockerignore"), directory.path().join("files"));
        fs::write(&outside, "*").unwrap();
        fs::create_dir(&files).unwrap();
        std::os::unix::fs::symlink("..", files.join("up")).unwrap();
        let context = BuildContext::open(files, Box::new(())).unwrap();

        context.remove(Path::new("up/.dockerignore")).unwrap();

        assert!(outside.exists());
    }
}
