//! The replicas that a decision of the autoscaler removes, and their extended drains.

use model::{Service, StopCause, Task, TaskState, Version};
use orchestrator::revision::{Event, transition};
use store::Change;
use testkit::TestCluster;
use testkit::notation::NOW;

fn extended_drains(cluster: &TestCluster) -> Vec<u32> {
    cluster.view.tasks().filter(|task| task.has_extended_drain()).map(|task| task.slot).collect()
}

#[test]
fn idle_replicas_go_first_unless_they_are_the_last_of_their_node() {
    for (nodes, idle, replicas, removed) in [
        ("aaa", vec![], 2, vec![3]),
        ("aaa", vec![1], 2, vec![1]),
        ("aaa", vec![1, 3], 1, vec![1, 3]),
        ("ab", vec![1], 1, vec![1]),
        ("aaabb", vec![4], 4, vec![4]),
        ("aab", vec![3], 2, vec![2]),
    ] {
        let tasks: Vec<_> =
            nodes.chars().zip(1..).map(|(node, slot)| format!("{slot}→{node} running")).collect();
        let mut cluster = TestCluster::parse(&format!(
            "node a | node b | web x{} drover.autoscale=1..9 : {}",
            tasks.len(),
            tasks.join(", ")
        ));
        let mut service = Service::clone(cluster.view.service_by_name("web").unwrap());
        let event =
            Event::Autoscale { replicas, reason: String::new(), idle_slots: idle.iter().copied().collect() };
        service = transition(&cluster.view, &service, event, NOW);
        service.scaling_decisions[0].based_on = Version(service.spec_based_on.0 + 1);
        cluster.edit(|draft| draft.put(service));

        cluster.run_stage(orchestrator::plan);

        assert_eq!(extended_drains(&cluster), removed, "{nodes} {idle:?}");
    }
}

#[test]
fn extended_drain_ends_once_it_is_in_the_way() {
    for (node, service, is_kept) in [
        ("", "x1 drover.autoscale=0..9 : 1→a running,", true),
        ("", "x1 drover.autoscale=0..9 : 1→a running, 3→a running,", true),
        ("", "x2 drover.autoscale=0..9 : 1→a running,", true),
        ("", "x2 drover.autoscale=0..9 : 1→a running, 3 pending err=full,", false),
        ("", "x1 v2 drover.autoscale=0..9 : 1→a running,", false),
        ("", "x0 drover.autoscale=0..9 :", false),
        ("", "x1 : 1→a running,", false),
        ("cpu=1 | db cpu=1 : 1 pending err=full", "x1 drover.autoscale=0..9 : 1→a running,", true),
        ("cpu=1 | db cpu=1 : 1 pending err=full", "x1 cpu=1 drover.autoscale=0..9 : 1→a running,", false),
        (
            "cpu=1 | db cpu=1 where=node.labels.a==b : 1 pending err=no",
            "x1 cpu=1 drover.autoscale=0..9 : 1→a running,",
            true,
        ),
        (
            "| net back | db on=back : 1 new err=full",
            "x1 on=back drover.autoscale=0..9 : 1→a running,",
            false,
        ),
        ("drain", "x1 drover.autoscale=0..9 : 1→a running,", false),
    ] {
        let mut cluster =
            TestCluster::parse(&format!("node a cpu=1 | node b {node} | web {service} 2→b running v1"));
        let mut task = Task::clone(cluster.view.tasks().find(|task| task.slot == 2).unwrap());
        task.request_stop(TaskState::Remove, StopCause::Autoscaler);
        let id = task.service;
        cluster.view.apply_unchecked(&Change::Put(task.into()));

        cluster.run_stage(orchestrator::plan);

        assert_eq!(extended_drains(&cluster), Vec::from_iter(is_kept.then_some(2)), "{node} {service}");
        cluster.edit(|draft| draft.delete(id));
        cluster.run_stage(orchestrator::plan);
        assert!(extended_drains(&cluster).is_empty(), "after the removal of {service}");
    }
}

#[test]
fn replica_that_the_autoscaler_adds_waits_for_an_extended_drain() {
    let options = "x1 cpu=1 drover.autoscale=1..9";
    for (name, others) in [
        ("web", ", 3 pending err=full".to_owned()),
        ("api", format!(" | api {options} : 1→a running, 3 pending err=full")),
    ] {
        let mut cluster =
            TestCluster::parse(&format!("node a cpu=3 | web {options} : 1→a running, 2→a running{others}"));
        let mut task = Task::clone(cluster.view.tasks().find(|task| task.slot == 2).unwrap());
        task.request_stop(TaskState::Remove, StopCause::Autoscaler);
        cluster.view.apply_unchecked(&Change::Put(task.into()));
        let mut service = Service::clone(cluster.view.service_by_name(name).unwrap());
        let event = Event::Autoscale { replicas: 2, reason: String::new(), idle_slots: [].into() };
        service = transition(&cluster.view, &service, event, NOW);
        service.scaling_decisions[0].based_on = Version(service.spec_based_on.0 + 1);
        cluster.view.apply_unchecked(&Change::Put(service.into()));

        cluster.run_stage(orchestrator::plan);

        assert_eq!(extended_drains(&cluster), [2], "{name}");
    }
}
