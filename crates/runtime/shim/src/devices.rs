//! Device nodes and device access rules of a container.

use std::fs;
use std::os::unix::fs::{FileTypeExt, MetadataExt};
use std::path::{Path, PathBuf};

use cgroup::{Access, DeviceKind as Kind, DevicePolicy, DeviceRule as Rule};

use crate::error::{DeviceError, InvalidSpec, SetupError};
use crate::user::User;
use crate::{Device, Spec};

/// Docker's default rules: every node can be created, and the harmless ones can be used.
const DEFAULT_RULES: &[&str] = &[
    "c *:* m",
    "b *:* m",
    "c 1:3 rwm",
    "c 1:5 rwm",
    "c 1:7 rwm",
    "c 1:8 rwm",
    "c 1:9 rwm",
    "c 5:0 rwm",
    "c 5:1 rwm",
    "c 5:2 rwm",
    "c 10:200 rwm",
    "c 136:* rwm",
];
/// Entries of `/dev` that each container has as its own.
const PRIVATE_NODES: &[&str] = &["pts", "shm", "mqueue", "fd", "console", "ptmx"];
/// The maximum depth of a device directory; `/dev` has three levels.
const DEPTH_MAX: usize = 8;

/// A device node to be created in the container.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct DeviceNode {
    pub target: PathBuf,
    pub kind: Kind,
    pub major: u32,
    pub minor: u32,
    pub mode: u32,
    pub uid: u32,
    pub gid: u32,
    pub access: Access,
}

/// Returns the device nodes that the spec adds to the default ones.
pub(crate) fn nodes(spec: &Spec, user: &User) -> Result<Vec<DeviceNode>, SetupError> {
    let mut nodes = Vec::new();
    if spec.privileged {
        gather(Path::new("/dev"), Path::new("/dev"), Access::ALL, 0, &mut nodes);
    }
    let declared = spec.cdi_nodes.iter().map(|node| cdi_node(node, user).map(|node| vec![node]));
    for added in declared.chain(spec.devices.iter().map(nodes_of_device)) {
        let added = added?;
        // If a target is listed twice, the last one wins.
        nodes.retain(|node| added.iter().all(|other| other.target != node.target));
        nodes.extend(added);
    }
    Ok(nodes)
}

/// Returns the device access of the container.
pub(crate) fn allowed(spec: &Spec, nodes: &[DeviceNode]) -> Result<DevicePolicy, InvalidSpec> {
    if spec.privileged {
        return Ok(DevicePolicy::All);
    }
    let default_rules = DEFAULT_RULES.iter().map(|text| text.parse());
    let nodes = nodes.iter().map(|node| {
        let DeviceNode { kind, major, minor, access, .. } = *node;
        Ok(Rule { kind: Some(kind), major: Some(major), minor: Some(minor), access })
    });
    let rules = default_rules.chain(nodes).chain(spec.device_rules.iter().map(|text| text.parse()));
    Ok(DevicePolicy::Only(rules.collect::<Result<_, _>>()?))
}

/// Returns the device nodes of an entry in the spec: one, or all those in a directory.
fn nodes_of_device(device: &Device) -> Result<Vec<DeviceNode>, SetupError> {
    let Device { host, target, permissions } = device;
    let failed = |reason| SetupError::Device { path: host.clone(), reason };
    let access = match permissions.as_str() {
        "" => Access::ALL,
        text => Access::parse(text).ok_or_else(|| failed(DeviceError::Mode(text.to_owned())))?,
    };
    let meta = fs::metadata(host).map_err(|error| match error.kind() {
        std::io::ErrorKind::NotFound => failed(DeviceError::NoSuchFile),
        _ => failed(DeviceError::Io(error)),
    })?;
    if meta.is_dir() {
        let mut nodes = Vec::new();
        gather(host, target, access, 0, &mut nodes);
        return Ok(nodes);
    }
    node(&meta, target, access).map(|node| vec![node]).ok_or_else(|| failed(DeviceError::NotDeviceNode))
}

