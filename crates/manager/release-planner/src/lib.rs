//! The decisions on the releases of stacks: their queue, the order of their steps, their outcome and their rollback.
//!
//! * [`Transaction`] submits, continues and cancels releases on a copy of the state, and returns the changes of one log
//!   entry. A release that has to wait for nothing therefore writes its services in the entry that creates it.
//! * [`adjusted_releases`] returns what another write of a service means for the releases of its stack.
//! * [`order_by_dry_run`] finds the order of several writes.
//! * [`release_wait_reason`] and [`release_remedy`] explain a release that does not end.
//!
//! It does no I/O, and gets the time and new ids as parameters. It validates no spec: `control` does that, as its [`Validator`].

mod automatic_rollback;
mod dry_run;
mod edit;
mod error;
mod job_stop;
mod later_write;
mod order;
mod outcome;
mod progress;
mod queue;
mod remedy;
mod replacement;
mod restriction;
mod step;
mod transaction;
mod tuning;
mod validator;

pub use dry_run::{Order, apply_dry_run, order_by_dry_run, written_services};
pub use error::Error;
pub use job_stop::RunningJobs;
pub use later_write::adjusted_releases;
pub use outcome::{principal, unfinished_services};
pub use queue::release_wait_reason;
pub use remedy::{blocking_job, release_remedy};
pub use step::author;
pub use transaction::Transaction;
pub use validator::{StepWrite, Validator};
