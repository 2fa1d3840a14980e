//! A container runtime: each container has a shim process, which keeps it running when the daemon exits.
//!
//! [`Containers`] creates, starts, pauses, stops, lists and removes containers, attaches clients to their standard
//! streams, starts exec processes, and reads logs and resource usage. [`Spec`] describes a container, [`Process`] an
//! exec process. The shim is the crate `shim`, and runs as another process of this binary. It owns the standard
//! streams and writes the exit status to disk. After a restart of the daemon, [`Containers::open`] reconnects to the
//! running shims. [`kernel_check`] tests whether the kernel can run containers.
//!
//! This crate does not pull or unpack images (it gets the directories of layers), does not configure networks (it
//! gets the path of a network namespace), and knows nothing of clusters, services or tasks.

mod apparmor;
mod attach;
mod changes;
mod check;
mod containers;
mod control_files;
mod cpu_activity;
mod empty_network;
mod entry;
mod error;
mod exec;
mod freeze;
mod in_memory_file;
pub mod kernel_check;
mod launch;
mod layer;
mod lifecycle;
mod limit_counters;
mod log;
mod mountpoints;
mod options;
mod pause;
mod prestarted_shim;
mod recovery;
mod rootfs;
mod shim_binary;
mod shim_monitor;
mod stats;
mod update;

pub use apparmor::load_default_profile as load_apparmor_profile;
pub use cgroup::{Driver as CgroupDriver, enable_favordynmods as favor_cgroup_moves, is_slice};
pub use changes::{Change, ChangeKind};
pub use containers::{Config, Containers, Removal};
pub use cpu_activity::CpuActivity;
pub use empty_network::empty_network_namespace;
pub use error::Error;
pub use freeze::Freeze;
pub use in_memory_file::{InMemoryFile, Secrets};
pub use limit_counters::{LimitCounters, LimitReader};
pub use log::{LogQuery, LogReader};
pub use options::{RuntimeOptions, has_only_cgroup_v2};
pub use shim::{
    BlockDeviceLimit, BlockLimitKind, CgroupNamespace, Device, ExecStatus, Exit, ExitInitiator, InlineFile,
    IpcNamespace, LogLine, LogOptions, LogStream, MASKED_PATHS, Mount, MountKind, MountRestriction,
    ParseSignalError, Phase, PidNamespace, Process, ProgramDefect, Propagation, READ_ONLY_PATHS, Resources,
    Seccomp, Signal, Spec, Started, Status, Streams, Submounts, TerminalSize, Ulimit, UtsNamespace,
    init_main, is_init, open_layers, shim_main,
};
pub use stats::{BlockEntry, BlockIo, Cpu, Memory, Network, Pids, Stats, Traffic};