/// Returns a node of a CDI specification. Its numbers default to those of the host's node, its owner to the user.
fn cdi_node(declared: &cdi::DeviceNode, user: &User) -> Result<DeviceNode, SetupError> {
    let cdi::DeviceNode { path, host_path, kind, major, minor, file_mode, permissions, uid, gid } = declared;
    let host_path = host_path.as_ref().unwrap_or(path);
    let failed = |reason| SetupError::CdiDevice { path: host_path.clone(), reason };
    let access = match permissions.as_str() {
        "" => Access::ALL,
        text => Access::parse(text).ok_or_else(|| failed(DeviceError::Permissions(text.to_owned())))?,
    };
    let on_host = fs::metadata(host_path).ok().and_then(|meta| node(&meta, path, access));
    let kind = match kind.as_str() {
        "" => on_host.as_ref().map(|node| node.kind),
        "b" => Some(Kind::Block),
        "c" | "u" => Some(Kind::Character),
        other => return Err(failed(DeviceError::UnsupportedType(other.to_owned()))),
    };
    let numbers = major.filter(|major| *major != 0).map(|major| (major, minor.unwrap_or(0)));
    let numbers = numbers.or(on_host.as_ref().map(|node| (node.major, node.minor)));
    let (kind, (major, minor)) = kind.zip(numbers).ok_or_else(|| failed(DeviceError::NoSuchDevice))?;
    let mode = file_mode.or(on_host.map(|node| node.mode)).unwrap_or(0o666) & 0o7777;
    let (uid, gid) = (uid.unwrap_or(user.uid), gid.unwrap_or(user.gid));
    Ok(DeviceNode { target: path.clone(), kind, major, minor, mode, uid, gid, access })
}

/// Collects the device nodes in a directory tree; unreadable directories are skipped.
fn gather(dir: &Path, target: &Path, access: Access, depth: usize, nodes: &mut Vec<DeviceNode>) {
    let Ok(entries) = fs::read_dir(dir) else { return };
    for entry in entries.flatten() {
        let name = entry.file_name();
        let Ok(meta) = entry.metadata() else { continue };
        if dir == Path::new("/dev") && PRIVATE_NODES.iter().any(|private| name == *private) {
            continue;
        }
        let target = target.join(&name);
        if meta.is_dir() && depth < DEPTH_MAX {
            gather(&entry.path(), &target, access, depth + 1, nodes);
        } else {
            nodes.extend(node(&meta, &target, access));
        }
    }
}

fn node(meta: &fs::Metadata, target: &Path, access: Access) -> Option<DeviceNode> {
    let kind = match meta.file_type() {
        kind if kind.is_char_device() => Kind::Character,
        kind if kind.is_block_device() => Kind::Block,
        _ => return None,
    };
    Some(DeviceNode {
        target: target.to_owned(),
        kind,
        major: libc::major(meta.rdev()),
        minor: libc::minor(meta.rdev()),
        mode: meta.mode() & 0o7777,
        uid: meta.uid(),
        gid: meta.gid(),
        access,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn device(host: &str, target: &str, permissions: &str) -> Device {
        Device { host: host.into(), target: target.into(), permissions: permissions.into() }
    }

    #[test]
    fn default_device_rules_are_valid() {
        assert!(DEFAULT_RULES.iter().all(|text| text.parse::<Rule>().is_ok()));
    }

    #[test]
    fn device_of_the_host_becomes_a_node_and_a_rule() {
        let spec = Spec { devices: vec![device("/dev/null", "/dev/void", "r")], ..Spec::default() };

        let nodes = nodes(&spec, &User::default()).unwrap();

        let [node] = nodes.as_slice() else { panic!("{nodes:?}") };
        assert_eq!(
            (node.target.to_str(), node.kind, node.major, node.minor),
            (Some("/dev/void"), Kind::Character, 1, 3)
        );
        let DevicePolicy::Only(rules) = allowed(&spec, &nodes).unwrap() else { panic!() };
        assert_eq!(rules.last().unwrap().to_string(), "c 1:3 r");
        assert_eq!(rules.len(), DEFAULT_RULES.len() + 1);
    }

    #[test]
    fn device_directory_adds_all_its_devices() {
        let spec = Spec { devices: vec![device("/dev", "/dev/all", "")], ..Spec::default() };

        let nodes = nodes(&spec, &User::default()).unwrap();

        assert!(nodes.iter().any(|node| node.target == Path::new("/dev/all/null")));
        assert!(nodes.iter().all(|node| !node.target.starts_with("/dev/all/pts")));
    }

    #[test]
    fn non_device_path_is_refused_with_the_docker_message() {
        let error_for = |device| {
            nodes(&Spec { devices: vec![device], ..Spec::default() }, &User::default())
                .unwrap_err()
                .to_string()
        };
        let words = "error gathering device information while adding custom device";

        assert_eq!(
            error_for(device("/dev/nothing", "/x", "")),
            format!("{words} \"/dev/nothing\": no such file or directory")
        );
        assert_eq!(
            error_for(device("/etc/passwd", "/x", "")),
            format!("{words} \"/etc/passwd\": not a device node")
        );
        assert_eq!(
            error_for(device("/dev/null", "/x", "rx")),
            format!("{words} \"/dev/null\": invalid device mode: rx")
        );
    }
}
