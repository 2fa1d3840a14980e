//! The HTTP conventions of the Engine API, which all its routes share.
//!
//! * [`request`] has the extractors and the state of handlers, with the [`access`] of their listener.
//! * [`respond`], [`json_array`], [`operation`] and [`omitted_fields`] create responses.
//! * [`hijack`] upgrades connections to raw streams and WebSockets.
//! * [`ignored_input`] reports fields and parameters that have no effect; [`shared_body`] drains unread bodies.
//!
//! It has no routes and no server.

pub mod access;
pub mod hijack;
pub mod ignored_input;
pub mod json_array;
pub mod omitted_fields;
pub mod operation;
pub mod request;
pub mod respond;
pub mod shared_body;
