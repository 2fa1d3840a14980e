//! The basis of all commands: a client of the Engine API, and access to the user's terminal.
//!
//! * [`EngineClient`]: sends requests to the daemon at a [`DaemonHost`]. [`Route`] is the path and the query of a
//!   request.
//! * [`connect`]: a plain connection to a daemon. Those over SSH share a login, through [`multiplex`].
//! * [`endpoint`]: chooses the daemon, from flags, variables, a [`Bundle`] and the [`context_store`].
//! * [`retry_on_conflict`]: repeats a change that a concurrent one has overtaken.
//! * [`Console`]: the input and output of a command; [`Context`] holds both.
//! * [`Hijacked`]: the streams of a process; [`terminal`]: the user's terminal.
//! * [`credentials`]: the registry credentials that `docker login` has stored.
//! * [`finish`]: reports the result of a command, and returns the exit code. An [`ExitError`] has an exit code of its
//!   own.
//!
//! It contains no command, and formats no output but the progress of an [`operation`].

pub mod context_store;
pub mod credentials;
pub mod endpoint;
#[cfg(any(test, feature = "fake"))]
pub mod fake;
pub mod inspect;
pub mod multiplex;
pub mod operation;
pub mod terminal;

mod bundle;
mod cleanup;
mod conflict;
mod connection;
mod console;
mod engine;
mod exit;
mod host;
mod managers;
mod query;
mod relay;
mod ssh;
mod tls;

pub use bundle::{Bundle, InvalidBundle};
pub use conflict::{is_conflict, retry_on_conflict};
pub use connection::{Connection, connect};
pub use console::Console;
pub use engine::{
    EngineClient, Error, Hijacked, ProcessInput, ProcessOutput, ResponseStream, Route, percent_encode,
    percent_encode_path,
};
pub use exit::{CommandError, ExitError, Failures, combine_failures, finish, for_each_name};
pub use host::{DaemonHost, InvalidDaemonHost, SshHost};
pub use managers::{Managers, identify};
pub use query::{InvalidFilter, LookupError, or_no_such, parse_filters, parse_timestamp};
pub use relay::local_relay;
pub use ssh::{disable_ssh_prompts, set_ssh_identity_files};
pub use tls::{Certificates, TlsIdentity};

/// The context in which a command runs.
pub struct Context {
    pub engine: EngineClient,
    pub console: Console,
}
