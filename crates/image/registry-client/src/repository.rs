//! Access to the manifests and blobs of a repository.

use std::time::Instant;

use bytes::Bytes;
use reqwest::header::{ACCEPT, CONTENT_TYPE};
use reqwest::{RequestBuilder, Response, StatusCode, Url};

use crate::anonymous_fallback::AnonymousFallback;
use crate::auth::Auth;
use crate::config::Config;
use crate::connection::{Connection, Endpoint, host_and_port};
use crate::download::Download;
use crate::error::{Access, Error, RequestContext};
use crate::manifest::{
    DOCKER_LIST, DOCKER_MANIFEST, DOCUMENT_BYTES_MAX, Descriptor, OCI_INDEX, OCI_MANIFEST,
};
use crate::mirror::Mirror;
use crate::request_error::{self, RequestError};
use crate::retry::RetryPolicy;
use crate::{Digest, Reference};

const MANIFEST_TYPES: [&str; 4] = [OCI_MANIFEST, OCI_INDEX, DOCKER_MANIFEST, DOCKER_LIST];

/// A repository, with the connection to its registry.
#[derive(Debug)]
pub struct Repository {
    pub(crate) connection: Connection,
    pub(crate) context: RequestContext,
    name: Reference,
    scope: String,
    /// `None` for pushes.
    anonymous_fallback: Option<AnonymousFallback>,
    /// The URL of the only blob, if the server is not a registry.
    blob_url: Option<String>,
}

impl Repository {
    /// Connects to the registry of an image. With [`Access::Pull`], a request whose credentials are refused is repeated
    /// without them.
    pub async fn connect(
        name: &Reference,
        access: Access,
        auth: Option<&Auth>,
        config: &Config,
    ) -> Result<Self, Error> {
        let retry_policy = match access {
            Access::Pull => {
                RetryPolicy { attempts_max: config.download_attempts_max, ..RetryPolicy::DEFAULT }
            }
            Access::Push => RetryPolicy::DEFAULT,
        };
        let auth = auth.cloned().unwrap_or_default();
        let at = |endpoint: &Endpoint| {
            let connection = Connection::new(endpoint, &auth, retry_policy, config)?;
            let context = RequestContext::image(name, access, &auth, config);
            Ok::<_, Error>(Self::new(name, access, connection, context))
        };
        if let Some(local) = config.local_registry.as_ref().filter(|local| local.is_registry_of(name)) {
            let repository = at(&Endpoint::of_local(name.registry(), local))?;
            if (local.is_port_read_only && matches!(access, Access::Push)) || repository.exists().await? {
                return Ok(repository);
            }
        }
        let endpoint = Endpoint::of_registry(name.registry(), config).await;
        at(&endpoint)?.open(&endpoint).await
    }

    /// Returns `true` if the registry has the repository. Only a definite answer counts as `false`.
    async fn exists(&self) -> Result<bool, Error> {
        let url = self.url("tags/list?n=0");
        let mut attempts = self.connection.retry_state();
        loop {
            match self.connection.send(&[], |http| http.get(&url)).await {
                Ok(_) => return Ok(true),
                Err(RequestError::ErrorStatus(response)) if response.status == StatusCode::NOT_FOUND => {
                    return Ok(false);
                }
                Err(failure) => attempts.back_off(self.context.to_error(failure)).await?,
            }
        }
    }

    /// Connects to a mirror of the registry of an image, without credentials: they are those for the registry.
    pub(crate) async fn connect_to_mirror(
        name: &Reference,
        mirror: &Mirror,
        config: &Config,
    ) -> Result<Self, Error> {
        let endpoint = Endpoint::of_url(mirror.host(), &mirror.to_string(), config).await;
        Self::anonymous(name, &endpoint, RetryPolicy::MIRROR, config)?.open(&endpoint).await
    }

