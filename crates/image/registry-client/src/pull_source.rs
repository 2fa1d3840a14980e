//! The servers from which an image is pulled: mirrors, its registry, and the URLs of its layers.

use std::fmt::Display;

use bytes::Bytes;
use reqwest::Url;
use tokio::sync::OnceCell;

use crate::auth::Auth;
use crate::config::Config;
use crate::error::{Access, Error};
use crate::manifest::{Descriptor, Document};
use crate::mirror::Mirror;
use crate::repository::Repository;
use crate::request_error::RequestError;
use crate::{Digest, Reference};

/// Limit for the URLs of a descriptor that are tried.
const URLS_MAX: usize = 8;

/// The repository of the image that is part of Drover. Anybody could publish another one under this name.
pub const EMBEDDED_REPOSITORY: &str = "drover/whoami";

/// The repository of an image, on the mirrors of its registry and on the registry itself.
///
/// Each server is contacted only when it is needed, so that a mirror works while the registry is out of reach.
#[derive(Debug)]
pub struct PullSource {
    name: Reference,
    auth: Option<Auth>,
    config: Config,
    /// A mirror that could not be reached has `None`, and is not tried again.
    mirrors: Vec<(Mirror, OnceCell<Option<Repository>>)>,
    origin: OnceCell<Repository>,
}

impl PullSource {
    pub fn new(name: &Reference, auth: Option<&Auth>, config: &Config) -> Self {
        // As in Docker, only Docker Hub has mirrors.
        let mirrors = config
            .mirrors
            .iter()
            .filter(|_| name.registry() == "docker.io" && name.familiar_name() != EMBEDDED_REPOSITORY);
        Self {
            name: name.clone(),
            auth: auth.cloned(),
            config: config.clone(),
            mirrors: mirrors.map(|mirror| (mirror.clone(), OnceCell::new())).collect(),
            origin: OnceCell::new(),
        }
    }

    pub fn name(&self) -> &Reference {
        &self.name
    }

    /// Calls [`Repository::get_manifest`] on the first server that has the manifest.
    pub async fn get_manifest(&self, digest: Option<Digest>) -> Result<(Bytes, Digest), Error> {
        self.try_each(|repository| self.get_manifest_from(repository, digest), |_| false).await
    }

    /// Calls [`Repository::get_manifest`] on one server.
    ///
    /// No digest verifies the manifest of a tag, and mirrors that were shut down often serve a web page at all paths.
    pub async fn get_manifest_from(
        &self,
        repository: &Repository,
        digest: Option<Digest>,
    ) -> Result<(Bytes, Digest), Error> {
        let manifest = repository.get_manifest(digest).await?;
        let is_mirror = repository.context.registry != self.name.registry();
        if is_mirror && let Err(error) = Document::parse("its manifest", &manifest.0) {
            return Err(repository.context.to_error(RequestError::InvalidResponse(error.to_string())));
        }
        Ok(manifest)
    }

    /// Calls [`Repository::get_small_blob`] on the first server that has the blob.
    pub async fn get_small_blob(&self, descriptor: &Descriptor) -> Result<Vec<u8>, Error> {
        self.try_each(|repository| repository.get_small_blob(descriptor), |_| false).await
    }

    /// Runs an operation on each mirror and then on the registry, until it succeeds or fails with an error that
    /// `is_final`, such as a full disk.
    pub async fn try_each<'a, T, E, F>(
        &'a self,
        operation: impl Fn(&'a Repository) -> F,
        is_final: fn(&E) -> bool,
    ) -> Result<T, E>
    where
        E: From<Error> + Display,
        F: Future<Output = Result<T, E>>,
    {
        for (mirror, repository) in &self.mirrors {
            let Some(repository) = repository.get_or_init(|| self.connect_to_mirror(mirror)).await else {
                continue;
            };
            match operation(repository).await {
                Err(error) if !is_final(&error) => {
                    tracing::info!(%mirror, %error, "a mirror failed; trying the next source");
                }
                result => return result,
            }
        }
        operation(self.origin().await?).await
    }

    /// Returns the repository on the registry itself. Mirrors may know only the tags that were pulled through them.
    pub async fn origin(&self) -> Result<&Repository, Error> {
        if self.name.familiar_name() == EMBEDDED_REPOSITORY {
            let reason =
                "it is part of Drover, and never pulled: the daemon installs its tag latest at each start";
            return Err(Error::NameUnknown {
                name: EMBEDDED_REPOSITORY.to_owned(),
                reason: reason.to_owned(),
            });
        }
        let connect = || Repository::connect(&self.name, Access::Pull, self.auth.as_ref(), &self.config);
        self.origin.get_or_try_init(connect).await
    }

    async fn connect_to_mirror(&self, mirror: &Mirror) -> Option<Repository> {
        let connected = Repository::connect_to_mirror(&self.name, mirror, &self.config).await;
        connected.inspect_err(|error| tracing::warn!(%mirror, %error, "cannot use a mirror")).ok()
    }

    /// Returns the servers in the `urls` of a descriptor. Registries need not have non-distributable layers.
    pub async fn external_sources(&self, descriptor: &Descriptor) -> Result<Vec<Repository>, Error> {
        let urls = descriptor.urls.iter().take(URLS_MAX).filter_map(|url| Url::parse(url).ok());
        let urls: Vec<Url> = urls.filter(|url| matches!(url.scheme(), "http" | "https")).collect();
        let mut sources = Vec::new();
        for url in &urls {
            sources.push(Repository::for_blob_url(&self.name, url, &self.config).await?);
        }
        Ok(sources)
    }
}
