//! The specification of a container.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::Duration;

use cgroup::Resources;
use privilege::capability::CapabilitySet;
use privilege::{Seccomp, SeccompError, SocketRestriction, apparmor};
use serde::{Deserialize, Serialize};

use crate::{LogOptions, Signal, TerminalSize};

/// The paths that are masked by default, as in Docker.
pub const MASKED_PATHS: &[&str] = &[
    "/proc/asound",
    "/proc/acpi",
    "/proc/interrupts",
    "/proc/kcore",
    "/proc/keys",
    "/proc/latency_stats",
    "/proc/timer_list",
    "/proc/timer_stats",
    "/proc/sched_debug",
    "/proc/scsi",
    "/sys/firmware",
    "/sys/devices/virtual/powercap",
];
/// The paths that are read-only by default, as in Docker.
pub const READ_ONLY_PATHS: &[&str] =
    &["/proc/bus", "/proc/fs", "/proc/irq", "/proc/sys", "/proc/sysrq-trigger"];

/// The complete specification of a container. It is stored on disk; fields that an earlier version did not write get
/// their default value.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Spec {
    /// The ID, which is unique on this host: letters, digits, `_`, `.` and `-`.
    pub id: String,
    /// The command line; the program is looked up in the container's `PATH`.
    pub args: Vec<String>,
    /// `NAME=value` pairs; `PATH`, `HOSTNAME` and `HOME` are added if missing.
    pub env: Vec<String>,
    /// An in-memory file of the host with further pairs for the first process, separated by null bytes.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub secret_env_file: Option<PathBuf>,
    /// The working directory, created if missing; empty means `/`.
    pub cwd: String,
    /// `uid[:gid]` or `name[:group]`, looked up in the container's `/etc/passwd` and `/etc/group`; empty means root.
    pub user: String,
    /// Supplementary groups by name or number, in addition to those of the user in `/etc/group`.
    pub groups: Vec<String>,
    /// The host name; ignored in the host's UTS namespace.
    pub hostname: String,
    /// The NIS domain name; ignored in the host's UTS namespace.
    pub domainname: String,
    /// Read-only layers of the root file system, topmost first.
    pub layers: Vec<PathBuf>,
    /// Makes the root file system read-only.
    pub read_only: bool,
    /// The mounts in any order: parents are mounted before their children.
    pub mounts: Vec<Mount>,
    /// Small files that are mounted over those of the image, such as `/etc/hosts`.
    pub files: Vec<InlineFile>,
    /// The network namespace to join; `None` means the host's.
    pub network_namespace: Option<PathBuf>,
    pub ipc: IpcNamespace,
    pub pid: PidNamespace,
    pub uts: UtsNamespace,
    pub cgroup_namespace: CgroupNamespace,
    /// The parent of the container's cgroup, a path or a systemd slice; empty for that of the daemon.
    pub cgroup_parent: String,
    /// The size of `/dev/shm`; `None` means 64 MiB.
    pub shm_bytes: Option<u64>,
    /// Devices of the host, in addition to the default ones.
    pub devices: Vec<Device>,
    /// Device nodes that CDI specifications declare.
    pub cdi_nodes: Vec<cdi::DeviceNode>,
    /// Programs of the host that prepare the root file system for CDI devices.
    pub hooks: Vec<cdi::Hook>,
    /// Additional device access rules, such as `c 13:* rwm`.
    pub device_rules: Vec<String>,
    pub resources: Resources,
    /// Capabilities added to Docker's default set, with or without `CAP_`; `ALL` for all.
    pub capabilities_add: Vec<String>,
    /// Capabilities removed from the set; `ALL` for all.
    pub capabilities_drop: Vec<String>,
    /// Grants all capabilities and devices, disables seccomp and masked paths, and makes `/sys` and the cgroups
    /// writable.
    pub privileged: bool,
    pub seccomp: Seccomp,
    /// Sets `no_new_privs`: programs cannot gain privileges, such as by set-user-ID files.
    pub no_new_privileges: bool,
    /// Lets the creation of the init process fail, instead of its start, if the kernel cannot load the program.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub verifies_program: bool,
    /// The AppArmor profile; `unconfined` means none. The daemon replaces `None` by the default one, if any.
    pub apparmor: Option<String>,
    /// Paths that are hidden; `None` means [`MASKED_PATHS`].
    pub masked_paths: Option<Vec<String>>,
    /// Paths that are read-only; `None` means [`READ_ONLY_PATHS`].
    pub read_only_paths: Option<Vec<String>>,
    /// Namespaced kernel parameters, such as `net.core.somaxconn`.
    pub sysctls: BTreeMap<String, String>,
    /// Resource limits per process.
    pub ulimits: Vec<Ulimit>,
    /// The adjustment of the OOM killer's score, from -1000 (never killed) to 1000.
    pub oom_score_adj: Option<i32>,
    /// The umask of all programs; `None` means 0022.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub umask: Option<u32>,
    /// Runs `docker-init` as PID 1, which forwards signals and reaps zombies.
    pub init: bool,
    /// Allocates a terminal, which combines standard output and error.
    pub tty: bool,
    /// Keeps standard input open; otherwise the container reads end of file.
    pub open_stdin: bool,
    /// Closes standard input after the first client that was attached to it.
    pub stdin_once: bool,
    /// The initial size of the terminal.
    pub console: Option<TerminalSize>,
    /// The default signal for stopping the container; `None` means `SIGTERM`.
    pub stop_signal: Option<Signal>,
    /// The time between the stop signal and SIGKILL when the host shuts down; `None` means 10 s, negative unlimited.
    pub stop_timeout_seconds: Option<i64>,
    pub log: LogOptions,
    /// Writes no log file.
    pub discard_log: bool,
    /// The configuration of a process that forwards the log to a collector, which the shim only passes on.
    pub log_forwarder: Option<serde_json::Value>,
    /// Metadata for the caller.
    pub labels: BTreeMap<String, String>,
}

