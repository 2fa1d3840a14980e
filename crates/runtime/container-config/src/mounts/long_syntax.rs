//! Mounts in the long syntax (`--mount`), and mounts of services.

use engine_json::Mount as JsonMount;
use model::{BindOptions, MountKind, TmpfsOptions, VolumeOptions};

use super::error::InvalidMount;
use super::{Mount, MountSource, Submounts, VolumeCreateOptions, normalize_target};
use crate::Error;

const PROPAGATIONS: &[&str] = &["", "private", "rprivate", "shared", "rshared", "slave", "rslave"];

/// Parses an entry of `Mounts`.
pub(super) fn parse(mount: &JsonMount) -> Result<Mount, Error> {
    let kind = mount.kind.as_str();
    parse_target(kind, &mount.target)?;
    // Services also accept other spellings, and an empty type.
    if !["bind", "volume", "tmpfs", "image"].contains(&kind) {
        return Err(invalid(kind, &InvalidMount::UnknownType));
    }
    let mount = model::Mount::try_from(mount.clone()).map_err(|error| Error::invalid(error.to_string()))?;
    Mount::try_from(&mount)
}

impl TryFrom<&model::Mount> for Mount {
    type Error = Error;

    fn try_from(mount: &model::Mount) -> Result<Self, Error> {
        let model::Mount { kind, source, target, read_only, consistency: _ } = mount;
        let (name, source) = match kind {
            MountKind::Bind(options) => ("bind", bind(source, *read_only, options)),
            MountKind::Volume(options) => ("volume", volume(source, options)),
            MountKind::Tmpfs(options) => ("tmpfs", tmpfs(source, options)),
            MountKind::Image { subpath } => ("image", image(source, subpath)),
        };
        Ok(Self {
            target: parse_target(name, target)?,
            source: source.map_err(|reason| invalid(name, &reason))?,
            read_only: *read_only || name == "image",
            mode: if name == "volume" { "z" } else { "" }.to_owned(),
        })
    }
}

fn parse_target(kind: &str, target: &str) -> Result<String, Error> {
    if target.is_empty() {
        return Err(invalid(kind, &InvalidMount::NoTarget));
    }
    normalize_target(target).map_err(|reason| invalid(kind, &reason))
}

fn invalid(kind: &str, reason: &InvalidMount) -> Error {
    Error::invalid(format!("invalid mount config for type \"{kind}\": {reason}"))
}

fn bind(source: &str, read_only: bool, options: &BindOptions) -> Result<MountSource, InvalidMount> {
    if source.is_empty() {
        return Err(InvalidMount::NoSource);
    }
    if !source.starts_with('/') {
        return Err(InvalidMount::RelativeSource);
    }
    if !PROPAGATIONS.contains(&options.propagation.as_str()) {
        return Err(InvalidMount::Propagation);
    }
    if options.read_only_force_recursive && !read_only {
        return Err(InvalidMount::RecursiveButWritable);
    }
    if options.read_only_force_recursive && options.read_only_non_recursive {
        return Err(InvalidMount::ConflictingRecursion);
    }
    let submounts = match (options.non_recursive, options.read_only_non_recursive) {
        (true, _) => Submounts::Excluded,
        (false, true) => Submounts::Writable,
        (false, false) => Submounts::Included,
    };
    Ok(MountSource::Bind {
        path: super::clean_path(source),
        propagation: options.propagation.clone(),
        submounts,
        is_created_if_missing: options.create_mountpoint,
    })
}

fn volume(source: &str, options: &VolumeOptions) -> Result<MountSource, InvalidMount> {
    let VolumeOptions { no_copy, labels, subpath, driver } = options;
    if source.is_empty() && !subpath.is_empty() {
        return Err(InvalidMount::AnonymousSubpath);
    }
    if !is_inside(subpath) {
        return Err(InvalidMount::SubpathOutsideVolume);
    }
    let (driver, options) = driver.clone().unwrap_or_default();
    Ok(MountSource::Volume {
        name: source.to_owned(),
        is_anonymous: source.is_empty(),
        subpath: subpath.clone(),
        is_populated: !no_copy,
        create_options: VolumeCreateOptions { driver, options, labels: labels.clone() },
    })
}

fn image(source: &str, subpath: &str) -> Result<MountSource, InvalidMount> {
    if source.is_empty() {
        return Err(InvalidMount::NoSource);
    }
    if !is_inside(subpath) {
        return Err(InvalidMount::SubpathOutsideImage);
    }
    Ok(MountSource::Image { name: source.to_owned(), id: String::new(), subpath: subpath.to_owned() })
}

