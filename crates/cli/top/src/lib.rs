//! The terminal interface `drover top`: the problems of a cluster, and its objects with their current resource usage.
//!
//! * [`run`] shows it until the user leaves, or wants a shell in a task. The state is kept for the next call.
//! * `cluster` has the cluster state, `rows` the rows of each `list`, and `layout` the columns that fit. `input` decides
//!   what keys do, and `pager` scrolls texts and logs. These are pure.
//! * `screen` draws; `requests` and `log` read from the daemon.
//!
//! It changes nothing itself: each `action` is a command of `drover`, which it shows and then runs.

mod action;
mod ansi;
mod cluster;
#[cfg(test)]
mod fixture;
mod input;
mod layout;
mod list;
mod log;
mod pager;
mod requests;
mod rows;
mod run;
mod screen;
mod state;
mod table;

pub use action::drover_command;
pub use run::{Error, Exit, run};
pub use state::TopState;
