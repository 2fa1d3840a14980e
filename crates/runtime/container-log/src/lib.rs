//! The log of a container: its files in the format of Docker's `json-file` driver, and the way to a log forwarder.
//!
//! The shim passes output to a [`Recorder`], which splits it into lines. [`LogWriter`] appends them to a file, and
//! rotates and compresses files; [`LogFile`] opens these for reading. With a log driver such as `syslog`, a
//! [`Forwarder`] also sends the lines to a process that delivers them.
//!
//! The crate runs in the shim's event loop, so it has no threads. The protocols of collectors are in `log-driver`.

mod compression;
pub mod diagnostic;
mod entry;
mod file;
pub mod forwarder;
mod links;
mod recorder;
mod splitter;
mod writer;

pub use entry::{LogLine, LogStream, decode, rfc3339_nano};
pub use file::LogFile;
pub use forwarder::Forwarder;
pub use recorder::Recorder;
pub use splitter::{LineSink, LineSplitter, PART_BYTES};
pub use writer::{LogOptions, LogWriter};
