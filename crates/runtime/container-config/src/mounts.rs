//! The mounts of a container, parsed from all syntaxes of the Engine API: `Binds`, `Mounts`, `Tmpfs`, `VolumesFrom`
//! and `Volumes`.

mod error;
mod long_syntax;
mod short_syntax;

use std::collections::BTreeMap;
use std::path::{Component, Path, PathBuf};

use engine_json::Labels;
use engine_json::container::{Config, HostConfig};
use serde::{Deserialize, Serialize};

use crate::Error;
use error::InvalidMount;

/// A mount of a container, resolved when the container is created.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Mount {
    /// The absolute path in the container.
    pub target: String,
    pub source: MountSource,
    pub read_only: bool,
    /// The options as given by the user, for inspect.
    pub mode: String,
}

/// The source of a mount.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum MountSource {
    /// A path of the host.
    Bind {
        /// The absolute path on the host.
        path: String,
        /// The mount propagation in Docker's notation; empty means `rprivate`.
        propagation: String,
        /// The treatment of mounts below the path.
        submounts: Submounts,
        /// Whether a missing path is created as a directory.
        #[serde(rename = "is_made")]
        is_created_if_missing: bool,
    },
    Volume {
        /// The name; empty until a name is generated for an anonymous volume.
        name: String,
        /// Whether the volume is anonymous, so that it is removed with the container.
        is_anonymous: bool,
        /// The directory of the volume to mount; empty selects its root.
        subpath: String,
        /// Whether an empty volume is populated with the image's files at the target.
        #[serde(rename = "is_filled")]
        is_populated: bool,
        /// The options for creating the volume if it does not exist.
        #[serde(rename = "making")]
        create_options: VolumeCreateOptions,
    },
    /// The read-only file system of another image.
    Image {
        /// The image reference as given by the user.
        name: String,
        /// The image ID, `sha256:…`; empty until the reference is resolved.
        id: String,
        /// The path in the image to mount; empty selects its root.
        subpath: String,
    },
    Tmpfs {
        /// The maximum size; `None` selects the kernel's default.
        size_bytes: Option<u64>,
        /// The mode of the root directory.
        mode: Option<u32>,
        /// Additional options of mount(8).
        options: Vec<String>,
    },
}

/// The treatment of mounts below the source of a bind mount.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Submounts {
    /// They are included, and read-only if the bind mount is.
    #[default]
    Included,
    /// They are included, and stay writable.
    Writable,
    /// They are not included (a non-recursive bind mount).
    Excluded,
}

/// The options for creating a volume.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct VolumeCreateOptions {
    /// The driver; empty means `local`.
    pub driver: String,
    pub options: Labels,
    pub labels: Labels,
}

impl Mount {
    /// Returns the mount for a container that uses it through `VolumesFrom`. The volume is populated only for the
    /// container that defines it.
    fn for_volumes_from(&self, mode: &str) -> Mount {
        let mut source = self.source.clone();
        if let MountSource::Volume { is_populated, .. } = &mut source {
            *is_populated = false;
        }
        let read_only = self.read_only || mode == "ro";
        Mount { source, read_only, mode: mode.to_owned(), target: self.target.clone() }
    }

    /// Returns the host path of a bind mount.
    pub fn bind_path(&self) -> Option<&str> {
        match &self.source {
            MountSource::Bind { path, .. } => Some(path),
            MountSource::Volume { .. } | MountSource::Image { .. } | MountSource::Tmpfs { .. } => None,
        }
    }

    /// Returns the name of the mounted volume; `None` for other mounts.
    pub fn volume_name(&self) -> Option<&str> {
        match &self.source {
            MountSource::Volume { name, .. } => Some(name),
            MountSource::Bind { .. } | MountSource::Image { .. } | MountSource::Tmpfs { .. } => None,
        }
    }
}

/// Returns all mounts of a container, sorted by target.
///
/// `others` are the mounts of the containers in `VolumesFrom`, in the same order; later ones override earlier ones.
/// The container's own mounts override those, and anonymous volumes are used only for the remaining paths of `Volumes`.
/// Two own mounts with the same target are an error.
pub fn resolve(
    config: &Config,
    host_config: &HostConfig,
    others: &[Vec<Mount>],
) -> Result<Vec<Mount>, Error> {
    let mut mounts: BTreeMap<String, Mount> = BTreeMap::new();
    for (entry, inherited) in host_config.volumes_from.iter().zip(others) {
        let (_, mode) = parse_volumes_from(entry)?;
        for mount in inherited {
            mounts.insert(mount.target.clone(), mount.for_volumes_from(mode));
        }
    }
    let own_mounts =
        host_config.binds.iter().map(|text| short_syntax::parse(text, &host_config.volume_driver));
    let own_mounts = own_mounts.chain(host_config.mounts.iter().map(long_syntax::parse));
    let tmpfs = host_config.tmpfs.iter().map(|(target, options)| parse_tmpfs(target, options));
    combine(mounts, own_mounts.chain(tmpfs), config, &host_config.volume_driver)
}

