//! Files that `ADD` downloads.

use std::fs::{File, Permissions};
use std::io;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::time::{Duration, UNIX_EPOCH};

use archive::Root;
use dockerfile::{Copy, Source};
use image::{Digest, FileDownload, FileDownloadError, ImageStore};
use sha2::{Digest as _, Sha256};
use tempfile::TempDir;
use tokio::io::AsyncWriteExt;

use crate::message;
use crate::sources::SourceFile;

/// The name of a file whose URL has no path, as in BuildKit.
const UNNAMED: &str = "__unnamed__";
/// Docker's permissions for downloaded files.
const MODE: u32 = 0o600;
const SCHEMES: [&str; 2] = ["http://", "https://"];
const REPOSITORY_SCHEMES: [&str; 3] = ["git://", "ssh://", "git@"];

/// What a source of `ADD`, or the context of a build, refers to.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Location {
    Path,
    File,
    GitRepository,
}

impl Location {
    pub(crate) fn of(text: &str) -> Self {
        if REPOSITORY_SCHEMES.iter().any(|scheme| text.starts_with(scheme)) {
            return Self::GitRepository;
        }
        if !SCHEMES.iter().any(|scheme| text.starts_with(scheme)) {
            return Self::Path;
        }
        // The branch and the directory follow the address.
        let address = text.split('#').next().unwrap_or(text);
        if address.ends_with(".git") { Self::GitRepository } else { Self::File }
    }
}

/// Returns the message for a git repository.
pub(crate) fn git_refused(url: &str) -> String {
    format!("git repositories are not supported: clone {url} before the build")
}

/// A downloaded file, which is removed on drop.
#[derive(Debug)]
pub(crate) struct DownloadedFile {
    /// It has the last name of the URL.
    pub(crate) file: SourceFile,
    /// The directory that has the file.
    pub(crate) root: Root,
    /// The digest of its content.
    pub(crate) digest: Digest,
    _directory: TempDir,
}

/// Downloads the files that an `ADD` names by their URLs, into a directory. Returns them in their order.
pub(crate) async fn download_sources(
    copy: &Copy,
    images: &ImageStore,
    directory: &Path,
) -> Result<Vec<DownloadedFile>, String> {
    let urls: Vec<&str> = copy
        .sources
        .iter()
        .filter_map(|source| match source {
            Source::Path(path) if Location::of(path) == Location::File => Some(path.as_str()),
            Source::Path(_) | Source::HereDocument(_) => None,
        })
        .collect();
    let expected = match &copy.checksum {
        None => None,
        Some(_) if copy.sources.len() > 1 => {
            return Err("checksum can't be specified for multiple sources".to_owned());
        }
        Some(_) if urls.is_empty() => {
            return Err("checksum can't be specified for non-HTTP(S) sources".to_owned());
        }
        Some(text) => Some(text.parse::<Digest>().map_err(|error| format!("checksum {text}: {error}"))?),
    };
    let mut files = Vec::new();
    for url in urls {
        let download = images.download_file(url).await.map_err(|error| message(&error))?;
        if download.file_name().is_none() && copy.destination.ends_with('/') {
            return Err(format!("cannot determine filename from url: {url}"));
        }
        let file = DownloadedFile::read(download, directory).await.map_err(|error| message(&error))?;
        if let Some(expected) = expected.filter(|expected| *expected != file.digest) {
            return Err(format!("digest mismatch: {url} has {}, not {expected}", file.digest));
        }
        files.push(file);
    }
    Ok(files)
}

/// An error of a download to the disk.
#[derive(Debug, thiserror::Error)]
enum Error {
    #[error(transparent)]
    Download(#[from] FileDownloadError),
    #[error("write the downloaded file {name}")]
    Write { name: String, source: io::Error },
}

impl DownloadedFile {
    async fn read(mut download: FileDownload, below: &Path) -> Result<Self, Error> {
        let name = download.file_name().unwrap_or_else(|| UNNAMED.to_owned());
        let failed = |source| Error::Write { name: name.clone(), source };
        let directory = tempfile::Builder::new().prefix("download-").tempdir_in(below).map_err(failed)?;
        let path = directory.path().join(&name);
        let mut file = tokio::fs::File::create_new(&path).await.map_err(failed)?;
        let mut hasher = Sha256::new();
        while let Some(chunk) = download.next().await? {
            hasher.update(&chunk);
            file.write_all(&chunk).await.map_err(failed)?;
        }
        // Errors of the last write are reported here.
        file.flush().await.map_err(failed)?;
        let modified = download.last_modified().unwrap_or(0);
        set_metadata(&file.into_std().await, modified).map_err(failed)?;
        let root = Root::open(directory.path()).map_err(|error| failed(io::Error::other(error)))?;
        let digest = Digest::from_hasher(hasher);
        let file = SourceFile { path: name.into(), is_directory: false, pivot: 0 };
        Ok(Self { file, root, digest, _directory: directory })
    }
}

fn set_metadata(file: &File, modified: u64) -> io::Result<()> {
    file.set_permissions(Permissions::from_mode(MODE))?;
    file.set_modified(UNIX_EPOCH + Duration::from_secs(modified))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn repositories_differ_from_files() {
        for (text, expected) in [
            ("https://example.com/a.tar.gz", Location::File),
            ("http://example.com/a.git/raw/x", Location::File),
            ("https://example.com/a.git", Location::GitRepository),
            ("https://example.com/a.git#main:dir", Location::GitRepository),
            ("git@example.com:a/b", Location::GitRepository),
            ("git://example.com/a", Location::GitRepository),
            ("http/a", Location::Path),
        ] {
            assert_eq!(Location::of(text), expected, "{text}");
        }
    }
}
