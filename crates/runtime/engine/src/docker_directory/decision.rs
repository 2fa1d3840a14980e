//! The decision of a host about the meaning of `/var/lib/docker`.
//!
//! It is stored, so that a job that empties the host's directory does not get the volumes of Drover at its next run.

use std::fs;
use std::io::ErrorKind;
use std::path::Path;

use container_config::DockerPaths;
use file_system::atomic::{self, SyncMode};

const FILE: &str = "docker-paths";

struct Facts {
    setting: Option<DockerPaths>,
    stored: Option<DockerPaths>,
    /// Set if a daemon has used the data root before.
    has_run: bool,
    has_docker_root: bool,
}

/// Without the setting, mounts are redirected only where none can have shown files of the host.
fn decide(Facts { setting, stored, has_run, has_docker_root }: Facts) -> DockerPaths {
    setting.or(stored).unwrap_or(if has_run || has_docker_root {
        DockerPaths::Host
    } else {
        DockerPaths::Drover
    })
}

/// Stores and returns the decision. Every release creates the directory `records` at its first start.
pub(super) fn load(
    setting: Option<DockerPaths>,
    data_root: &Path,
    records: &Path,
    docker_root: &Path,
) -> DockerPaths {
    let path = data_root.join(FILE);
    let stored = match fs::read_to_string(&path) {
        Err(error) if error.kind() == ErrorKind::NotFound => None,
        text => Some(DockerPaths::from_name(text.unwrap_or_default().trim()).unwrap_or(DockerPaths::Host)),
    };
    let decision = decide(Facts {
        setting,
        stored,
        has_run: may_exist(records),
        has_docker_root: may_be_used(docker_root),
    });
    if stored != Some(decision)
        && let Err(error) =
            atomic::replace(&path, decision.name().as_bytes(), 0o600, SyncMode::FileAndDirectory)
    {
        tracing::warn!(error = %error.source, "cannot write {}", path.display());
        // The next start decides the same.
        return setting.unwrap_or(DockerPaths::Host);
    }
    decision
}

/// A directory without any entry, such as a mount point, counts as missing.
pub(super) fn may_be_used(dir: &Path) -> bool {
    may_exist(dir) && !fs::read_dir(dir).is_ok_and(|mut entries| entries.next().is_none())
}

fn may_exist(path: &Path) -> bool {
    !path.symlink_metadata().is_err_and(|error| error.kind() == ErrorKind::NotFound)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn upgraded_and_migrated_hosts_keep_their_paths() {
        for (has_run, has_docker_root, expected) in [
            (false, false, DockerPaths::Drover),
            (false, true, DockerPaths::Host),
            (true, false, DockerPaths::Host),
            (true, true, DockerPaths::Host),
        ] {
            assert_eq!(decide(Facts { setting: None, stored: None, has_run, has_docker_root }), expected);
        }
    }

    #[test]
    fn only_the_setting_changes_the_first_decision() {
        let [fresh, migrated, host] = [(); 3].map(|()| tempfile::tempdir().unwrap());
        let (fresh, migrated, docker) = (fresh.path(), migrated.path(), host.path().join("docker"));
        let start = |setting, root: &Path| load(setting, root, &root.join("engine"), &docker);
        assert_eq!(start(None, fresh), DockerPaths::Drover);

        fs::create_dir(fresh.join("engine")).unwrap();
        fs::create_dir_all(docker.join("spool")).unwrap();
        assert_eq!(start(None, fresh), DockerPaths::Drover);
        assert_eq!(start(None, migrated), DockerPaths::Host);

        fs::remove_dir_all(&docker).unwrap();
        assert_eq!(start(None, migrated), DockerPaths::Host);
        assert_eq!(start(Some(DockerPaths::Drover), migrated), DockerPaths::Drover);
        assert_eq!(start(None, migrated), DockerPaths::Drover);
    }
}
