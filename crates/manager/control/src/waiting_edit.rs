//! The warnings about a write of a service that has a pending update.

use model::{Blocker, Service, Tuning};

use crate::Control;
use crate::service::has_same_tasks;

/// Returns a warning if a write outside of a deployment has changed more than the tuning of an update that keeps waiting,
/// or has started one that had ended.
pub fn waiting_edit_warning(control: &Control, before: &Service, after: &Service) -> Option<String> {
    let old = before.pending.as_ref().filter(|_| !control.proposer.author.is_deployment)?;
    let Some(new) = &after.pending else {
        let mut started = after.spec.clone();
        started.task.force_update = old.spec.task.force_update;
        return (old.has_ended() && has_same_tasks(&old.spec, &started)).then(|| {
            format!(
                "service {0}: this also starts the update that was cancelled or had failed: to return to the previous \
                 version, run `drover service rollback {0}`",
                after.spec.name
            )
        });
    };
    let misses_route = Tuning::between(&old.spec, &new.spec).restricts_routes()
        && !Tuning::between(&before.spec, &after.spec).restricts_routes();
    (misses_route || !Tuning::is_whole_change(&old.spec, &new.spec)).then(|| {
        format!(
            "service {0}: the running version does not get this change, since its update {1}: to change that version, \
             first cancel the update with `drover service rollback {0}`",
            after.spec.name,
            Blocker::describe(&new.blockers)
        )
    })
}
