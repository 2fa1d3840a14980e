//! The commands for containers and volumes: Docker's commands, flags, output and exit codes over the Engine API.
//!
//! * [`Command`]: the commands below `container`. Most also exist at the top level, as [`TopLevelCommand`].
//! * [`volume::Command`]: the commands below `volume`.
//! * [`service`]: the name of a service in place of a container.
//! * [`one_off`]: a command in a one-off task of a service.
//! * [`progress`]: the progress display of image transfers, which the image commands use too.
//!
//! It uses only the daemon's API, and the files that a user names.

pub mod export;
pub mod logs;
pub mod ls;
pub mod one_off;
pub mod progress;
pub mod prune;
pub mod restore_preview;
pub mod service;
pub mod volume;
pub mod volume_binding;

mod attach;
mod command;
mod commit;
mod cp;
mod create;
mod detach_keys;
mod diff;
mod exec;
mod forward;
mod lifecycle;
mod port;
mod rm;
mod run;
mod session;
mod start;
mod stats;
mod top;
mod update;
mod volume_list;

pub use command::{Command, TopLevelCommand};
pub use create::pull;
pub use run::Arguments as RunArguments;
pub use volume_binding::parse_binding_name;

#[cfg(test)]
mod output_tests;
