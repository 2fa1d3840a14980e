//! The note about a change that lets a scheduled job run as a side effect.

use model::{Risk, RiskFinding, ServiceSpec};
use store::View;

use super::RiskFacts;

pub(super) fn note(view: &View, sent: &ServiceSpec, facts: &RiskFacts) -> Option<RiskFinding> {
    let service = view.service_by_name(&sent.name)?;
    let current = service.requested_spec();
    let is_paused_by_command =
        current.schedule()?.is_paused && current.labels.contains_key(label::PAUSE_ORIGIN);
    if sent == current || *sent == service.spec {
        return None;
    }
    let mut spec = sent.clone();
    crate::schedule_spec::admit(view, &mut spec, Some(&**service)).ok()?;
    let Some(schedule) = spec.schedule() else {
        let text = "without its schedule, the job runs now and with each update";
        let remedy = "keep the schedule, and suspend it with --schedule-paused";
        // An invalid schedule and a change of the mode are errors.
        let is_valid = spec.mode.is_job() && spec.labels.validate().is_ok();
        return is_valid.then(|| RiskFinding::new(Risk::UnplannedRun, text, remedy));
    };
    let is_side_effect = facts.is_rollback
        || (facts.is_docker_deployment && !spec.labels.contains_key(label::SCHEDULE_PAUSED.name));
    (is_paused_by_command && !schedule.is_paused && is_side_effect).then(|| {
        let remedy = "use `drover stack deploy` or `drover service update`, which keep the pause";
        RiskFinding::new(Risk::UnplannedRun, "the pause of its schedule ends", remedy)
    })
}