/// Returns `true` if a relative path does not escape its root with `..`.
fn is_inside(subpath: &str) -> bool {
    !subpath.starts_with('/') && subpath.split('/').all(|part| part != "..")
}

fn tmpfs(source: &str, options: &TmpfsOptions) -> Result<MountSource, InvalidMount> {
    let TmpfsOptions { size_bytes, mode, options } = options;
    if !source.is_empty() {
        return Err(InvalidMount::UnexpectedSource);
    }
    Ok(MountSource::Tmpfs {
        size_bytes: (*size_bytes != 0).then_some(*size_bytes),
        mode: (*mode != 0).then_some(*mode),
        options: options.iter().map(|words| words.join("=")).collect(),
    })
}

#[cfg(test)]
mod tests {
    use engine_json::{BindOptions, ImageOptions, TmpfsOptions, VolumeOptions};

    use super::*;

    fn json_mount(kind: &str, source: &str, target: &str) -> JsonMount {
        JsonMount { kind: kind.into(), source: source.into(), target: target.into(), ..JsonMount::default() }
    }

    #[test]
    fn invalid_values_are_refused_with_dockers_error_messages() {
        let bind_options = Some(BindOptions::default());
        let volume_options = Some(VolumeOptions::default());
        let subpath =
            |subpath: &str| Some(VolumeOptions { subpath: subpath.into(), ..VolumeOptions::default() });
        for (mount, reason) in [
            (json_mount("bind", "/a", ""), "field Target must not be empty"),
            (json_mount("bind", "/a", "b"), "invalid mount path: 'b' mount path must be absolute"),
            (json_mount("bind", "", "/b"), "field Source must not be empty"),
            (
                JsonMount { volume_options: volume_options.clone(), ..json_mount("bind", "/a", "/b") },
                "field VolumeOptions must not be specified",
            ),
            (
                JsonMount { bind_options, ..json_mount("volume", "v", "/b") },
                "field BindOptions must not be specified",
            ),
            (
                JsonMount {
                    read_only: true,
                    bind_options: Some(BindOptions {
                        read_only_non_recursive: true,
                        read_only_force_recursive: true,
                        ..BindOptions::default()
                    }),
                    ..json_mount("bind", "/a", "/b")
                },
                "ReadOnlyNonRecursive and ReadOnlyForceRecursive are mutually exclusive",
            ),
            (json_mount("tmpfs", "x", "/b"), "field Source must not be specified"),
            (json_mount("image", "", "/b"), "field Source must not be empty"),
            (
                JsonMount {
                    image_options: Some(ImageOptions { subpath: "/x".into() }),
                    ..json_mount("image", "i", "/b")
                },
                "subpath must be a relative path within the image",
            ),
            (json_mount("pipe", "x", "/b"), "mount type unknown"),
            (
                JsonMount { volume_options: subpath("x"), ..json_mount("volume", "", "/b") },
                "must not set Subpath when using anonymous volumes",
            ),
            (
                JsonMount { volume_options: subpath("../x"), ..json_mount("volume", "v", "/b") },
                "subpath must be a relative path within the volume",
            ),
        ] {
            let error = parse(&mount).unwrap_err();
            assert_eq!(
                error.message(),
                format!("invalid mount config for type \"{}\": {reason}", mount.kind)
            );
        }
    }

    #[test]
    fn mount_options_are_converted() {
        let bind_options = Some(BindOptions { read_only_non_recursive: true, ..BindOptions::default() });
        let bind =
            parse(&JsonMount { bind_options, read_only: true, ..json_mount("bind", "/a/", "/b") }).unwrap();
        let tmpfs_options =
            Some(TmpfsOptions { size_bytes: 5, mode: 0o700, options: vec![vec!["exec".into()]] });
        let tmpfs = parse(&JsonMount { tmpfs_options, ..json_mount("tmpfs", "", "/t") }).unwrap();
        let volume = parse(&json_mount("volume", "", "/v")).unwrap();

        assert!(bind.read_only);
        assert!(matches!(
            bind.source,
            MountSource::Bind { path, submounts: Submounts::Writable, is_created_if_missing: false, .. } if path == "/a"
        ));
        assert_eq!(
            tmpfs.source,
            MountSource::Tmpfs { size_bytes: Some(5), mode: Some(0o700), options: vec!["exec".into()] }
        );
        assert!(matches!(volume.source, MountSource::Volume { is_anonymous: true, is_populated: true, .. }));
    }
}