/// Returns all mounts of a task's container, sorted by target: those of its service, and anonymous volumes for the
/// remaining paths of `Volumes`.
pub fn resolve_for_task(config: &Config, own_mounts: Vec<Mount>) -> Result<Vec<Mount>, Error> {
    combine(BTreeMap::new(), own_mounts.into_iter().map(Ok), config, "")
}

fn combine(
    mut mounts: BTreeMap<String, Mount>,
    own_mounts: impl Iterator<Item = Result<Mount, Error>>,
    config: &Config,
    volume_driver: &str,
) -> Result<Vec<Mount>, Error> {
    let mut own_targets = Vec::new();
    for mount in own_mounts {
        let mount = mount?;
        if own_targets.contains(&mount.target) {
            return Err(Error::invalid(format!("Duplicate mount point: {}", mount.target)));
        }
        own_targets.push(mount.target.clone());
        mounts.insert(mount.target.clone(), mount);
    }
    for target in config.volumes.keys() {
        let target = normalize_target(target).map_err(|reason| {
            Error::invalid(format!("invalid volume specification: '{target}': {reason}"))
        })?;
        mounts.entry(target.clone()).or_insert_with(|| anonymous_volume(target, volume_driver));
    }
    Ok(mounts.into_values().collect())
}

/// Parses an entry of `VolumesFrom` into the container name and the mode.
pub fn parse_volumes_from(text: &str) -> Result<(&str, &str), Error> {
    let (name, mode) = text.split_once(':').unwrap_or((text, "rw"));
    if name.is_empty() {
        return Err(Error::invalid("volumes-from must not be an empty string"));
    }
    let options: Vec<&str> = mode.split(',').collect();
    if options.iter().any(|word| !matches!(*word, "rw" | "ro" | "z" | "Z")) {
        return Err(Error::invalid(format!("invalid mode: {mode}")));
    }
    Ok((name, if options.contains(&"ro") { "ro" } else { mode }))
}

/// Returns the mount for a `VOLUME` of an image.
pub fn anonymous_volume(target: String, driver: &str) -> Mount {
    let create_options = VolumeCreateOptions { driver: driver.to_owned(), ..VolumeCreateOptions::default() };
    let source = MountSource::Volume {
        name: String::new(),
        is_anonymous: true,
        subpath: String::new(),
        is_populated: true,
        create_options,
    };
    Mount { target, source, read_only: false, mode: String::new() }
}

/// Parses an entry of `Tmpfs`, whose options are those of mount(8).
fn parse_tmpfs(target: &str, options: &str) -> Result<Mount, Error> {
    let target = normalize_target(target)
        .map_err(|reason| Error::invalid(format!("invalid tmpfs option {target:?}: {reason}")))?;
    let mut tmpfs = (None, None, Vec::new());
    let mut read_only = false;
    for option in options.split(',').filter(|option| !option.is_empty()) {
        match option.split_once('=') {
            Some(("size", size)) if parse_size(size).is_some() => tmpfs.0 = parse_size(size),
            Some(("mode", mode)) => {
                let mode = u32::from_str_radix(mode, 8);
                tmpfs.1 = Some(mode.map_err(|_| Error::invalid(format!("invalid tmpfs option {option:?}")))?);
            }
            None if option == "ro" => read_only = true,
            None if option == "rw" => read_only = false,
            Some(_) | None => tmpfs.2.push(option.to_owned()),
        }
    }
    let (size_bytes, mode, options) = tmpfs;
    Ok(Mount {
        target,
        source: MountSource::Tmpfs { size_bytes, mode, options },
        read_only,
        mode: String::new(),
    })
}

/// Parses a size such as `64m` into bytes. Returns `None` for anything else, such as a percentage.
pub(crate) fn parse_size(text: &str) -> Option<u64> {
    u64::try_from(format::size::parse(text).ok()?).ok()
}

/// Validates and normalizes the target of a mount.
fn normalize_target(text: &str) -> Result<String, InvalidMount> {
    if !text.starts_with('/') {
        return Err(InvalidMount::RelativeTarget(text.to_owned()));
    }
    let target = clean_path(text);
    if target == "/" {
        return Err(InvalidMount::RootTarget);
    }
    Ok(target)
}

