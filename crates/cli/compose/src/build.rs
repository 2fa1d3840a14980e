//! The `build` sections of services, and their treatment while files are loaded.

use std::collections::BTreeMap;
use std::path::PathBuf;

use engine_json::{Labels, Ulimit};

use crate::base_directory::BaseDirectory;
use crate::profiles::Profiles;
use crate::secret_content::SecretContent;
use crate::yaml::{Map, Node, Value};

/// The prefix of a context that is the image of another service.
pub(crate) const SERVICE_PREFIX: &str = "service:";

/// What a command does with `build` sections.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum BuildMode {
    /// They are not read, so that they may be written for another builder.
    #[default]
    Skip,
    /// They are only normalized.
    Show,
    /// They become the builds of the stack.
    Execute,
    /// Like `Execute`, except for services that have to get their `image` from a registry.
    AsNeeded,
}

/// The build of an image.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Build {
    /// The image of the service, then the `tags`.
    pub names: Vec<String>,
    /// An absolute path, or a URL.
    pub context: String,
    /// A file that the context does not include, in addition to those of `.dockerignore`.
    pub omitted_file: Option<PathBuf>,
    /// An absolute path, or a path below the URL.
    pub dockerfile: String,
    pub dockerfile_inline: Option<String>,
    /// Absolute paths and URLs, by name.
    pub contexts: BTreeMap<String, String>,
    /// The images of earlier builds that are contexts, by name.
    pub built_contexts: BTreeMap<String, String>,
    pub args: BTreeMap<String, String>,
    pub labels: Labels,
    pub target: Option<String>,
    pub platform: Option<String>,
    pub secrets: BTreeMap<String, SecretContent>,
    /// By id: a socket or a key, or nothing for the user's agent.
    pub ssh: BTreeMap<String, Vec<PathBuf>>,
    pub pull: bool,
    pub no_cache: bool,
    pub no_cache_stages: Vec<String>,
    pub cache_from: Vec<String>,
    pub network: Option<String>,
    pub allows_host_network: bool,
    pub extra_hosts: Vec<String>,
    pub shm_size_bytes: Option<i64>,
    pub ulimits: Vec<Ulimit>,
}

/// Returns the values of a field that is a mapping.
fn values<'n>(node: &'n mut Node, name: &str) -> impl Iterator<Item = &'n mut Node> + use<'n> {
    let map =
        if let Some(Node { value: Value::Map(map), .. }) = node.field_mut(name) { Some(map) } else { None };
    map.into_iter().flat_map(Map::values_mut).map(|entry| &mut entry.node)
}

/// Returns the `build` sections of a file.
pub(crate) fn sections(file: &mut Node) -> impl Iterator<Item = &mut Node> {
    values(file, "services")
        .filter_map(|service| service.field_mut("build"))
        .filter(|build| build.value != Value::Null)
}

/// Removes the sections of the services that have to get their `image` from a registry.
pub(crate) fn remove_unneeded(file: &mut Node, profiles: &Profiles) {
    for service in values(file, "services").filter(|service| profiles.is_enabled(service)) {
        let (image, policy) = (service.text_of("image"), service.text_of("pull_policy"));
        let is_pulled = ["always", "daily", "weekly", "every_"].iter().any(|word| policy.starts_with(word));
        if service.get("build").is_some() && !image.is_empty() && (is_pulled || image.contains('@')) {
            service.take("build");
            service.take("pull_policy");
        }
    }
}

/// Makes the paths of a normalized section absolute.
pub(crate) fn resolve_paths(build: &mut Node, base_dir: &BaseDirectory<'_>) {
    let resolve = |node: &mut Node| {
        let is_remote = |text: &str| {
            ["git@", "github.com/", SERVICE_PREFIX].iter().any(|prefix| text.starts_with(prefix))
        };
        if node.as_text().is_some_and(|text| !is_remote(text)) {
            node.value = base_dir.absolute(node.clone()).value;
        }
    };
    build.field_mut("context").into_iter().for_each(resolve);
    values(build, "additional_contexts").for_each(resolve);
    for node in values(build, "ssh") {
        if let Some(path) = node.as_text().filter(|path| !path.is_empty()) {
            *node = Node::text(base_dir.join(path).to_string_lossy(), &node.at);
        }
    }
}
