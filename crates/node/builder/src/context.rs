//! The build context: the files that a client sends.

use std::fs::Permissions;
use std::io::{self, Cursor, Read, Write};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

use archive::{Owner, Replace, Root, TopMetadata, UnpackOptions};
use dockerfile::IgnorePatterns;
use image::join_path;
use tempfile::TempDir;
use tokio::runtime::Handle;

use crate::{Error, tar_header};

/// The directory of the files, next to which scripts of here-documents are written.
const FILES: &str = "files";
const IGNORE_FILE: &str = ".dockerignore";
const DEFAULT_DOCKERFILE: &str = "Dockerfile";
/// Limit for a Dockerfile, which is read into memory.
const DOCKERFILE_BYTES_MAX: u64 = 4 << 20;

/// Where a build context comes from.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Origin {
    Request,
    Url,
}

/// An unpacked build context, which is removed on drop.
#[derive(Debug)]
pub(crate) struct BuildContext {
    pub(crate) root: Root,
    directory: PathBuf,
    /// Removes the directory. `None` while this value is dropped.
    removal: Option<TempDir>,
}

impl BuildContext {
    /// Reads a context and its Dockerfile. The stream is a tar archive, which may be compressed. That of a URL can also
    /// be a Dockerfile alone. Blocks.
    pub(crate) fn read(
        stream: impl Read + Send,
        origin: Origin,
        below: &Path,
        dockerfile: &str,
    ) -> Result<(Self, String), Error> {
        let failed = |error| Error::Context(archive::Error::Read(error));
        let mut stream = image::decompress(stream).map_err(failed)?;
        let mut start = Vec::new();
        if origin == Origin::Url {
            stream.by_ref().take(tar_header::LENGTH as u64).read_to_end(&mut start).map_err(failed)?;
        }
        let is_text = origin == Origin::Url && !tar_header::is_valid(&start);
        let stream = Cursor::new(start).chain(stream);
        if is_text {
            let text = read_text(stream)
                .map_err(|reason| Error::NoDockerfile { name: DEFAULT_DOCKERFILE.to_owned(), reason })?;
            return Ok((Self::create(below)?, text));
        }
        let context = Self::create(below)?;
        let options =
            UnpackOptions { owner: Owner::FromArchive, replace: Replace::Anything, top: TopMetadata::Keep };
        context.root.unpack(Path::new("/"), stream, options).map_err(Error::Context)?;
        let text = context.take_dockerfile(dockerfile)?;
        Ok((context, text))
    }

    /// Creates an empty context.
    fn create(below: &Path) -> Result<Self, Error> {
        let failed = |source| Error::TemporaryDirectory { path: below.to_owned(), source };
        std::fs::create_dir_all(below).map_err(failed)?;
        let directory = tempfile::Builder::new().prefix("context-").tempdir_in(below).map_err(failed)?;
        let files = directory.path().join(FILES);
        std::fs::create_dir(&files).map_err(failed)?;
        let root = Root::open(&files).map_err(Error::Context)?;
        Ok(Self { root, directory: directory.path().to_owned(), removal: Some(directory) })
    }

    /// Returns the directory for further files of the build, which are removed with the context.
    pub(crate) fn directory(&self) -> &Path {
        &self.directory
    }

    /// Returns the path of a file on this host.
    pub(crate) fn host_path(&self, path: &str) -> Result<PathBuf, archive::Error> {
        let path = self.root.canonicalize(Path::new(path))?;
        Ok(self.directory.join(FILES).join(path.strip_prefix("/").unwrap_or(&path)))
    }

    /// Returns the text of the Dockerfile. Blocks.
    ///
    /// Clients leave out what is ignored, except for the Dockerfile and the patterns themselves, which they always
    /// send. These are removed here, so that `COPY` does not find them.
    fn take_dockerfile(&self, name: &str) -> Result<String, Error> {
        let name = if name.is_empty() { DEFAULT_DOCKERFILE } else { name };
        let text = read_file(&self.root, name);
        let text = text.map_err(|reason| Error::NoDockerfile { name: name.to_owned(), reason })?;
        let name = join_path("/", name).trim_start_matches('/').to_owned();
        let own_patterns = format!("{name}{IGNORE_FILE}");
        let patterns =
            read_file(&self.root, &own_patterns).or_else(|_missing| read_file(&self.root, IGNORE_FILE));
        let paths = [&*name, &own_patterns, IGNORE_FILE];
        for path in IgnorePatterns::select_ignored(&patterns.unwrap_or_default(), &paths) {
            self.remove_file(Path::new(path)).map_err(Error::Context)?;
        }
        Ok(text)
    }

