//! Files and repositories that `ADD` downloads.

use std::fs::{File, Permissions};
use std::io;
use std::os::unix::fs::PermissionsExt;
use std::path::PathBuf;
use std::time::{Duration, UNIX_EPOCH};

use archive::Root;
use dockerfile::{Copy, Source, mask_credentials};
use image::{Digest, Digester, FileDownload, FileDownloadError};
use tokio::io::AsyncWriteExt;

use crate::build::Build;
use crate::files::Workspace;
use crate::sources::SourceFile;

/// The name of a file whose URL has no path, as in BuildKit.
const UNNAMED: &str = "__unnamed__";
/// Docker's permissions for downloaded files.
const MODE: u32 = 0o600;
const SCHEMES: [&str; 2] = ["http://", "https://"];

/// What a source of `ADD`, or the context of a build, refers to.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Location {
    Path,
    File,
    GitRepository,
}

impl Location {
    pub(crate) fn of(text: &str) -> Self {
        if crate::git_checkout::is_repository(text) {
            Self::GitRepository
        } else if SCHEMES.iter().any(|scheme| text.starts_with(scheme)) {
            Self::File
        } else {
            Self::Path
        }
    }
}

/// A downloaded file or repository, which is removed on drop.
#[derive(Debug)]
pub(crate) struct Download {
    /// A file with the last name of its URL, or all of the root.
    pub(crate) file: SourceFile,
    pub(crate) root: Root,
    /// Identifies the content.
    pub(crate) digest: Digest,
    _workspace: Workspace,
}

