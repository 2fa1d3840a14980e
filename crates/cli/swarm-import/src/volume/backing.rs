//! The storage behind a mount on one node. `switch` and `revert` both compare it before and after.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::path::{Component, Path, PathBuf};

use engine_json::import::Location;
use model::{ContainerSpec, Mount, MountKind, ServiceSpec};
use serde_json::Value;

use crate::Node;
use crate::template::{OTHER_ID, PlaceholderIds, placeholders};

/// Paths that have no data of a service.
const SYSTEM_PATHS: [&str; 7] =
    ["/dev/fuse", "/dev/log", "/dev/net", "/etc/localtime", "/etc/timezone", "/proc", "/sys"];
const NETWORK_FILE_SYSTEMS: [&str; 5] = ["ceph", "cifs", "nfs", "nfs4", "smb3"];

/// The daemon that runs a task.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Daemon {
    Docker,
    Drover,
}

/// Storage that outlives a task. It has no `Debug`, since options may contain a password.
#[derive(Clone, PartialEq, Eq)]
pub enum Backing {
    /// A volume in the data root of a daemon, or one whose kind is unknown.
    Volume(String),
    Path(PathBuf),
    /// A volume with these mount options.
    Device(BTreeMap<String, String>),
}

/// What a task finds at the target of a mount.
#[derive(Clone, PartialEq, Eq)]
pub struct MountedStorage {
    pub backing: Backing,
    pub subpath: String,
}

impl Backing {
    /// Returns `true` if it is known to have the same files on all nodes.
    pub fn is_shared(&self) -> bool {
        let Self::Device(options) = self else { return false };
        let option = |name: &str| options.get(name).map_or("", String::as_str);
        let flags = || option("o").split(',');
        let device = option("device").trim_start_matches('/').split('/').next().unwrap_or_default();
        let server =
            flags().find_map(|flag| flag.strip_prefix("addr=")).unwrap_or(device.trim_end_matches(':'));
        let is_loopback = server.starts_with("localhost")
            || server.starts_with("127.")
            || server.trim_matches(['[', ']']).parse().is_ok_and(|address: IpAddr| address.is_loopback());
        NETWORK_FILE_SYSTEMS.contains(&option("type"))
            && !is_loopback
            && !flags().any(|flag| matches!(flag, "bind" | "rbind"))
    }

    /// Returns the paths of the host that it names, such as the device of `o=bind` or the layers of an overlay.
    pub(crate) fn host_paths(&self) -> Vec<PathBuf> {
        match self {
            Self::Path(path) => vec![path.clone()],
            Self::Device(options) if !self.is_shared() => {
                let words = options.values().flat_map(|value| value.split([',', '=', ':']));
                words.filter(|word| word.starts_with('/')).map(normalize).collect()
            }
            Self::Device(_) | Self::Volume(_) => Vec::new(),
        }
    }
}

/// The mounts of a service.
pub struct Mounts(ServiceSpec);

impl Mounts {
    /// Returns `None` for an invalid spec.
    pub fn of(spec: &Value) -> Option<Self> {
        let request: engine_json::ServiceSpec = engine_json::decode(spec.to_string().as_bytes()).ok()?;
        ServiceSpec::try_from(request).ok().map(Self)
    }

    /// Returns the storage of a task, by target.
    pub fn resolve(&self, daemon: Daemon, slot: u64, node: Option<&Node>) -> Vec<(PathBuf, MountedStorage)> {
        let mounts = self.0.task.container.mounts.iter();
        mounts.filter_map(|mount| resolve(&self.0, mount, daemon, slot, node)).collect()
    }
}

/// Returns the target and the storage of a mount; `None` if it has no data that outlives the task.
pub(crate) fn resolve(
    spec: &ServiceSpec,
    mount: &Mount,
    daemon: Daemon,
    slot: u64,
    node: Option<&Node>,
) -> Option<(PathBuf, MountedStorage)> {
    // All ids differ between the clusters.
    let id = if daemon == Daemon::Drover { OTHER_ID } else { 0 };
    let ids = PlaceholderIds { service_and_node: id, task: id };
    let Mount { kind, source, target, .. } = expand_mount(spec, mount, slot, node, ids)?;
    let (backing, subpath) = match kind {
        MountKind::Bind(_) if !is_system_path(&source) => (Backing::Path(normalize(&source)), String::new()),
        MountKind::Volume(volume) => {
            let options = volume.driver.map(|(_, options)| options).unwrap_or_default();
            (resolve_volume(source, options, daemon, node)?, volume.subpath)
        }
        MountKind::Bind(_) | MountKind::Tmpfs(_) | MountKind::Image { .. } => return None,
    };
    Some((normalize(&target), MountedStorage { backing, subpath }))
}

/// Expands the placeholders of a mount. The dry run refuses those that cannot be expanded.
pub(super) fn expand_mount(
    spec: &ServiceSpec,
    mount: &Mount,
    slot: u64,
    node: Option<&Node>,
    ids: PlaceholderIds,
) -> Option<Mount> {
    let container = ContainerSpec { mounts: vec![mount.clone()], ..ContainerSpec::default() };
    let expanded = placeholders(spec, slot, node, ids).expand_container(&container);
    expanded.unwrap_or(container).mounts.pop()
}

/// Docker keeps the first options of a volume. Drover applies those of the spec, or else gets those of Docker.
fn resolve_volume(
    name: String,
    in_spec: BTreeMap<String, String>,
    daemon: Daemon,
    node: Option<&Node>,
) -> Option<Backing> {
    let existing = node.and_then(|node| node.volume(&name));
    let is_absent = existing.is_none() && node.is_some_and(|node| node.dockerd.is_some());
    let options = match existing {
        _ if !in_spec.is_empty() && (daemon == Daemon::Drover || is_absent) => in_spec,
        Some(volume) if volume.location == Location::External => volume.options.clone(),
        Some(_) | None => return (!name.is_empty()).then_some(Backing::Volume(name)),
    };
    let is_memory = options.get("type").is_some_and(|kind| kind == "tmpfs")
        && options.get("o").is_none_or(|flags| !flags.contains("bind"));
    (!is_memory).then_some(Backing::Device(options))
}

/// Returns `true` if a path of the host has no data of a service.
pub fn is_system_path(path: &str) -> bool {
    let path = normalize(path);
    // The type of the file is unknown. Elsewhere, this may be the name of a directory with persistent data.
    let is_socket = path.extension().is_some_and(|it| it == "sock")
        && (path.starts_with("/run") || path.starts_with("/var/run"));
    is_socket || SYSTEM_PATHS.iter().any(|it| path.starts_with(it))
}

/// Resolves `..` without regard to symbolic links.
fn normalize(path: &str) -> PathBuf {
    let mut normal = PathBuf::new();
    for component in Path::new(path).components() {
        if component == Component::ParentDir {
            normal.pop();
        } else {
            normal.push(component);
        }
    }
    normal
}
