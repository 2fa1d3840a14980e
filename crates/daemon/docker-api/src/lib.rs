//! The Docker Engine API over HTTP, on a unix socket and on TCP.
//!
//! * [`Backend`] has the operations of this host, one trait per kind of object, and leads to its container engine;
//!   those of the cluster are in `control`.
//! * [`serve`] serves the API on one listener, whose clients have a certain [`Access`].
//! * Each route declares its `permission`, from which authorization, `masking` and the records of `audit` follow.
//! * `forward` sends requests for containers of other nodes to these.
//! * `ignored_input` reports fields and parameters that have no effect.
//! * `routes` has one file per kind of object; `hijack` upgrades connections to raw streams.
//!
//! It makes no decisions, and has no state of its own.

mod access;
mod audit;
mod forward;
mod hijack;
mod ignored_input;
mod json_array;
mod masking;
mod omitted_fields;
mod permission;
mod request;
mod respond;
mod routes;
mod server;
mod shared_body;

pub use access::Access;
pub use api_backend::{self as backend, ApiError, Backend, LocalState, Membership, Status};
pub use audit::ApiUser;
pub use server::{Listener, serve};
