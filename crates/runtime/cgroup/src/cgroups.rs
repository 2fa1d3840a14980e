//! A container's cgroups in every mounted hierarchy: lookup, kill and removal.
//!
//! Everything works on paths and the kernel's files, so the process that created the cgroups need not exist any more.

use std::fs;
use std::io::{self, BufRead, BufReader};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use crate::Pidfd;

/// The cgroup hierarchies that are mounted on this host.
#[derive(Clone, Debug)]
pub struct Hierarchies(Vec<Hierarchy>);

/// A mounted cgroup hierarchy.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Hierarchy {
    mount: PathBuf,
    /// The controllers of a version 1 hierarchy; empty for version 2.
    controllers: Vec<String>,
}

/// A container's cgroup in one hierarchy.
#[derive(Clone, Copy, Debug)]
pub struct Cgroup<'a> {
    /// The mount point of the hierarchy.
    pub mount: &'a Path,
    /// The controllers of a version 1 hierarchy; empty for version 2.
    pub controllers: &'a [String],
    /// The directory of the cgroup, which may not exist.
    pub dir: &'a Path,
}

/// The version 1 controllers in which a container gets a cgroup.
const MANAGED_CONTROLLERS: &[&str] = &[
    "cpu",
    "cpuacct",
    "cpuset",
    "devices",
    "hugetlb",
    "memory",
    "pids",
    "perf_event",
    "blkio",
    "net_prio",
    "net_cls",
    "freezer",
];

/// The pause before the removal of a busy cgroup is retried.
const RETRY_INTERVAL: Duration = Duration::from_millis(1);

/// The size of a read from `mountinfo`: about ten mounts.
const READ_BYTES: usize = 1024;

/// The cgroups of one container.
#[derive(Clone, Debug)]
pub struct Cgroups {
    /// One directory per hierarchy, which may not exist.
    dirs: Vec<(Hierarchy, PathBuf)>,
}

impl Hierarchies {
    /// Reads the hierarchies from the mount table.
    pub fn read() -> io::Result<Hierarchies> {
        // Each container adds a mount, and the kernel formats only what is read: stop after the last hierarchy.
        let count = fs::read_to_string("/proc/self/cgroup").map_or(usize::MAX, |list| list.lines().count());
        let mounts = BufReader::with_capacity(READ_BYTES, fs::File::open("/proc/self/mountinfo")?);
        let mut found = Vec::new();
        for line in mounts.lines() {
            add_hierarchies(&mut found, &line?);
            if found.len() == count {
                break;
            }
        }
        Ok(Hierarchies(found))
    }

    /// Returns `true` if the host has cgroup version 2 only.
    pub fn is_unified(&self) -> bool {
        let root = self.cgroups(Path::new("/"));
        root.version_1().is_empty() && root.version_2().is_some()
    }

    /// Returns the container's cgroups.
    pub fn cgroups(&self, path: &Path) -> Cgroups {
        let relative_path = path.strip_prefix("/").unwrap_or(path);
        let dirs = self.0.iter().map(|hierarchy| (hierarchy.clone(), hierarchy.mount.join(relative_path)));
        Cgroups { dirs: dirs.collect() }
    }
}

impl Cgroups {
    /// Finds the container's cgroups in the hierarchies that are mounted on this host.
    pub fn find(path: &Path) -> io::Result<Cgroups> {
        Ok(Hierarchies::read()?.cgroups(path))
    }

