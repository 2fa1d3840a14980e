//! Creation of a container's cgroups with their limits, and migration of processes into them.

use std::fs::{self, File, OpenOptions};
use std::io::{self, Write};
use std::os::fd::{AsFd, BorrowedFd};
use std::path::{Path, PathBuf};

use crate::device::DevicePolicy;
use crate::device_filter;
use crate::limits::{Apply, write};
use crate::{Cgroup, Cgroups, Error, Resources};

const ALL_DEVICES: &str = "a *:* rwm";
/// The version 2 controllers that the limits need.
const CONTROLLERS: &[&str] = &["cpu", "cpuset", "io", "memory", "pids"];

/// The open files through which processes join a container's cgroups.
pub struct JoinableCgroups {
    /// `tasks` of each version 1 cgroup. Unlike with `cgroup.procs`, a thread that moves itself does not take the lock
    /// that excludes forks and exits, since Linux 6.0.
    version_1: Vec<(PathBuf, File)>,
    version_2: Option<Version2Cgroup>,
}

struct Version2Cgroup {
    /// The mount point of the hierarchy.
    mount: PathBuf,
    path: PathBuf,
    dir: File,
}

impl JoinableCgroups {
    /// Does the part of [`JoinableCgroups::create`] that does not depend on limits, which shortens a later call of it.
    pub fn create_directories(cgroups: &Cgroups) -> Result<(), Error> {
        for cgroup in cgroups.version_1().into_iter().chain(cgroups.version_2()) {
            create_cgroup(cgroup.dir)?;
            if cgroup.controllers.iter().any(|name| name == "cpuset") {
                inherit_cpusets(&cgroup)?;
            }
        }
        Ok(())
    }

    /// Creates the cgroups of both versions and sets their limits.
    pub fn create(
        cgroups: &Cgroups,
        resources: &Resources,
        devices: &DevicePolicy,
    ) -> Result<JoinableCgroups, Error> {
        let mut version_1 = Vec::new();
        let mut version_2 = None;
        for cgroup in cgroups.version_1() {
            let path = cgroup.dir.join("tasks");
            // The cgroup exists already if it is mounted into the container.
            let file = open(&path).or_else(|_| create_cgroup(cgroup.dir).and_then(|()| open(&path)))?;
            for controller in cgroup.controllers {
                match controller.as_str() {
                    "cpuset" => inherit_cpusets(&cgroup)?,
                    "devices" => limit_devices(cgroup.dir, devices)?,
                    _ => {}
                }
            }
            version_1.push((path, file));
        }
        if let Some(cgroup) = cgroups.version_2() {
            enable_controllers(&cgroup, resources)?;
            create_cgroup(cgroup.dir)?;
            let dir = File::open(cgroup.dir).map_err(Error::file("open cgroup", cgroup.dir))?;
            version_2 = Some(Version2Cgroup { mount: cgroup.mount.into(), path: cgroup.dir.into(), dir });
            if let (DevicePolicy::Only(rules), None) = (devices, cgroups.controller_dir("devices")) {
                device_filter::attach(&device_filter::program(rules), cgroup.dir)
                    .map_err(Error::file("attach the device filter to", cgroup.dir))?;
            }
        }
        cgroups.set_limits(resources, Apply::Create)?;
        Ok(JoinableCgroups { version_1, version_2 })
    }

    /// Returns the directory of the version 2 cgroup, in which `clone3(2)` can create a process (`CLONE_INTO_CGROUP`).
    /// Unlike a migration, this does not wait for an RCU grace period.
    pub fn version_2(&self) -> Option<BorrowedFd<'_>> {
        self.version_2.as_ref().map(|cgroup| cgroup.dir.as_fd())
    }

    /// Opens the version 2 cgroup of the container's init process if exec processes have to join that one; returns
    /// `None` if they can join [`JoinableCgroups::version_2`].
    ///
    /// A container that manages cgroups itself, such as one with systemd or Docker, moves its processes into child
    /// cgroups and enables controllers for these. The parent then accepts no processes (`EBUSY`).
    pub fn nested_version_2(&self, init_pid: i32) -> io::Result<Option<File>> {
        let Some(Version2Cgroup { mount, path, .. }) = &self.version_2 else { return Ok(None) };
        if fs::read_to_string(path.join("cgroup.subtree_control"))?.trim().is_empty() {
            return Ok(None);
        }
        let memberships = fs::read_to_string(format!("/proc/{init_pid}/cgroup"))?;
        let nested = memberships.lines().find_map(|line| line.strip_prefix("0::/"));
        nested.map(|nested| File::open(mount.join(nested))).transpose()
    }

    /// Moves the calling process into all version 1 cgroups; its later children start there. The process must have a
    /// single thread.
    pub fn enter_version_1(&self) -> Result<(), Error> {
        // The kernel takes PID 0 for the writing thread.
        self.version_1.iter().try_for_each(|(path, file)| write_to(path, file, "0"))
    }
}

