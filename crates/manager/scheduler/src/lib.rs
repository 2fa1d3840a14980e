//! The scheduler: assigns a node to each pending task, or the reason why there is none.
//!
//! * [`plan`]: schedules pending tasks; those of one service and spec version are scheduled as a group.
//!   It binds replicas to the copies of their volumes in the same plan.
//! * [`reconcile_bindings`]: keeps these bindings in step with the reports of nodes.
//! * [`reconcile_images`] and [`adjust_keepers`]: choose the nodes that keep copies of images.
//! * [`refusals`]: returns the reason why each node refuses further tasks, and a possible remedy.
//! * [`irreplaceable_tasks`]: returns the tasks whose successors would get no node.
//! * [`surplus_tasks`]: returns the tasks that have to move for an even spread.
//!
//! Tasks are served by [`store::Priority`]. The reservations of an ended task are a claim of the pending task that replaces
//! it, and count as used for all others.
//!
//! Nodes are selected by a list of filters. Among the remaining ones, tasks are spread: the next task goes to the
//! node with the fewest recent failures of the spec, then with the fewest tasks of the service, then with the fewest
//! tasks in total. The scheduler never moves an assigned task, and it uses reservations, not the measured load of
//! nodes. It shuts a task down only if that task is in the way of its own replacement.

mod candidate;
mod disk_pressure;
mod fencing;
mod filter;
mod group;
mod history;
mod keepers;
mod named_resources;
mod node_set;
mod pass;
mod preemption;
mod provisional_stop;
mod refusal;
mod rehearsal;
mod replacement;
mod request;
mod rollback_claims;
mod spread;
mod surplus;
mod volume;
mod withdrawn_tags;

use model::{StopCause, TaskState};
use store::{Draft, Env, Touched};

pub use crate::keepers::{adjust_keepers, reconcile_images};
pub use crate::provisional_stop::has_returned;
pub use crate::refusal::{NodeRefusal, destination_refusals, refusals};
pub use crate::rehearsal::rehearsal_wait;
pub use crate::replacement::irreplaceable_tasks;
pub use crate::request::competes_for_room;
pub use crate::surplus::{is_available, surplus_tasks};
pub use crate::volume::{
    binding_names, bound_hostname_id, bound_volume_names, reconcile_bindings, users_of_copy, uses_original,
};

/// Assigns a node to every pending task for which there is one, and writes the reason to all others.
///
/// Change tracking is not needed, since the view has an index of pending tasks.
pub fn plan(draft: &mut Draft, _touched: &Touched, env: &mut Env<'_>) {
    loop {
        pass::schedule(draft, env.now, env.find_path);
        let victims = preemption::victims(draft.view(), env.now);
        if victims.is_empty() {
            return;
        }
        // A task that is shut down no longer counts for the limit of replicas per node, so another round follows.
        let changes: Vec<_> = victims.into_iter().map(|victim| (victim, TaskState::Shutdown)).collect();
        draft.change_tasks(changes, |task, desired| {
            task.request_stop(desired, StopCause::User);
        });
    }
}
