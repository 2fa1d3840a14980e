//! The directories of bind mounts whose data is on the disk of one node.

use std::collections::BTreeSet;
use std::path::Path;

use crate::{Mode, Mount, MountKind, Risk, ServiceSpec};

/// The absolute paths of host directories. Each is bound like a volume, with its path as the name.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct HostDirectories(BTreeSet<String>);

impl HostDirectories {
    /// Returns the text of the label that lists these paths.
    pub fn label_text<'a>(paths: impl IntoIterator<Item = &'a str>) -> String {
        let escaped: BTreeSet<String> =
            paths.into_iter().map(|path| path.replace('%', "%25").replace(',', "%2C")).collect();
        Vec::from_iter(escaped).join(",")
    }

    pub(super) fn parse(text: &str) -> Option<Self> {
        let parse_path = |escaped: &str| {
            let path = escaped.trim_end_matches('/').replace("%2C", ",").replace("%25", "%");
            is_host_directory(&path).then_some(path)
        };
        text.split(',').map(parse_path).collect::<Option<_>>().map(Self)
    }

    /// Returns all paths.
    pub fn paths(&self) -> &BTreeSet<String> {
        &self.0
    }

    /// Returns the directories that contain the source of one of the bind mounts or are in it, in alphabetical order.
    pub fn mounted_by(&self, mounts: &[Mount]) -> Vec<String> {
        let is_mounted = |directory: &&String| {
            let mut binds = mounts.iter().filter(|mount| matches!(mount.kind, MountKind::Bind(_)));
            binds.any(|mount| {
                Path::new(&mount.source).starts_with(directory)
                    || Path::new(directory).starts_with(&mount.source)
            })
        };
        self.0.iter().filter(is_mounted).cloned().collect()
    }
}

/// Host paths below these directories are interfaces of the system or its logs, and no data of an application.
const SYSTEM_DIRECTORIES: &[&str] = &[
    "/boot",
    "/dev",
    "/proc",
    "/sys",
    "/run",
    "/var/run",
    "/var/log",
    "/var/lib/docker",
    "/tmp",
    "/lib/modules",
    "/usr/lib/modules",
    "/usr/share/zoneinfo",
    "/etc/ssl/certs",
    "/etc/localtime",
    "/etc/timezone",
];
/// Monitoring agents mount these as a whole. Applications keep data below them, as in `/etc/letsencrypt`.
const SYSTEM_ROOTS: [&str; 5] = ["/", "/etc", "/usr", "/var", "/var/lib"];

/// Returns `true` if a host path belongs to the system, so that it has no data of an application.
pub fn is_system_path(path: &str) -> bool {
    path.ends_with(".sock")
        || SYSTEM_DIRECTORIES.iter().any(|directory| Path::new(path).starts_with(directory))
        || SYSTEM_ROOTS.iter().any(|root| Path::new(path) == Path::new(root))
}

impl Mount {
    /// Returns the host path of a bind mount, or of a volume with the option `o=bind`.
    pub fn host_directory(&self) -> Option<&str> {
        let mut flags = self.driver_option("o").unwrap_or_default().split(',');
        let path = match flags.any(|flag| matches!(flag, "bind" | "rbind")) {
            true => self.driver_option("device")?.trim_end_matches('/'),
            false => self.host_path()?,
        };
        (is_host_directory(path) && !path.contains("{{")).then_some(path)
    }

    /// Returns that path if it may have data of the application, which excludes system paths and logs.
    pub fn data_directory(&self) -> Option<&str> {
        let has_logs = Path::new(&self.target).starts_with("/var/log");
        self.host_directory().filter(|path| !has_logs && !is_system_path(path))
    }

    /// Returns that path if a replica is bound to it once it has written files there.
    pub fn writable_host_directory(&self) -> Option<&str> {
        self.data_directory().filter(|_| !self.read_only)
    }
}

/// The name under which a backup holds a bound host path that is a single file.
pub const SINGLE_FILE: &str = "file";

/// Returns `true` if the name of a binding is the path of a host directory. The name of a volume has no slash.
pub fn is_host_directory(name: &str) -> bool {
    name.starts_with('/')
}

/// Returns `volume NAME` or `directory PATH` for the name of a binding.
pub fn describe_binding(name: &str) -> String {
    format!("{} {name}", if is_host_directory(name) { "directory" } else { "volume" })
}

impl ServiceSpec {
    /// Returns `true` if all replicas share the first copy of a new volume, instead of creating one per node.
    pub fn keeps_one_copy(&self) -> bool {
        let extensions = self.labels.extensions();
        matches!(self.mode, Mode::Replicated { .. })
            && !extensions.has_volumes_per_node
            && !extensions.accepts(Risk::SeparateCopies)
            && self.task.placement.as_ref().is_none_or(|placement| placement.max_replicas == 0)
    }

    /// Returns the host directories among these mounts that bind a single replica, and none for several replicas.
    pub fn bound_directories_of(&self, mounts: &[Mount]) -> Vec<String> {
        let extensions = self.labels.extensions();
        let may_scale_up = extensions.autoscale.bounds.is_some_and(|bounds| bounds.max > 1);
        match self.mode {
            Mode::Replicated { .. } if may_scale_up => Vec::new(),
            Mode::Replicated { replicas: 0 | 1 } | Mode::ReplicatedJob { .. } => {
                extensions.host_directories.mounted_by(mounts)
            }
            Mode::Replicated { .. } | Mode::Global | Mode::GlobalJob => Vec::new(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn any_absolute_path_survives_the_label() {
        let paths = ["/a,b", "/a%2Cb", "/100% c"];

        let parsed = HostDirectories::parse(&HostDirectories::label_text(paths));

        assert_eq!(parsed, Some(HostDirectories(paths.map(str::to_owned).into())));
        assert_eq!(HostDirectories::parse("/a,data"), None);
    }
}