    /// Returns the version 1 cgroups; empty on a host with version 2 only.
    pub fn version_1(&self) -> Vec<Cgroup<'_>> {
        let is_managed = |cgroup: &Cgroup<'_>| {
            cgroup.controllers.iter().any(|name| MANAGED_CONTROLLERS.contains(&name.as_str()))
        };
        self.all().filter(is_managed).collect()
    }

    /// Returns the version 2 cgroup; `None` on a host with version 1 only.
    pub fn version_2(&self) -> Option<Cgroup<'_>> {
        self.all().find(|cgroup| cgroup.controllers.is_empty())
    }

    /// Returns the cgroup of a version 1 controller; `None` if no version 1 hierarchy has it.
    pub fn controller_dir(&self, controller: &str) -> Option<&Path> {
        let has =
            |(hierarchy, _): &&(Hierarchy, PathBuf)| hierarchy.controllers.iter().any(|n| n == controller);
        self.dirs.iter().find(has).map(|(_, dir)| dir.as_path())
    }

    /// Returns the directory of the version 2 cgroup; `None` on a host with version 1 only.
    pub fn unified_dir(&self) -> Option<&Path> {
        self.version_2().map(|cgroup| cgroup.dir)
    }

    /// Returns `true` if the cgroups exist, which is from the creation of the container's init process until its
    /// exit.
    pub fn exist(&self) -> bool {
        self.dirs.iter().any(|(_, dir)| dir.exists())
    }

    /// Returns the PIDs of all processes in the cgroups.
    pub fn processes(&self) -> Vec<i32> {
        let dirs = self
            .unified_dir()
            .into_iter()
            .chain(self.controller_dir("pids"))
            .chain(self.controller_dir("memory"));
        let mut pids = dirs.map(processes).find(|pids| !pids.is_empty()).unwrap_or_default();
        pids.sort_unstable();
        pids
    }

    fn all(&self) -> impl Iterator<Item = Cgroup<'_>> {
        self.dirs.iter().map(|(hierarchy, dir)| {
            let Hierarchy { mount, controllers } = hierarchy;
            Cgroup { mount, controllers, dir }
        })
    }

    /// Returns `true` if the OOM killer has killed a process in these cgroups.
    pub fn oom_killed(&self) -> bool {
        self.dirs.iter().any(|(hierarchy, dir)| {
            let file = match hierarchy.controllers.as_slice() {
                [] => "memory.events",
                names if names.iter().any(|name| name == "memory") => "memory.oom_control",
                _ => return false,
            };
            fs::read_to_string(dir.join(file)).is_ok_and(|text| oom_kills(&text) > 0)
        })
    }

    /// Kills all processes in the cgroups, frozen ones too, and waits until they are gone.
    pub fn kill(&self, timeout: Duration) -> io::Result<()> {
        let end = Instant::now() + timeout;
        if self.is_frozen() {
            self.thaw()?;
        }
        for (_, dir) in &self.dirs {
            loop {
                let pids = processes(dir);
                if pids.is_empty() {
                    break;
                }
                if Instant::now() >= end {
                    return Err(io::Error::new(
                        io::ErrorKind::TimedOut,
                        format!("processes {pids:?} in {dir:?} have not exited after SIGKILL"),
                    ));
                }
                kill_all(&pids, end)?;
            }
        }
        Ok(())
    }

    /// Kills the processes that are left in the cgroups, and removes them. Idempotent.
    pub fn destroy(&self, timeout: Duration) -> io::Result<()> {
        let end = Instant::now() + timeout;
        loop {
            let Err(error) = self.remove() else { return Ok(()) };
            let remaining = end.saturating_duration_since(Instant::now());
            self.kill(remaining)?;
            if error.kind() != io::ErrorKind::ResourceBusy || remaining.is_zero() {
                return Err(error);
            }
            // An exiting process may occupy its cgroup for longer than `cgroup.procs` lists it.
            std::thread::sleep(RETRY_INTERVAL);
        }
    }

    /// Removes the cgroups, which fails for those with processes. Idempotent.
    pub fn remove(&self) -> io::Result<()> {
        let mut first = None;
        for (_, dir) in &self.dirs {
            if let Err(error) = remove_tree(dir) {
                first.get_or_insert(error);
            }
        }
        first.map_or(Ok(()), Err)
    }
}

fn kill_all(pids: &[i32], end: Instant) -> io::Result<()> {
    // All pidfds are opened before any signal is sent, so that a reused PID is never waited for.
    let open: Vec<Pidfd> = pids.iter().filter_map(|pid| Pidfd::open(*pid).ok()).collect();
    for process in &open {
        match process.signal(libc::SIGKILL) {
            Ok(()) => {}
            Err(error) if error.raw_os_error() == Some(libc::ESRCH) => {}
            Err(error) => return Err(error),
        }
    }
    for process in &open {
        process.wait_exit(end.saturating_duration_since(Instant::now()))?;
    }
    Ok(())
}

