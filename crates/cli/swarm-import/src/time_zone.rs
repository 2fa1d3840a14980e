//! The time zone of swarm-cronjob, which is a variable of that program and not part of its jobs.

use std::collections::BTreeSet;

use crate::edit;
use crate::swarm_state::State;
use crate::view::View;
use crate::{Cluster, Level, Service, advice};

const SCHEDULE: &str = "swarm.cronjob.schedule";
const DEFAULT_ZONE: &str = "UTC";

/// Returns the time zones of the instances of swarm-cronjob in both clusters.
pub(crate) fn of_schedulers(state: &State, cluster: &Cluster) -> BTreeSet<String> {
    let mut zones = BTreeSet::new();
    for service in state.services.iter().map(|service| &service.json).chain(&cluster.services) {
        if advice::program(service.object_view().spec().task_template().container_spec().image())
            == Some("swarm-cronjob")
        {
            let variables = service.object_view().spec().task_template().container_spec().env();
            let zone = variables.iter().rev().find_map(|variable| variable.as_str()?.strip_prefix("TZ="));
            zones.insert(
                zone.filter(|zone| !zone.is_empty())
                    .unwrap_or(DEFAULT_ZONE)
                    .trim_start_matches(':')
                    .to_owned(),
            );
        }
    }
    zones
}

/// Adds the time zone to a schedule without one, in the notation that both Drover and swarm-cronjob read.
pub(crate) fn keep(zones: &BTreeSet<String>, service: &mut Service) {
    let Some(label) = service.spec.spec_view().labels()[SCHEDULE].as_str() else { return };
    let schedule = label.trim();
    if schedule.starts_with("CRON_TZ=") || schedule.starts_with("TZ=") {
        return;
    }
    match Vec::from_iter(zones.iter().map(String::as_str)).as_slice() {
        [] | [DEFAULT_ZONE] => {}
        [zone] => {
            let schedule = format!("CRON_TZ={zone} {schedule}");
            let message =
                format!("Labels: the schedule becomes '{schedule}'; change it in compose files too");
            service.findings.add(Level::Changed, &message);
            edit::Spec(&mut service.spec).set_label(SCHEDULE, &schedule);
        }
        several => {
            let message = format!(
                "swarm-cronjob runs in several time zones ({}): begin the schedule with CRON_TZ=ZONE",
                several.join(", ")
            );
            service.findings.add(Level::Warning, &message);
        }
    }
}
