//! The build context: which files are sent, and how.

use std::collections::BTreeMap;
use std::fs;
use std::io::{self, Cursor};
use std::path::{Path, PathBuf};

use anyhow::{Context as _, Result, bail};
use client::Console;
use dockerfile::{Dockerfile, IgnorePatterns};
use tokio::io::{AsyncRead, AsyncReadExt};

use crate::archive::{self, ContextDirectory};

const DEFAULT_DOCKERFILE: &str = "Dockerfile";
/// The name of a Dockerfile that is not in the directory.
const EXTERNAL_DOCKERFILE: &str = ".dockerfile.from-client";
const IGNORE_FILE: &str = ".dockerignore";
/// The position and the text that identify a tar archive.
const TAR_MAGIC: (usize, &[u8]) = (257, b"ustar");
const TAR_HEADER_BYTES: u64 = 512;
/// The beginnings of gzip, zstd, bzip2 and xz streams.
const COMPRESSION_MAGICS: [&[u8]; 4] =
    [&[0x1f, 0x8b], &[0x28, 0xb5, 0x2f, 0xfd], b"BZh", &[0xfd, b'7', b'z', b'X', b'Z', 0]];
const URL_SCHEMES: [&str; 2] = ["http://", "https://"];
const REPOSITORY_PREFIXES: [&str; 4] = ["git://", "ssh://", "git@", "github.com/"];

/// Where the files of a build come from.
enum Source {
    Directory {
        path: PathBuf,
        dockerfile: Option<String>,
    },
    /// Standard input has a Dockerfile, or a tar archive.
    Input,
    /// The daemon downloads a repository, a Dockerfile, or a tar archive.
    Url(String),
}

impl Source {
    fn find(path: &str, dockerfile: Option<&str>) -> Result<Self> {
        match (path, dockerfile) {
            (url, _) if is_url(url) => Ok(Self::Url(url.to_owned())),
            ("-", Some("-")) => {
                bail!("invalid argument: can't use stdin for both build context and dockerfile")
            }
            ("-", _) => Ok(Self::Input),
            (path, _) if !Path::new(path).is_dir() => {
                bail!("unable to prepare context: path {path:?} is not a directory")
            }
            (path, dockerfile) => {
                Ok(Self::Directory { path: path.into(), dockerfile: dockerfile.map(str::to_owned) })
            }
        }
    }
}

/// A build context that is ready to be sent.
pub(crate) struct BuildContext {
    files: Files,
    /// The name of the Dockerfile in the archive.
    name: String,
    /// The text of the Dockerfile; `None` if it is in an archive or at a URL.
    text: Option<Vec<u8>>,
}

enum Files {
    /// With the text of its ignored patterns.
    Directory(ContextDirectory, String),
    Url(String),
    Archive(Box<dyn AsyncRead + Send + Unpin>),
}

impl BuildContext {
    /// Returns the context that the command line names.
    pub(crate) async fn from_arguments(
        console: &mut Console,
        path: &str,
        dockerfile: Option<String>,
    ) -> Result<Self> {
        let source = Source::find(path, dockerfile.as_deref())?;
        let mut text = None;
        if dockerfile.as_deref() == Some("-") {
            console.reader().read_to_end(text.insert(Vec::new())).await.context("read standard input")?;
        }
        match source {
            Source::Directory { path, dockerfile } => Self::read(path, dockerfile, text),
            Source::Input => {
                Self::from_input(console.reader(), dockerfile).await.context("read standard input")
            }
            Source::Url(url) => Ok(Self::remote(url, dockerfile, text)),
        }
    }