    /// Prepares the download of a blob from one of the `urls` of its descriptor, without credentials.
    pub(crate) async fn for_blob_url(name: &Reference, url: &Url, config: &Config) -> Result<Self, Error> {
        let endpoint = Endpoint::of_url(&host_and_port(url), url.as_str(), config).await;
        let retry_policy = RetryPolicy { attempts_max: config.download_attempts_max, ..RetryPolicy::DEFAULT };
        Ok(Self {
            blob_url: Some(url.to_string()),
            ..Self::anonymous(name, &endpoint, retry_policy, config)?
        })
    }

    fn anonymous(
        name: &Reference,
        endpoint: &Endpoint,
        retry_policy: RetryPolicy,
        config: &Config,
    ) -> Result<Self, Error> {
        let auth = Auth::default();
        let mut context = RequestContext::image(name, Access::Pull, &auth, config);
        context.registry.clone_from(&endpoint.registry);
        Ok(Self::new(name, Access::Pull, Connection::new(endpoint, &auth, retry_policy, config)?, context))
    }

    fn new(name: &Reference, access: Access, connection: Connection, context: RequestContext) -> Self {
        let (actions, anonymous_fallback) = match access {
            Access::Pull => ("pull", Some(AnonymousFallback::default())),
            Access::Push => ("pull,push", None),
        };
        let scope = format!("repository:{}:{actions}", name.repository());
        Self { connection, context, name: name.clone(), scope, anonymous_fallback, blob_url: None }
    }

    async fn open(mut self, endpoint: &Endpoint) -> Result<Self, Error> {
        self.connection.open(endpoint, &mut self.context).await?;
        Ok(self)
    }

    /// Returns the reference that was passed to [`connect`](Repository::connect).
    pub fn name(&self) -> &Reference {
        &self.name
    }

    /// Downloads and verifies a manifest or index, by digest or else by the tag or digest of the repository's
    /// reference.
    pub async fn get_manifest(&self, digest: Option<Digest>) -> Result<(Bytes, Digest), Error> {
        let (requested, limits) = (digest.or(self.name.digest()), &self.connection.rate_limits);
        let account = (self.connection.url(""), self.connection.sends_credentials());
        let was_limited = limits.check(&account, Instant::now())?;
        let result = self.download_manifest(requested, was_limited).await;
        limits.record(&account, result.as_ref().err(), Instant::now());
        let bytes = result?;
        let actual = requested.map_or_else(|| Digest::of(&bytes), |digest| digest.recompute(&bytes));
        match requested {
            Some(requested) if requested != actual => {
                Err(self.corrupt(requested, format!("it has {actual}")))
            }
            Some(_) | None => Ok((bytes, actual)),
        }
    }

    async fn download_manifest(&self, digest: Option<Digest>, was_limited: bool) -> Result<Bytes, Error> {
        let (accepted, url) = (MANIFEST_TYPES.join(", "), self.manifest_url(digest));
        let mut attempts = self.connection.retry_state();
        loop {
            let response = self.send(|http| http.get(&url).header(ACCEPT, &accepted)).await;
            match self.read_manifest(response).await {
                Ok(bytes) => return Ok(Bytes::from(bytes)),
                Err(error @ Error::TooManyRequests { .. }) if was_limited => return Err(error),
                Err(error) => attempts.back_off(self.name_digest(error, digest)).await?,
            }
        }
    }

    /// Returns the digest of the repository's reference, as a `HEAD` request states it. It is tried once: the caller
    /// continues with [`Repository::get_manifest`], whose errors have a body with the cause.
    pub async fn head_manifest(&self) -> Option<Digest> {
        let url = self.manifest_url(self.name.digest());
        let response =
            self.send(|http| http.head(&url).header(ACCEPT, MANIFEST_TYPES.join(", "))).await.ok()?;
        let stated: Digest = response.headers().get("docker-content-digest")?.to_str().ok()?.parse().ok()?;
        Some(self.name.digest().unwrap_or(stated))
    }

    /// Returns the URL of a digest, or else of the repository's tag.
    fn manifest_url(&self, digest: Option<Digest>) -> String {
        let reference =
            digest.map_or_else(|| self.name.tag().unwrap_or("latest").to_owned(), |it| it.to_string());
        self.url(&format!("manifests/{reference}"))
    }

