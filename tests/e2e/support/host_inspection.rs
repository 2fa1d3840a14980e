//! Inspection of the hosts: containers, their resources and files, independent of the daemon.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;

use super::lab::Lab;
use super::wait::eventually;

/// The length of a container's id in hexadecimal digits.
const ID_LENGTH: usize = 64;

impl Lab {
    /// Runs a command that traverses the data root of a running daemon, and returns its output. The only error that it may
    /// report is a file that has vanished meanwhile, as temporary ones do.
    #[track_caller]
    pub fn traverse_data_root(&self, host: &str, command: &str) -> String {
        let output =
            self.sh(host, &format!("cd {}/data && LC_ALL=C {command}", self.host_dir(host).display()));
        let has_vanished = |line: &str| line.contains("./") && line.ends_with("No such file or directory");
        assert!(matches!(output.code, Some(0..=2)) && output.stderr.lines().all(has_vanished), "{output:?}");
        output.stdout
    }

    /// Returns the process ids of all containers of a host. They change when a container is restarted.
    pub fn containers(&self, host: &str) -> BTreeMap<String, BTreeSet<u32>> {
        let cgroup_prefix = format!("/drover-{}-{host}/", self.name());
        let mut found: BTreeMap<String, BTreeSet<u32>> = BTreeMap::new();
        for entry in fs::read_dir("/proc").unwrap().flatten() {
            let Some(pid) = entry.file_name().to_str().and_then(|name| name.parse().ok()) else { continue };
            let text = fs::read_to_string(entry.path().join("cgroup")).unwrap_or_default();
            let Some((_, rest)) = text.split_once(&cgroup_prefix) else { continue };
            let id: String =
                rest.trim_start_matches("builds/").chars().take_while(char::is_ascii_hexdigit).collect();
            if id.len() == ID_LENGTH {
                found.entry(id).or_default().insert(pid);
            }
        }
        found
    }

    /// Returns the process ids of all containers of all hosts.
    pub fn all_containers(&self) -> BTreeMap<String, BTreeSet<u32>> {
        self.hosts().iter().flat_map(|host| self.containers(host)).collect()
    }

    /// Waits until no host has any resources or files of containers.
    #[track_caller]
    pub fn wait_until_clean(&self) {
        for host in self.hosts() {
            eventually(&format!("{host} has no remains of containers"), || {
                let remaining = [self.container_directories(host), self.container_resources(host)].concat();
                if remaining.is_empty() { Ok(()) } else { Err(remaining.join("\n")) }
            });
        }
    }

    /// Returns the directories of containers on a host. Those of ended tasks are kept for their logs.
    pub fn container_directories(&self, host: &str) -> Vec<String> {
        let dirs = ["data/containers", "data/engine"].map(|name| self.host_dir(host).join(name));
        let entries = dirs.iter().filter_map(|dir| fs::read_dir(dir).ok()).flatten().flatten();
        let names = entries.filter(|entry| entry.file_name().len() == ID_LENGTH);
        names.map(|entry| entry.path().display().to_string()).collect()
    }

    /// Returns the resources of running containers on a host: sockets, namespaces, links, mounts, cgroups and
    /// processes.
    pub fn container_resources(&self, host: &str) -> Vec<String> {
        let script = format!(
            "ls -d /run/drover/c/* /run/drover/net/netns/* /run/drover/net/attached/*; \
             ip -o link | grep -o 'dv[0-9a-f]*@.*'; grep '^overlay ' /proc/mounts; \
             find /sys/fs/cgroup -path '*drover-{}-{host}/*' -type d ! -name host ! -name builds",
            self.name()
        );
        let text = self.sh(host, &script).stdout;
        let mut remaining: Vec<String> = text.lines().map(str::to_owned).collect();
        remaining.extend(self.containers(host).keys().cloned());
        remaining
    }
}
