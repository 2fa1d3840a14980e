//! The revisions of services and stacks.
//!
//! * [`transition`]: returns a service after an [`Event`], such as an update or a rollback.
//! * [`record`]: stores the revisions to which the changes of a user refer.
//! * [`plan`]: the planning stage that stores the states of revisions, and deletes expired ones.
//! * [`state`], [`replica_state`], [`cancel`] and [`needs_retry`]: a revision as part of a release.
//! * [`progress()`]: the progress and the outcome of a command on one service.
//! * [`of_service`] and [`of_stack`]: the revisions as users see them.
//! * [`Rollback`]: the steps that restore one.
//!
//! It never does I/O, and validates no spec: `control` does that.

mod attempt;
mod failure;
mod history;
mod outcome;
mod progress;
mod recording;
mod references;
mod restored_spec;
mod retention;
mod rollback;
pub(crate) mod served_ports;
mod stage;
mod transition;

pub use attempt::{cancel, has_recovered, needs_retry, replica_state, state};
pub use failure::{FAILURES_MAX, job_failure};
pub use history::{is_same_revision, latest, of_service, of_stack};
pub use progress::{Operation, Phase, Progress, baseline, progress};
pub use recording::{Author, discard, record};
pub(crate) use recording::{apply, record_automatic_rollback};
pub(crate) use references::numbered;
pub use references::requested;
pub(crate) use restored_spec::keep_adopted_volumes;
pub use restored_spec::{STACK_IMAGE_LABEL, replaced_mounts, replaced_secrets, with_images};
pub use retention::{KeptNumbers, stack_numbers};
pub use rollback::{Action, Rollback, RollbackError, Step, is_abandoned, last_good_revision, worse_verdict};
pub use stage::plan;
pub use transition::{Event, TunedSpecs, Update, deferred_replicas, transition};
