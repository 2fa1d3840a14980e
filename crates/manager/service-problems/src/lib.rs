//! The problems of services and jobs, from the cluster state and the reports of nodes. Pure.
//!
//! * [`problems`]: failing tasks, stopped updates, tasks without a node, ports that refuse clients, and volumes.
//! * [`Summary`]: the state of a service in one word, which all interfaces show.
//!
//! What passes by itself, such as a start or an update, is no problem. The crate `explanation` describes that too.

mod failure;
mod job;
mod kind;
mod listener;
mod placement;
mod port;
mod replicas;
mod restart;
mod summary;
mod symptom;
mod update;
mod volume;

use model::Timestamp;
use node_report::Reports;
use problem::Detected;
use store::View;

use replicas::Replicas;
pub use summary::{ServiceState, Summary};

/// Returns the problems of all services. The cost is linear in the number of nodes and tasks.
pub fn problems(view: &View, reports: &Reports, now: Timestamp) -> Vec<Detected> {
    let mut found = [port::problems(view), volume::duplicates(view)].concat();
    let mut budget = placement::Budget::new(view);
    for service in view.services() {
        let replicas = Replicas::of(view, service);
        let failures = match service.spec.schedule() {
            Some(_) => job::problems(&replicas, reports),
            None => restart::problems(&replicas, reports, now),
        };
        // A program that fails does not listen either, and has the symptoms of its failure.
        let remaining = (!failures.is_empty()).then(|| restart::without_failing_slots(&replicas, now));
        let others = remaining.as_ref().unwrap_or(&replicas);
        found.extend(listener::problem(others, reports, now));
        let is_new =
            |symptom: &Detected| failures.iter().all(|failure| failure.problem.id != symptom.problem.id);
        found.extend(symptom::problems(others, reports).into_iter().filter(is_new));
        found.extend(update::paused(&replicas, reports).map_or(failures, |paused| vec![paused]));
        found.extend(update::blocked(&replicas, now));
        found.extend(placement::problems(&replicas, &mut budget, now));
        found.extend(placement::stalled(&replicas, now));
    }
    found
}
