//! The states of services in a stream of [`WatchEvent`]s. Pure.

use std::collections::{BTreeMap, BTreeSet};

use diagnosis::Summary;
use engine_json::extension::{ServiceEntry, WatchEvent};
use model::ServiceId;
use problem::{ObjectKind, Problem};
use store::View;

use crate::changes::service_entry;

/// The summaries that a stream has sent. One changes with the tasks and problems of its service, which is then sent again.
#[derive(Debug, Default)]
pub struct Summaries {
    sent: BTreeMap<ServiceId, Summary>,
    problems: Vec<Problem>,
    /// The positions in `problems`.
    by_service: BTreeMap<ServiceId, Vec<usize>>,
}

impl Summaries {
    /// Completes the next event of the stream, which leads to this view.
    pub fn add_to(&mut self, event: &mut WatchEvent, view: &View) {
        let changed = event.services.drain(..).map(|service| service.id);
        let mut touched: BTreeSet<ServiceId> = changed.filter_map(|id| id.parse().ok()).collect();
        self.sent.retain(|id, _| {
            !touched.contains(id) && (event.removed.is_empty() || view.service(*id).is_some())
        });
        touched.extend(event.tasks.iter().filter_map(|task| task.service.parse::<ServiceId>().ok()));
        if let Some(list) = &event.problems {
            touched.extend(self.by_service.keys());
            self.set_problems(&list.problems);
            touched.extend(self.by_service.keys());
        }
        for service in touched.into_iter().filter_map(|id| view.service(id)) {
            let positions = self.by_service.get(&service.id).into_iter().flatten();
            let problems: Vec<&Problem> = positions.map(|position| &self.problems[*position]).collect();
            let summary = Summary::of(view, service, &problems);
            if self.sent.insert(service.id, summary) != Some(summary) {
                event.services.push(ServiceEntry {
                    state: summary.state.as_str().to_owned(),
                    restarts: summary.restarts,
                    finished_at: summary.finished_at.map(problem::milliseconds),
                    ..service_entry(service)
                });
            }
        }
    }

    fn set_problems(&mut self, problems: &[Problem]) {
        self.problems = problems.to_vec();
        self.by_service.clear();
        for (position, problem) in problems.iter().enumerate().filter(|(_, problem)| !problem.is_advisory()) {
            let services = problem.objects().filter(|object| object.kind == ObjectKind::Service);
            for id in services.filter_map(|service| service.id.parse().ok()) {
                self.by_service.entry(id).or_default().push(position);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use problem::{Object, ProblemList};
    use testkit::notation::parse;

    use super::*;
    use crate::{changes, snapshot};

    #[test]
    fn service_is_sent_again_when_its_tasks_or_problems_change_its_state() {
        let [before, after] =
            ["starting", "running"].map(|state| parse(&format!("node a | web : 1→a {state}")));
        let object = Object::service(after.service_by_name("web").unwrap());
        let crash = Problem { kind: "crash-loop".into(), object, ..Problem::default() };
        let listing = |problems| WatchEvent {
            problems: Some(ProblemList { problems, ..ProblemList::default() }),
            ..WatchEvent::default()
        };
        let mut summaries = Summaries::default();

        for (mut event, view, expected) in [
            (snapshot(&before, 0), &before, "deploying"),
            (changes(&before, &after, 0), &after, "healthy"),
            (listing(vec![crash.clone()]), &after, "crashing"),
            (listing(vec![crash]), &after, ""),
            (listing(Vec::new()), &after, "healthy"),
        ] {
            summaries.add_to(&mut event, view);

            assert_eq!(event.services.into_iter().map(|service| service.state).collect::<String>(), expected);
        }
    }
}
