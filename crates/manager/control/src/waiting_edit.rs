//! The warning about a write of a service that has a pending update.

use model::{Blocker, Service, Tuning};

use crate::Control;

/// Returns a warning if a write outside of a deployment has changed more than the tuning of an update that keeps waiting.
pub fn waiting_edit_warning(control: &Control, before: &Service, after: &Service) -> Option<String> {
    let old = before.pending.as_ref().filter(|_| !control.proposer.author.is_deployment)?;
    let new = after.pending.as_ref()?;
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
