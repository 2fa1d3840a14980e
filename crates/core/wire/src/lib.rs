//! Protocol Buffers encoding: the generated gRPC code, the encoding of log entries and snapshots, and the conversions
//! between messages and `model`.
//!
//! * [`pb`]: the messages, clients and servers generated from `proto/`.
//! * [`entry`], [`outcome`], [`snapshot`]: the encoding of Raft log entries, of the results of applying them, and of
//!   snapshots.
//! * [`assignment`]: the assignments of a node, as items with keys; [`journal`]: the state that an agent persists.
//! * [`framing`]: gRPC frames from parts that are encoded once for many sessions.
//! * `From<&model::X> for pb::X` and `TryFrom<pb::X> for model::X`: conversions that cover every field, and whose
//!   [`Error`] names the invalid one.
//!
//! It never opens a connection and never decides anything.

pub mod assignment;
mod codec;
mod convert;
pub mod entry;
mod error;
mod field;
pub mod framing;
pub mod journal;
pub mod outcome;
mod redaction;
#[cfg(test)]
mod samples;
pub mod snapshot;
mod spec_reference;

pub use error::Error;

/// Returns the encoded size of a message in bytes.
pub fn size_of(message: &impl prost::Message) -> usize {
    message.encoded_len()
}

/// The generated messages, clients and servers of `proto/drover/v1`.
#[allow(missing_docs, clippy::all, clippy::pedantic, clippy::unwrap_used)]
pub mod pb {
    tonic::include_proto!("drover.v1");
}
