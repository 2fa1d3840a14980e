//! The report of a failed scenario, shortened to the steps that matter.

use std::fmt::{self, Display, Formatter};
use std::mem::discriminant;
use std::time::Instant;

use super::cluster::Cluster;
use super::scenario::Scenario;
use super::step::Step;
use super::violation::Violation;

pub struct Failure {
    /// The steps that have run. The last one has failed.
    pub scenario: Scenario,
    pub violation: Violation,
    pub compose_file: String,
    pub transcript: String,
    pub tasks: String,
}

impl Failure {
    pub fn summary(&self) -> String {
        let (number, step) = self.last_step();
        format!("step {number}, {step:?}, violates {}", self.violation)
    }

    /// Leaves out ever smaller groups of steps, as long as the last one fails in the same way (delta debugging).
    pub fn shrink(mut self, cluster: &Cluster, deadline: Instant) -> Self {
        let mut group_size = self.inner_steps().len();
        while group_size > 0 {
            for group in self.inner_steps().chunks(group_size) {
                if Instant::now() >= deadline {
                    return self;
                }
                let mut shorter = self.scenario.clone();
                shorter.steps.retain(|step| !group.contains(step));
                if let Some(failure) = shorter.run(cluster).filter(|failure| failure.is_like(&self)) {
                    self = failure;
                }
            }
            group_size = group_size.min(self.inner_steps().len()) / 2;
        }
        self
    }

    fn is_like(&self, other: &Self) -> bool {
        self.last_step() == other.last_step()
            && discriminant(&self.violation) == discriminant(&other.violation)
    }

    fn last_step(&self) -> (usize, Step) {
        *self.scenario.steps.last().unwrap()
    }

    /// Returns the steps between the first deployment and the failed one.
    fn inner_steps(&self) -> Vec<(usize, Step)> {
        let steps = &self.scenario.steps;
        steps.get(1..steps.len() - 1).unwrap_or_default().to_vec()
    }
}

impl Display for Failure {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        let Scenario { seed, project, steps, .. } = &self.scenario;
        let numbers = Vec::from_iter(steps.iter().map(|(number, _)| number.to_string())).join(",");
        writeln!(f, "=== seed {seed}: {}\n{project:?}\n", self.summary())?;
        writeln!(f, "compose.yaml at the last step:\n{}", self.compose_file)?;
        writeln!(f, "{}\n\ntasks:\n{}\n", self.transcript, self.tasks)?;
        let variables = format!("APPLICATION_SEEDS={seed}..{} APPLICATION_STEPS={numbers}", seed + 1);
        let test = if self.scenario.changes_servers { "contract_holds_while" } else { "contract_holds_on" };
        writeln!(f, "to repeat it: {variables} cargo xtask test --only {test}")
    }
}

impl Display for Violation {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        match self {
            Self::NotServed(error) => write!(f, "clause 1: the application does not serve: {error}"),
            Self::MissingReplicas { expected, serving } => {
                write!(f, "clause 1: only {serving} of {expected} replicas answer")
            }
            Self::BadReleaseSucceeded => write!(f, "clause 2: a version that does not serve got status 0"),
            Self::CommandDidNotEnd => write!(f, "clause 6: a command did not end"),
            Self::WrongHistory { outcomes } => {
                write!(f, "clause 6: the status disagrees with the history: {outcomes}")
            }
            Self::WrongVersion { file, expected, served } => {
                write!(f, "clause 1: a replica serves the {file} {served:?} instead of {expected}")
            }
            Self::WrongPages { expected, served } => {
                write!(f, "clause 1: a replica has the pages {served:?} instead of {expected:?}")
            }
            Self::NotRefused { cause } => {
                write!(f, "clause 1: a deployment with a mistake was not refused with {cause:?}")
            }
            Self::LostData { view, ids } => {
                write!(f, "clause 3: a replica lacks {} {view}, the first from request {}", ids.len(), ids[0])
            }
            Self::NotRestored(store) => write!(f, "clause 3: {} from after the backup remain", store.name()),
            Self::KeptImageUnreported => {
                write!(f, "clause 3: the output does not say that the database keeps its image")
            }
            Self::SecondDatabase => write!(f, "clause 3: the database has run twice on its files"),
            Self::CommandFailed { stderr } => {
                write!(f, "clause 4: a command failed: {}", stderr.lines().last().unwrap_or_default())
            }
            Self::LostRequests { count, first } => {
                write!(f, "clause 5: {count} requests failed, first {first}")
            }
            Self::LongGap(gap) => write!(f, "clause 5: no request succeeded for {} s", gap.as_secs()),
            Self::Unreported => write!(f, "clause 7: `why` exits with 0 although something is wrong"),
            Self::FalseAlarm(output) => write!(f, "clause 7: `why` fails although all is well:\n{output}"),
            Self::NoCommand(output) => write!(f, "clause 7: `why` prints no command:\n{output}"),
        }
    }
}
