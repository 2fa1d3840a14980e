//! The decision of a host about the meaning of `/var/lib/docker`.
//!
//! It is stored, so that a job that empties the host's directory does not get the volumes of Drover at its next run.

use std::fs;
use std::io::ErrorKind;
use std::path::Path;

use container_config::DockerPaths;
use docker_host::DockerHost;
use file_system::atomic::{self, SyncMode};

const FILE: &str = "docker-paths";

/// Stores and returns the setting, or else the earlier decision, or else the one that suits `docker_root`.
pub(super) fn decide(setting: Option<DockerPaths>, data_root: &Path, docker_root: &Path) -> DockerPaths {
    let path = data_root.join(FILE);
    let stored = match fs::read_to_string(&path) {
        Err(error) if error.kind() == ErrorKind::NotFound => None,
        text => Some(DockerPaths::from_name(text.unwrap_or_default().trim()).unwrap_or(DockerPaths::Host)),
    };
    let decision = setting.or(stored).unwrap_or_else(|| {
        let has_dockerd = DockerHost::find().is_some_and(|docker| docker.data_root == docker_root);
        if has_dockerd || may_have_files(docker_root) { DockerPaths::Host } else { DockerPaths::Drover }
    });
    if stored != Some(decision)
        && let Err(error) =
            atomic::replace(&path, decision.name().as_bytes(), 0o600, SyncMode::FileAndDirectory)
    {
        tracing::warn!(error = %error.source, "cannot write {}", path.display());
    }
    decision
}

/// Directories do not count, since bind mounts create them.
fn may_have_files(dir: &Path) -> bool {
    match fs::read_dir(dir) {
        Ok(mut entries) => entries.any(|entry| {
            let Ok(entry) = entry else { return true };
            !entry.file_type().is_ok_and(|kind| kind.is_dir()) || may_have_files(&entry.path())
        }),
        Err(error) => error.kind() != ErrorKind::NotFound || dir.is_symlink(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_setting_changes_the_first_decision() {
        let [fresh, migrated, docker] = [(); 3].map(|()| tempfile::tempdir().unwrap());
        let (fresh, migrated, docker) = (fresh.path(), migrated.path(), docker.path());
        fs::create_dir(docker.join("volumes")).unwrap();
        assert_eq!(decide(None, fresh, docker), DockerPaths::Drover);

        fs::write(docker.join("volumes/file"), "").unwrap();
        assert_eq!(decide(None, fresh, docker), DockerPaths::Drover);
        assert_eq!(decide(None, migrated, docker), DockerPaths::Host);

        fs::remove_dir_all(docker.join("volumes")).unwrap();
        assert_eq!(decide(None, migrated, docker), DockerPaths::Host);
        assert_eq!(decide(Some(DockerPaths::Drover), migrated, docker), DockerPaths::Drover);
        assert_eq!(decide(None, migrated, docker), DockerPaths::Drover);
    }
}
