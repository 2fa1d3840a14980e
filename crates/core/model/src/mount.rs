//! Mounts of a container.

use crate::{Invalid, Labels};

/// The source of a project volume that starts without files.
pub const EMPTY_PROJECT_SOURCE: &str = "empty";

/// Returns the source of a project volume with these labels.
pub fn project_source_in(labels: &Labels) -> Option<&str> {
    label::PROJECT_SOURCE.text_in(labels)
}

/// Returns what a volume with these labels has last got its files from, if it follows a built image.
pub fn image_source_in(labels: &Labels) -> Option<&str> {
    label::IMAGE_SOURCE.text_in(labels)
}

/// A mount of a container.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Mount {
    pub kind: MountKind,
    /// The path on the host, or the name of the volume or image; empty for an anonymous volume and for tmpfs.
    pub source: String,
    /// The path inside the container.
    pub target: String,
    pub read_only: bool,
    /// Accepted for compatibility; Linux ignores it.
    pub consistency: String,
}

/// The type of a mount, with its options.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum MountKind {
    /// A path on the host.
    Bind(BindOptions),
    Volume(VolumeOptions),
    /// Memory.
    Tmpfs(TmpfsOptions),
    /// The files of an image.
    Image {
        /// A path inside the image.
        subpath: String,
    },
}

/// Options of a bind mount.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct BindOptions {
    /// `private`, `rprivate`, `shared`, `rshared`, `slave`, `rslave`; empty means `rprivate`.
    pub propagation: String,
    /// Leaves out the mounts below the source.
    pub non_recursive: bool,
    /// Creates the source if it does not exist.
    pub create_mountpoint: bool,
    /// Keeps the mounts below a read-only one writable.
    pub read_only_non_recursive: bool,
    /// Fails if the mounts below cannot be made read-only.
    pub read_only_force_recursive: bool,
}

/// Options of a volume.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct VolumeOptions {
    /// Leaves a new volume empty instead of copying the image's files into it.
    pub no_copy: bool,
    /// Labels of a new volume.
    pub labels: Labels,
    /// A path inside the volume.
    pub subpath: String,
    /// The driver of a new volume, and its options.
    pub driver: Option<(String, Labels)>,
}

/// Options of a tmpfs mount.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct TmpfsOptions {
    /// 0 means the kernel's default.
    pub size_bytes: u64,
    /// The mode of the root directory; 0 means 1777.
    pub mode: u32,
    /// Further mount options, each a key or a key and a value.
    pub options: Vec<Vec<String>>,
}

/// Refuses mounts that every node would refuse, with the same error messages.
pub(crate) fn validate(mounts: &[Mount]) -> Result<(), Invalid> {
    let mut targets = std::collections::BTreeSet::new();
    for mount in mounts {
        if let Some(reason) = mount.invalid_reason() {
            let kind = mount.kind.name();
            return Err(Invalid::because(format!(
                "ContainerSpec: invalid mount config for type {kind:?}: {reason}"
            )));
        }
        if !targets.insert(mount.target.trim_end_matches('/')) {
            return Err(Invalid::because(format!("ContainerSpec: duplicate mount point: {}", mount.target)));
        }
    }
    Ok(())
}

impl MountKind {
    fn name(&self) -> &'static str {
        match self {
            Self::Bind(_) => "bind",
            Self::Volume(_) => "volume",
            Self::Tmpfs(_) => "tmpfs",
            Self::Image { .. } => "image",
        }
    }
}

impl Mount {
    /// The types of file systems that several nodes mount at the same time.
    pub const NETWORK_FILE_SYSTEMS: [&str; 6] = ["nfs", "nfs4", "cifs", "smb3", "ceph", "glusterfs"];

    /// Returns `true` for a volume whose options name a network file system.
    pub fn is_network_volume(&self) -> bool {
        let MountKind::Volume(VolumeOptions { driver: Some((_, options)), .. }) = &self.kind else {
            return false;
        };
        options.get("type").is_some_and(|kind| Self::NETWORK_FILE_SYSTEMS.contains(&kind.as_str()))
    }

    /// Returns the options of a volume that has a name, and is therefore kept after its container.
    pub fn named_volume(&self) -> Option<&VolumeOptions> {
        match &self.kind {
            MountKind::Volume(options) => (!self.source.is_empty()).then_some(options),
            MountKind::Bind(_) | MountKind::Tmpfs(_) | MountKind::Image { .. } => None,
        }
    }

    /// Returns `true` for a named volume without mount options, whose files are therefore on one node.
    pub fn is_local_volume(&self) -> bool {
        let is_plain = |(driver, options): &(String, Labels)| {
            options.is_empty() && matches!(driver.as_str(), "" | "local")
        };
        self.named_volume().is_some_and(|volume| volume.driver.as_ref().is_none_or(is_plain))
    }

