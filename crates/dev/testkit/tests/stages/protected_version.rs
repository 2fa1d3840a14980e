//! A search, with a fixed seed, for events after which a version that has not passed its request check displaces the good one.

use std::collections::BTreeSet;
use std::time::Duration;

use model::*;
use proptest::prelude::*;
use proptest::sample::select;
use proptest::test_runner::{RngAlgorithm, TestRng, TestRunner};
use store::Touched;
use testkit::{TestCluster, apply_event};

use crate::STAGES;

const GOOD: SpecVersion = SpecVersion(1);
const NEW: SpecVersion = SpecVersion(2);
const SETTINGS: &str =
    "order=start-first delay=1s drover.balance_requests=80 drover.update.check_requests=true";

#[derive(Debug, Clone, Copy)]
enum Event {
    Node(&'static str),
    Reboot,
    Crash(SpecVersion),
    Scale(u64),
    Cancel,
    Judge(VerdictState),
}

const EVENTS: [Event; 12] = [
    Event::Node("node a drain graceful"),
    Event::Node("node b drain graceful"),
    Event::Node("node a drain"),
    Event::Node("node a"),
    Event::Reboot,
    Event::Reboot,
    Event::Crash(GOOD),
    Event::Crash(NEW),
    Event::Scale(1),
    Event::Scale(3),
    Event::Cancel,
    Event::Judge(VerdictState::Worse),
];

fn web(cluster: &TestCluster) -> Service {
    Service::clone(cluster.view.service_by_name("web").expect("the service exists"))
}

fn slots_with(cluster: &TestCluster, version: SpecVersion) -> BTreeSet<u32> {
    let desired = cluster.view.tasks().filter(|task| !task.desired_state.is_stop());
    desired.filter(|task| task.spec_version == version).map(|task| task.slot).collect()
}

fn report(cluster: &mut TestCluster, cause: Option<EndCause>, next: impl Fn(&Task) -> Option<TaskState>) {
    let at = cluster.now;
    cluster.change_tasks(
        |task| {
            (TaskState::Assigned..=TaskState::Running).contains(&task.status.state) && next(task).is_some()
        },
        |task| {
            let state = next(task).expect("the task was selected for it");
            task.apply_status(TaskStatus { state, at, cause, ..task.status.clone() });
        },
    );
}

fn apply(cluster: &mut TestCluster, event: Event) {
    let mut service = web(cluster);
    let is_updating = service.is_updating();
    let status = service.update_status.as_mut().expect("the update has started");
    let end = |task: &Task| (task.status.state == TaskState::Running).then_some(TaskState::Failed);
    match event {
        Event::Node(words) => apply_event(cluster, words),
        Event::Reboot => report(cluster, Some(EndCause::HostShutdown), end),
        // A running update does replace a version that crashes.
        Event::Crash(GOOD) if is_updating => {}
        Event::Crash(version) => {
            report(cluster, None, |task| end(task).filter(|_| task.spec_version == version))
        }
        Event::Scale(replicas) => service.spec.mode = Mode::Replicated { replicas },
        Event::Cancel => status.state = UpdateState::Paused,
        Event::Judge(state) => service.request_check.record(Verdict {
            started_at: status.started_at.expect("the update has started"),
            version: NEW,
            state,
            fails_update: is_updating && state == VerdictState::Worse,
            ..Verdict::default()
        }),
    }
    cluster.edit(|draft| draft.put(service));
    plan(cluster);
}

fn plan(cluster: &mut TestCluster) {
    for _ in 0..20 {
        cluster.advance_clock(Duration::from_millis(1));
        let (good, new) = (slots_with(cluster, GOOD), slots_with(cluster, NEW));
        let plan = cluster.plan_stages(STAGES, &Touched::Everything);
        if plan.changes.is_empty() {
            return;
        }
        cluster.apply(&plan);
        let (good_now, new_now) = (slots_with(cluster, GOOD), slots_with(cluster, NEW));
        assert!(!good_now.is_empty(), "the good version is gone");
        if !web(cluster).is_updating() {
            assert!(new_now.is_subset(&new), "a slot has moved to the new version");
            assert!(
                good.intersection(&new_now).all(|slot| good_now.contains(slot)),
                "a good task is displaced"
            );
        }
    }
    panic!("planning does not end");
}

fn tick(cluster: &mut TestCluster) {
    cluster.advance_clock(Duration::from_secs(3));
    report(cluster, None, |task| {
        Some(task.desired_state.min(TaskState::Shutdown)).filter(|it| *it > task.status.state)
    });
    plan(cluster);
}

fn start_update(replicas: u32, settings: &str) -> TestCluster {
    let tasks: Vec<_> = (1..=replicas).map(|slot| format!("{slot}→a running 99s made=100s v1")).collect();
    TestCluster::parse(&format!(
        "cluster history=5 | node a | node b | node c | web x{replicas} v2 previous=v1 {SETTINGS} {settings} : {}",
        tasks.join(", ")
    ))
}

fn check(replicas: u32, events: &[(u32, Event)]) {
    let cluster = &mut start_update(replicas, "");
    plan(cluster);
    apply(cluster, Event::Judge(VerdictState::Collecting));
    for (ticks, event) in events {
        (0..*ticks).for_each(|_| tick(cluster));
        apply(cluster, *event);
    }
    (0..30).for_each(|_| tick(cluster));
    let live = || cluster.view.tasks().filter(|task| task.is_live());
    assert!(
        live().any(|task| task.spec_version == GOOD && task.is_ready()),
        "the good version does not serve"
    );
    let mut nodes = live().filter_map(|task| cluster.view.node(task.node?));
    assert!(nodes.all(|node| node.spec.availability == Availability::Active), "a drain does not end");
}

#[test]
fn old_version_does_not_return_to_data_that_the_new_one_has_used() {
    for (mount, expected) in [("", GOOD), ("bind=/data", NEW)] {
        let cluster = &mut start_update(1, &format!("order=stop-first {mount}"));
        let run = |cluster: &mut TestCluster| {
            for _ in 0..6 {
                cluster.advance_clock(Duration::from_millis(500));
                let plan = cluster.plan_stages(STAGES, &Touched::Everything);
                cluster.apply(&plan);
                report(cluster, None, |task| {
                    Some(task.desired_state.min(TaskState::Shutdown)).filter(|it| *it > task.status.state)
                });
            }
        };
        while !cluster
            .view
            .tasks()
            .any(|task| task.spec_version == NEW && task.status.state == TaskState::Running)
        {
            assert!(
                cluster.now.duration_since(testkit::notation::NOW).as_secs() < 60,
                "the update does not start"
            );
            run(cluster);
        }

        report(cluster, None, |_| Some(TaskState::Failed));
        run(cluster);

        assert_eq!(slots_with(cluster, expected), [1].into(), "{mount}");
    }
}

#[test]
fn good_version_stays_until_the_new_one_has_passed() {
    let config = ProptestConfig { failure_persistence: None, ..ProptestConfig::default() };
    let mut runner = TestRunner::new_with_rng(config, TestRng::deterministic_rng(RngAlgorithm::ChaCha));
    let events = prop::collection::vec((0u32..4, select(EVENTS.to_vec())), 1..7);

    let result = runner.run(&(1u32..4, events), |(replicas, events)| {
        check(replicas, &events);
        Ok(())
    });

    result.unwrap();
}

#[test]
fn update_replaces_replicas_for_which_a_drain_finds_no_node() {
    for (verdict, expected) in [(VerdictState::Passed, NEW), (VerdictState::Worse, GOOD)] {
        let cluster = &mut start_update(2, "");
        let id = TaskTemplateId { service: web(cluster).id, version: GOOD };
        let mut template = TaskTemplate::clone(cluster.view.template(id).unwrap());
        template.task.placement.get_or_insert_default().constraints.push("node.hostname==a".into());
        cluster.edit(|draft| draft.put(template));
        apply_event(cluster, "node a drain");
        plan(cluster);
        apply(cluster, Event::Judge(VerdictState::Collecting));

        (0..40).for_each(|_| tick(cluster));
        assert_eq!(slots_with(cluster, NEW), [1, 2].into());

        let mut service = web(cluster);
        let due = *service.current_verdict().unwrap();
        service.request_check.record(Verdict { state: verdict, fails_update: expected == GOOD, ..due });
        cluster.edit(|draft| draft.put(service));
        for _ in 0..5 {
            cluster.advance_clock(Duration::from_secs(3));
            let plan = cluster.plan_stages(STAGES, &Touched::Everything);
            cluster.apply(&plan);
        }
        let on_drained =
            cluster.view.tasks().any(|it| it.spec_version == GOOD && it.is_live() && it.is_ready());
        assert_eq!((due.state, on_drained), (VerdictState::Due, expected == GOOD));
    }
}
