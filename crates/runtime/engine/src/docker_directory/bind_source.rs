//! The sources of bind mounts at and below `/var/lib/docker`.

use std::path::{Component, Path, PathBuf};

use container_config::mounts::{Mount, MountSource};
use docker_host::DockerHost;
use engine_json::PathKind;

use super::DIRECTORY;

pub(super) const DOCKER_ROOT: &str = "/var/lib/docker";

pub(super) fn of(mount: &Mount) -> Option<&Path> {
    let MountSource::Bind { path, .. } = &mount.source else { return None };
    Some(Path::new(path))
}

/// Returns `true` if a path has a counterpart in the data root, and no dockerd uses it.
pub(crate) fn is_served(path: &Path) -> bool {
    counterpart(path).is_some()
        && DockerHost::find().is_none_or(|docker| docker.data_root != Path::new(DOCKER_ROOT))
}

/// Returns what a served path is, as far as its name tells.
pub(crate) fn kind(path: &Path) -> PathKind {
    let is_fixed = counterpart(path).is_some_and(|(_, rest)| rest.as_os_str().is_empty());
    if is_fixed { PathKind::Directory } else { PathKind::Unknown }
}

/// Returns the directory of the data root that corresponds to a path, and the rest of the path.
fn counterpart(path: &Path) -> Option<(PathBuf, &Path)> {
    let relative = path.strip_prefix(DOCKER_ROOT).ok()?;
    if relative.components().any(|part| part == Component::ParentDir) {
        return None;
    }
    let mut parts = relative.iter();
    let dir = match parts.next() {
        None => PathBuf::from(DIRECTORY),
        Some(name) if name == "containers" => Path::new(DIRECTORY).join(name),
        Some(name) if name == "volumes" => PathBuf::from(name),
        Some(_) => return None,
    };
    Some((dir, parts.as_path()))
}

fn resolve(path: &Path, data_root: &Path, exists: &dyn Fn(&Path) -> bool) -> Option<PathBuf> {
    let (dir, rest) = counterpart(path)?;
    let dir = data_root.join(dir);
    let Some(object) = rest.iter().next() else { return Some(dir) };
    // A service may keep its data in a volume that Docker has left.
    (!exists(path) && exists(&dir.join(object))).then(|| dir.join(rest))
}

/// Returns the mounts with their sources in the data root.
pub(super) fn redirect(mounts: &[Mount], data_root: &Path, exists: &dyn Fn(&Path) -> bool) -> Vec<Mount> {
    let mut redirected = Vec::new();
    for mount in mounts {
        let source = of(mount).and_then(|path| resolve(path, data_root, exists));
        redirected.push(source.map_or_else(|| mount.clone(), |source| with_source(mount, &source)));
        let target = format!("{}/volumes", mount.target);
        if of(mount) == Some(Path::new(DOCKER_ROOT)) && mounts.iter().all(|other| other.target != target) {
            // Read-only, since a container that deletes the remains of Docker has such a mount too.
            redirected.push(Mount {
                target,
                read_only: true,
                ..with_source(mount, &data_root.join("volumes"))
            });
        }
    }
    redirected
}

fn with_source(mount: &Mount, source: &Path) -> Mount {
    let mut mount = mount.clone();
    if let MountSource::Bind { path, .. } = &mut mount.source {
        *path = source.display().to_string();
    }
    mount
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_logs_and_volumes_are_served_and_data_of_docker_stays() {
        let existing = ["/d/volumes/new", "/d/volumes/old", "/var/lib/docker/volumes/old/_data", "/d/swarm"];
        let exists = |path: &Path| existing.iter().any(|known| Path::new(known).starts_with(path));
        for (suffix, expected) in [
            ("", Some("/d/docker")),
            ("/", Some("/d/docker")),
            ("/containers/", Some("/d/docker/containers")),
            ("/volumes", Some("/d/volumes")),
            ("/volumes/new/_data", Some("/d/volumes/new/_data")),
            ("/volumes/old/_data", None),
            ("/volumes/unknown", None),
            ("/volumes/new/../../swarm", None),
            ("/swarm", None),
            ("-other", None),
        ] {
            let path = format!("{DOCKER_ROOT}{suffix}");

            let source = resolve(Path::new(&path), Path::new("/d"), &exists);

            assert_eq!(source, expected.map(PathBuf::from), "{path}");
        }
    }
}