    /// Reads the Dockerfile and the ignored patterns of a directory. `input` is a Dockerfile from standard input.
    pub(crate) fn read(path: PathBuf, dockerfile: Option<String>, input: Option<Vec<u8>>) -> Result<Self> {
        let file = match dockerfile.as_deref() {
            None if !path.join(DEFAULT_DOCKERFILE).exists() && path.join("dockerfile").exists() => {
                path.join("dockerfile")
            }
            None | Some("-") => path.join(DEFAULT_DOCKERFILE),
            // As in docker, it is relative to the working directory, or else to the context.
            Some(name) if Path::new(name).exists() => PathBuf::from(name),
            Some(name) => path.join(name),
        };
        let (name, added) = match input {
            Some(bytes) => (EXTERNAL_DOCKERFILE.to_owned(), Some(bytes)),
            None => match relative_name(&file, &path) {
                Some(name) => (name, None),
                None => {
                    let bytes =
                        fs::read(&file).with_context(|| format!("read the Dockerfile {}", file.display()))?;
                    (EXTERNAL_DOCKERFILE.to_owned(), Some(bytes))
                }
            },
        };
        let text = match &added {
            Some(bytes) => bytes.clone(),
            None => fs::read(&file).with_context(|| format!("read the Dockerfile {}", file.display()))?,
        };
        // A Dockerfile can have patterns of its own, beside it.
        let own_patterns = match dockerfile.as_deref() {
            Some("-") => None,
            _ => read_patterns(&file.with_file_name(file_name(&file) + IGNORE_FILE))?,
        };
        let patterns = match own_patterns {
            Some(patterns) => patterns,
            None => read_patterns(&path.join(IGNORE_FILE))?.unwrap_or_default(),
        };
        let ignored = IgnorePatterns::parse(&patterns);
        let own_name = format!("{name}{IGNORE_FILE}");
        let added = added.map_or_else(Vec::new, |bytes| {
            // The daemon removes what is ignored, so that no instruction copies the two files.
            let patterns = format!("{patterns}\n{EXTERNAL_DOCKERFILE}*\n");
            vec![(name.clone(), bytes), (own_name.clone(), patterns.into_bytes())]
        });
        // The daemon needs them, and removes them if they are ignored.
        let always_sent = vec![name.clone(), own_name, IGNORE_FILE.to_owned()];
        Ok(Self {
            files: Files::Directory(ContextDirectory { path, ignored, always_sent, added }, patterns),
            name,
            text: Some(text),
        })
    }

    /// Returns the context for what standard input has. An archive is sent while it is read.
    async fn from_input(
        mut input: impl AsyncRead + Send + Unpin + 'static,
        dockerfile: Option<String>,
    ) -> io::Result<Self> {
        let mut start = Vec::new();
        (&mut input).take(TAR_HEADER_BYTES).read_to_end(&mut start).await?;
        if is_archive(&start) {
            let name = dockerfile.unwrap_or_else(|| DEFAULT_DOCKERFILE.to_owned());
            let archive = Box::new(Cursor::new(start).chain(input));
            return Ok(Self { files: Files::Archive(archive), name, text: None });
        }
        input.read_to_end(&mut start).await?;
        let mut builder = tar::Builder::new(Vec::new());
        archive::append_text(&mut builder, DEFAULT_DOCKERFILE, &start)?;
        Ok(Self {
            files: Files::Archive(Box::new(Cursor::new(builder.into_inner()?))),
            name: DEFAULT_DOCKERFILE.to_owned(),
            text: Some(start),
        })
    }

    /// Returns the context for a URL, which the daemon reads. `text` replaces the Dockerfile in it.
    pub(crate) fn remote(url: String, dockerfile: Option<String>, text: Option<Vec<u8>>) -> Self {
        let name = dockerfile.filter(|_| text.is_none()).unwrap_or_else(|| DEFAULT_DOCKERFILE.to_owned());
        Self { files: Files::Url(url), name, text }
    }

    /// Ignores a file, if it is in the directory of the context.
    pub(crate) fn omit(&mut self, file: &Path) {
        if let Files::Directory(directory, patterns) = &mut self.files
            && let Ok(name) = file.strip_prefix(&directory.path)
        {
            *patterns = format!("{patterns}\n/{}\n", name.display());
            directory.ignored = IgnorePatterns::parse(patterns);
        }
    }

    pub(crate) fn directory(&self) -> Option<&Path> {
        if let Files::Directory(directory, _) = &self.files { Some(&directory.path) } else { None }
    }

    /// Returns the text of the `.dockerignore` that applies to a directory.
    pub(crate) fn ignored_patterns(&self) -> Option<&str> {
        if let Files::Directory(_, patterns) = &self.files { Some(patterns) } else { None }
    }

    pub(crate) fn url(&self) -> Option<&str> {
        if let Files::Url(url) = &self.files { Some(url) } else { None }
    }

    pub(crate) fn dockerfile_name(&self) -> &str {
        &self.name
    }

    pub(crate) fn dockerfile(&self) -> Option<&[u8]> {
        self.text.as_deref()
    }

    /// Returns the Dockerfile if the client has it and it is valid. The daemon reports its errors.
    pub(crate) fn parse(&self) -> Option<Dockerfile> {
        Dockerfile::parse(&text_file::decode(self.dockerfile()?).ok()?).ok()
    }

    /// Returns the name of the Dockerfile among the [`BuildContext::dockerfile_directory`].
    pub(crate) fn session_dockerfile_name(&self) -> String {
        if self.name == EXTERNAL_DOCKERFILE {
            DEFAULT_DOCKERFILE.to_owned()
        } else {
            file_name(Path::new(&self.name))
        }
    }

