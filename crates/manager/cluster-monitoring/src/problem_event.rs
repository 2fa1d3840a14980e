//! Events of problems, from the differences between their lists. Pure.

use std::collections::{BTreeMap, BTreeSet};

use engine_json::{Actor, Event};
use model::Timestamp;
use problem::{ObjectKind, Problem, ProblemList};

/// While the list has no room for all problems, none is known to have closed. Further ones then get their event later.
const OPEN_MAX: usize = 4096;

/// The problems that had an event `open`, and no `close` yet.
#[derive(Debug, Default)]
pub(crate) struct OpenProblems {
    actors: BTreeMap<String, Actor>,
    /// Until a list was complete, an unknown problem may be older than this manager.
    is_initialized: bool,
}

impl OpenProblems {
    /// Returns the events that lead to a list.
    pub fn advance_to(&mut self, list: &ProblemList, now: Timestamp) -> Vec<Event> {
        let listed: BTreeSet<&String> = list.all().map(|problem| &problem.id).collect();
        let mut events = Vec::new();
        self.actors.retain(|id, actor| {
            let is_closed = list.is_complete() && !listed.contains(id);
            events.extend(is_closed.then(|| event("close", with_remaining(actor.clone(), list), now)));
            !is_closed
        });
        for problem in &list.problems {
            if self.actors.len() < OPEN_MAX
                && self.actors.insert(problem.id.clone(), actor(problem)).is_none()
            {
                let since = Timestamp(problem.since.saturating_mul(1_000_000));
                events.push(event("open", actor(problem), if self.is_initialized { now } else { since }));
            }
        }
        self.is_initialized |= list.is_complete();
        events
    }
}

fn actor(problem: &Problem) -> Actor {
    let attributes = [
        ("name", problem.object.name.as_str()),
        ("object", problem.object.kind.as_str()),
        ("kind", &problem.kind),
        ("severity", problem.severity.as_str()),
        ("cause", &problem.cause),
    ];
    // Docker's client prints attributes as they are.
    let attributes = attributes.map(|(name, value)| (name.to_owned(), value.replace(char::is_control, " ")));
    Actor { id: problem.id.clone(), attributes: attributes.into() }
}

/// Adds the kind of the most urgent problem that the same service still has.
fn with_remaining(mut actor: Actor, list: &ProblemList) -> Actor {
    let has = |name: &str, value: &str| actor.attributes.get(name).is_some_and(|it| it == value);
    let mut of_services = list.problems.iter().filter(|it| it.object.kind == ObjectKind::Service);
    let remaining =
        of_services.find(|it| has("name", &it.object.name) && has("object", it.object.kind.as_str()));
    actor.attributes.extend(remaining.map(|problem| ("remaining".to_owned(), problem.kind.clone())));
    actor
}

fn event(action: &str, actor: Actor, time: Timestamp) -> Event {
    Event {
        kind: "problem".into(),
        action: action.into(),
        actor,
        scope: "swarm".into(),
        time: time.0.div_euclid(1_000_000_000),
        time_nano: time.0,
        ..Event::default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn problem_opens_once_and_closes_only_in_a_complete_list() {
        let mut open = OpenProblems::default();
        let problem = |id: char| Problem { id: id.into(), since: 1000, ..Problem::default() };
        for (ids, incomplete, omitted, expected) in [
            ("a", "", 0, "open a 1"),
            ("ab", "", 0, "open b 9"),
            ("", "no leader", 0, ""),
            ("b", "", 1, ""),
            ("b", "", 0, "close a 9"),
            ("a", "", 0, "close b 9, open a 9"),
        ] {
            let problems = ids.chars().map(problem).collect();
            let list =
                ProblemList { problems, incomplete: incomplete.into(), omitted, ..ProblemList::default() };

            let events = open.advance_to(&list, Timestamp(9_000_000_000));

            let events: Vec<_> =
                events.iter().map(|it| format!("{} {} {}", it.action, it.actor.id, it.time)).collect();
            assert_eq!(events.join(", "), expected);
        }
    }

    #[test]
    fn close_names_the_remaining_problem_of_its_service() {
        let mut open = OpenProblems::default();

        let remaining =
            [("crash-loop", "web"), ("not-restarted", "web"), ("unhealthy", "db")].map(|(kind, name)| {
                let object = problem::Object::new(ObjectKind::Service, name, name);
                let problems =
                    vec![Problem { id: kind.into(), kind: kind.into(), object, ..Problem::default() }];
                let events =
                    open.advance_to(&ProblemList { problems, ..ProblemList::default() }, Timestamp(0));
                events[0].actor.attributes.get("remaining").cloned()
            });

        assert_eq!(remaining, [None, Some("not-restarted".to_owned()), None]);
    }
}