impl Spec {
    /// Compiles the seccomp filter for processes with these capabilities; `None` if they have none.
    pub(crate) fn seccomp_filter(
        &self,
        capabilities: CapabilitySet,
    ) -> Result<Option<Vec<libc::sock_filter>>, SeccompError> {
        let is_restricted = self.apparmor.as_deref().is_some_and(apparmor::restricts_sockets);
        let sockets = if is_restricted { SocketRestriction::AppArmor } else { SocketRestriction::None };
        if self.privileged { Ok(None) } else { self.seccomp.filter(capabilities, sockets) }
    }

    /// Returns the time that the container has to exit when the host shuts down. That must not take forever, so that
    /// an unlimited timeout becomes systemd's default.
    pub(crate) fn shutdown_timeout(&self) -> Duration {
        let seconds = self.stop_timeout_seconds.map_or(10, |seconds| u32::try_from(seconds).unwrap_or(90));
        Duration::from_secs(seconds.into())
    }
}

/// A mount in the container.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Mount {
    /// The absolute path in the container, created if missing.
    pub target: PathBuf,
    pub kind: MountKind,
    pub read_only: bool,
}

/// The source of a [`Mount`].
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum MountKind {
    /// A bind mount of a directory or file of the host.
    Bind {
        /// The absolute path on the host, which must exist.
        source: PathBuf,
        /// A path below the source that is mounted instead of it; symbolic links that leave the source are refused.
        #[serde(default)]
        subpath: Option<PathBuf>,
        propagation: Propagation,
        #[serde(default)]
        submounts: Submounts,
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        restrictions: Vec<MountRestriction>,
    },
    /// An in-memory file, such as a secret. The host removes it once the program runs; the container's mount keeps it
    /// alive.
    #[serde(rename = "Handed")]
    InMemoryFile {
        /// The absolute path on the host.
        source: PathBuf,
    },
    /// The read-only files of an image.
    Image {
        /// The layers, topmost first.
        layers: Vec<PathBuf>,
        /// A path in the image that is mounted instead of its root; symbolic links that leave the image are refused.
        subpath: Option<PathBuf>,
    },
    /// An empty tmpfs.
    Tmpfs {
        /// The maximum size; `None` means half of the host's memory.
        size_bytes: Option<u64>,
        /// The permission bits of the root directory; `None` means 1777.
        mode: Option<u32>,
        /// Options of `mount(8)`, such as `exec` and `uid=33`; they override the default `noexec,nosuid,nodev`.
        #[serde(default)]
        options: Vec<String>,
    },
}

