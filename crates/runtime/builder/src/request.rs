//! Requests to build an image.

use std::collections::BTreeMap;

use engine_json::container::Resources;
use image::{Auth, Platform, Reference};
use tokio::io::AsyncRead;

use crate::{BuildResult, Restriction};

/// The parameters of `docker build`.
#[derive(Debug, Clone, Default)]
pub struct BuildRequest {
    pub protocol: Protocol,
    /// The URL of the build context, a tar archive or a Dockerfile; empty if the request has it.
    pub remote: String,
    /// The path of the Dockerfile in the build context; empty for `Dockerfile`.
    pub dockerfile: String,
    pub names: Vec<Reference>,
    pub build_args: BTreeMap<String, String>,
    pub labels: BTreeMap<String, String>,
    /// The stage to build; empty for the last one.
    pub target: String,
    pub platform: Option<Platform>,
    pub no_cache: NoCache,
    /// What replaces the stages and images with these names (`--build-context`).
    pub contexts: BTreeMap<String, NamedContext>,
    /// Whether the client has the Dockerfile, although the context is an archive or a URL.
    pub dockerfile_from_session: bool,
    /// Whether steps may use the network of the host (`--allow network.host`).
    pub allows_host_network: bool,
    /// Images whose steps are used as if this host had executed them.
    pub cache_from: Vec<Reference>,
    /// Credentials by registry.
    pub credentials: BTreeMap<String, Auth>,
    /// Whether to look for newer base images.
    pub pull: bool,
    /// The network of `RUN`, as for a container; empty for the default.
    pub network: String,
    /// Additional entries of `/etc/hosts`, each as `NAME:ADDRESS`.
    pub extra_hosts: Vec<String>,
    /// The size of `/dev/shm` in bytes; 0 for the default.
    pub shm_size: i64,
    pub resources: Resources,
    /// `true` if a manager has forwarded the build, whose client does not see the tags of this node.
    pub is_forwarded: bool,
    /// `None` for an administrator.
    pub restriction: Option<Restriction>,
}

impl BuildRequest {
    /// Returns the network of a step; empty for the default.
    pub(crate) fn network_of<'a>(&'a self, run: &'a dockerfile::Run) -> &'a str {
        let mut names = run.network.iter().chain([&self.network]);
        names.find(|name| *name != "default").map_or("", String::as_str)
    }
}

/// The builder whose input and warnings the client expects.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Protocol {
    Classic,
    #[default]
    BuildKit,
}

/// The stages whose steps are executed again, with empty cache mounts.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub enum NoCache {
    #[default]
    None,
    All,
    /// The stages with these names, and those that are based on them.
    Stages(Vec<String>),
}

/// The source of the main build context.
pub enum ContextSource {
    /// A tar archive, or a Dockerfile alone.
    Archive(Box<dyn AsyncRead + Send + Unpin>),
    Url(String),
    /// The client's directories `context` and `dockerfile`.
    Session,
}

/// The source of a named build context.
#[derive(Debug, Clone)]
pub enum NamedContext {
    /// The client's directory with this name.
    Directory(String),
    Image(Reference),
    Url(String),
    Result(BuildResult),
}