    /// Returns `true` for the kinds of mounts that can bind a replica to a node.
    pub fn can_bind_replica(&self) -> bool {
        self.is_local_volume() || matches!(self.kind, MountKind::Bind(_)) || self.host_directory().is_some()
    }

    /// Returns the source of a project volume: the name of a project archive, or [`EMPTY_PROJECT_SOURCE`].
    pub fn project_source(&self) -> Option<&str> {
        project_source_in(&self.named_volume()?.labels).filter(|_| self.is_local_volume())
    }

    /// Returns `true` for a volume to which releases deliver the files of the project, or those of a built image.
    pub fn receives_files(&self) -> bool {
        let follows_image = |volume: &VolumeOptions| image_source_in(&volume.labels).is_some();
        self.project_source().is_some()
            || self.is_local_volume() && self.named_volume().is_some_and(follows_image)
    }

    /// Returns the name of the project archive from which a project volume gets its files.
    pub fn initial_archive(&self) -> Option<&str> {
        self.project_source().filter(|source| *source != EMPTY_PROJECT_SOURCE)
    }

    /// Returns `true` for a writable volume that the next task of a slot mounts too.
    pub fn is_persistent_writable_volume(&self) -> bool {
        let is_per_task = [".Task.ID", ".Task.Name"].iter().any(|field| self.source.contains(field));
        self.named_volume().is_some() && !is_per_task && !self.read_only
    }

    fn invalid_reason(&self) -> Option<String> {
        // A template is expanded on the node.
        let is_relative = |path: &str| !path.starts_with('/') && !path.starts_with("{{");
        let relative = |path: &str| format!("invalid mount path: '{path}' mount path must be absolute");
        let has_source = !self.source.is_empty();
        match &self.kind {
            _ if self.target.is_empty() => Some("field Target must not be empty".to_owned()),
            _ if is_relative(&self.target) => Some(relative(&self.target)),
            MountKind::Bind(_) | MountKind::Image { .. } if !has_source => {
                Some("field Source must not be empty".to_owned())
            }
            MountKind::Bind(_) if is_relative(&self.source) => Some(relative(&self.source)),
            // This excludes placeholders too, which would select an archive after the authorization.
            MountKind::Volume(_)
                if self
                    .initial_archive()
                    .is_some_and(|name| crate::ProjectArchive::parse(name).is_none()) =>
            {
                Some(format!("the label {} must name a project archive", label::PROJECT_SOURCE.name))
            }
            MountKind::Tmpfs(_) if has_source => Some("field Source must not be specified".to_owned()),
            MountKind::Bind(_) | MountKind::Volume(_) | MountKind::Tmpfs(_) | MountKind::Image { .. } => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn invalid_mounts_are_refused() {
        let bind = || MountKind::Bind(BindOptions::default());
        let volume = || MountKind::Volume(VolumeOptions::default());
        let tmpfs = || MountKind::Tmpfs(TmpfsOptions::default());
        let project = |source: &str| {
            let labels = [(label::PROJECT_SOURCE.name.to_owned(), source.to_owned())].into();
            MountKind::Volume(VolumeOptions { labels, ..VolumeOptions::default() })
        };
        for (kind, source, target, expected_error) in [
            (project(EMPTY_PROJECT_SOURCE), "v", "/b", None),
            (project("{{.Service.Name}}"), "v", "/b", Some("must name a project archive")),
            (bind(), "/a", "/b", None),
            (bind(), "{{.Service.Name}}/x", "/b", None),
            (bind(), "", "/b", Some("type \"bind\": field Source must not be empty")),
            (bind(), "a", "/b", Some("'a' mount path must be absolute")),
            (volume(), "", "/b", None),
            (volume(), "v", "b", Some("type \"volume\": invalid mount path: 'b'")),
            (volume(), "v", "", Some("field Target must not be empty")),
            (tmpfs(), "", "/b", None),
            (tmpfs(), "x", "/b", Some("type \"tmpfs\": field Source must not be specified")),
        ] {
            let (source, target) = (source.to_owned(), target.to_owned());
            let mount = Mount { kind, source, target, read_only: false, consistency: String::new() };

            let refused = validate(std::slice::from_ref(&mount)).err().map(|error| error.to_string());

            assert_eq!(refused.is_some(), expected_error.is_some(), "{mount:?}: {refused:?}");
            assert!(
                expected_error.is_none_or(|expected_error| refused.unwrap().contains(expected_error)),
                "{mount:?}"
            );
        }
    }
}
