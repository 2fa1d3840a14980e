//! What the rules find about a service.

use engine_json::Finding;
use model::Timestamp;
use problem::Detected;

/// The conditions of a service. One with a delay becomes a problem after it; the others are informational.
#[derive(Default)]
pub(crate) struct Conditions {
    pub problems: Vec<Detected>,
    /// Absent unless a user has asked, since findings name each task and node.
    pub findings: Option<Vec<Finding>>,
}

impl Conditions {
    /// Adds conditions that are problems if they last.
    pub fn add(&mut self, problems: impl IntoIterator<Item = Detected>) {
        self.problems.extend(problems);
    }

    /// Adds informational conditions, if they are asked for. Tasks with the same reason share a finding.
    pub fn note<I: IntoIterator<Item = Finding>>(&mut self, describe: impl FnOnce() -> I) {
        let Some(findings) = &mut self.findings else { return };
        for found in describe() {
            let is_same = |other: &&mut Finding| {
                !other.tasks.is_empty()
                    && (&other.state, &other.reason, &other.help, &other.nodes)
                        == (&found.state, &found.reason, &found.help, &found.nodes)
            };
            match findings.iter_mut().find(is_same) {
                Some(existing) => {
                    existing.since = existing.since.min(found.since);
                    existing.tasks.extend(found.tasks);
                }
                None => findings.push(found),
            }
        }
    }
}

/// Returns a finding about a whole service. `help` is empty if waiting is sufficient.
pub(crate) fn finding(state: &str, since: Timestamp, reason: &str, help: &str) -> Finding {
    Finding {
        state: state.into(),
        since: since.into(),
        reason: reason.into(),
        help: help.into(),
        ..Finding::default()
    }
}
