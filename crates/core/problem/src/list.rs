//! All problems of a cluster.

use model::ServiceId;
use serde::{Deserialize, Serialize};

use crate::{Kind, ObjectKind, Problem, SilencedProblem};

/// The open problems, and how much the answering manager knows.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct ProblemList {
    /// Sorted by severity, then by the kind and name of the object.
    pub problems: Vec<Problem>,
    /// Further open problems, which count for no state, exit status or notification.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub silenced: Vec<SilencedProblem>,
    /// The number of further problems, for which the list has no room.
    pub omitted: usize,
    /// The reason why the list may lack problems or have outdated ones; empty if it is current.
    pub incomplete: String,
    /// The answering manager has had no leader for longer than an election takes.
    pub is_quorum_lost: bool,
    /// The name of the answering manager.
    pub manager: String,
    pub managers: Vec<ManagerEntry>,
    /// The time of the newest scheduled backup, in milliseconds since 1970-01-01 UTC.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub last_backup: Option<i64>,
}

impl ProblemList {
    /// Returns the problems, including the silenced ones.
    pub fn all(&self) -> impl Iterator<Item = &Problem> {
        self.problems.iter().chain(self.silenced.iter().map(|it| &it.problem))
    }

    /// Returns `true` if the cluster is known to have no problem other than risks.
    pub fn is_healthy(&self) -> bool {
        self.problems.iter().all(Problem::is_advisory) && self.is_complete()
    }

    /// Returns `true` if a problem that the list lacks is not open.
    pub fn is_complete(&self) -> bool {
        self.omitted == 0 && self.incomplete.is_empty()
    }

    /// Keeps some problems. Without the entry about missing reports, the list has to say that it is incomplete.
    pub fn retain(&mut self, is_kept: impl Fn(&Problem) -> bool) {
        let unreported = self.problems.iter().find(|it| it.is(Kind::NodeUnreported) && !is_kept(it));
        if let Some(problem) = unreported.filter(|_| self.incomplete.is_empty()) {
            self.incomplete.clone_from(&problem.cause);
        }
        self.silenced.retain(|it| is_kept(&it.problem));
        self.problems.retain(is_kept);
    }

    /// Returns the list with the problems that affect a service.
    pub fn of_service(&self, service: ServiceId) -> Self {
        let (mut list, id) = (self.clone(), service.to_string());
        list.retain(|problem| problem.is(Kind::QuorumLost) || problem.concerns(ObjectKind::Service, &id));
        list
    }

    /// Returns the list for consumers that treat each problem as a failure.
    pub fn without_risks(&self) -> Self {
        let mut list = self.clone();
        list.problems.retain(|problem| !problem.is_advisory());
        list
    }

    /// Returns the list with nothing but the lost quorum, for a user who may have been removed meanwhile.
    pub fn only_quorum(&self) -> Self {
        let mut list = Self { omitted: 0, silenced: Vec::new(), last_backup: None, ..self.clone() };
        list.problems.retain(|problem| problem.is(Kind::QuorumLost));
        list
    }
}

/// A member of the Raft group.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct ManagerEntry {
    #[serde(rename = "ID")]
    pub id: String,
    pub name: String,
    /// The leader reaches it; without a quorum, the answering manager does.
    pub is_reachable: bool,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn list_without_risks_keeps_the_other_problems() {
        let problems = [Kind::Risk, Kind::QuorumLost]
            .map(|kind| Problem { kind: kind.as_str().into(), ..Problem::default() });
        let list = ProblemList { problems: problems.to_vec(), ..ProblemList::default() };

        assert_eq!(list.without_risks().problems, &problems[1..]);
    }
}
