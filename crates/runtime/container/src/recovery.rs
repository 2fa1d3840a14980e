//! Recovery of containers and their shims after a restart of the daemon, which may have exited at any step.

use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;

use blocking_task::spawn_blocking;
use cgroup::Pidfd;
use shim::paths::{ContainerPaths, LaunchConfig};
use shim::protocol::Message;
use shim::shim_lock::{ShimLock, try_lock_shim};
use tokio::time::Instant;

use crate::shim_monitor::ShimConnection;

/// Much longer than any start or exit; a shim that takes longer is blocked in the kernel.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(60);
/// The interval between connection attempts to a shim that does not respond.
const RETRY_INTERVAL: Duration = Duration::from_millis(10);

/// The contents of a directory among the containers'.
pub(crate) enum DirectoryContent {
    Container(Box<LaunchConfig>),
    /// An interrupted creation: no container has ever run in the directory.
    Unfinished,
    /// Something else, or a container whose record cannot be read, with the reason.
    Unreadable(String),
}

/// Classifies a directory. It counts as unfinished only if it certainly contains no data.
pub(crate) fn inspect_directory(dir: &Path) -> DirectoryContent {
    let paths = ContainerPaths { dir: dir.to_owned(), socket: PathBuf::new() };
    let path = paths.launch();
    match paths.read_launch() {
        Ok(launch) if dir.file_name().is_some_and(|name| name == launch.spec.id.as_str()) => {
            DirectoryContent::Container(Box::new(launch))
        }
        Ok(launch) => {
            let id = launch.spec.id;
            DirectoryContent::Unreadable(format!(
                "{} is the record of another container, {id}",
                path.display()
            ))
        }
        Err(error) if error.kind() == io::ErrorKind::NotFound && is_untouched(&paths).unwrap_or(false) => {
            DirectoryContent::Unfinished
        }
        Err(error) => DirectoryContent::Unreadable(format!("read {}: {error}", path.display())),
    }
}

/// Returns `true` if the directory contains only what is created before the record.
fn is_untouched(paths: &ContainerPaths) -> io::Result<bool> {
    let [draft, former_draft] = paths.launch_drafts();
    let expected_paths = [paths.work(), paths.scratch(), draft, former_draft];
    for entry in fs::read_dir(&paths.dir)? {
        let path = entry?.path();
        let is_empty_layer = path == paths.upper() && fs::read_dir(&path)?.next().is_none();
        if !is_empty_layer && !expected_paths.contains(&path) {
            return Ok(false);
        }
    }
    Ok(true)
}

/// The result of [`find_shim`].
pub(crate) enum ShimSearch {
    /// A connection to the running shim, and its reply to `Hello`.
    Connected(ShimConnection, Box<Message>),
    /// No shim responds. The open file, if any, prevents one from starting.
    Absent(Option<File>),
}

