//! The directories of the daemon. They are never those of dockerd, which has subdirectories with the same names.

use std::path::{Path, PathBuf};

use anyhow::ensure;

use super::ConfigFile;
use super::file::Owner;

const DATA_ROOT_DEFAULT: &str = "/var/lib/drover";
const EXEC_ROOT_DEFAULT: &str = "/run/drover";
const DOCKER_DATA_ROOT_DEFAULT: &str = "/var/lib/docker";
/// The data root inside that of dockerd.
const SUBDIRECTORY: &str = "drover";
/// The file that every data root has.
pub const LOCK_FILE: &str = "daemon.lock";
/// Entries that identify the data root of dockerd, in a directory without the lock file.
const DOCKER_ENTRIES: &[&str] = &["image", "overlay2", "engine-id"];

/// Flags for the directories of the daemon.
#[derive(Debug, Clone, Default, clap::Args)]
pub struct DirectoryArgs {
    /// Where containers, images and the cluster's state are kept [default: /var/lib/drover].
    #[arg(long, value_name = "DIR")]
    data_root: Option<PathBuf>,
    /// Where sockets and namespaces are kept while the daemon runs [default: /run/drover].
    #[arg(long, value_name = "DIR")]
    exec_root: Option<PathBuf>,
}

/// The directories of the daemon.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Directories {
    /// Directory of containers, images and the cluster's state.
    pub data_root: PathBuf,
    /// The directory to which the data root is to be created as a symbolic link. The link finds the data when Docker's
    /// configuration is gone.
    pub data_root_target: Option<PathBuf>,
    /// Directory of sockets and namespaces while the daemon runs.
    pub exec_root: PathBuf,
}

impl Directories {
    /// Chooses the directories; `exists` tells whether a path exists.
    pub fn read(
        args: DirectoryArgs,
        file: &mut ConfigFile,
        exists: impl Fn(&Path) -> bool,
    ) -> anyhow::Result<Self> {
        let mut data_root_target = None;
        if file.owner() == Owner::Docker {
            file.take::<PathBuf>("exec-root")?;
            let docker_root = file.parse("data-root", None, absolute)?.flatten();
            // The default directory of dockerd says nothing about disks, and is deleted with its package.
            data_root_target = docker_root
                .filter(|dir| dir != Path::new(DOCKER_DATA_ROOT_DEFAULT))
                .filter(|_| args.data_root.is_none() && !exists(Path::new(DATA_ROOT_DEFAULT)))
                .map(|dir| dir.join(SUBDIRECTORY));
        }
        let data_root = directory(file, "data-root", args.data_root)?;
        let mut data_root = data_root.unwrap_or_else(|| DATA_ROOT_DEFAULT.into());
        let is_of_docker = DOCKER_ENTRIES.iter().any(|name| exists(&data_root.join(name)));
        if !exists(&data_root.join(LOCK_FILE))
            && (is_of_docker || exists(&data_root.join(SUBDIRECTORY).join(LOCK_FILE)))
        {
            data_root.push(SUBDIRECTORY);
            file.warn("data-root", &format!("it is the directory of Docker; using {}", data_root.display()));
        }
        let exec_root = directory(file, "exec-root", args.exec_root)?;
        Ok(Self {
            data_root,
            data_root_target,
            exec_root: exec_root.unwrap_or_else(|| EXEC_ROOT_DEFAULT.into()),
        })
    }
}

/// Returns the directory of a flag, or else that of its key, with a warning if the file has a relative one.
fn directory(
    file: &mut ConfigFile,
    key: &'static str,
    flag: Option<PathBuf>,
) -> anyhow::Result<Option<PathBuf>> {
    let is_from_file = flag.is_none();
    let dir = file.value(key, flag)?.filter(|dir| !dir.as_os_str().is_empty());
    if is_from_file && dir.as_deref().is_some_and(Path::is_relative) {
        file.warn(
            key,
            "the path is relative to the daemon's working directory; `~` and variables are not expanded",
        );
    }
    Ok(dir)
}

fn absolute(dir: PathBuf) -> anyhow::Result<Option<PathBuf>> {
    let is_empty = dir.as_os_str().is_empty();
    ensure!(is_empty || dir.is_absolute(), "{} is relative; expected an absolute path", dir.display());
    Ok((!is_empty).then_some(dir))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn data_is_kept_apart_from_that_of_docker_and_found_again() {
        for (owner, key, existing, expected) in [
            (Owner::Drover, "/disk", "", "/disk"),
            (Owner::Drover, "/disk", "/disk/overlay2", "/disk/drover"),
            (Owner::Drover, "/disk", "/disk/drover/daemon.lock", "/disk/drover"),
            (Owner::Drover, "/disk", "/disk/overlay2 /disk/daemon.lock", "/disk"),
            (Owner::Docker, "/disk", "", "/var/lib/drover -> /disk/drover"),
            (Owner::Docker, "/disk", "/var/lib/drover", "/var/lib/drover"),
            (Owner::Docker, "/var/lib/docker/", "", "/var/lib/drover"),
            (Owner::Docker, "", "", "/var/lib/drover"),
        ] {
            let mut file = ConfigFile::from_json(&format!(r#"{{"data-root": "{key}"}}"#)).with_owner(owner);
            let exists = |path: &Path| existing.split(' ').any(|one| Path::new(one) == path);

            let chosen = Directories::read(DirectoryArgs::default(), &mut file, exists).unwrap();

            let link = chosen.data_root_target.map(|target| format!(" -> {}", target.display()));
            let text = format!("{}{}", chosen.data_root.display(), link.unwrap_or_default());
            assert_eq!(text, expected, "{owner:?} {key} with {existing:?}");
        }
    }

    #[test]
    fn exec_root_of_docker_is_not_used() {
        let mut file = ConfigFile::from_json(r#"{"exec-root": "/run/docker"}"#).with_owner(Owner::Docker);

        let chosen = Directories::read(DirectoryArgs::default(), &mut file, |_| false).unwrap();

        assert_eq!(chosen.exec_root, Path::new(EXEC_ROOT_DEFAULT));
    }

    #[test]
    fn relative_directory_is_used_with_a_warning() {
        for (dir, warning_count) in [("~/x", 1), ("$HOME/x", 1), ("/x", 0)] {
            let mut file = ConfigFile::from_json(&format!(r#"{{"data-root": "{dir}"}}"#));

            let chosen = Directories::read(DirectoryArgs::default(), &mut file, |_| false).unwrap();

            assert_eq!(chosen.data_root, Path::new(dir));
            assert_eq!(file.finish().unwrap().len(), warning_count, "{dir}");
        }
    }
}
