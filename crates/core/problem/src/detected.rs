//! The result of a detector.

use std::time::Duration;

use model::{NodeId, Timestamp};

use crate::{Kind, Object, Problem, Remedy, Severity};

/// The number of names that a sentence lists.
const NAMES_MAX: usize = 5;

/// A problem that exists at this moment.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Detected {
    /// Its start is 0 unless the detector knows it.
    pub problem: Problem,
    /// The time for which it has to be detected without interruption before it opens.
    pub delay: Duration,
    /// The nodes whose reports show it. It does not close while one of these reports is missing.
    pub reporters: Vec<NodeId>,
}

impl Detected {
    pub fn new(
        kind: Kind,
        severity: Severity,
        object: Object,
        cause: impl Into<String>,
        remedy: Remedy,
    ) -> Self {
        let kind = kind.as_str();
        let (id, kind, cause) = (format!("{kind}/{}", object.id), kind.to_owned(), cause.into());
        let problem = Problem { id, kind, severity, object, cause, remedy, ..Problem::default() };
        Self { problem, delay: Duration::ZERO, reporters: Vec::new() }
    }

    /// Distinguishes it from other problems of the same kind and object, for example by a port.
    pub fn key(mut self, key: impl std::fmt::Display) -> Self {
        self.problem.id = format!("{}/{key}", self.problem.id);
        self
    }

    /// Sets the start, which otherwise is the time of the first detection.
    pub fn since(mut self, time: Timestamp) -> Self {
        self.problem.since = milliseconds(time);
        self
    }

    pub fn evidence(mut self, facts: impl IntoIterator<Item = impl Into<String>>) -> Self {
        self.problem.evidence.extend(facts.into_iter().map(Into::into));
        self
    }

    pub fn output(mut self, lines: impl IntoIterator<Item = impl Into<String>>) -> Self {
        self.problem.output.extend(lines.into_iter().map(Into::into));
        self
    }

    pub fn related(mut self, objects: impl IntoIterator<Item = Object>) -> Self {
        self.problem.related.extend(objects);
        self
    }

    pub fn delay(self, delay: Duration) -> Self {
        Self { delay, ..self }
    }

    pub fn reported_by(mut self, nodes: impl IntoIterator<Item = NodeId>) -> Self {
        self.reporters.extend(nodes);
        self
    }
}

/// Returns the milliseconds since 1970-01-01 UTC.
pub fn milliseconds(time: Timestamp) -> i64 {
    time.0 / 1_000_000
}

/// Lists the first names and counts the others, as in `a, b, c, d, e and 2 more`.
pub fn name_some(names: impl IntoIterator<Item = impl Into<String>>) -> String {
    let mut names = names.into_iter();
    let listed = names.by_ref().take(NAMES_MAX).map(Into::into).collect::<Vec<String>>().join(", ");
    match names.count() {
        0 => listed,
        more => format!("{listed} and {more} more"),
    }
}
