//! The flags of `service create` and `service update`, and their conversion to specs, as the docker CLI does it.
//!
//! * [`CreateFlags`]: the flags of a new service, from which the whole spec is built.
//! * [`UpdateFlags`]: the flags of an update, which change only what they name.
//!
//! It never connects to a daemon: specs refer to networks as the user named them, to secrets and configs without ids,
//! and to images without digests. It reads no environment variables by itself, and opens no files except those of
//! `--env-file`.

mod capability;
mod create;
mod edit;
mod fencing;
mod health;
mod host;
mod label_value;
mod pairs;
mod pause;
mod port;
mod rollout;
mod routes;
mod scalars;
mod scaling;
mod schedule;
mod secret;
mod update;

pub use create::CreateFlags;
pub use label_value::is_off;
pub use port::{count_ports, expand_port_ranges, host_ip};
pub use update::UpdateFlags;
