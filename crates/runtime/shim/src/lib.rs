//! The shim: a process per container that sets it up, supervises it, and keeps running when the daemon exits.
//!
//! [`shim_main`] is its entry point, [`init_main`] that of the optional init process `docker-init`; both are the
//! binary of the daemon, executed again. The shim creates the namespaces and the root file system, relays the
//! standard streams between the container, its log and attached clients, starts exec processes, reaps all of them,
//! and writes their exit codes to disk. [`Spec`] describes a container, [`Process`] an exec process, [`protocol`] the
//! messages on the control socket, and [`paths`] the container's directory.
//!
//! `prepare` creates the container up to the execution of its program. `event_loop` then runs until it exits, and
//! uses `stdio_relay` (streams), `control_client` (requests), `exec` and `exec_start` (exec processes).
//!
//! `plan` decides what a process gets, `spawn` creates it in the container's namespaces and cgroups, and `setup` is
//! what it does there before it executes its program. One module for each part of the kernel serves them, such as
//! `namespaces`, `mounts`, `masked_paths`, `credentials` and `terminal`. No OCI runtime is
//! used: `runc` and `crun` take several times as long to start a container, and the library `libcontainer` left most
//! of this to its caller.
//!
//! This crate handles a single container, and knows nothing of images, names or the Engine API.

mod attached_client;
mod check;
mod control_client;
mod credentials;
mod detached_mount;
mod device_nodes;
mod devices;
mod entry;
mod error;
mod event_loop;
mod exec;
mod exec_program;
mod exec_start;
mod freeze_guard;
mod image_mount;
mod init;
mod kernel;
mod layer_mount;
mod masked_paths;
mod mounts;
mod namespaces;
mod output_throttle;
pub mod paths;
mod plan;
mod prepare;
mod prepared_mount;
mod process;
mod program_defect;
pub mod protocol;
mod relocation;
mod rlimit;
mod rootfs;
mod setup;
mod setup_channel;
pub mod shim_lock;
mod signal;
mod signal_disposition;
mod signal_watch;
mod spawn;
mod spec;
mod status;
mod stdio;
mod stdio_relay;
mod stopped_rootfs;
mod terminal;
mod user;

use container_log::diagnostic;

pub use cgroup::{BlockDeviceLimit, BlockLimitKind, Resources};
pub use check::check;
pub use container_log::{LogLine, LogOptions, LogStream};
pub use detached_mount::read_only_mount;
pub use entry::shim_main;
pub use error::{DeviceError, InvalidSpec, SetupError};
pub use init::{init_main, is_init};
pub use layer_mount::open_layers;
pub use privilege::{Seccomp, apparmor};
pub use process::{ExecStatus, Process, Streams, TerminalSize};
pub use program_defect::ProgramDefect;
pub use signal::{ParseSignalError, Signal};
pub use signal_disposition::has_default_action;
pub use spec::{
    CgroupNamespace, Device, InlineFile, IpcNamespace, MASKED_PATHS, Mount, MountKind, MountRestriction,
    PidNamespace, Propagation, READ_ONLY_PATHS, Spec, Submounts, Ulimit, UtsNamespace,
};
pub use status::{Exit, ExitInitiator, Phase, Started, Status};
pub use stopped_rootfs::with_stopped_rootfs;
