//! The ordered list of planning stages.

use store::{Draft, Env, Plan, Touched, View};

/// A planning stage.
pub struct Stage {
    /// The name used in logs.
    pub name: &'static str,
    /// Updates a draft, which contains the plans of the previous stages. `Touched` lists what changed before the
    /// pass.
    pub plan: fn(&mut Draft, &Touched, &mut Env<'_>),
}

/// Each stage sees the plans of the previous ones.
pub const STAGES: &[Stage] = &[
    Stage { name: "middlewares", plan: route_resolution::plan },
    Stage { name: "bindings", plan: scheduler::reconcile_bindings },
    Stage { name: "images", plan: scheduler::reconcile_images },
    Stage { name: "orchestrator", plan: orchestrator::plan },
    Stage { name: "allocator", plan: allocator::plan },
    Stage { name: "scheduler", plan: scheduler::plan },
    Stage { name: "keepers", plan: scheduler::adjust_keepers },
    Stage { name: "revisions", plan: orchestrator::revision::plan },
];

/// Runs all stages on a view and returns the combined plan.
pub fn plan(view: &View, touched: &Touched, env: &mut Env<'_>) -> Plan {
    let mut draft = Draft::new(view.clone());
    run(&mut draft, touched, env);
    draft.into_plan()
}

fn run(draft: &mut Draft, touched: &Touched, env: &mut Env<'_>) {
    for stage in STAGES {
        (stage.plan)(draft, touched, env);
    }
}

#[cfg(test)]
mod tests {
    use model::TaskState;
    use testkit::TestCluster;

    use super::*;

    #[test]
    fn each_stage_sees_the_changes_of_earlier_stages() {
        let names: Vec<&str> = STAGES.iter().map(|stage| stage.name).collect();
        let mut cluster = TestCluster::parse("node a | ingress | web x2 publish=80:8080");

        cluster.run_stage(run);

        assert_eq!(
            names.join(" "),
            "middlewares bindings images orchestrator allocator scheduler keepers revisions"
        );
        let tasks: Vec<_> = cluster.view.tasks().collect();
        assert_eq!(tasks.len(), 2);
        for task in tasks {
            assert_eq!(
                task.status.state,
                TaskState::Assigned,
                "one pass creates, addresses and assigns the tasks"
            );
            assert_eq!((task.node.is_some(), task.addresses.len()), (true, 1));
        }
    }

    #[test]
    fn second_pass_over_touched_objects_plans_nothing() {
        let mut cluster = TestCluster::parse("node a | node b | ingress | web x3 publish=80:8080");
        let before = cluster.view.clone();
        let first = cluster.plan(run);
        cluster.apply(&first);

        let touched = Touched::between(&before, &cluster.view);

        assert!(!first.changes.is_empty());
        assert!(cluster.plan_incremental(run, &touched).changes.is_empty());
    }
}