/// Connects to a container's shim. Waits while a shim is running that does not respond yet, or is about to exit.
pub(crate) async fn find_shim(paths: &ContainerPaths) -> ShimSearch {
    let deadline = Instant::now() + RESPONSE_TIMEOUT;
    loop {
        if let Ok((connection, message)) = ShimConnection::reconnect(paths).await {
            return ShimSearch::Connected(connection, Box::new(message));
        }
        match try_lock_shim(paths) {
            Ok(ShimLock::Acquired(lock_file)) => return ShimSearch::Absent(lock_file),
            Ok(ShimLock::HeldBy(pid)) if Instant::now() < deadline => {
                let task = spawn_blocking(move || Pidfd::open(pid)?.wait_exit(RETRY_INTERVAL));
                // If the process is gone already, the next iteration finds no shim.
                let _ = task.await.expect("waiting for a process does not panic");
            }
            Ok(ShimLock::HeldBy(pid)) => {
                tracing::warn!("shim {pid} of {} does not respond and does not exit", paths.dir.display());
                return ShimSearch::Absent(None);
            }
            Err(error) => {
                tracing::warn!(%error, "find the shim of {}", paths.dir.display());
                return ShimSearch::Absent(None);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use shim::Spec;

    use super::*;

    /// `container.json` with all fields of the first versions. Containers of these versions must still open.
    const FORMER_RECORD: &str = r#"{
        "spec": {
            "id": "web", "args": ["sh"], "env": ["A=1"], "cwd": "/srv", "user": "web", "groups": ["20"],
            "hostname": "box", "domainname": "example.org", "layers": ["/layer"], "read_only": true,
            "mounts": [
                {"target": "/a", "read_only": true, "kind": {"Bind": {
                    "source": "/srv", "subpath": "x", "propagation": "Slave", "submounts": "Writable"}}},
                {"target": "/b", "read_only": true, "kind": {"Handed": {"source": "/run/0"}}},
                {"target": "/c", "read_only": true, "kind": {"Image": {"layers": ["/layer"], "subpath": null}}},
                {"target": "/d", "read_only": false, "kind": {"Tmpfs": {
                    "size_bytes": 1, "mode": 448, "options": ["exec"]}}}
            ],
            "files": [{"target": "/etc/hosts", "contents": "x", "mode": 420, "read_only": false}],
            "network_namespace": "/run/net", "ipc": {"Joined": "/proc/1/ns/ipc"}, "pid": "Host", "uts": "Host",
            "cgroup_namespace": "Usual", "shm_bytes": 1,
            "devices": [{"host": "/dev/fuse", "target": "/dev/fuse", "permissions": "rw"}],
            "device_rules": ["c 13:* rwm"],
            "resources": {
                "memory_bytes": 1, "memory_reservation_bytes": 2, "memory_swap_bytes": -1, "memory_swappiness": 3,
                "oom_kill_disable": true, "nano_cpus": 4, "cpu_quota_us": 5, "cpu_period_us": 6, "cpu_shares": 7,
                "cpuset_cpus": "0", "cpuset_mems": "0", "blkio_weight": 10, "pids": 8
            },
            "capabilities_add": ["CHOWN"], "capabilities_drop": ["ALL"], "privileged": true,
            "seccomp": {"Profile": "{}"}, "no_new_privileges": true, "apparmor": "unconfined",
            "masked_paths": ["/proc/acpi"], "read_only_paths": [], "sysctls": {"net.core.somaxconn": "5"},
            "ulimits": [{"name": "nofile", "soft": 1, "hard": 2}], "oom_score_adj": 5, "init": true, "tty": true,
            "open_stdin": true, "stdin_once": true, "console": {"rows": 24, "columns": 80}, "stop_signal": 2,
            "log": {"max_size_bytes": 1, "max_files": 2}, "discard_log": true, "labels": {"a": "b"}
        },
        "place": {"dir": "/containers/web", "socket": "/run/web"},
        "cgroup": "/drover/web"
    }"#;

    #[test]
    fn record_of_an_earlier_version_is_read_completely() {
        let former: serde_json::Value = serde_json::from_str(FORMER_RECORD).unwrap();

        let launch: LaunchConfig = serde_json::from_str(FORMER_RECORD).unwrap();

        // A renamed field would be ignored, and have its default value.
        let present = serde_json::to_value(&launch).unwrap();
        assert_eq!((&present["place"], &present["cgroup"]), (&former["place"], &former["cgroup"]));
        for (name, value) in former["spec"].as_object().unwrap() {
            assert_eq!(&present["spec"][name], value, "{name}");
        }
    }

    #[test]
    fn only_directories_without_data_are_unfinished() {
        let root = tempfile::tempdir().unwrap();
        let content = |id: &str, files: &[&str]| {
            let paths = ContainerPaths::new(root.path(), root.path(), id);
            for dir in [paths.upper(), paths.work(), paths.scratch()] {
                fs::create_dir_all(dir).unwrap();
            }
            files.iter().for_each(|file| fs::write(paths.dir.join(file), "{").unwrap());
            match inspect_directory(&paths.dir) {
                DirectoryContent::Container(_) => "container",
                DirectoryContent::Unfinished => "unfinished",
                DirectoryContent::Unreadable(_) => "unreadable",
            }
        };

        assert_eq!(content("begun", &[]), "unfinished");
        assert_eq!(content("written", &["container.new"]), "unfinished");
        assert_eq!(content("replaced", &[".container.json.tmp"]), "unfinished");
        assert_eq!(content("damaged", &["container.json"]), "unreadable");
        assert_eq!(content("lost", &["upper/file"]), "unreadable");
        assert_eq!(content("other", &["notes"]), "unreadable");
        let paths = ContainerPaths::new(root.path(), root.path(), "whole");
        fs::create_dir(&paths.dir).unwrap();
        let spec = Spec { id: "whole".into(), ..Spec::default() };
        LaunchConfig { spec, paths, cgroup: PathBuf::new() }.write().unwrap();
        assert_eq!(content("whole", &[]), "container");
        fs::rename(root.path().join("whole"), root.path().join("copy")).unwrap();
        assert_eq!(content("copy", &[]), "unreadable");
    }
}