impl MountKind {
    /// Returns a bind mount with its submounts.
    pub fn bind(source: impl Into<PathBuf>) -> MountKind {
        MountKind::Bind {
            source: source.into(),
            subpath: None,
            propagation: Propagation::default(),
            submounts: Submounts::default(),
            restrictions: Vec::new(),
        }
    }

    /// Returns a tmpfs with the default size.
    pub fn tmpfs() -> MountKind {
        MountKind::Tmpfs { size_bytes: None, mode: None, options: Vec::new() }
    }
}

/// The propagation of mounts and unmounts below a bind mount.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Propagation {
    /// No propagation.
    #[default]
    Private,
    /// From the host into the container.
    Slave,
    /// In both directions; the source must be on a shared mount of the host.
    Shared,
}

/// The treatment of submounts, which are mounts below the source of a bind mount.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Submounts {
    /// Included (`rbind`), and read-only if the bind mount is.
    #[default]
    Included,
    /// Included, and writable even if the bind mount is read-only.
    Writable,
    /// Not included (`bind`).
    Excluded,
}

/// An option of a bind mount that restricts the use of its files.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum MountRestriction {
    NoSuid,
    NoDev,
    NoExec,
}

/// The IPC namespace and `/dev/shm` of a container.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum IpcNamespace {
    /// A new namespace.
    #[default]
    Private,
    /// A new namespace, which other containers may join.
    Shareable,
    /// A new namespace without `/dev/shm`.
    WithoutShm,
    /// The host's namespace.
    Host,
    /// The namespace of another container as `/proc/PID/ns/ipc`, with that container's `/dev/shm`.
    Joined(PathBuf),
}

/// The PID namespace of a container.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum PidNamespace {
    /// A new namespace.
    #[default]
    Private,
    /// The host's namespace.
    Host,
    /// An existing namespace as `/proc/PID/ns/pid`.
    Joined(PathBuf),
}

/// The UTS namespace of a container, which contains the host name.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum UtsNamespace {
    /// A new namespace.
    #[default]
    Private,
    /// The host's namespace.
    Host,
}

/// The cgroup namespace of a container. In a new one, its own cgroup appears as the root of the hierarchy.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum CgroupNamespace {
    /// A new namespace on hosts with version 2 only, otherwise the host's.
    #[default]
    #[serde(rename = "Usual")]
    Default,
    /// A new namespace.
    Private,
    /// The host's namespace.
    Host,
}

/// A device of the host.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Device {
    /// The path on the host: a device, a symbolic link to one, or a directory, which stands for all devices below it.
    pub host: PathBuf,
    /// The path in the container.
    pub target: PathBuf,
    /// The permitted operations: a combination of `r`, `w` and `m`; empty means all.
    pub permissions: String,
}

/// A small file with its contents, which is mounted over the root file system.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct InlineFile {
    /// The absolute path in the container.
    pub target: PathBuf,
    /// The initial contents.
    pub contents: String,
    /// The permission bits.
    pub mode: u32,
    pub read_only: bool,
}

/// A resource limit per process (`setrlimit(2)`).
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Ulimit {
    /// The name in lower case, such as `nofile`.
    pub name: String,
    pub soft: u64,
    /// The ceiling up to which a process may raise its soft limit.
    pub hard: u64,
}
