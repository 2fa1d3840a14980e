//! The paths at which programs expect the logs and volumes of Docker.

use std::path::{Component, Path};

use crate::{NodeDescription, Plugin};

/// What a path of a host covers of the logs and volumes in `/var/lib/docker`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DockerPath<'a> {
    /// A directory that contains it.
    Parent,
    Root,
    /// This path in `containers`.
    Containers(&'a Path),
    /// This path in `volumes`.
    Volumes(&'a Path),
}

impl<'a> DockerPath<'a> {
    pub const ROOT: &'static str = "/var/lib/docker";

    /// Returns `None` for a path that covers neither, or contains `..`.
    pub fn of(path: &'a Path) -> Option<Self> {
        if !path.is_absolute() || path.components().any(|part| part == Component::ParentDir) {
            return None;
        }
        let Ok(relative) = path.strip_prefix(Self::ROOT) else {
            return Path::new(Self::ROOT).starts_with(path).then_some(Self::Parent);
        };
        let mut parts = relative.iter();
        match parts.next() {
            None => Some(Self::Root),
            Some(name) if name == "containers" => Some(Self::Containers(parts.as_path())),
            Some(name) if name == "volumes" => Some(Self::Volumes(parts.as_path())),
            Some(_) => None,
        }
    }
}

impl Plugin {
    /// Marks a node whose mounts of `/var/lib/docker` get the logs and volumes of Drover.
    pub fn docker_paths() -> Self {
        Self { kind: "DockerPaths".into(), name: "drover".into() }
    }
}

impl NodeDescription {
    /// Returns `true` if it has [`Plugin::docker_paths`].
    pub fn serves_docker_paths(&self) -> bool {
        self.engine.plugins.contains(&Plugin::docker_paths())
    }
}
