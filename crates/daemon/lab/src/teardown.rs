//! Removal of a lab, including one that is incomplete or damaged.

use std::fs;
use std::io::ErrorKind;
use std::net::Ipv4Addr;
use std::path::Path;

use crate::cgroup;
use crate::error::{Error, Result};
use crate::host::{HOSTS_DIR, LabHost};
use crate::lab::{self, link_alias, power_off};
use crate::links;
use crate::namespace::{NAMESPACES_DIR, PinnedNamespaces};
use crate::process::{HostSpawner, kill_by_namespace};
use crate::remove_all::remove_all;
use crate::spec::{LABS_DIR, Progress, Role, check_name};
use crate::state::{self, Lock, State};

/// Removes everything that belongs to a lab: processes, cgroups, namespaces, mounts, links and files.
///
/// It continues after errors, and returns all of them. It is idempotent, and also removes what a failed creation or
/// removal has left.
pub fn down(name: &str, dir: &Path, progress: &mut dyn FnMut(Progress)) -> Result<()> {
    check_name(name)?;
    let _lock = match Lock::acquire(dir) {
        Ok(lock) => lock,
        Err(Error::NotFound(_)) => return Ok(()),
        Err(error) => return lab::check_root().and(Err(error)),
    };
    let mut errors = Vec::new();
    cgroup::check_hierarchy()?;
    let spawner = HostSpawner { namespaces: PinnedNamespaces::of(dir) };
    let (hosts, subnet) = hosts_and_subnet(name, dir);
    for host in hosts {
        errors.extend(power_off(&spawner, &host));
        progress(Progress::HostRemoved(host.name));
    }
    errors.extend(links::disconnect_machine(subnet, &link_alias(dir)).err());
    kill_by_namespace(&spawner.namespaces, links::SWITCH_NAMESPACE);
    errors.extend(spawner.namespaces.unmount());
    if errors.is_empty() {
        errors.extend(remove_files(dir).err());
    }
    if errors.is_empty() { Ok(()) } else { Err(Error::RemovalIncomplete(errors)) }
}

/// Returns the hosts and the subnet of a lab. Without a readable state file, the hosts are found by their
/// directories.
fn hosts_and_subnet(name: &str, dir: &Path) -> (Vec<LabHost>, Option<u8>) {
    if let Ok(state) = State::load(dir) {
        return (state.hosts, state.subnet);
    }
    let Ok(entries) = fs::read_dir(dir.join(HOSTS_DIR)) else { return (Vec::new(), None) };
    let names = entries.flatten().filter_map(|entry| entry.file_name().into_string().ok());
    let hosts = names.map(|host| lab::host(name, dir, host, Role::Worker, Ipv4Addr::UNSPECIFIED));
    (hosts.collect(), None)
}

/// Removes only files that a lab creates, in case the directory was given by mistake. The state file is removed last,
/// so that a failed removal can be repeated.
fn remove_files(dir: &Path) -> Result<()> {
    for name in [HOSTS_DIR, NAMESPACES_DIR] {
        let path = dir.join(name);
        file_system::ignore_not_found(remove_all(&path)).map_err(Error::file("remove", &path))?;
    }
    for name in state::TEMPORARY_FILES.into_iter().chain([state::STATE_FILE, state::LOCK_FILE]) {
        let path = dir.join(name);
        file_system::ignore_not_found(fs::remove_file(&path)).map_err(Error::file("remove", &path))?;
    }
    let removed = file_system::ignore_not_found(fs::remove_dir(dir));
    // The parent directory is removed with the last lab. While there are others it is not empty.
    let _ = fs::remove_dir(LABS_DIR);
    match removed {
        Err(error) if error.kind() != ErrorKind::DirectoryNotEmpty => Err(Error::file("remove", dir)(error)),
        Ok(()) | Err(_) => Ok(()),
    }
}
