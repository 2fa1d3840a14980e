//! The detection of problems, which skips the services that cannot have got one.

use std::collections::BTreeSet;

use model::{ServiceId, TaskState, Timestamp};
use problem::Detected;
use problem::node_report::Reports;
use store::{Difference, Object, View};

use crate::service_problems::replicas::Replicas;
use crate::service_problems::{
    image, job, listener, placement, port, requests, restart, symptom, update, volume,
};

/// A detector for successive states. Its results do not depend on earlier calls.
#[derive(Default)]
pub struct Detector {
    view: View,
    now: Timestamp,
    /// The problems that follow from that view alone.
    of_view: Vec<Detected>,
    /// The services that have no problem until they or their tasks are written, or a node reports on one of these.
    steady: BTreeSet<ServiceId>,
}

impl Detector {
    /// Returns the problems of all services.
    pub fn problems(&mut self, view: &View, reports: &Reports, now: Timestamp) -> Vec<Detected> {
        self.advance_to(view, now);
        let reported = reported_services(view, reports);
        let (mut found, mut budget) = (self.of_view.clone(), placement::Budget::new(view));
        for service in view.services() {
            let is_reported = reported.contains(&service.id);
            if !is_reported && self.steady.contains(&service.id) {
                continue;
            }
            let replicas = Replicas::of(view, service);
            let problems = examine(&replicas, reports, &mut budget, now);
            if problems.is_empty() && !is_reported && is_steady(&replicas) {
                self.steady.insert(service.id);
            }
            found.extend(problems);
        }
        found.extend(image::problems(view, &found));
        found
    }

    fn advance_to(&mut self, view: &View, now: Timestamp) {
        // A crash loop ends after an uptime, which shrinks if the clock is set back.
        if now < self.now {
            self.steady.clear();
        }
        let differences = store::differences(&self.view, view);
        for object in differences
            .iter()
            .map(Difference::sides)
            .flat_map(|(before, after)| before.into_iter().chain(after))
        {
            if let Object::Task(task) = object {
                self.steady.remove(&task.service);
            } else if let Object::Service(service) = object {
                self.steady.remove(&service.id);
            }
        }
        if !differences.is_empty() {
            self.of_view = [port::problems(view), volume::duplicates(view)].concat();
        }
        self.view = view.clone();
        self.now = now;
    }
}

/// Returns the services with a running task on which a node reports.
fn reported_services(view: &View, reports: &Reports) -> BTreeSet<ServiceId> {
    let tasks =
        reports.values().flat_map(|report| report.tasks.sockets.keys().chain(report.tasks.symptoms.keys()));
    tasks.filter_map(|id| Some(view.task(id.parse().ok()?)?.service)).collect()
}

/// Returns `true` if neither a later time nor another object can make [`examine`] find a first problem.
fn is_steady(replicas: &Replicas<'_>) -> bool {
    replicas.service.pending.is_none()
        && !replicas.service.is_awaiting_dependencies
        && replicas.all_slots().all(|slot| slot[0].is_live())
        && replicas.live().all(|task| task.status.state == TaskState::Running)
        && listener::has_opened_target_ports(replicas)
}

/// Returns the problems of one service. [`is_steady`] has to exclude each that begins with time or with another object.
fn examine(
    replicas: &Replicas<'_>,
    reports: &Reports,
    budget: &mut placement::Budget,
    now: Timestamp,
) -> Vec<Detected> {
    if orchestrator::revision::is_abandoned(replicas.view, replicas.service) {
        return Vec::new();
    }
    let failures = match replicas.service.spec.schedule() {
        Some(_) => job::problems(replicas, reports),
        None => restart::problems(replicas, reports, now),
    };
    // A program that fails does not listen either, and has the symptoms of its failure.
    let remaining = (!failures.is_empty()).then(|| restart::without_failing_slots(replicas, now));
    let others = remaining.as_ref().unwrap_or(replicas);
    let mut found = Vec::from_iter(listener::problem(others, reports, now));
    let is_new = |symptom: &Detected| failures.iter().all(|failure| failure.problem.id != symptom.problem.id);
    found.extend(symptom::problems(others, reports).into_iter().filter(is_new));
    found.extend(update::paused(replicas, reports).map_or(failures, |paused| vec![paused]));
    found.extend(update::blocked(replicas, now));
    found.extend(placement::problems(replicas, budget, now));
    found.extend(requests::problem(replicas));
    found.extend(placement::stalled(replicas, now));
    found
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;
    use std::time::Duration;

    use model::{Listeners, Task};
    use problem::node_report::NodeReport;
    use problem::node_report::task::{Sockets, Symptoms};
    use store::Change;
    use testkit::notation::{NOW, node, parse};

    use super::*;

    /// Returns a cluster whose tasks have opened port 80, at two times and with each kind of report.
    fn inputs(text: &str) -> Vec<(View, Reports, Timestamp)> {
        let (parsed, mut view) = (parse(text), parse(text));
        let (mut closed, mut paused) = (NodeReport::default(), NodeReport::default());
        for task in parsed.tasks() {
            let mut task = Task::clone(task);
            task.meta.updated_at = NOW;
            task.status.listeners =
                Some(Arc::new(Listeners { open: [80].into_iter().collect(), ..Listeners::default() }));
            closed.tasks.sockets.insert(task.id.to_string(), Sockets::default());
            paused
                .tasks
                .symptoms
                .insert(task.id.to_string(), Symptoms { is_paused: true, ..Symptoms::default() });
            view.apply_unchecked(&Change::Put(task.into()));
        }
        let reports =
            [NodeReport::default(), closed, paused].map(|report| Reports::from([(node("a").id, report)]));
        let times = [NOW, NOW.plus(Duration::from_secs(3600))];
        reports.iter().flat_map(|reports| times.map(|now| (view.clone(), reports.clone(), now))).collect()
    }

    #[test]
    fn earlier_state_does_not_change_the_result() {
        let clusters = [
            "node a",
            "node a | web : 1→a running",
            "node a | web : 1→a failed",
            "node a | web : 1→a preparing",
            "node a | web : 1→a running restarts=9",
            "node a | web status=paused : 1→a running",
            "node a | web publish=1:80 : 1→a running",
            "node a | web publish=1:81 : 1→a running",
            "node a | node b drain | web global : 0→a running, 0→b failed to-shutdown",
            "node a | node b | web global : 0→a running, 0→b failed to-shutdown",
            "node a | web x0 after=db:service_healthy | db : 1→a starting",
            "node a | web x0 after=db:service_healthy",
        ];
        let all: Vec<_> = clusters.into_iter().flat_map(inputs).collect();

        for (view, reports, now) in &all {
            let expected = crate::service_problems::problems(view, reports, *now);
            for (earlier_view, earlier_reports, earlier) in &all {
                let mut detector = Detector::default();
                detector.problems(earlier_view, earlier_reports, *earlier);

                assert_eq!(detector.problems(view, reports, *now), expected);
            }
        }
    }

    #[test]
    fn running_service_is_steady() {
        let mut detector = Detector::default();

        detector.problems(&parse("node a | web : 1→a running | db : 1→a preparing"), &Reports::new(), NOW);

        assert_eq!(detector.steady.len(), 1);
    }
}
