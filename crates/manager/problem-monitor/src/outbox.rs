//! What the receiver of notifications has been told, and what is due. Pure; times are milliseconds since 1970.

use std::collections::{BTreeMap, BTreeSet};

use problem::{ObjectKind, Problem, Remedy, Severity};
use serde::{Deserialize, Serialize};

/// The time for which a problem has to be absent before the receiver is told so.
const CLOSE_DELAY_MS: i64 = 30_000;
/// A problem that returns within this time is flapping, and this becomes its close delay.
const FLAP_WINDOW_MS: i64 = 15 * 60_000;
/// Twice the length of the list, so that ended problems leave room for open ones.
const ENTRIES_MAX: usize = 2000;

/// A change of a problem.
#[derive(Debug)]
pub struct Notification {
    pub action: Action,
    pub problem: Problem,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, strum::IntoStaticStr)]
#[strum(serialize_all = "lowercase")]
pub enum Action {
    Open,
    /// A warning has become critical.
    Escalate,
    Close,
}

impl Action {
    pub fn as_str(self) -> &'static str {
        self.into()
    }
}

/// Open and recently ended problems by their ids.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct Outbox(BTreeMap<String, Entry>);

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
struct Entry {
    problem: Problem,
    delivered: Delivered,
    /// A hash of the URL to which `delivered` applies. It is short, since URLs contain tokens and the file is not encrypted.
    #[serde(default)]
    receiver: u32,
    absent_since: Option<i64>,
    is_flapping: bool,
}

/// The last thing that the receiver has accepted.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
enum Delivered {
    Nothing,
    Open(Severity),
    Close,
}

/// Whether the absence of a problem from a list means that it has ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Completeness {
    Complete,
    Partial,
}

impl Outbox {
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Records the problems that are open now.
    pub fn observe(&mut self, problems: &[&Problem], completeness: Completeness, now: i64) {
        self.0.retain(|_, entry| {
            entry.delivered != Delivered::Close || !entry.is_absent_for(FLAP_WINDOW_MS, now)
        });
        for problem in problems {
            let entry = self.0.entry(problem.id.clone());
            entry.and_modify(|entry| entry.update(problem)).or_insert_with(|| Entry::new(problem));
        }
        let open: BTreeSet<&String> = problems.iter().map(|problem| &problem.id).collect();
        let critical = problems.iter().filter(|problem| problem.severity == Severity::Critical);
        let failing: BTreeSet<_> = critical
            .map(|problem| &problem.object)
            .filter(|object| object.kind == ObjectKind::Service)
            .collect();
        for (id, entry) in &mut self.0 {
            if entry.delivered != Delivered::Close && failing.contains(&entry.problem.object) {
                // A crash loop that has used up its restarts has another kind, but is not resolved.
                entry.absent_since = None;
            } else if completeness == Completeness::Complete && !open.contains(id) {
                entry.absent_since.get_or_insert(now);
            }
        }
        self.evict(&open);
    }

    /// Records, after [`Self::observe`], a problem that is open but not to be notified. If the receiver knows it, it gets
    /// the `close` when the problem ends.
    pub fn withhold(&mut self, id: &str) {
        let Some(entry) = self.0.get_mut(id) else { return };
        match entry.delivered {
            Delivered::Nothing => self.forget(id),
            Delivered::Open(severity) => (entry.absent_since, entry.problem.severity) = (None, severity),
            Delivered::Close => {}
        }
    }

    /// Drops the notifications of a problem.
    pub fn forget(&mut self, id: &str) {
        self.0.remove(id);
    }

    /// Returns the problems that the receiver takes for open, and of which nothing is due.
    pub fn announced(&self, completeness: Completeness, now: i64) -> impl Iterator<Item = &Problem> {
        self.0
            .values()
            .filter(move |it| {
                matches!(it.delivered, Delivered::Open(_)) && it.due(completeness, now).is_none()
            })
            .map(|it| &it.problem)
    }

