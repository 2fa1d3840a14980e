//! The warning about a write of a service that has a pending update.

use model::{Blocker, Service, TuningChange};

use crate::Control;

/// Returns a warning if a write outside of a deployment has changed more than the tuning of an update that keeps waiting.
pub fn waiting_edit_warning(control: &Control, before: &Service, after: &Service) -> Option<String> {
    let old = before.revisions.pending().filter(|_| !control.proposer.author.is_deployment)?;
    let new = after.revisions.pending()?;
    let blockers = &after.pending_update()?.blockers;
    let misses_route = TuningChange::between(&old.spec, &new.spec).restricts_routes()
        && !TuningChange::between(&before.spec, &after.spec).restricts_routes();
    (misses_route || !TuningChange::is_whole_change(&old.spec, &new.spec)).then(|| {
        format!(
            "service {0}: the running version does not get this change, since its update {1}: to change that version, \
             first cancel the update with `drover service rollback {0}`",
            after.spec.name,
            Blocker::describe(blockers)
        )
    })
}
