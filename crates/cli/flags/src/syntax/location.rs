//! Locations in the files of a project, and the errors and warnings there.

use std::fmt;
use std::sync::Arc;

use crate::syntax::unset::VariableReferences;

/// A position in a file. Lines and columns start at 1.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Location {
    /// The name by which the project refers to the file.
    pub file: Arc<str>,
    pub line: usize,
    pub column: usize,
}

impl Location {
    /// Returns the start of a file.
    pub fn start_of(file: &Arc<str>) -> Self {
        Self { file: file.clone(), line: 1, column: 1 }
    }

    /// Returns an error or a warning at this location.
    pub fn problem(&self, what: impl Into<String>) -> Problem {
        Problem { at: self.clone(), what: what.into() }
    }
}

impl fmt::Display for Location {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}:{}", self.file, self.line, self.column)
    }
}

/// An error or a warning in a file.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, thiserror::Error)]
#[error("{at}: {what}")]
pub struct Problem {
    pub at: Location,
    /// The message, which says how to solve the problem.
    pub what: String,
}

/// All errors in a project, sorted by file and line.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{}", listed(.0))]
pub struct Problems(pub Vec<Problem>);

/// The maximum number of errors displayed: more of them usually have the same cause.
const DISPLAYED_MAX: usize = 20;

fn listed(problems: &[Problem]) -> String {
    let mut lines: Vec<String> = problems.iter().take(DISPLAYED_MAX).map(Problem::to_string).collect();
    if problems.len() > DISPLAYED_MAX {
        lines.push(format!("and {} more", problems.len() - DISPLAYED_MAX));
    }
    lines.join("\n")
}

impl From<Problem> for Problems {
    fn from(problem: Problem) -> Self {
        Self(vec![problem])
    }
}

/// The errors and warnings found in a project, which are collected in order to be reported at once.
#[derive(Debug, Default)]
pub struct Diagnostics {
    pub errors: Vec<Problem>,
    pub warnings: Vec<Problem>,
    /// The lines `NAME=VALUE` of env files whose value is not literal, each with its result.
    pub interpreted_variables: std::collections::BTreeSet<(String, String)>,
    pub unset: VariableReferences,
    /// All references to variables, traced as if none had a value.
    pub uses: VariableReferences,
    /// The keys that are written with the prefix of extensions, which is removed for merging.
    pub prefixed_keys: std::collections::BTreeMap<Location, String>,
}

impl Diagnostics {
    /// Records an error and returns `None`, so that processing can continue.
    pub fn record_error<T>(&mut self, result: Result<T, Problem>) -> Option<T> {
        result.map_err(|problem| self.errors.push(problem)).ok()
    }

    /// Records a warning, unless it has already been recorded.
    pub fn warn(&mut self, problem: Problem) {
        if !self.warnings.contains(&problem) {
            self.warnings.push(problem);
        }
    }

    /// Records a warning, unless its text has been recorded for any location.
    pub fn warn_once(&mut self, problem: Problem) {
        if self.warnings.iter().all(|warning| warning.what != problem.what) {
            self.warnings.push(problem);
        }
    }

    /// Returns the recorded errors, if there are any.
    pub fn finish(&mut self) -> Result<(), Problems> {
        if self.errors.is_empty() {
            return Ok(());
        }
        let mut errors = std::mem::take(&mut self.errors);
        errors.sort();
        errors.dedup();
        Err(Problems(errors))
    }
}
