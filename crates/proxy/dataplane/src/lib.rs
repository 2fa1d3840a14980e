//! The proxy of published ports in a separate process, so that connections survive a restart, an upgrade or a crash
//! of the daemon.
//!
//! * [`Dataplane`] is the daemon's handle: it connects to the process that an earlier daemon started, or starts one,
//!   and sends it the table of ports. A process of another build hands its listening sockets over to a new one, and
//!   drains its connections.
//! * [`main`] is the entry point of the process.
//!
//! The process also stores sockets that would be closed with the daemon ([`FdStore`]). It may run for that purpose
//! alone ([`Dataplane::store_exclusively`]), and hides the files of such sockets while no daemon runs ([`SocketFile`]).
//!
//! Both sides exchange requests and replies over a Unix socket (`message`, `frame`). The process makes no decisions:
//! the last table stays in force until a daemon changes it.

mod containers;
mod dataplane;
mod fd_store;
mod frame;
mod message;
mod process;
mod socket_file;
mod stored_fds;

pub use dataplane::{Config, Dataplane, Error};
pub use fd_store::FdStore;
pub use ingress::TakeoverError;
pub use message::ListenFailure;
pub use process::{SUBCOMMAND, main};
pub use socket_file::{DaemonSockets, SocketFile};