    /// Sets the receiver after [`Self::observe`]. Open problems that were sent to another URL are due again.
    pub fn address_to(&mut self, url: &str, problems: &[&Problem]) {
        let receiver = problem::node_report::digest(url.as_bytes()) as u32;
        for problem in problems {
            if let Some(entry) = self.0.get_mut(&problem.id).filter(|entry| entry.receiver != receiver) {
                entry.problem = Problem { since: entry.problem.since, ..summary(problem) };
                entry.delivered = Delivered::Nothing;
            }
        }
        for entry in self.0.values_mut().filter(|entry| entry.delivered == Delivered::Nothing) {
            entry.receiver = receiver;
        }
    }

    /// Returns the notifications that wait, critical ones first.
    pub fn due(&self, completeness: Completeness, now: i64) -> Vec<Notification> {
        let mut due: Vec<_> = self
            .0
            .values()
            .filter_map(|entry| Some((entry.due(completeness, now)?, &entry.problem)))
            .collect();
        due.sort_by_key(|(action, problem)| (problem.severity, *action, problem.object.kind));
        due.into_iter().map(|(action, problem)| Notification { action, problem: problem.clone() }).collect()
    }

    /// Records that the receiver has accepted notifications.
    pub fn acknowledge(&mut self, notifications: &[Notification]) {
        for Notification { action, problem } in notifications {
            let Some(entry) = self.0.get_mut(&problem.id) else { continue };
            // It is most of the entry, and is not sent again.
            entry.problem.remedy = Remedy::default();
            entry.delivered = match action {
                Action::Open | Action::Escalate => Delivered::Open(problem.severity),
                Action::Close => Delivered::Close,
            };
        }
    }

    /// Drops entries above the limit: the oldest of those that are not listed, and last those that the receiver takes for open.
    fn evict(&mut self, open: &BTreeSet<&String>) {
        let Some(excess) = self.0.len().checked_sub(ENTRIES_MAX) else { return };
        let rank = |entry: &Entry| match entry.delivered {
            Delivered::Close => 0,
            Delivered::Nothing => 1,
            Delivered::Open(_) => 2,
        };
        let unlisted = self.0.iter().filter(|(id, _)| !open.contains(id));
        let ranked: BTreeSet<_> =
            unlisted.map(|(id, entry)| (rank(entry), entry.problem.since, id.clone())).collect();
        for (_, _, id) in ranked.iter().take(excess) {
            self.0.remove(id);
        }
    }
}

impl Entry {
    fn new(problem: &Problem) -> Self {
        Self {
            problem: summary(problem),
            delivered: Delivered::Nothing,
            receiver: 0,
            absent_since: None,
            is_flapping: false,
        }
    }

    fn update(&mut self, problem: &Problem) {
        if self.delivered == Delivered::Close {
            *self = Self { is_flapping: true, ..Self::new(problem) };
        } else if problem.severity < self.problem.severity {
            self.problem = Problem { since: self.problem.since, ..summary(problem) };
        }
        self.is_flapping |= self.absent_since.take().is_some();
    }

    fn due(&self, completeness: Completeness, now: i64) -> Option<Action> {
        let delay = if self.is_flapping { FLAP_WINDOW_MS } else { CLOSE_DELAY_MS };
        match self.delivered {
            Delivered::Nothing => Some(Action::Open),
            Delivered::Open(severity) if self.problem.severity < severity => Some(Action::Escalate),
            Delivered::Open(_) => (completeness == Completeness::Complete && self.is_absent_for(delay, now))
                .then_some(Action::Close),
            Delivered::Close => None,
        }
    }

    fn is_absent_for(&self, milliseconds: i64, now: i64) -> bool {
        self.absent_since.is_some_and(|since| now - since >= milliseconds)
    }
}