/// An error of a download. URLs are without their credentials.
#[derive(Debug, thiserror::Error)]
pub(crate) enum Error {
    #[error("checksum can't be specified for multiple sources")]
    ChecksumOfSeveral,
    #[error("checksum requires HTTP(S) or Git sources")]
    ChecksumOfLocal,
    #[error("invalid checksum {0:?}: it is sha256: and 64 hexadecimal digits")]
    InvalidChecksum(String),
    #[error("digest mismatch: {url} has {found}, not {expected}")]
    DigestMismatch { url: String, found: Digest, expected: Digest },
    #[error("cannot determine filename from url: {0}")]
    NoFileName(String),
    #[error("write the downloaded file")]
    Write(#[from] io::Error),
    #[error(transparent)]
    Open(#[from] archive::Error),
    #[error(transparent)]
    Request(#[from] FileDownloadError),
    #[error(transparent)]
    Git(#[from] crate::git_checkout::Error),
    #[error(transparent)]
    Build(#[from] crate::Error),
}

impl Build<'_> {
    /// Downloads the sources of an `ADD` that are URLs. Returns them in their order.
    pub(crate) async fn download_sources(&self, copy: &Copy) -> Result<Vec<Download>, Error> {
        if copy.checksum.is_some() && copy.sources.len() > 1 {
            return Err(Error::ChecksumOfSeveral);
        }
        let mut downloads = Vec::new();
        for source in &copy.sources {
            let Source::Path(url) = source else { continue };
            match Location::of(url) {
                Location::Path => {}
                Location::File => downloads.push(self.download_file(url, copy).await?),
                Location::GitRepository => downloads.push(self.download_repository(url, copy).await?),
            }
        }
        if copy.checksum.is_some() && downloads.is_empty() {
            Err(Error::ChecksumOfLocal)
        } else {
            Ok(downloads)
        }
    }

    async fn download_repository(&self, url: &str, copy: &Copy) -> Result<Download, Error> {
        let mut source: crate::git_checkout::Source = url.parse()?;
        if let Some(checksum) = &copy.checksum {
            source.set("checksum", checksum)?;
        }
        if let Some(keeps) = copy.keep_git_dir {
            source.set("keep-git-dir", &keeps.to_string())?;
        }
        let (checkout, workspace) = self.checkout(&source).await?;
        Ok(Download {
            file: SourceFile { path: PathBuf::new(), is_directory: true, pivot: 0 },
            root: Root::open(&checkout.path)?,
            digest: Digest::of(checkout.identity.as_bytes()),
            _workspace: workspace,
        })
    }

    async fn download_file(&self, url: &str, copy: &Copy) -> Result<Download, Error> {
        let expected = match &copy.checksum {
            Some(text) => {
                Some(text.parse::<Digest>().map_err(|_malformed| Error::InvalidChecksum(text.clone()))?)
            }
            None => None,
        };
        let response = self.request_file(url).await?;
        if response.file_name().is_none() && copy.destination.ends_with('/') && copy.unpack != Some(true) {
            return Err(Error::NoFileName(mask_credentials(url)));
        }
        let download = Download::read(response, Workspace::create(&self.builder.directory)?).await?;
        match expected.filter(|expected| *expected != download.digest) {
            Some(expected) => {
                Err(Error::DigestMismatch { url: mask_credentials(url), found: download.digest, expected })
            }
            None => Ok(download),
        }
    }

    /// Requests a file, with the secret that the client has for its host.
    pub(crate) async fn request_file(&self, url: &str) -> Result<FileDownload, crate::Error> {
        self.request.authorize(model::BuildAccess::Download)?;
        let host = host_name(url);
        let header = match self.header_secret(format!("HTTP_AUTH_HEADER_{host}")).await? {
            Some(header) => Some(header),
            None => self
                .header_secret(format!("HTTP_AUTH_TOKEN_{host}"))
                .await?
                .map(|token| format!("Bearer {token}")),
        };
        let images = &self.builder.images;
        Ok(match header {
            Some(header) => {
                FileDownload::start_authorized(url, Some(&header), images.registry_config()).await?
            }
            None => images.download_file(url).await?,
        })
    }

    /// Returns a secret of the client as the value of an HTTP header, unless it is missing or empty.
    pub(crate) async fn header_secret(&self, id: String) -> Result<Option<String>, crate::Error> {
        let bytes = self.secret(&id).await?.unwrap_or_default();
        let line = str::from_utf8(&bytes).ok().map(str::trim).filter(|text| !text.contains(char::is_control));
        let line = line.ok_or(crate::Error::InvalidHeaderSecret(id))?;
        Ok((!line.is_empty()).then(|| line.to_owned()))
    }
}

/// Returns the host of a URL without its port. For the HTTP client, a backslash ends it too.
fn host_name(url: &str) -> &str {
    let authority = url.split(['/', '\\', '?', '#']).nth(2).unwrap_or_default();
    let host = authority.rsplit('@').next().unwrap_or_default();
    let end = if host.starts_with('[') { ']' } else { ':' };
    host.trim_start_matches('[').split(end).next().unwrap_or_default()
}

impl Download {
    async fn read(mut response: FileDownload, workspace: Workspace) -> Result<Self, Error> {
        let name = response.file_name().unwrap_or_else(|| UNNAMED.to_owned());
        let mut file = tokio::fs::File::create_new(workspace.path().join(&name)).await?;
        let mut digester = Digester::default();
        while let Some(chunk) = response.next().await? {
            digester.update(&chunk);
            file.write_all(&chunk).await?;
        }
        // Errors of the last write are reported here.
        file.flush().await?;
        set_metadata(&file.into_std().await, response.last_modified().unwrap_or(0))?;
        Ok(Self {
            file: SourceFile { path: name.into(), is_directory: false, pivot: 0 },
            root: Root::open(workspace.path())?,
            digest: digester.finish(),
            _workspace: workspace,
        })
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
    fn secrets_are_chosen_by_the_host_that_gets_the_request() {
        for url in ["http://a", "http://b:c@a:80/@b", r"http://a\@b/", "http://a#@b", "http://a?@b"] {
            assert_eq!(host_name(url), "a", "{url}");
        }
        assert_eq!(host_name("https://[::1]:8/"), "::1");
    }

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
