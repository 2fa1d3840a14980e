//! What a build reads from its client while it runs.

use std::any::Any;
use std::path::PathBuf;

use async_trait::async_trait;
use image::Auth;
use tokio::net::UnixStream;

/// The name of the client's directory with the build context.
pub(crate) const CONTEXT: &str = "context";
/// The name of the client's directory with the Dockerfile.
pub(crate) const DOCKERFILE: &str = "dockerfile";

/// The client of a build, as a session of BuildKit's protocol gives access to it.
#[async_trait]
pub trait Session: Send + Sync {
    /// Transfers a directory. A build only reads it.
    async fn directory(&self, name: &str, filter: &FileFilter) -> Result<ClientDirectory, SessionError>;

    /// Reads small files of a directory, following symbolic links. A missing file is `None`.
    async fn read_files(&self, directory: &str, paths: &[&str])
    -> Result<Vec<Option<Vec<u8>>>, SessionError>;

    /// Returns the value of a secret, or `None` if the client has none with this ID.
    async fn secret(&self, id: &str) -> Result<Option<Vec<u8>>, SessionError>;

    /// Returns `true` if the client offers an SSH agent with this ID.
    async fn has_ssh_agent(&self, id: &str) -> Result<bool, SessionError>;

    /// Relays a connection to an SSH agent until it is closed.
    async fn forward_ssh_agent(&self, id: &str, connection: UnixStream) -> Result<(), SessionError>;

    /// Returns the credentials for a registry, as references name it.
    async fn credentials(&self, registry: &str) -> Result<Option<Auth>, SessionError>;
}

/// A failed call of a [`Session`].
#[derive(Debug, thiserror::Error)]
#[error(transparent)]
pub struct SessionError(pub Box<dyn std::error::Error + Send + Sync>);

/// The files of a directory that a build needs.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct FileFilter {
    /// The patterns of `.dockerignore`.
    pub exclude_patterns: Vec<String>,
    /// Paths with wildcards, which include the targets of their symbolic links; empty for all files.
    pub follow_paths: Vec<String>,
}

/// The copy of a client's directory on this host.
#[derive(Debug)]
pub struct ClientDirectory {
    pub path: PathBuf,
    /// The size of the files that the copy lacked.
    pub transferred_bytes: u64,
    /// Differs from that of every other content since the start of the daemon.
    pub version: u64,
    /// Keeps the copy unchanged until it is dropped.
    pub guard: Box<dyn Any + Send + Sync>,
}
