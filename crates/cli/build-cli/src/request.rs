//! The options of a build, as parameters of `POST /build`.

use std::collections::BTreeMap;
use std::path::PathBuf;

use client::Route;
use engine_json::Ulimit;
use serde_json::{Value, json};

use crate::context::BuildContext;
use crate::output::{Exporter, Outputs};
use crate::placement::Placement;
use crate::session::{DOCKERFILE_DIRECTORY, directory_name};

/// The options of a build. It has secrets, and therefore no `Debug`.
pub(crate) struct Request {
    pub outputs: Outputs,
    pub placement: Placement,
    pub build_args: BTreeMap<String, String>,
    pub labels: BTreeMap<String, String>,
    pub target: Option<String>,
    pub platform: Option<String>,
    pub no_cache: bool,
    pub no_cache_stages: Vec<String>,
    pub cache_from: Vec<String>,
    pub pull: bool,
    pub network: Option<String>,
    pub allows_host_network: bool,
    pub extra_hosts: Vec<String>,
    pub shm_size_bytes: Option<i64>,
    pub memory_bytes: Option<i64>,
    pub ulimits: Vec<Ulimit>,
    pub cgroup_parent: Option<String>,
    pub secrets: BTreeMap<String, Vec<u8>>,
    /// By id: a socket, files with keys, or nothing for the user's agent.
    pub ssh: BTreeMap<String, Vec<PathBuf>>,
    pub contexts: BTreeMap<String, NamedContext>,
}

/// The replacement of a stage or an image.
pub(crate) enum NamedContext {
    Directory(PathBuf),
    /// A download, a repository, or `docker-image://IMAGE`.
    Url(String),
}

impl Request {
    /// Returns an option that a daemon without sessions would ignore.
    pub(crate) fn option_needing_session(&self, files: &BuildContext) -> Option<&'static str> {
        let options = [
            (!self.secrets.is_empty(), "--secret"),
            (!self.ssh.is_empty(), "--ssh"),
            (!self.contexts.is_empty(), "--build-context"),
            (!self.outputs.exporters.is_empty(), "--output"),
            (!self.no_cache_stages.is_empty(), "--no-cache-filter"),
            (files.url().is_some() && files.dockerfile().is_some(), "a local Dockerfile for a URL"),
        ];
        options.into_iter().find_map(|(is_used, option)| is_used.then_some(option))
    }

    /// Returns the route for a context that is the body or a URL.
    pub(crate) fn route(&self, files: &BuildContext) -> Route {
        self.route_for(files.dockerfile_name(), files.url())
    }

    pub(crate) fn route_with_session(&self, files: &BuildContext, session: &str) -> Route {
        let mut attributes = BTreeMap::new();
        for (name, context) in &self.contexts {
            let source = match context {
                NamedContext::Directory(_) => format!("local:{}", directory_name(name)),
                NamedContext::Url(url) => url.clone(),
            };
            attributes.insert(format!("context:{name}"), source);
        }
        if !self.no_cache && !self.no_cache_stages.is_empty() {
            attributes.insert("no-cache".to_owned(), self.no_cache_stages.join(","));
        }
        if files.url().is_some() && files.dockerfile().is_some() {
            attributes.insert("dockerfilekey".to_owned(), DOCKERFILE_DIRECTORY.to_owned());
        }
        let route = match files.directory() {
            Some(_) => self.route_for(&files.session_dockerfile_name(), Some("client-session")),
            None => self.route(files),
        };
        let allows_host_network = self.allows_host_network || self.network.as_deref() == Some("host");
        let parameters = [
            ("session", json!(session)),
            ("frontendattrs", json!(attributes)),
            ("outputs", self.outputs.exporters.iter().map(Exporter::to_json).collect()),
            ("allow", json!(allows_host_network.then_some("network.host"))),
        ];
        parameters.into_iter().fold(route, with_parameter)
    }

    fn route_for(&self, dockerfile: &str, remote: Option<&str>) -> Route {
        let parameters = [
            ("dockerfile", json!(dockerfile)),
            ("remote", json!(remote)),
            ("target", json!(self.target)),
            ("platform", json!(self.platform)),
            ("networkmode", json!(self.network)),
            ("shmsize", json!(self.shm_size_bytes)),
            ("memory", json!(self.memory_bytes)),
            ("ulimits", json!(self.ulimits)),
            ("cgroupparent", json!(self.cgroup_parent)),
            ("extrahosts", json!(self.extra_hosts.join(","))),
            ("cachefrom", json!(self.cache_from)),
            ("labels", json!(self.labels)),
            ("buildargs", json!(self.build_args)),
        ];
        let route = self.outputs.names.iter().fold(Route::new("/build"), |route, name| route.with("t", name));
        parameters
            .into_iter()
            .fold(route, with_parameter)
            .with_flag("nocache", self.no_cache)
            .with_flag("pull", self.pull)
    }
}

/// Adds a parameter, unless it is empty: a text as it is, and other values as JSON.
fn with_parameter(route: Route, (name, value): (&str, Value)) -> Route {
    match value {
        _ if [json!(null), json!(""), json!([]), json!({})].contains(&value) => route,
        Value::String(text) => route.with(name, text),
        value => route.with(name, value.to_string()),
    }
}
