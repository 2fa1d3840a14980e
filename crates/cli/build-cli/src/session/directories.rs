//! The directories that the daemon may read.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;

use anyhow::{Context as _, Result};
use archive::Root;
use buildkit_wire::files::file_sync_server::FileSync;
use buildkit_wire::{Packet, metadata};
use client::DaemonHost;
use file_sync::{Connection, SendOptions};
use tonic::{Response, Status, Streaming};

use super::{Replies, reply};
use crate::context::BuildContext;
use crate::request::{NamedContext, Request};

pub(crate) const DOCKERFILE_DIRECTORY: &str = "dockerfile";
const CONTEXT_DIRECTORY: &str = "context";

/// Returns the directory of a named context, which may be called `context` itself.
pub(crate) fn directory_name(context: &str) -> String {
    format!("context-{context}")
}

pub(super) struct Directories {
    roots: BTreeMap<String, Arc<Root>>,
    dockerfile: BTreeMap<PathBuf, Vec<u8>>,
    /// Set unless the daemon is on this computer, where compression would only cost time.
    is_remote: bool,
}

impl Directories {
    pub(super) fn open(host: &DaemonHost, request: &Request, files: &BuildContext) -> Result<Self> {
        let mut roots = BTreeMap::new();
        if let Some(path) = files.directory() {
            roots.insert(
                CONTEXT_DIRECTORY.to_owned(),
                Root::open(path).context("open the build context")?.into(),
            );
        }
        for (name, context) in &request.contexts {
            if let NamedContext::Directory(path) = context {
                let root = Root::open(path).with_context(|| format!("open the build context {name}"))?;
                roots.insert(directory_name(name), root.into());
            }
        }
        let is_remote = !matches!(host.current(), DaemonHost::Unix(_));
        Ok(Self { roots, dockerfile: files.dockerfile_directory(), is_remote })
    }
}

#[tonic::async_trait]
impl FileSync for Directories {
    type DiffCopyStream = Replies<Packet>;

    async fn diff_copy(
        &self,
        request: tonic::Request<Streaming<Packet>>,
    ) -> Result<Response<Replies<Packet>>, Status> {
        let (headers, _, incoming) = request.into_parts();
        let name = metadata::values(&headers, metadata::DIRECTORY).concat();
        if name == DOCKERFILE_DIRECTORY {
            let files = self.dockerfile.clone();
            return Ok(Response::new(reply(|outgoing| async move {
                Ok(file_sync::send_files(files, Connection::new(incoming, outgoing)).await?)
            })));
        }
        let root = self.roots.get(&name).cloned().ok_or_else(|| Status::not_found("no such directory"))?;
        let options = SendOptions {
            exclude_patterns: metadata::values(&headers, metadata::EXCLUDE_PATTERNS),
            follow_paths: metadata::values(&headers, metadata::FOLLOW_PATHS),
            fixed_time_seconds: None,
            has_versions: true,
            compresses: self.is_remote && headers.contains_key(metadata::ACCEPTS_ZSTD),
        };
        Ok(Response::new(reply(|outgoing| async move {
            Ok(file_sync::send(&root, options, Connection::new(incoming, outgoing)).await?)
        })))
    }
}
