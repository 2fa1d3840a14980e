//! Random commands during the releases of a stack, for the simulation and for the model test of `control`.
//!
//! A [`Script`] chooses them, a [`Client`] sends them one at a time, and the [`Oracle`] checks the resulting views.

mod client;
mod oracle;
mod script;

use control::WriteProgress;
use model::{ReleaseFailureAction, TaskSpec};

pub use client::Client;
pub use oracle::Oracle;
pub use script::Script;

pub const STACK: &str = "shop";
/// A missing dependency belongs to the stack only with this prefix.
pub const MIGRATION: &str = "shop_migrate";
/// The service with a route.
pub const WEB: &str = "web";
pub const WORKER: &str = "worker";
/// The image whose tasks the test has to fail within the monitoring period.
pub const FAILING_IMAGE: &str = "bad";

const WORKING_IMAGE: &str = "good";
const NOTE_LABEL: &str = "example.note";
const RESTRICTION_LABEL: &str = "drover.route.allow";

type Name = &'static str;

/// One request of a user.
#[derive(Debug, Clone)]
pub struct Command {
    /// It increases, and makes the written values unique.
    pub number: u128,
    pub operation: Operation,
}

/// What a command asks for.
#[derive(Debug, Clone)]
pub enum Operation {
    Release(StackFile, ReleaseFailureAction),
    Cancel(u128),
    Update(Name, Edit),
    Rollback(Name),
    Remove(Name),
    DockerStart,
    DockerWrite(Name, StackFile),
    DockerEnd(WriteProgress),
}

/// The change of a `service update`.
#[derive(Debug, Clone, Copy)]
pub enum Edit {
    Template { image: &'static str },
    Label,
    Restriction,
    Force,
    Scale,
}

/// A new version of some or all services.
#[derive(Debug, Clone)]
pub struct StackFile {
    /// Also the id of its release.
    version: u128,
    services: Vec<Name>,
    failing: Option<Name>,
    adds_restriction: bool,
}

/// Returns the number of the command that has introduced a task template.
pub fn version_of(task: &TaskSpec) -> u128 {
    let number = task.container.env.iter().find_map(|pair| pair.strip_prefix("RELEASE=")?.parse().ok());
    number.expect("each version sets the variable")
}
