//! The creation of the directories, with their permissions.

use std::os::unix::fs::PermissionsExt;
use std::path::Path;

use crate::data_root::error::Error;

/// The directories in the data root and in the run directory that only root may access.
/// The engine creates its own, whose absence shows it a new installation.
const PRIVATE_DATA_DIRS: &[&str] = &["containers", "images", "networks", "registry", "volumes"];
/// The container runtime creates its own, whose absence shows it a reboot.
const PRIVATE_RUN_DIRS: &[&str] = &["net"];

/// Creates the data root, as a link if it has a `target`. `sockets` are those of the Engine API.
pub fn create(data_root: &Path, target: Option<&Path>, sockets: &[&Path]) -> Result<(), Error> {
    if let Some(target) = target {
        std::fs::create_dir_all(target).map_err(Error::file("make", target))?;
        std::os::unix::fs::symlink(target, data_root).map_err(|source| Error::Link {
            path: data_root.to_owned(),
            target: target.to_owned(),
            source,
        })?;
    }
    if let (Ok(target), false) = (std::fs::read_link(data_root), data_root.exists()) {
        return Err(Error::MissingTarget { path: data_root.to_owned(), target });
    }
    create_private_dirs(data_root, PRIVATE_DATA_DIRS)?;
    let mode = data_root_mode(data_root, sockets);
    set_mode(data_root, mode)?;
    // Docker's mode, for containers that mount the directory, if the data root excludes the users of the host.
    if mode == 0o700 { set_mode(&data_root.join("volumes"), 0o701) } else { Ok(()) }
}

/// Creates the run directory. It may be shared with other programs, so that its own mode is not changed.
pub fn create_run_directory(dir: &Path) -> Result<(), Error> {
    create_private_dirs(dir, PRIVATE_RUN_DIRS)
}

/// Returns the mode of the data root: only root can access it, unless it contains a socket of the Engine API.
fn data_root_mode(data_root: &Path, sockets: &[&Path]) -> u32 {
    if sockets.iter().any(|path| path.starts_with(data_root)) { 0o711 } else { 0o700 }
}

/// Creates directories that only root can access, and restricts existing ones.
///
/// They hold the environment variables of containers, the files of volumes, and setuid programs of images.
fn create_private_dirs(parent: &Path, names: &[&str]) -> Result<(), Error> {
    for dir in names.iter().map(|name| parent.join(name)) {
        std::fs::create_dir_all(&dir).map_err(Error::file("make", &dir))?;
        set_mode(&dir, 0o700)?;
    }
    Ok(())
}

fn set_mode(path: &Path, mode: u32) -> Result<(), Error> {
    std::fs::set_permissions(path, std::fs::Permissions::from_mode(mode))
        .map_err(Error::file("set the mode of", path))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn volumes_are_searchable_only_in_a_private_data_root() {
        let root = tempfile::tempdir().unwrap();
        let inner = root.path().join("api.sock");
        for (socket, expected) in [(Path::new("/run/drover.sock"), 0o701), (inner.as_path(), 0o700)] {
            create(root.path(), None, &[socket]).unwrap();

            let mode = std::fs::metadata(root.path().join("volumes")).unwrap().permissions().mode();
            assert_eq!(mode & 0o7777, expected);
        }
    }

    #[test]
    fn folders_of_earlier_versions_are_closed() {
        let root = tempfile::tempdir().unwrap();
        let dir = root.path().join("volumes");
        std::fs::create_dir(&dir).unwrap();
        set_mode(&dir, 0o755).unwrap();

        create_private_dirs(root.path(), PRIVATE_DATA_DIRS).unwrap();

        for name in PRIVATE_DATA_DIRS {
            let mode = std::fs::metadata(root.path().join(name)).unwrap().permissions().mode();
            assert_eq!(mode & 0o7777, 0o700, "{name}");
        }
    }

    #[test]
    fn data_root_lets_other_users_reach_only_the_api_socket() {
        let mode = |socket: &str| data_root_mode(Path::new("/data"), &[Path::new(socket)]);

        assert_eq!((mode("/run/drover.sock"), mode("/data/api.sock")), (0o700, 0o711));
    }
}