    /// Returns the Dockerfile and its ignored patterns, as a session offers them. The files beside them stay private.
    pub(crate) fn dockerfile_directory(&self) -> BTreeMap<PathBuf, Vec<u8>> {
        let name = self.session_dockerfile_name();
        let mut files = BTreeMap::from_iter(self.text.clone().map(|text| (PathBuf::from(&name), text)));
        if let Files::Directory(_, patterns) = &self.files {
            files.insert((name + IGNORE_FILE).into(), patterns.clone().into_bytes());
        }
        files
    }

    /// Returns the files as a tar archive, which is written while it is read.
    pub(crate) fn into_archive(self) -> Box<dyn AsyncRead + Send + Unpin> {
        match self.files {
            Files::Archive(archive) => archive,
            Files::Url(_) => Box::new(tokio::io::empty()),
            Files::Directory(directory, _) => Box::new(directory.into_archive()),
        }
    }
}

/// Returns `true` if a context is a download or a Git repository.
pub(crate) fn is_url(path: &str) -> bool {
    URL_SCHEMES.iter().any(|scheme| path.starts_with(scheme))
        || (REPOSITORY_PREFIXES.iter().any(|prefix| path.starts_with(prefix)) && !Path::new(path).exists())
}

/// Returns the name of a file below a directory, or `None` if it is elsewhere.
fn relative_name(path: &Path, directory: &Path) -> Option<String> {
    let (path, directory) = (path.canonicalize().ok()?, directory.canonicalize().ok()?);
    Some(path.strip_prefix(directory).ok()?.to_str()?.to_owned())
}

fn is_archive(start: &[u8]) -> bool {
    let (position, magic) = TAR_MAGIC;
    COMPRESSION_MAGICS.iter().any(|magic| start.starts_with(magic))
        || start.get(position..).is_some_and(|rest| rest.starts_with(magic))
}

fn file_name(path: &Path) -> String {
    path.file_name().unwrap_or_default().to_string_lossy().into_owned()
}

/// Reads a `.dockerignore`. One that exists has to be readable: without its patterns, secret files would be sent.
fn read_patterns(path: &Path) -> Result<Option<String>> {
    let context = || format!("read {}", path.display());
    let bytes = match fs::read(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        result => result.with_context(context)?,
    };
    text_file::decode_with_any_comments(&bytes).map(Some).with_context(context)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn find(path: &str, dockerfile: Option<&str>) -> String {
        match Source::find(path, dockerfile) {
            Ok(Source::Directory { .. }) => "directory".to_owned(),
            Ok(Source::Input) => "input".to_owned(),
            Ok(Source::Url(url)) => url,
            Err(error) => error.to_string(),
        }
    }

    #[test]
    fn patterns_that_powershell_has_written_are_read_and_invalid_ones_refused() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let read = |bytes: &[u8]| {
            fs::write(&file, bytes).unwrap();
            read_patterns(file.path()).map_err(|error| format!("{error:#}"))
        };

        assert_eq!(read(b"\xff\xfe.\0e\0n\0v\0").unwrap().as_deref(), Some(".env"));
        let error = read(b".\0e\0n\0v\0").unwrap_err();
        assert!(error.starts_with(&format!("read {}: line 1: ", file.path().display())), "{error}");
    }

    #[test]
    fn contexts_have_three_sources() {
        assert_eq!(find("/", Some("-")), "directory");
        assert_eq!(find("-", Some("a")), "input");
        assert_eq!(find("https://example.com/a.tar", None), "https://example.com/a.tar");
        for repository in [
            "https://example.com/a.git",
            "git@example.com:a",
            "github.com/a/b",
            "https://example.com/a.git#main",
        ] {
            assert_eq!(find(repository, None), repository);
        }
        assert!(find("-", Some("-")).contains("both build context and dockerfile"));
    }

    #[tokio::test]
    async fn input_is_an_archive_or_a_dockerfile() {
        let mut builder = tar::Builder::new(Vec::new());
        archive::append_text(&mut builder, "other", b"FROM b").unwrap();
        let archive = builder.into_inner().unwrap();
        let read = async |input: Vec<u8>| {
            let context =
                BuildContext::from_input(Cursor::new(input), Some("other".to_owned())).await.unwrap();
            let name = context.dockerfile_name().to_owned();
            let mut sent = Vec::new();
            context.into_archive().read_to_end(&mut sent).await.unwrap();
            (name, sent)
        };

        assert_eq!(read(archive.clone()).await, ("other".to_owned(), archive));
        let (name, sent) = read(b"FROM a".to_vec()).await;
        assert_eq!(name, DEFAULT_DOCKERFILE);
        assert!(sent.windows(6).any(|bytes| bytes == b"FROM a"));
    }
}
