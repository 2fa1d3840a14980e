//! Freezes and kills the processes of a host through its cgroups.

use std::fs::{self, File, OpenOptions};
use std::io::{ErrorKind, Write};
use std::path::{Path, PathBuf};
use std::time::Duration;

use cgroup::Cgroups;

use crate::error::{Error, Result};
use crate::process::wait_until;

/// The leaf cgroup of a host's own processes. With controllers enabled, only leaves may contain processes.
const LEAF_CGROUP: &str = "host";
const TIMEOUT: Duration = Duration::from_secs(10);

/// The cgroups of a host, which may not exist.
#[derive(Debug)]
pub(crate) struct HostCgroups {
    /// In all hierarchies: containers also have some in those of version 1.
    all: Cgroups,
    /// The directory in the unified hierarchy.
    unified: PathBuf,
}

/// Returns an error if this machine has no unified hierarchy.
pub(crate) fn check_hierarchy() -> Result<()> {
    HostCgroups::find("").map(drop)
}

impl HostCgroups {
    /// Finds the cgroups with a path relative to the root of each hierarchy.
    pub(crate) fn find(path: &str) -> Result<Self> {
        let all =
            Cgroups::find(Path::new(path)).map_err(Error::file("read", Path::new("/proc/self/mountinfo")))?;
        let unified = all.unified_dir().ok_or(Error::NoCgroup2)?.to_owned();
        Ok(Self { all, unified })
    }

    /// Returns an error if one of the cgroups exists: its processes would be mistaken for the host's.
    pub(crate) fn check_unused(&self) -> Result<()> {
        if self.all.exist() { Err(Error::CgroupExists { folder: self.unified.clone() }) } else { Ok(()) }
    }

    pub(crate) fn create(&self) -> Result<()> {
        let leaf = self.unified.join(LEAF_CGROUP);
        [&self.unified, &leaf]
            .into_iter()
            .try_for_each(|dir| fs::create_dir(dir).map_err(Error::file("create cgroup", dir)))
    }

    /// Opens `cgroup.procs`. A process that writes `0` to it moves into the host's cgroup.
    pub(crate) fn open_procs_file(&self) -> Result<File> {
        let path = self.unified.join(LEAF_CGROUP).join("cgroup.procs");
        OpenOptions::new().write(true).open(&path).map_err(Error::file("open", &path))
    }

    /// Freezes all processes of the host, and waits until the kernel has done so.
    pub(crate) fn freeze(&self) -> Result<()> {
        self.all.freeze().map_err(Error::file("freeze cgroup", &self.unified))
    }

    pub(crate) fn thaw(&self) -> Result<()> {
        self.all.thaw().map_err(Error::file("thaw cgroup", &self.unified))
    }

    pub(crate) fn is_frozen(&self) -> bool {
        self.all.is_frozen()
    }

    /// Kills all processes of the host, and waits until none is left.
    pub(crate) fn kill(&self) -> Result<()> {
        // At once, as in a power failure. One by one, the daemon would see its containers exit.
        let path = self.unified.join("cgroup.kill");
        let killed = OpenOptions::new().write(true).open(&path).and_then(|mut file| file.write_all(b"1"));
        match killed {
            Err(error) if error.kind() != ErrorKind::NotFound => {
                return Err(Error::file("write", &path)(error));
            }
            Ok(()) | Err(_) => {}
        }
        self.all.kill(TIMEOUT).map_err(Error::file("kill the processes in cgroup", &self.unified))
    }

    /// Removes the cgroups. Missing ones are no error.
    pub(crate) fn remove(&self) -> Result<()> {
        let mut last = None;
        // The kernel needs a moment after the last process has exited.
        let removed = wait_until(TIMEOUT, "", || self.all.remove().map_err(|error| last = Some(error)).ok());
        removed.map_err(|timeout| last.map_or(timeout, Error::file("remove cgroup", &self.unified)))
    }
}
