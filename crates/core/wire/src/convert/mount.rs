//! Conversion of mounts.

use model::{Mount, MountKind, TmpfsOptions, VolumeOptions};

use crate::pb::{self, mount::Kind};

messages! {
    Mount { kind, source, target, read_only, consistency }
}

same!(BindOptions {
    propagation,
    non_recursive,
    create_mountpoint,
    read_only_non_recursive,
    read_only_force_recursive,
});

nested!(MountKind as Kind);

impl From<&MountKind> for Kind {
    fn from(kind: &MountKind) -> Self {
        match kind {
            MountKind::Bind(options) => Self::Bind(options.into()),
            MountKind::Volume(options) => Self::Volume(options.into()),
            MountKind::Tmpfs(options) => Self::Tmpfs(options.into()),
            MountKind::Image { subpath } => Self::Image(pb::ImageOptions { subpath: subpath.clone() }),
        }
    }
}

impl From<Kind> for MountKind {
    fn from(kind: Kind) -> Self {
        match kind {
            Kind::Bind(options) => Self::Bind(options.into()),
            Kind::Volume(options) => Self::Volume(options.into()),
            Kind::Tmpfs(options) => Self::Tmpfs(options.into()),
            Kind::Image(pb::ImageOptions { subpath }) => Self::Image { subpath },
        }
    }
}

impl From<&VolumeOptions> for pb::VolumeOptions {
    fn from(options: &VolumeOptions) -> Self {
        let VolumeOptions { no_copy, labels, subpath, driver } = options;
        let driver = driver
            .as_ref()
            .map(|(name, options)| pb::VolumeDriver { name: name.clone(), options: options.clone() });
        Self { no_copy: *no_copy, labels: labels.clone(), subpath: subpath.clone(), driver }
    }
}

impl From<pb::VolumeOptions> for VolumeOptions {
    fn from(options: pb::VolumeOptions) -> Self {
        let pb::VolumeOptions { no_copy, labels, subpath, driver } = options;
        let driver = driver.map(|pb::VolumeDriver { name, options }| (name, options));
        Self { no_copy, labels, subpath, driver }
    }
}

impl From<&TmpfsOptions> for pb::TmpfsOptions {
    fn from(options: &TmpfsOptions) -> Self {
        let TmpfsOptions { size_bytes, mode, options } = options;
        let options =
            options.iter().map(|parts| pb::tmpfs_options::Option { parts: parts.clone() }).collect();
        Self { size_bytes: *size_bytes, mode: *mode, options }
    }
}

impl From<pb::TmpfsOptions> for TmpfsOptions {
    fn from(options: pb::TmpfsOptions) -> Self {
        let pb::TmpfsOptions { size_bytes, mode, options } = options;
        let options = options.into_iter().map(|pb::tmpfs_options::Option { parts }| parts).collect();
        Self { size_bytes, mode, options }
    }
}
