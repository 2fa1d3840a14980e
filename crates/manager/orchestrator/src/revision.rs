//! The revisions of services and stacks.
//!
//! * [`record`]: adds the revisions to the changes of a user.
//! * [`plan`]: the planning stage that records successes and automatic rollbacks, and deletes expired revisions.
//! * [`of_service`] and [`of_stack`]: the revisions as users see them.
//! * [`Rollback`]: the steps that restore one.
//!
//! It never does I/O, and neither validates nor writes a service: `control` does that.

mod history;
mod outcome;
mod recording;
mod retention;
mod rollback;
mod stage;

pub use history::{of_service, of_stack};
pub use recording::{Author, discard, record};
pub use retention::stack_numbers;
pub use rollback::{Action, Rollback, RollbackError, Step};
pub use stage::plan;