/// Returns the part of a problem that is stored and sent.
fn summary(problem: &Problem) -> Problem {
    Problem { related: Vec::new(), evidence: Vec::new(), output: Vec::new(), ..problem.clone() }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the notifications for a timeline with a letter per 10 s: `w`arning, `c`ritical, `s`ilenced, `.` absent,
    /// `?` unknown. At a capital letter or `_`, the receiver is down.
    /// Each step has another leader, which reads the stored outbox.
    fn notify(timeline: &str) -> String {
        let (mut outbox, mut sent) = (Outbox::default(), Vec::new());
        for (step, letter) in (0..).zip(timeline.chars()) {
            let severity = if letter == 'c' { Severity::Critical } else { Severity::Warning };
            let problem = Problem { severity, output: vec!["password".into()], ..Problem::default() };
            let completeness = if letter == '?' { Completeness::Partial } else { Completeness::Complete };
            outbox.observe(
                (letter.is_alphabetic() && letter != 's').then_some(&problem).as_slice(),
                completeness,
                step * 10_000,
            );
            if letter == 's' {
                outbox.withhold(&problem.id);
            }
            if !letter.is_uppercase() && letter != '_' {
                let due = outbox.due(completeness, step * 10_000);
                sent.extend(due.iter().map(|it| format!("{}@{step}", it.action.as_str())));
                outbox.acknowledge(&due);
            }
            let stored = serde_json::to_string(&outbox).unwrap();
            assert!(!stored.contains("password"));
            outbox = serde_json::from_str(&stored).unwrap();
        }
        sent.join(" ")
    }

    #[test]
    fn each_change_is_notified_once() {
        assert_eq!(notify("www......"), "open@0 close@6");
        assert_eq!(notify("wcwcwc"), "open@0 escalate@1");
        assert_eq!(notify("W_____..."), "open@6 close@7");
    }

    #[test]
    fn new_receiver_gets_the_open_problems_once() {
        let problem = Problem { remedy: Remedy::advice("repair"), ..Problem::default() };
        let mut outbox = Outbox::default();

        let counts = ["first", "first", "second", "second"].map(|url| {
            outbox.observe(&[&problem], Completeness::Complete, 0);
            outbox.address_to(url, &[&problem]);
            let due = outbox.due(Completeness::Complete, 0);
            assert!(due.iter().all(|it| it.action == Action::Open && it.problem == problem));
            outbox.acknowledge(&due);
            outbox = serde_json::from_str(&serde_json::to_string(&outbox).unwrap()).unwrap();
            due.len()
        });

        assert_eq!(counts, [1, 0, 1, 0]);
    }

    #[test]
    fn silence_is_neither_an_opening_nor_a_resolution() {
        assert_eq!(notify("sssss....."), "");
        assert_eq!(notify("Wssw"), "open@3");
        assert_eq!(notify("wsssssw...."), "open@0 close@10");
    }

    #[test]
    fn missing_knowledge_closes_nothing() {
        assert_eq!(notify("w??????w...."), "open@0 close@11");
        assert_eq!(notify("w.??????"), "open@0");
    }

    #[test]
    fn flapping_problem_stays_open_until_it_has_settled() {
        let settled = ".".repeat(91);

        assert_eq!(notify(&("w.".repeat(50) + &settled)), "open@0 close@189");
        assert_eq!(notify(&"w.........".repeat(50)), "open@0 close@4 open@10");
        assert_eq!(notify(&format!("w{settled}w....")), "open@0 close@4 open@92 close@96");
    }

    #[test]
    fn oldest_undelivered_problems_above_the_limit_are_dropped() {
        let problems: Vec<_> =
            (0..3000).map(|since| Problem { id: since.to_string(), since, ..Problem::default() }).collect();
        let mut outbox = Outbox::default();

        for list in problems.chunks(1000) {
            outbox.observe(&list.iter().collect::<Vec<_>>(), Completeness::Complete, 0);
        }

        assert!(outbox.0.values().map(|entry| entry.problem.since).eq(1000..3000));
        assert_eq!(outbox.due(Completeness::Complete, 0).len(), 2000);
    }

    #[test]
    fn problem_of_a_service_closes_with_its_critical_successor() {
        let [first, second] = ["crash-loop", "not-restarted"].map(|id| Problem {
            id: id.into(),
            severity: Severity::Critical,
            object: problem::Object::new(ObjectKind::Service, "1", "web"),
            ..Problem::default()
        });
        let (mut outbox, mut sent) = (Outbox::default(), Vec::new());

        for (step, open) in (0..).zip([Some(&first), None, Some(&second), Some(&second), None, None]) {
            outbox.observe(open.as_slice(), Completeness::Complete, step * CLOSE_DELAY_MS);
            let due = outbox.due(Completeness::Complete, step * CLOSE_DELAY_MS);
            sent.extend(due.iter().map(|it| format!("{}@{step}", it.action.as_str())));
            outbox.acknowledge(&due);
        }

        assert_eq!(sent, ["open@0", "open@2", "close@5", "close@5"]);
    }
}
