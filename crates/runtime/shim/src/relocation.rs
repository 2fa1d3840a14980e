//! Updates paths in a container's record after the data root has been moved.

use std::path::{Path, PathBuf};
use std::slice;

use crate::paths::LaunchConfig;
use crate::{MountKind, Spec};

/// The directories of a data root that records refer to. The daemon does not own other directories, which are not
/// moved.
const DATA_DIRECTORIES: &[&str] = &["containers", "images", "volumes"];

impl LaunchConfig {
    /// Returns the record with the paths of a container that is now in `dir`: paths in the old data root are replaced
    /// by those in the new one.
    ///
    /// Records contain absolute paths, since earlier versions delete a container whose record has a relative or
    /// another path.
    pub(crate) fn relocated(mut self, dir: &Path) -> LaunchConfig {
        if self.paths.dir == dir {
            return self;
        }
        let old_dir = std::mem::replace(&mut self.paths.dir, dir.to_owned());
        let (Some(old_root), Some(new_root)) = (data_root(&old_dir), data_root(dir)) else { return self };
        for path in host_paths(&mut self.spec) {
            if let Ok(rest) = path.strip_prefix(old_root)
                && DATA_DIRECTORIES.iter().any(|data_dir| rest.starts_with(data_dir))
            {
                *path = new_root.join(rest);
            }
        }
        self
    }
}

/// Returns the data root of a container in `DATA_ROOT/containers/ID`.
fn data_root(dir: &Path) -> Option<&Path> {
    dir.parent()?.parent()
}

/// Returns the paths of a spec that may be in the data root.
fn host_paths(spec: &mut Spec) -> impl Iterator<Item = &mut PathBuf> {
    let mounted = spec.mounts.iter_mut().flat_map(|mount| match &mut mount.kind {
        MountKind::Bind { source, .. } => slice::from_mut(source),
        MountKind::Image { layers, .. } => layers.as_mut_slice(),
        MountKind::InMemoryFile { .. } | MountKind::Tmpfs { .. } => &mut [],
    });
    spec.layers.iter_mut().chain(mounted)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Mount;
    use crate::paths::ContainerPaths;

    #[test]
    fn paths_in_the_data_root_follow_it() {
        let mount =
            |source: &str| Mount { target: "/x".into(), kind: MountKind::bind(source), read_only: false };
        let image = MountKind::Image { layers: vec!["/old/images/layers/2/fs".into()], subpath: None };
        let launch = |dir: &str| LaunchConfig {
            spec: Spec {
                layers: vec!["/old/images/layers/1/fs".into()],
                mounts: vec![
                    mount("/old/volumes/db/_data"),
                    mount("/old/share"),
                    mount("/srv"),
                    Mount { kind: image.clone(), ..mount("/") },
                ],
                ..Spec::default()
            },
            paths: ContainerPaths { dir: dir.into(), socket: "/run/c/aa".into() },
            cgroup: "/drover/aa".into(),
        };
        let paths = |mut launch: LaunchConfig| {
            host_paths(&mut launch.spec).map(|path| path.display().to_string()).collect::<Vec<_>>()
        };

        let moved = launch("/old/containers/aa").relocated(Path::new("/mnt/new/containers/aa"));

        assert_eq!(moved.paths.dir, Path::new("/mnt/new/containers/aa"));
        assert_eq!(
            paths(moved),
            [
                "/mnt/new/images/layers/1/fs",
                "/mnt/new/volumes/db/_data",
                "/old/share",
                "/srv",
                "/mnt/new/images/layers/2/fs"
            ]
        );
        let stays = launch("/old/containers/aa").relocated(Path::new("/old/containers/aa"));
        assert_eq!(paths(stays), paths(launch("/old/containers/aa")));
    }
}
