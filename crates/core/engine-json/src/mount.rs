//! Mounts of containers.

use model::{Invalid, MountKind};
use serde::{Deserialize, Serialize};

use crate::omitempty::empty;
use crate::{Driver, Labels};

/// A mount in a container.
#[serde_with::apply(_ => #[serde(skip_serializing_if = "empty")])]
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct Mount {
    /// `bind`, `volume`, `tmpfs` or `image`; empty means `bind`, as in Swarm.
    #[serde(rename = "Type")]
    pub kind: String,
    /// A host path, or the name of a volume or an image.
    pub source: String,
    /// The path inside the container.
    pub target: String,
    pub read_only: bool,
    /// A hint that Linux ignores.
    pub consistency: String,
    pub bind_options: Option<BindOptions>,
    pub volume_options: Option<VolumeOptions>,
    pub image_options: Option<ImageOptions>,
    pub tmpfs_options: Option<TmpfsOptions>,
}

/// Options of a bind mount.
#[serde_with::apply(_ => #[serde(skip_serializing_if = "empty")])]
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct BindOptions {
    /// The propagation of mounts between the container and the host.
    pub propagation: String,
    /// Excludes mounts below the source.
    pub non_recursive: bool,
    /// Creates a missing source.
    pub create_mountpoint: bool,
    /// Keeps mounts below a read-only one writable.
    pub read_only_non_recursive: bool,
    /// Fails if mounts below cannot be made read-only.
    pub read_only_force_recursive: bool,
}

/// Options of a volume.
#[serde_with::apply(_ => #[serde(skip_serializing_if = "empty")])]
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct VolumeOptions {
    /// Keeps a new volume empty, instead of populating it from the image.
    pub no_copy: bool,
    /// Labels of a new volume.
    pub labels: Labels,
    /// A path inside the volume.
    pub subpath: String,
    /// The driver of a new volume.
    pub driver_config: Option<Driver>,
}

/// Options of an image mount.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct ImageOptions {
    /// A path inside the image.
    #[serde(skip_serializing_if = "empty")]
    pub subpath: String,
}

/// Options of a tmpfs mount.
#[serde_with::apply(_ => #[serde(skip_serializing_if = "empty")])]
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct TmpfsOptions {
    pub size_bytes: i64,
    /// The mode of its root directory.
    pub mode: u32,
    /// Further mount options.
    pub options: Vec<Vec<String>>,
}

impl TryFrom<Mount> for model::Mount {
    type Error = Invalid;

    fn try_from(mount: Mount) -> Result<Self, Invalid> {
        let Mount {
            kind,
            source,
            target,
            read_only,
            consistency,
            bind_options,
            volume_options,
            image_options,
            tmpfs_options,
        } = mount;
        let name = kind.to_ascii_lowercase();
        for (expected_type, options, is_given) in [
            ("bind", "BindOptions", bind_options.is_some()),
            ("volume", "VolumeOptions", volume_options.is_some()),
            ("tmpfs", "TmpfsOptions", tmpfs_options.is_some()),
            ("image", "ImageOptions", image_options.is_some()),
        ] {
            if is_given && expected_type != name && !(name.is_empty() && expected_type == "bind") {
                return Err(Invalid::because(format!(
                    "invalid mount config for type {name:?}: field {options} must not be specified"
                )));
            }
        }
        let kind = match name.as_str() {
            "" | "bind" => MountKind::Bind(bind(bind_options.unwrap_or_default())?),
            "volume" => MountKind::Volume(volume(volume_options.unwrap_or_default())),
            "tmpfs" => MountKind::Tmpfs(tmpfs(tmpfs_options.unwrap_or_default())?),
            "image" => MountKind::Image { subpath: image_options.unwrap_or_default().subpath },
            _ => {
                return Err(Invalid::because(format!(
                    "invalid MountType: {kind:?}: use bind, volume, tmpfs or image"
                )));
            }
        };
        Ok(Self { kind, source, target, read_only, consistency })
    }
}

fn bind(options: BindOptions) -> Result<model::BindOptions, Invalid> {
    let BindOptions {
        propagation,
        non_recursive,
        create_mountpoint,
        read_only_non_recursive,
        read_only_force_recursive,
    } = options;
    let propagation = propagation.to_ascii_lowercase();
    if !["", "private", "rprivate", "shared", "rshared", "slave", "rslave"].contains(&propagation.as_str()) {
        return Err(Invalid::because(format!("invalid MountPropagation: {propagation:?}")));
    }
    Ok(model::BindOptions {
        propagation,
        non_recursive,
        create_mountpoint,
        read_only_non_recursive,
        read_only_force_recursive,
    })
}

fn volume(VolumeOptions { no_copy, labels, subpath, driver_config }: VolumeOptions) -> model::VolumeOptions {
    let driver = driver_config.map(|Driver { name, options }| (name, options));
    model::VolumeOptions { no_copy, labels, subpath, driver }
}

fn tmpfs(TmpfsOptions { size_bytes, mode, options }: TmpfsOptions) -> Result<model::TmpfsOptions, Invalid> {
    let size_bytes = u64::try_from(size_bytes)
        .map_err(|_| Invalid::because(format!("invalid tmpfs size {size_bytes}: it cannot be negative")))?;
    Ok(model::TmpfsOptions { size_bytes, mode, options })
}

impl From<&model::Mount> for Mount {
    fn from(mount: &model::Mount) -> Self {
        let model::Mount { kind, source, target, read_only, consistency } = mount;
        let plain = Self {
            source: source.clone(),
            target: target.clone(),
            read_only: *read_only,
            consistency: consistency.clone(),
            ..Self::default()
        };
        match kind {
            MountKind::Bind(options) => {
                Self { kind: "bind".into(), bind_options: unless_empty(show_bind(options)), ..plain }
            }
            MountKind::Volume(options) => {
                Self { kind: "volume".into(), volume_options: unless_empty(show_volume(options)), ..plain }
            }
            MountKind::Tmpfs(options) => {
                Self { kind: "tmpfs".into(), tmpfs_options: unless_empty(show_tmpfs(options)), ..plain }
            }
            MountKind::Image { subpath } => {
                let options = ImageOptions { subpath: subpath.clone() };
                Self { kind: "image".into(), image_options: unless_empty(options), ..plain }
            }
        }
    }
}

fn unless_empty<T: Default + PartialEq>(options: T) -> Option<T> {
    (!empty(&options)).then_some(options)
}

fn show_bind(options: &model::BindOptions) -> BindOptions {
    let model::BindOptions {
        propagation,
        non_recursive,
        create_mountpoint,
        read_only_non_recursive,
        read_only_force_recursive,
    } = options;
    BindOptions {
        propagation: propagation.clone(),
        non_recursive: *non_recursive,
        create_mountpoint: *create_mountpoint,
        read_only_non_recursive: *read_only_non_recursive,
        read_only_force_recursive: *read_only_force_recursive,
    }
}

fn show_volume(
    model::VolumeOptions { no_copy, labels, subpath, driver }: &model::VolumeOptions,
) -> VolumeOptions {
    VolumeOptions {
        no_copy: *no_copy,
        labels: labels.clone(),
        subpath: subpath.clone(),
        driver_config: driver
            .as_ref()
            .map(|(name, options)| Driver { name: name.clone(), options: options.clone() }),
    }
}

fn show_tmpfs(model::TmpfsOptions { size_bytes, mode, options }: &model::TmpfsOptions) -> TmpfsOptions {
    TmpfsOptions {
        size_bytes: i64::try_from(*size_bytes).unwrap_or(i64::MAX),
        mode: *mode,
        options: options.clone(),
    }
}
