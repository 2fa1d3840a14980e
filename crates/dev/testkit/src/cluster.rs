//! A simulated cluster with a clock.

use std::time::Duration;

use model::Timestamp;
use store::{Draft, Env, Plan, Touched, View};

use crate::describe;
use crate::notation;

/// A planning stage of the leader.
pub type Stage = fn(&mut Draft, &Touched, &mut Env<'_>);

/// A view of a cluster, a clock and a source of ids.
#[derive(Debug, Clone)]
pub struct TestCluster {
    pub view: View,
    pub now: Timestamp,
    next_id: u128,
}

impl TestCluster {
    /// Returns an empty cluster at the time [`notation::NOW`].
    pub fn empty() -> Self {
        Self { view: View::default(), now: notation::NOW, next_id: 1 << 100 }
    }

    /// Parses a cluster.
    pub fn parse(text: &str) -> Self {
        Self { view: notation::parse(text), ..Self::empty() }
    }

    /// Returns the plan of a stage for the whole cluster.
    pub fn plan(&self, stage: Stage) -> Plan {
        self.plan_incremental(stage, &Touched::Everything)
    }

    /// Returns the plan of a stage for the objects that changed.
    pub fn plan_incremental(&self, stage: Stage, touched: &Touched) -> Plan {
        self.plan_stages(&[stage], touched)
    }

    /// Applies a plan, as the leader does with a committed log entry.
    pub fn apply(&mut self, plan: &Plan) {
        let index = self.view.index() + 1;
        self.view
            .apply(index, self.now, plan.changes.clone())
            .expect("a plan applies to the view it was made on");
        self.next_id += 1 << 20;
    }

    /// Runs a stage, applies its plan, and returns the changes. Panics if a second run is not idempotent.
    pub fn run_stage(&mut self, stage: Stage) -> Vec<String> {
        let before = self.view.clone();
        let plan = self.plan(stage);
        self.apply(&plan);
        let second = self.plan(stage);
        assert!(second.changes.is_empty(), "a plan applied twice is not empty: {:#?}", second.changes);
        describe(&before, &self.view)
    }

    /// Advances the clock.
    pub fn advance_clock(&mut self, time: Duration) {
        self.now = self.now.plus(time);
    }

    /// Applies changes of a user or an agent.
    pub fn edit(&mut self, change: impl FnOnce(&mut Draft)) {
        let mut draft = Draft::new(self.view.clone());
        change(&mut draft);
        self.apply(&draft.into_plan());
    }

    /// Changes all tasks that satisfy a predicate.
    pub fn change_tasks(
        &mut self,
        predicate: impl Fn(&model::Task) -> bool,
        change: impl Fn(&mut model::Task),
    ) {
        let selected: Vec<_> = self.view.tasks().filter(|task| predicate(task)).cloned().collect();
        self.edit(|draft| {
            for task in selected {
                let mut task = (*task).clone();
                change(&mut task);
                draft.put(task);
            }
        });
    }

    /// Returns the combined plan of several stages, each of which sees the changes of those before.
    pub fn plan_stages(&self, stages: &[Stage], touched: &Touched) -> Plan {
        let mut draft = Draft::new(self.view.clone());
        let mut next = self.next_id;
        let mut next_id = || {
            next += 1;
            next
        };
        for stage in stages {
            stage(&mut draft, touched, &mut Env::new(self.now, &mut next_id));
        }
        draft.into_plan()
    }
}

/// Checks the changes of a stage in a cluster. Both are written in the notation; the order of the changes is not
/// compared.
#[track_caller]
pub fn check(stage: Stage, cluster: &str, expected: &str) {
    let mut test_cluster = TestCluster::parse(cluster);

    let mut changed = test_cluster.run_stage(stage);

    changed.sort();
    assert_eq!(changed, sorted_lines(expected), "in the cluster: {cluster}");
}

/// Splits the expected changes into sorted lines.
pub(crate) fn sorted_lines(expected: &str) -> Vec<String> {
    let lines = expected.split(['|', '\n']).map(|line| line.split_whitespace().collect::<Vec<_>>().join(" "));
    let mut lines: Vec<String> = lines.filter(|line| !line.is_empty()).collect();
    lines.sort();
    lines
}
