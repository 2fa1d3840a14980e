//! The specification of a lab.

use std::net::Ipv4Addr;
use std::path::{Component, Path, PathBuf};

use serde::{Deserialize, Serialize};

use crate::error::{Error, Result};
use crate::process::DaemonCommand;
use crate::state;

/// The directory of all labs. It is on disk and not on a tmpfs, since images and logs must survive a restart.
pub(crate) const LABS_DIR: &str = "/var/lib/drover-lab";
/// Leaves enough bytes for `drover-NAME-HOST` as the name of a cgroup, and for the path of a socket in the directory.
const NAME_BYTES_MAX: usize = 30;
/// The last byte of addresses: managers start at 11, workers at 101, the gateway has 253 and the machine 254.
const MANAGERS_MAX: u8 = 80;
const WORKERS_MAX: u8 = 150;
const MANAGER_BASE: u8 = 10;
const WORKER_BASE: u8 = 100;
/// The path of a Unix socket has at most 107 bytes, and `/hosts/w150/drover.sock` is appended to the directory.
const FOLDER_BYTES_MAX: usize = 80;

/// The specification of a lab to create.
#[derive(Debug, Clone)]
pub struct LabSpec {
    /// Lower-case letters, digits and hyphens.
    pub name: String,
    /// The number of managers, called m1, m2 and so on.
    pub managers: u8,
    /// The number of workers, called w1, w2 and so on.
    pub workers: u8,
    /// The directory for all files of the lab; see [`default_directory`].
    pub directory: PathBuf,
    /// For a lab with egress, a command that calls [`run_relay`](crate::run_relay).
    pub relay: Option<DaemonCommand>,
    /// The canonical paths of directories in whose place each host has its own, which is empty at first.
    pub private_dirs: Vec<PathBuf>,
}

/// The intended role of a host. The lab treats both alike.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Role {
    Manager,
    Worker,
}

/// A completed step of an operation, to be shown to the user.
#[derive(Debug, Clone, PartialEq, Eq, derive_more::Display)]
pub enum Progress {
    #[display("subnet {_0}/24")]
    Subnet(Ipv4Addr),
    /// A host is up. Its daemon is not started yet.
    #[display("{host} up at {address}")]
    HostUp { host: String, address: Ipv4Addr },
    /// A host and all of its processes were removed.
    #[display("{_0} removed")]
    HostRemoved(String),
}

/// Returns the default directory of a lab.
pub fn default_directory(name: &str) -> PathBuf {
    Path::new(LABS_DIR).join(name)
}

/// Returns the names of the labs in the default location, sorted.
pub fn list() -> Result<Vec<String>> {
    let entries = match std::fs::read_dir(LABS_DIR) {
        Ok(entries) => entries,
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => return Ok(Vec::new()),
        Err(error) => return Err(Error::file("list", Path::new(LABS_DIR))(error)),
    };
    let mut names = Vec::new();
    for entry in entries {
        let entry = entry.map_err(Error::file("list", Path::new(LABS_DIR)))?;
        if entry.path().join(state::STATE_FILE).exists() {
            names.extend(entry.file_name().into_string().ok());
        }
    }
    names.sort();
    Ok(names)
}

impl LabSpec {
    /// Returns an error if the specification is invalid.
    pub(crate) fn validate(&self) -> Result<()> {
        let Self { name, managers, workers, directory: dir, relay: _, private_dirs } = self;
        check_name(name)?;
        let fail = |text: String| Err(Error::Spec(text));
        if *managers == 0 && *workers == 0 {
            return fail("a lab needs at least one host".to_owned());
        }
        if *managers > MANAGERS_MAX || *workers > WORKERS_MAX {
            return fail(format!("a lab has at most {MANAGERS_MAX} managers and {WORKERS_MAX} workers"));
        }
        if !dir.is_absolute() {
            return fail(format!("the lab's folder {} is not an absolute path", dir.display()));
        }
        if dir.starts_with("/run") || dir.starts_with("/var/run") {
            return fail(format!(
                "the lab's folder {} is under /run, which each host has for itself",
                dir.display()
            ));
        }
        if dir.as_os_str().len() > FOLDER_BYTES_MAX {
            return fail(format!(
                "the lab's folder {} is longer than {FOLDER_BYTES_MAX} bytes, too long for the sockets in it",
                dir.display()
            ));
        }
        private_dirs.iter().try_for_each(|private| check_private_dir(private, dir))
    }

