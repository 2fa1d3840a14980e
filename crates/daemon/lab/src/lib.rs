//! Simulates several hosts on one machine, each with its own kernel namespaces, connected by a private bridge. It
//! serves to try out and test a cluster, including failures.
//!
//! * [`Lab`] is created from a [`LabSpec`], opened again with [`Lab::open`] and removed with [`Lab::down`]. Its state
//!   is a JSON file in its directory.
//! * A [`LabHost`] has an address, a name, a data directory, and the socket and log of a daemon. The caller passes the
//!   daemon's command as a [`DaemonCommand`].
//! * Hosts can be killed, started, paused, resumed and partitioned, and their traffic can have a [`Delay`].
//! * Hosts share the files of the machine, except for `/run`, `/var/lib/docker` and [`LabSpec::private_dirs`].
//! * Hosts reach only each other and the machine, unless the lab has a relay for egress ([`run_relay`]).
//!
//! Processes are tracked by cgroup: each process of a host starts in `drover-LAB-HOST/host` of the unified hierarchy,
//! and its children inherit that. Containers have sibling cgroups below `drover-LAB-HOST`. Processes that left these
//! cgroups are found by their network or mount namespace.
//!
//! It runs no external programs, and changes nothing that it did not create. On the machine's own network it adds one
//! link per lab (`drlabN`), through which the hosts can be reached.

mod cgroup;
mod delay;
mod egress;
mod error;
mod host;
mod lab;
mod links;
mod namespace;
mod partition;
mod process;
mod remove_all;
mod spec;
mod state;
mod teardown;

pub use delay::{Delay, run_forwarder};
pub use egress::run_relay;
pub use error::{Error, Result};
pub use host::{HostState, HostStatus, LabHost};
pub use lab::{KillTarget, Lab};
pub use partition::Direction;
pub use process::DaemonCommand;
pub use spec::{LabSpec, Progress, Role, default_directory, list};
pub use teardown::down;