    /// Removes a file or a symbolic link, if it exists.
    fn remove_file(&self, path: &Path) -> Result<(), archive::Error> {
        let parent = path.parent().unwrap_or(Path::new("")).to_string_lossy();
        let path = self.host_path(&parent)?.join(path.file_name().unwrap_or_default());
        match std::fs::remove_file(path) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => Err(archive::Error::Read(error)),
            Ok(()) | Err(_) => Ok(()),
        }
    }

    /// Writes an executable file beside the context, and returns its path.
    pub(crate) fn write_script(&self, content: &str) -> Result<String, Error> {
        let failed = |source| Error::TemporaryDirectory { path: self.directory.clone(), source };
        let builder = &mut tempfile::Builder::new();
        let mut file = builder.prefix("script-").tempfile_in(&self.directory).map_err(failed)?;
        file.write_all(content.as_bytes()).map_err(failed)?;
        file.as_file().set_permissions(Permissions::from_mode(0o755)).map_err(failed)?;
        // It is removed with the context.
        let (_file, path) = file.keep().map_err(|error| failed(error.error))?;
        Ok(path.display().to_string())
    }
}

impl Drop for BuildContext {
    /// Removes the files in the background, as there may be many.
    fn drop(&mut self) {
        if let (Some(directory), Ok(runtime)) = (self.removal.take(), Handle::try_current()) {
            runtime.spawn_blocking(move || drop(directory));
        }
    }
}

fn read_file(root: &Root, name: &str) -> Result<String, String> {
    read_text(root.open_file(Path::new(name)).map_err(|error| error.to_string())?)
}

fn read_text(file: impl Read) -> Result<String, String> {
    let mut bytes = Vec::new();
    file.take(DOCKERFILE_BYTES_MAX + 1).read_to_end(&mut bytes).map_err(|error| error.to_string())?;
    if bytes.len() as u64 > DOCKERFILE_BYTES_MAX {
        return Err(format!("it has more than {DOCKERFILE_BYTES_MAX} bytes"));
    }
    if bytes.starts_with(&[0xff, 0xfe]) || bytes.starts_with(&[0xfe, 0xff]) {
        return Err("it is encoded in UTF-16: save it in UTF-8".to_owned());
    }
    String::from_utf8(bytes).map_err(|error| {
        let line = error.as_bytes()[..error.utf8_error().valid_up_to()].split(|byte| *byte == b'\n').count();
        format!("line {line} is not UTF-8: save the file in UTF-8")
    })
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    /// Returns the names that are left in a context after its Dockerfile was read.
    fn remaining(files: &[(&str, &str)], dockerfile: &str) -> String {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join(FILES);
        for (name, text) in files {
            fs::create_dir_all(path.join(name).parent().unwrap()).unwrap();
            fs::write(path.join(name), text).unwrap();
        }
        let root = Root::open(&path).unwrap();
        let context = BuildContext { root, directory: directory.path().to_owned(), removal: Some(directory) };

        assert_eq!(context.take_dockerfile(dockerfile).unwrap(), "FROM a");
        let names = context.root.names(Path::new("/")).unwrap();
        names.iter().map(|name| name.to_string_lossy()).collect::<Vec<_>>().join(" ")
    }

    #[test]
    fn only_files_that_clients_always_send_are_removed() {
        let file = ("Dockerfile", "FROM a");

        assert_eq!(remaining(&[file, ("x", "")], ""), "Dockerfile x");
        assert_eq!(remaining(&[file, ("x", ""), (".dockerignore", "*")], "./Dockerfile"), "x");
        let own = ("Dockerfile.dockerignore", ".dockerignore");
        assert_eq!(
            remaining(&[file, own, (".dockerignore", "*")], ""),
            "Dockerfile Dockerfile.dockerignore",
            "a Dockerfile's own patterns take precedence"
        );
    }

    #[test]
    fn links_do_not_lead_out_of_the_context() {
        let directory = tempfile::tempdir().unwrap();
        let outside = directory.path().join(".dockerignore");
        fs::write(&outside, "*").unwrap();
        fs::create_dir(directory.path().join(FILES)).unwrap();
        std::os::unix::fs::symlink("..", directory.path().join("files/up")).unwrap();
        fs::write(directory.path().join("files/Dockerfile"), "FROM a").unwrap();
        let root = Root::open(&directory.path().join(FILES)).unwrap();
        let context = BuildContext { root, directory: directory.path().to_owned(), removal: None };

        context.remove_file(Path::new("up/.dockerignore")).unwrap();

        assert!(outside.exists());
    }
}