    async fn read_manifest(&self, response: Result<Response, Error>) -> Result<Vec<u8>, Error> {
        let read =
            request_error::read_body(response?, DOCUMENT_BYTES_MAX as usize, self.connection.stall_timeout)
                .await;
        read.map_err(|failure| self.context.to_error(failure))
    }

    /// Names the digest in the error if the manifest was requested by digest.
    fn name_digest(&self, error: Error, digest: Option<Digest>) -> Error {
        match (error, digest) {
            (Error::ManifestUnknown { reason, .. }, Some(digest)) => {
                Error::ManifestUnknown { name: self.name.by_digest(digest).familiar(), reason }
            }
            (error, _) => error,
        }
    }

    /// Uploads a manifest under the tag of the repository's reference, and returns its digest.
    pub async fn put_manifest(&self, media_type: &str, bytes: &[u8]) -> Result<Digest, Error> {
        let digest = Digest::of(bytes);
        let url = self.manifest_url(None);
        let body = Bytes::copy_from_slice(bytes);
        let mut attempts = self.connection.retry_state();
        loop {
            let request =
                |http: &reqwest::Client| http.put(&url).header(CONTENT_TYPE, media_type).body(body.clone());
            match self.send(request).await {
                Ok(_created) => return Ok(digest),
                Err(error) => attempts.back_off(error).await?,
            }
        }
    }

    /// Downloads and verifies a blob of at most 8 MiB into memory.
    pub async fn get_small_blob(&self, descriptor: &Descriptor) -> Result<Vec<u8>, Error> {
        let mut download = self.download(descriptor);
        let mut bytes = Vec::new();
        while let Some(chunk) = download.next().await? {
            bytes.extend_from_slice(&chunk);
            if bytes.len() as u64 > DOCUMENT_BYTES_MAX {
                return Err(self.corrupt(descriptor.digest, "it is longer than 8 MiB".to_owned()));
            }
        }
        Ok(bytes)
    }

    /// Starts the download of a blob.
    pub fn download(&self, descriptor: &Descriptor) -> Download<'_> {
        Download::new(self, descriptor)
    }

    /// Returns `true` if the repository has a blob.
    pub async fn has_blob(&self, digest: Digest) -> Result<bool, Error> {
        let url = self.blob_url(digest);
        let mut attempts = self.connection.retry_state();
        loop {
            match self.send_in_scope(|http| http.head(&url)).await {
                Ok(_there) => return Ok(true),
                Err(RequestError::ErrorStatus(response)) if response.status == StatusCode::NOT_FOUND => {
                    return Ok(false);
                }
                Err(failure) => attempts.back_off(self.context.to_error(failure)).await?,
            }
        }
    }

    pub(crate) fn corrupt(&self, digest: Digest, reason: String) -> Error {
        self.context.corrupt(digest, reason)
    }

    pub(crate) fn blob_url(&self, digest: Digest) -> String {
        self.blob_url.clone().unwrap_or_else(|| self.url(&format!("blobs/{digest}")))
    }

    /// Returns the URL of a path in this repository.
    pub(crate) fn url(&self, path: &str) -> String {
        self.connection.url(&format!("/v2/{}/{path}", self.name.repository()))
    }

    pub(crate) async fn send(
        &self,
        build: impl Fn(&reqwest::Client) -> RequestBuilder + Sync,
    ) -> Result<Response, Error> {
        self.send_in_scope(build).await.map_err(|failure| self.context.to_error(failure))
    }

    async fn send_in_scope(
        &self,
        build: impl Fn(&reqwest::Client) -> RequestBuilder + Sync,
    ) -> Result<Response, RequestError> {
        let scopes = std::slice::from_ref(&self.scope);
        match &self.anonymous_fallback {
            Some(fallback) => fallback.send(&self.connection, scopes, &build).await,
            None => self.connection.send_boxed(scopes, &build).await,
        }
    }

    pub(crate) fn scope(&self) -> &str {
        &self.scope
    }
}
