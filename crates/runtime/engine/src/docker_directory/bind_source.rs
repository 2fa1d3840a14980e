//! The sources of bind mounts at and below `/var/lib/docker`.

use std::path::{Path, PathBuf};

use container_config::mounts::{Mount, MountSource};
use model::DockerPath;

use super::DIRECTORY;

pub(super) const DOCKER_ROOT: &str = DockerPath::ROOT;

pub(super) fn of(mount: &Mount) -> Option<&Path> {
    let MountSource::Bind { path, .. } = &mount.source else { return None };
    Some(Path::new(path))
}

/// Returns the warning for a path of the host that has a counterpart in the data root.
pub(super) fn warning(path: &Path, data_root: &Path) -> Option<String> {
    let own = resolve(path, data_root).filter(|own| own != path)?;
    let remedy = if matches!(DockerPath::of(path), Some(DockerPath::Volumes(rest)) if rest != Path::new("")) {
        " after copying the files that it lacks"
    } else {
        ", or, if no container needs those of Docker, set \"docker-paths\": \"drover\" in daemon.json and replace the container"
    };
    Some(format!(
        "the mount of {} shows the files of Docker; for those of Drover, mount {}{remedy}",
        path.display(),
        own.display()
    ))
}

/// Returns the warning for a parent of `/var/lib/docker`, unless another source stands for all volumes.
pub(super) fn parent_warning(sources: &[&Path], data_root: &Path) -> Option<String> {
    let parent = sources.iter().find(|path| DockerPath::of(path) == Some(DockerPath::Parent))?;
    let complete =
        [PathBuf::from(DOCKER_ROOT), Path::new(DOCKER_ROOT).join("volumes"), data_root.join("volumes")];
    (!complete.iter().any(|path| sources.contains(&path.as_path()))).then(|| format!(
        "the mount of {} lacks the volumes and logs of Drover in {DOCKER_ROOT}; if the program reads them, mount {DOCKER_ROOT} at its place in that mount",
        parent.display()
    ))
}

/// Returns the directory of the data root that corresponds to a path, and the rest of the path.
fn counterpart(path: &Path) -> Option<(PathBuf, &Path)> {
    match DockerPath::of(path)? {
        DockerPath::Parent => None,
        DockerPath::Root => Some((PathBuf::from(DIRECTORY), Path::new(""))),
        DockerPath::Containers(rest) => Some((Path::new(DIRECTORY).join("containers"), rest)),
        DockerPath::Volumes(rest) => Some((PathBuf::from("volumes"), rest)),
    }
}

pub(super) fn resolve(path: &Path, data_root: &Path) -> Option<PathBuf> {
    let (dir, rest) = counterpart(path)?;
    let mut resolved = data_root.join(dir);
    resolved.extend(rest);
    Some(resolved)
}

/// Returns the mounts with their sources in the data root.
pub(super) fn redirect(mounts: &[Mount], data_root: &Path) -> Vec<Mount> {
    let mut redirected = Vec::new();
    for mount in mounts {
        let source = of(mount).and_then(|path| resolve(path, data_root));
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
    let reported = at_reported_path(&redirected, &data_root.join("volumes"));
    redirected.extend(reported);
    redirected
}

/// Returns a mount that makes each `Mountpoint` valid in a container that has the volumes at the path of Docker.
fn at_reported_path(mounts: &[Mount], volumes: &Path) -> Option<Mount> {
    let usual = format!("{DOCKER_ROOT}/volumes");
    let mount = mounts.iter().find(|mount| mount.target == usual && of(mount) == Some(volumes))?;
    let overlaps =
        |other: &Mount| volumes.starts_with(&other.target) || Path::new(&other.target).starts_with(volumes);
    (!mounts.iter().any(overlaps)).then(|| Mount { target: volumes.display().to_string(), ..mount.clone() })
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
    fn setting_is_not_advised_for_the_files_of_one_volume() {
        for (suffix, expected) in [("containers", true), ("volumes/", true), ("volumes/old/_data", false)] {
            let text = warning(&Path::new(DOCKER_ROOT).join(suffix), Path::new("/d")).unwrap();
            assert_eq!(text.contains("daemon.json"), expected, "{text}");
        }
    }

    #[test]
    fn parent_without_all_volumes_has_a_warning() {
        for (other, expected) in [("/d/docker/containers", true), ("/d/volumes", false), (DOCKER_ROOT, false)]
        {
            let text = parent_warning(&[Path::new("/var/lib"), Path::new(other)], Path::new("/d"));
            assert_eq!(text.is_some(), expected, "{other}");
        }
    }

    #[test]
    fn only_logs_and_volumes_are_served() {
        for (suffix, expected) in [
            ("", Some("/d/docker")),
            ("/", Some("/d/docker")),
            ("/containers/", Some("/d/docker/containers")),
            ("/volumes", Some("/d/volumes")),
            ("/volumes/new/_data", Some("/d/volumes/new/_data")),
            ("/volumes/new/../../swarm", None),
            ("/swarm", None),
            ("-other", None),
        ] {
            let path = format!("{DOCKER_ROOT}{suffix}");

            let source = resolve(Path::new(&path), Path::new("/d"));

            assert_eq!(source, expected.map(PathBuf::from), "{path}");
        }
    }
}
