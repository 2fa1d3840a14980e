//! Errors of the validation and the set-up of a container. The protocol carries them as text, in a `Failure`.

use std::io;
use std::path::PathBuf;

use cgroup::{InvalidDeviceRule, InvalidResources};
use nix::errno::Errno;
use privilege::SeccompError;
use privilege::capability::UnknownCapability;

/// The reason why a spec is refused, in Docker's wording where it has one.
#[derive(Debug, thiserror::Error)]
pub enum InvalidSpec {
    #[error(transparent)]
    Capability(#[from] UnknownCapability),
    #[error(transparent)]
    Resources(#[from] InvalidResources),
    #[error(transparent)]
    DeviceRule(#[from] InvalidDeviceRule),
    #[error(transparent)]
    Seccomp(#[from] SeccompError),
    #[error("invalid tmpfs option {0:?}")]
    TmpfsOption(String),
    #[error("Invalid value {0}, range for oom score adj is [-1000, 1000]")]
    OomScoreAdj(i32),
    #[error(
        "AppArmor profile {profile} cannot be used: this host's kernel has no AppArmor; use apparmor=unconfined"
    )]
    NoAppArmor { profile: String },
    #[error("invalid ulimit type: {0}")]
    UnknownUlimit(String),
    #[error("ulimit soft limit must be less than or equal to hard limit: {soft} > {hard}")]
    SoftAboveHard { soft: u64, hard: u64 },
    #[error("sysctl {0:?} is not allowed in the hosts ipc namespace")]
    HostIpcSysctl(String),
    #[error("sysctl {0:?} not allowed in host network namespace")]
    HostNetworkSysctl(String),
    #[error("sysctl {0:?} is not allowed as it conflicts with the OCI \"hostname\" field")]
    HostnameSysctl(String),
    #[error("sysctl {0:?} is not in a separate kernel namespace")]
    GlobalSysctl(String),
}

/// A failure to set up the mounts, devices, namespaces or limits of a container.
#[derive(Debug, thiserror::Error)]
pub enum SetupError {
    #[error(transparent)]
    Spec(#[from] InvalidSpec),
    #[error("{operation}")]
    Io { operation: String, source: io::Error },
    #[error("{operation}")]
    Syscall { operation: String, source: Errno },
    #[error("{dir} of the image must be a directory, not a symbolic link")]
    LinkedSystemDirectory { dir: &'static str, source: io::Error },
    #[error(
        "mount on {0}: not a directory: are you trying to mount a directory onto a file (or vice-versa)?"
    )]
    MountpointType(PathBuf),
    #[error("subpath {subpath} leaves {root}")]
    EscapingSubpath { subpath: PathBuf, root: PathBuf },
    #[error("create device {0}: the path has no file name")]
    UnnamedDevice(PathBuf),
    #[error("error gathering device information while adding custom device {path:?}: {reason}")]
    Device { path: PathBuf, reason: DeviceError },
    #[error("add the CDI device node {path}: {reason}")]
    CdiDevice { path: PathBuf, reason: DeviceError },
    #[error(
        "set ulimit {name}={soft}:{hard}: {errno}; values up to the daemon's hard limit, {daemon_hard}, are possible"
    )]
    Ulimit { name: String, soft: i64, hard: i64, daemon_hard: i64, errno: Errno },
}

impl SetupError {
    pub(crate) fn io(operation: impl Into<String>, source: io::Error) -> SetupError {
        SetupError::Io { operation: operation.into(), source }
    }

    pub(crate) fn syscall(operation: impl Into<String>, source: Errno) -> SetupError {
        SetupError::Syscall { operation: operation.into(), source }
    }
}

/// The reason why a device cannot be added to a container.
#[derive(Debug, thiserror::Error)]
pub enum DeviceError {
    #[error("invalid device mode: {0}")]
    Mode(String),
    #[error("invalid permissions: {0}")]
    Permissions(String),
    #[error("the type {0} is not supported")]
    UnsupportedType(String),
    #[error("no such file or directory")]
    NoSuchFile,
    #[error("the host has no such device")]
    NoSuchDevice,
    #[error("not a device node")]
    NotDeviceNode,
    #[error(transparent)]
    Io(io::Error),
}
