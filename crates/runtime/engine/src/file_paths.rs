//! The host paths of a container's log and generated files, as reported by inspect.

use std::path::Path;

use container::{InlineFile, Phase};

use crate::{ContainerId, Engine};

/// The paths on the host. Files that do not exist have an empty path.
#[derive(Debug, Default)]
pub(crate) struct ContainerFilePaths {
    pub log: String,
    pub hostname: String,
    pub hosts: String,
    pub resolv_conf: String,
}

impl Engine {
    /// Returns the host paths of a container's files.
    ///
    /// The generated files are in a tmpfs that is mounted only in the shim's namespace, and only while the container
    /// is running. They are accessible through `/proc/PID/root`.
    pub(crate) fn file_paths(&self, id: &ContainerId) -> ContainerFilePaths {
        let containers = self.containers();
        let log = containers.log_path(id).ok().flatten().map(|path| path.display().to_string());
        let paths = ContainerFilePaths { log: log.unwrap_or_default(), ..ContainerFilePaths::default() };
        let pid = match containers.status(id).map(|status| status.phase) {
            Ok(Phase::Running(started) | Phase::Paused(started)) => started.pid,
            Ok(Phase::Created | Phase::Exited(_)) | Err(_) => return paths,
        };
        let files = containers.spec(id).map(|spec| spec.files).unwrap_or_default();
        let host_path = |target: &str| generated_file_path(&files, pid, target);
        ContainerFilePaths {
            hostname: host_path("/etc/hostname"),
            hosts: host_path("/etc/hosts"),
            resolv_conf: host_path("/etc/resolv.conf"),
            ..paths
        }
    }
}

fn generated_file_path(files: &[InlineFile], pid: i32, target: &str) -> String {
    let is_generated = files.iter().any(|file| file.target == Path::new(target));
    if is_generated { format!("/proc/{pid}/root{target}") } else { String::new() }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_generated_files_have_a_host_path() {
        let file = InlineFile {
            target: "/etc/hosts".into(),
            contents: String::new(),
            mode: 0o644,
            read_only: false,
        };

        assert_eq!(generated_file_path(&[file], 7, "/etc/hosts"), "/proc/7/root/etc/hosts");
        assert_eq!(generated_file_path(&[], 7, "/etc/hosts"), "");
    }
}