    /// Returns the name, role and last address byte of all hosts.
    pub(crate) fn hosts(&self) -> Vec<(String, Role, u8)> {
        let managers = (1..=self.managers).map(|n| (format!("m{n}"), Role::Manager, MANAGER_BASE + n));
        let workers = (1..=self.workers).map(|n| (format!("w{n}"), Role::Worker, WORKER_BASE + n));
        managers.chain(workers).collect()
    }
}

/// Returns an error if the hosts cannot have their own directory at a path.
fn check_private_dir(dir: &Path, lab_dir: &Path) -> Result<()> {
    let fail = |reason: &str| Err(Error::Spec(format!("the private directory {} {reason}", dir.display())));
    if !dir.is_absolute() || dir.components().any(|part| part == Component::ParentDir) {
        return fail("is not a canonical path");
    }
    // The state file is JSON.
    if dir.to_str().is_none() {
        return fail("is not valid UTF-8");
    }
    for needed in [lab_dir, Path::new("/run"), Path::new("/dev"), Path::new("/proc"), Path::new("/sys")] {
        if dir.starts_with(needed) || needed.starts_with(dir) {
            return fail(&format!("overlaps {}, which the hosts need", needed.display()));
        }
    }
    Ok(())
}

/// Returns an error if a name cannot be part of paths and cgroup names.
pub(crate) fn check_name(name: &str) -> Result<()> {
    let fits = (1..=NAME_BYTES_MAX).contains(&name.len())
        && !name.starts_with('-')
        && name.bytes().all(|byte| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'-'));
    if fits {
        return Ok(());
    }
    Err(Error::Spec(format!(
        "{name:?} is not a lab's name: it is 1 to {NAME_BYTES_MAX} lower-case letters, digits and hyphens"
    )))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn spec(name: &str, managers: u8, workers: u8, dir: &str) -> LabSpec {
        LabSpec {
            name: name.to_owned(),
            managers,
            workers,
            directory: PathBuf::from(dir),
            relay: None,
            private_dirs: Vec::new(),
        }
    }

    #[test]
    fn invalid_lab_specs_are_refused_with_the_reason() {
        let long = format!("/{}", "x".repeat(100));
        let private = |dir: &str| LabSpec { private_dirs: vec![dir.into()], ..spec("x", 1, 0, "/labs/x") };
        let cases = [
            (spec("", 1, 0, "/x"), "not a lab's name"),
            (spec("../etc", 1, 0, "/x"), "not a lab's name"),
            (spec("Lab", 1, 0, "/x"), "not a lab's name"),
            (spec("-x", 1, 0, "/x"), "not a lab's name"),
            (spec(&"x".repeat(31), 1, 0, "/x"), "not a lab's name"),
            (spec("x", 0, 0, "/x"), "at least one host"),
            (spec("x", 81, 0, "/x"), "at most 80 managers"),
            (spec("x", 0, 151, "/x"), "150 workers"),
            (spec("x", 1, 0, "x"), "absolute"),
            (spec("x", 1, 0, "/run/x"), "under /run"),
            (spec("x", 1, 0, &long), "too long"),
            (private("project"), "not a canonical path"),
            (private("/project/../labs"), "not a canonical path"),
            (private("/labs"), "overlaps /labs/x"),
            (private("/labs/x/hosts"), "overlaps /labs/x"),
            (private("/run/project"), "overlaps /run"),
        ];

        for (spec, expected) in cases {
            let error = spec.validate().expect_err(expected).to_string();
            assert!(error.contains(expected), "{error}");
        }
    }

    #[test]
    fn hosts_have_distinct_addresses_within_the_host_range() {
        let hosts = spec("x", MANAGERS_MAX, WORKERS_MAX, "/x").hosts();
        let bytes: std::collections::BTreeSet<u8> = hosts.iter().map(|(_, _, byte)| *byte).collect();

        assert_eq!(bytes.len(), hosts.len());
        assert!(bytes.iter().all(|byte| (11..=250).contains(byte)));
    }
}
