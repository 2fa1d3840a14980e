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
mod rollback;
mod stage;

pub use history::{of_service, of_stack, stack_numbers};
pub use recording::{Author, discard, record};
pub use rollback::{Action, Rollback, RollbackError, Step};
pub use stage::plan;

/// The number of revisions that a service and a stack keep. A revision of a stack has at most one of each service, so
/// those of the services suffice to restore those of the stack.
const REVISIONS_MAX: u32 = 10;