fn processes(dir: &Path) -> Vec<i32> {
    let mut pids: Vec<i32> = fs::read_to_string(dir.join("cgroup.procs"))
        .unwrap_or_default()
        .lines()
        .filter_map(|line| line.parse().ok())
        .filter(|pid| *pid != 0)
        .collect();
    for child in children(dir) {
        pids.extend(processes(&child));
    }
    pids
}

fn children(dir: &Path) -> Vec<PathBuf> {
    let Ok(entries) = fs::read_dir(dir) else { return Vec::new() };
    entries.flatten().filter(|e| e.file_type().is_ok_and(|t| t.is_dir())).map(|e| e.path()).collect()
}

fn remove_tree(dir: &Path) -> io::Result<()> {
    match fs::remove_dir(dir) {
        Ok(()) => return Ok(()),
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
        Err(_) => {}
    }
    for child in children(dir) {
        remove_tree(&child)?;
    }
    fs::remove_dir(dir)
}

/// Adds the cgroup hierarchies in lines of `mountinfo`; of several mounts of a hierarchy the first counts.
fn add_hierarchies(hierarchies: &mut Vec<Hierarchy>, table: &str) {
    for line in table.lines().filter(|line| line.contains(" - cgroup")) {
        let Some((mount_fields, filesystem_fields)) = line.split_once(" - ") else { continue };
        let mount_fields: Vec<&str> = mount_fields.split(' ').collect();
        let filesystem_fields: Vec<&str> = filesystem_fields.split(' ').collect();
        let ([_, _, _, root, mount, ..], [kind, _, options, ..]) =
            (mount_fields.as_slice(), filesystem_fields.as_slice())
        else {
            continue;
        };
        let controllers = match *kind {
            "cgroup2" => Vec::new(),
            "cgroup" => {
                options.split(',').filter(|o| !matches!(*o, "rw" | "ro")).map(str::to_owned).collect()
            }
            _ => continue,
        };
        // A mount whose root is not "/" shows only a subtree: its paths are not those of the cgroups.
        if *root == "/" && !hierarchies.iter().any(|h| h.controllers == controllers) {
            hierarchies.push(Hierarchy { mount: PathBuf::from(*mount), controllers });
        }
    }
}

/// Parses the `oom_kill` counter, which has the same name in both versions.
fn oom_kills(text: &str) -> u64 {
    text.lines()
        .filter_map(|line| line.strip_prefix("oom_kill "))
        .filter_map(|count| count.trim().parse::<u64>().ok())
        .sum()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn hierarchies(table: &str) -> Vec<Hierarchy> {
        let mut found = Vec::new();
        add_hierarchies(&mut found, table);
        found
    }

    #[test]
    fn hierarchies_of_both_versions_are_found_once() {
        let table = "30 24 0:26 / /sys/fs/cgroup rw - tmpfs tmpfs rw,mode=755\n\
            31 30 0:27 / /sys/fs/cgroup/cpu rw,relatime - cgroup cgroup rw,cpu\n\
            32 30 0:28 /inner /mnt/part rw - cgroup cgroup rw,memory\n\
            33 30 0:29 / /sys/fs/cgroup/unified rw - cgroup2 cgroup2 rw\n\
            34 30 0:29 / /other rw - cgroup2 cgroup2 rw\n";

        let mounts: Vec<PathBuf> = hierarchies(table).into_iter().map(|h| h.mount).collect();

        assert_eq!(mounts, [PathBuf::from("/sys/fs/cgroup/cpu"), PathBuf::from("/sys/fs/cgroup/unified")]);
    }

    #[test]
    fn oom_kills_are_counted_in_both_versions() {
        assert_eq!(oom_kills("oom_kill_disable 0\nunder_oom 0\noom_kill 2\n"), 2);
        assert_eq!(oom_kills("low 0\nmax 3\noom 1\noom_kill 1\noom_group_kill 0\n"), 1);
        assert_eq!(oom_kills("oom_kill 0\n"), 0);
    }
}