/// Enables the controllers that the limits need in `cgroup.subtree_control` of all ancestors.
pub(crate) fn enable_controllers(cgroup: &Cgroup<'_>, resources: &Resources) -> Result<(), Error> {
    let parent = cgroup.dir.parent().unwrap_or(cgroup.mount);
    create_cgroup(parent)?;
    let ancestors = parent.ancestors().take_while(|dir| dir.starts_with(cgroup.mount)).collect::<Vec<_>>();
    for dir in ancestors.into_iter().rev() {
        let read = |name: &str| fs::read_to_string(dir.join(name)).unwrap_or_default();
        let available = read("cgroup.controllers");
        let contains = |list: &str, name: &str| list.split_whitespace().any(|entry| entry == name);
        if !CONTROLLERS.iter().any(|name| contains(&available, name)) {
            // The descendants have none either.
            break;
        }
        let enabled = read("cgroup.subtree_control");
        for name in CONTROLLERS.iter().filter(|name| contains(&available, name) && !contains(&enabled, name))
        {
            // If the controller is missing, setting the limit that needs it fails with its own error.
            if let Err(error) = write(&dir.join("cgroup.subtree_control"), &format!("+{name}"))
                && *resources != Resources::default()
            {
                let _ = writeln!(io::stderr(), "{}", format::error_chain(&error));
            }
        }
    }
    Ok(())
}

fn limit_devices(dir: &Path, devices: &DevicePolicy) -> Result<(), Error> {
    let allow = dir.join("devices.allow");
    let rules = match devices {
        DevicePolicy::All => return write(&allow, ALL_DEVICES),
        DevicePolicy::Only(rules) => rules,
    };
    write(&dir.join("devices.deny"), ALL_DEVICES)?;
    let file = open(&allow)?;
    rules.iter().try_for_each(|rule| write_to(&allow, &file, &rule.to_string()))
}

fn inherit_cpusets(cgroup: &Cgroup<'_>) -> Result<(), Error> {
    ["cpuset.cpus", "cpuset.mems"]
        .iter()
        .try_for_each(|name| inherit_cpuset(cgroup.mount, cgroup.dir, name).map(drop))
}

/// Copies the parent's value if a cpuset has none: a cgroup without CPUs or memory nodes accepts no process.
/// Returns the value.
fn inherit_cpuset(mount: &Path, dir: &Path, name: &str) -> Result<String, Error> {
    let path = dir.join(name);
    let own = fs::read_to_string(&path).map_err(Error::file("read", &path))?;
    let Some(parent) = dir.parent().filter(|_| dir != mount && own.trim().is_empty()) else { return Ok(own) };
    let inherited = inherit_cpuset(mount, parent, name)?;
    write(&path, inherited.trim())?;
    Ok(inherited)
}

pub(crate) fn create_cgroup(dir: &Path) -> Result<(), Error> {
    fs::create_dir_all(dir).map_err(Error::file("create cgroup", dir))
}

fn open(path: &Path) -> Result<File, Error> {
    OpenOptions::new().write(true).open(path).map_err(Error::file("open", path))
}

fn write_to(path: &Path, mut file: &File, value: &str) -> Result<(), Error> {
    let result: io::Result<()> = file.write_all(value.as_bytes());
    result.map_err(Error::write(value, path))
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::MetadataExt;

    use super::*;

    #[test]
    fn exec_processes_join_the_init_process_where_the_container_has_nested_cgroups() {
        let mount = tempfile::tempdir().unwrap();
        let path = mount.path().join("container");
        fs::create_dir(&path).unwrap();
        let control = path.join("cgroup.subtree_control");
        let memberships = fs::read_to_string("/proc/self/cgroup").unwrap();
        let own_path = memberships.lines().find_map(|line| line.strip_prefix("0::/")).unwrap();
        let nested = mount.path().join(own_path);
        fs::create_dir_all(&nested).unwrap();
        let cgroup = Version2Cgroup { mount: mount.path().into(), dir: File::open(&path).unwrap(), path };
        let cgroups = JoinableCgroups { version_1: Vec::new(), version_2: Some(cgroup) };
        let own_pid = std::process::id() as i32;

        fs::write(&control, "\n").unwrap();
        assert!(cgroups.nested_version_2(own_pid).unwrap().is_none());
        fs::write(&control, "cpu memory\n").unwrap();
        let found = cgroups.nested_version_2(own_pid).unwrap().unwrap();
        assert_eq!(found.metadata().unwrap().ino(), fs::metadata(nested).unwrap().ino());
    }
}
