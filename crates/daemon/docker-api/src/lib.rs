//! The Docker Engine API over HTTP, on a unix socket and on TCP.
//!
//! * [`Backend`] has the operations of this host, one trait per kind of object, and leads to its container engine;
//!   those of the cluster are in `control`.
//! * [`serve`] serves the API on one listener, whose clients have a certain [`Access`].
//! * Each route declares its `permission`, from which authorization, `masking` and the records of `audit` follow.
//! * `forward` sends requests for containers of other nodes to these.
//! * `routes` has one file per kind of object, on the extractors and responses of `api_http`. `openapi` describes them.
//!
//! It makes no decisions, and has no state of its own.

mod api_http;
mod audit;
mod audit_details;
pub mod backend;
mod build_target;
mod docker_command;
mod forward;
mod list_filter;
mod masking;
mod openapi;
mod permission;
mod routes;
mod server;
mod stack_deploy;
mod terminal_screen;

use crate::api_http::{
    access, hijack, ignored_input, json_array, omitted_fields, request, respond, shared_body,
};

pub use access::Access;
pub use audit::ApiUser;
pub use backend::{ApiError, Backend, LocalState, Membership, Status};
pub use model::STACK_IMAGE_PREFIX;
pub use server::{Listener, serve};
