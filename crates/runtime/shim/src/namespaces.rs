//! Namespaces of containers.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::path::{Path, PathBuf};

use cgroup::Cgroups;
use nix::sched::{CloneFlags, setns, unshare};
use nix::unistd::sethostname;

use crate::error::SetupError;
use crate::{CgroupNamespace, IpcNamespace, PidNamespace, Spec, UtsNamespace, kernel};

/// The namespaces of a container's init process.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Namespaces {
    /// The namespaces that are created with the process.
    pub new: CloneFlags,
    /// The existing PID namespace in which the process is created.
    pub pid: Option<PathBuf>,
    /// The existing namespaces that the process joins.
    pub joined: Vec<(CloneFlags, PathBuf)>,
    /// Creates a cgroup namespace. Its root is the cgroup that the process is in at that time.
    pub new_cgroup: bool,
}

impl Namespaces {
    pub(crate) fn of(spec: &Spec, cgroups: &Cgroups) -> Namespaces {
        let mut new = CloneFlags::CLONE_NEWNS;
        let mut joined = Vec::new();
        let pid = match &spec.pid {
            PidNamespace::Private => {
                new |= CloneFlags::CLONE_NEWPID;
                None
            }
            PidNamespace::Host => None,
            PidNamespace::Joined(path) => Some(path.clone()),
        };
        match spec.uts {
            UtsNamespace::Private => new |= CloneFlags::CLONE_NEWUTS,
            UtsNamespace::Host => {}
        }
        match &spec.ipc {
            IpcNamespace::Private | IpcNamespace::Shareable | IpcNamespace::WithoutShm => {
                new |= CloneFlags::CLONE_NEWIPC;
            }
            IpcNamespace::Host => {}
            IpcNamespace::Joined(path) => joined.push((CloneFlags::CLONE_NEWIPC, path.clone())),
        }
        joined.extend(spec.network_namespace.iter().map(|path| (CloneFlags::CLONE_NEWNET, path.clone())));
        Namespaces { new, pid, joined, new_cgroup: has_own_cgroup_namespace(spec, cgroups) }
    }

    /// Moves the calling process, which was created in the new namespaces, into the others.
    pub(crate) fn enter_others(&self) -> Result<(), SetupError> {
        for (kind, path) in &self.joined {
            let file = File::open(path).map_err(|error| {
                SetupError::io(format!("open {} namespace {}", name(*kind), path.display()), error)
            })?;
            setns(&file, *kind).map_err(|errno| {
                SetupError::syscall(format!("join {} namespace {}", name(*kind), path.display()), errno)
            })?;
        }
        if self.new_cgroup {
            unshare(CloneFlags::CLONE_NEWCGROUP)
                .map_err(|errno| SetupError::syscall("create a cgroup namespace", errno))?;
        }
        Ok(())
    }
}

/// Returns `true` if the container has a cgroup namespace of its own.
pub(crate) fn has_own_cgroup_namespace(spec: &Spec, cgroups: &Cgroups) -> bool {
    match spec.cgroup_namespace {
        CgroupNamespace::Default => cgroups.version_1().is_empty(),
        CgroupNamespace::Private => true,
        CgroupNamespace::Host => false,
    }
}

/// Sets the host name and the NIS domain name of the UTS namespace of this process.
pub(crate) fn set_names(host: &str, domain: &str) -> Result<(), SetupError> {
    sethostname(host).map_err(|errno| SetupError::syscall(format!("set the host name {host:?}"), errno))?;
    if domain.is_empty() {
        return Ok(());
    }
    kernel::set_domain_name(domain)
        .map_err(|error| SetupError::io(format!("set the domain name {domain:?}"), error))
}

/// Sets kernel parameters of the namespaces of this process.
pub(crate) fn set_sysctls(sysctls: &BTreeMap<String, String>) -> Result<(), SetupError> {
    sysctls.iter().try_for_each(|(name, value)| {
        fs::write(Path::new("/proc/sys").join(name.replace('.', "/")), value)
            .map_err(|error| SetupError::io(format!("set sysctl {name}={value}"), error))
    })
}

/// Runs `work` in another network or mount namespace and returns to the own one. The process must have a single
/// thread.
pub(crate) fn run_in_namespace<T>(
    path: &Path,
    kind: CloneFlags,
    work: impl FnOnce() -> Result<T, SetupError>,
) -> Result<T, SetupError> {
    let open = |path: &Path| {
        File::open(path).map_err(|error| {
            SetupError::io(format!("open {} namespace {}", name(kind), path.display()), error)
        })
    };
    let join = |file: &File| {
        setns(file, kind).map_err(|errno| {
            SetupError::syscall(format!("join {} namespace {}", name(kind), path.display()), errno)
        })
    };
    let own_path = if kind == CloneFlags::CLONE_NEWNET { "/proc/self/ns/net" } else { "/proc/self/ns/mnt" };
    let (own_namespace, target_namespace) = (open(Path::new(own_path))?, open(path)?);
    join(&target_namespace)?;
    let done = work();
    join(&own_namespace)?;
    done
}

fn name(kind: CloneFlags) -> &'static str {
    match kind {
        CloneFlags::CLONE_NEWNET => "network",
        CloneFlags::CLONE_NEWIPC => "IPC",
        _ => "mount",
    }
}