/// Normalizes an absolute path lexically, like Go's `path.Clean`.
pub fn clean_path(path: &str) -> String {
    let mut clean = PathBuf::from("/");
    for part in Path::new(path).components() {
        match part {
            Component::Normal(part) => clean.push(part),
            Component::ParentDir => drop(clean.pop()),
            Component::RootDir | Component::CurDir | Component::Prefix(_) => {}
        }
    }
    clean.to_string_lossy().into_owned()
}

#[cfg(test)]
mod tests {
    use engine_json::EmptyObject;
    use engine_json::container::Config;

    use super::*;

    /// Formats mounts as `target=kind:source(ro)`.
    fn summary(mounts: &[Mount]) -> String {
        let format_mount = |mount: &Mount| {
            let source = match &mount.source {
                MountSource::Bind { path, .. } => format!("bind:{path}"),
                MountSource::Volume { name, is_anonymous: false, .. } => format!("volume:{name}"),
                MountSource::Volume { .. } => "anonymous".to_owned(),
                MountSource::Image { name, .. } => format!("image:{name}"),
                MountSource::Tmpfs { .. } => "tmpfs".to_owned(),
            };
            format!("{}={source}{}", mount.target, if mount.read_only { "(ro)" } else { "" })
        };
        mounts.iter().map(format_mount).collect::<Vec<_>>().join(" ")
    }

    fn config(volumes: &[&str]) -> Config {
        let volumes = volumes.iter().map(|path| ((*path).to_owned(), EmptyObject {})).collect();
        Config { volumes, ..Config::default() }
    }

    fn host(binds: &[&str], from: &[&str], tmpfs: &[(&str, &str)]) -> HostConfig {
        let to_strings = |words: &[&str]| words.iter().map(|word| (*word).to_owned()).collect();
        let tmpfs = tmpfs.iter().map(|(path, options)| ((*path).to_owned(), (*options).to_owned()));
        HostConfig {
            binds: to_strings(binds),
            volumes_from: to_strings(from),
            tmpfs: tmpfs.collect(),
            ..HostConfig::default()
        }
    }

    #[test]
    fn own_mounts_override_inherited_mounts_and_anonymous_volumes() {
        let inherited = resolve(&config(&["/data"]), &host(&["named:/more"], &[], &[]), &[]).unwrap();
        let host_config =
            host(&["/srv:/data/", "logs:/var/./log:ro"], &["other:ro"], &[("/run", "size=64m,exec")]);

        let mounts = resolve(&config(&["/data", "/extra", "/run"]), &host_config, &[inherited]).unwrap();

        assert_eq!(
            summary(&mounts),
            "/data=bind:/srv /extra=anonymous /more=volume:named(ro) /run=tmpfs /var/log=volume:logs(ro)"
        );
    }

    #[test]
    fn duplicate_targets_are_refused() {
        for host in [host(&["a:/x", "/b:/x/"], &[], &[]), host(&["a:/x"], &[], &[("/x", "")])] {
            assert_eq!(resolve(&config(&[]), &host, &[]).unwrap_err().message(), "Duplicate mount point: /x");
        }
    }

    #[test]
    fn tmpfs_options_are_parsed() {
        let mounts = resolve(&config(&[]), &host(&[], &[], &[("/t", "rw,noexec,size=1k,mode=1770")]), &[]);

        let MountSource::Tmpfs { size_bytes, mode, options } = &mounts.unwrap()[0].source else { panic!() };
        assert_eq!((*size_bytes, *mode, options.join(",").as_str()), (Some(1024), Some(0o1770), "noexec"));
        assert!(resolve(&config(&[]), &host(&[], &[], &[("t", "")]), &[]).is_err());
        assert!(resolve(&config(&[]), &host(&[], &[], &[("/t", "mode=9")]), &[]).is_err());
    }

    #[test]
    fn volumes_from_has_a_mode() {
        assert_eq!(parse_volumes_from("data").unwrap(), ("data", "rw"));
        assert_eq!(parse_volumes_from("data:ro").unwrap(), ("data", "ro"));
        assert_eq!(parse_volumes_from("data:x").unwrap_err().message(), "invalid mode: x");
        assert!(parse_volumes_from("").is_err());
    }

    #[test]
    fn paths_are_normalized_lexically() {
        for (path, cleaned) in [("/a/../b/./c//", "/b/c"), ("/../..", "/"), ("/", "/")] {
            assert_eq!(clean_path(path), cleaned);
        }
    }
}
