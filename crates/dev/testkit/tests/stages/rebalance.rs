//! Rebalancing through all stages. Each pass is also planned by a new leader, which must decide the same.

use std::time::Duration;

use model::*;
use proptest::prelude::*;
use store::{Draft, View, Wakeups};
use testkit::{TestCluster, notation};

use crate::events::{Event, SERVICES, any_event, apply_event};
use crate::{invariants, plan_as_leader};

const OPTION: &str = "drover.rebalance=true";

/// A cluster with one service, and its leader.
struct Cluster {
    inner: TestCluster,
    wakeups: Wakeups,
}

impl Cluster {
    /// Creates the nodes `a`, `b`, … with their numbers of running tasks and their words of the notation.
    fn new(nodes: &[(usize, &str)], service: &str) -> Self {
        let (mut text, mut tasks) = (String::new(), Vec::new());
        for (name, (count, words)) in ('a'..).zip(nodes) {
            text += &format!("node {name} {words} | ");
            (0..*count).for_each(|_| tasks.push(format!("{}→{name} running", tasks.len() + 1)));
        }
        let mut inner =
            TestCluster::parse(&format!("{text}web x{} {service} : {}", tasks.len(), tasks.join(", ")));
        let mut wakeups = Wakeups::default();
        plan_as_leader(&mut inner, &View::default(), &mut wakeups);
        Self { inner, wakeups }
    }

    /// Returns a cluster with four tasks on `a`, of which the first ones are moving to `b`.
    fn moving(service: &str) -> Self {
        let mut cluster = Self::new(&[(4, ""), (0, "")], service);
        cluster.request();
        cluster
    }

    fn service(&self) -> Service {
        Service::clone(self.inner.view.services().next().expect("there is one"))
    }

    fn status(&self) -> Rebalance {
        *self.service().rebalance.expect("it was started")
    }

    fn spread(&self) -> Vec<u32> {
        self.inner.view.node_ids().map(|node| self.inner.view.load_of(node)).collect()
    }

    fn edit(&mut self, change: impl FnOnce(&mut Draft)) {
        let before = self.inner.view.clone();
        self.inner.advance_clock(Duration::from_millis(1));
        self.inner.edit(change);
        plan_as_leader(&mut self.inner, &before, &mut self.wakeups);
        invariants::check(&before, &self.inner.view, self.inner.now);
    }

    fn edit_service(&mut self, change: impl FnOnce(&mut Service)) {
        let mut service = self.service();
        change(&mut service);
        self.edit(|draft| {
            draft.put(notation::spec_at(&service, service.spec_version));
            draft.put(service);
        });
    }

    fn request(&mut self) {
        let now = self.inner.now;
        self.edit_service(|service| service.rebalance = Some(service.running_or_new_rebalance(now).into()));
    }

    fn update(&mut self) {
        self.edit_service(|service| {
            (service.spec_version, service.spec_version_max) = (SpecVersion(2), SpecVersion(2))
        });
    }

    fn set_node(&mut self, words: &str) {
        self.edit(|draft| draft.put(notation::node(words)));
    }

    fn pass(&mut self, seconds: u64) {
        self.inner.advance_clock(Duration::from_secs(seconds));
        self.edit(|_| ());
    }

    fn report(&mut self, state: TaskState, selects: impl Fn(&Task) -> bool) {
        let (view, now) = (self.inner.view.clone(), self.inner.now);
        self.edit(|draft| {
            for mut task in view.tasks().filter(|task| selects(task)).map(|task| Task::clone(task)) {
                task.apply_status(TaskStatus::new(state, now, ""));
                draft.put(task);
            }
        });
    }

    /// Lets agents work and time pass until nothing changes.
    fn settle(&mut self) {
        for _ in 0..100 {
            let before = self.inner.view.clone();
            self.report(TaskState::Shutdown, Task::is_stopping);
            self.report(TaskState::Running, is_new);
            self.pass(60);
            if store::differences(&before, &self.inner.view).is_empty() {
                return;
            }
        }
        panic!("tasks keep moving");
    }
}

fn is_new(task: &Task) -> bool {
    (TaskState::Assigned..TaskState::Running).contains(&task.status.state)
        && task.desired_state == TaskState::Running
}

#[test]
fn old_tasks_stop_after_readiness_and_monitoring_at_the_pace_of_updates() {
    let mut cluster = Cluster::new(&[(6, ""), (0, "")], "parallel=2 monitor=3s pause=20s");
    let before = cluster.service();

    cluster.request();
    cluster.pass(100);
    cluster.report(TaskState::Running, is_new);

    for (seconds, spread) in [(2, [6, 2]), (1, [4, 2]), (19, [4, 2]), (1, [4, 3])] {
        cluster.pass(seconds);
        assert_eq!(cluster.spread(), spread);
    }
    cluster.settle();
    assert_eq!(cluster.spread(), [3, 3]);
    assert_eq!(Service { meta: before.meta, rebalance: None, ..cluster.service() }, before);
}

#[test]
fn failed_move_keeps_the_old_task_and_is_not_repeated() {
    let check = |problem: &str, fault: fn(&mut Cluster)| {
        let mut cluster = Cluster::moving(&format!("{OPTION} monitor=30s"));
        cluster.pass(10);

        fault(&mut cluster);
        cluster.settle();

        assert_eq!(cluster.status().state, RebalanceState::Failed);
        assert_eq!(cluster.status().message, format!("web.4 stays, since its replacement on b {problem}"));
        assert_eq!((cluster.spread(), cluster.inner.view.task_count()), (vec![4, 0], 4));
    };

    check("has ended", |cluster| cluster.report(TaskState::Rejected, is_new));
    check("did not become ready", |cluster| cluster.pass(600));
    check("has ended", |cluster| {
        let new = cluster.status().moving[0].new;
        cluster.report(TaskState::Running, is_new);
        cluster.pass(29);
        cluster.report(TaskState::Failed, |task| task.id == new);
    });
}

#[test]
fn replacement_without_an_address_is_given_up() {
    let mut cluster = Cluster::new(&[(1, ""), (0, "pause | net back ask=10.0.9.0/29")], "on=back");
    cluster.edit_service(|service| service.spec.mode = Mode::Replicated { replicas: 0 });
    cluster.settle();
    cluster.edit_service(|service| service.spec.mode = Mode::Replicated { replicas: 6 });
    cluster.settle();
    cluster.set_node("b");
    let before = cluster.spread();

    cluster.request();
    cluster.settle();

    assert!(cluster.status().message.contains("could not be placed"), "{:?}", cluster.status());
    assert_eq!(cluster.spread(), before);
}

#[test]
fn loss_of_either_node_leaves_one_task_per_slot() {
    for (node, spread) in [("b down", [4, 0]), ("b drain", [4, 0]), ("a down", [0, 4]), ("a drain", [0, 4])] {
        let mut cluster = Cluster::moving("");

        cluster.set_node(node);
        cluster.settle();

        assert_eq!(
            (cluster.spread(), cluster.service().running_rebalance()),
            (spread.to_vec(), None),
            "{node}"
        );
    }
}

#[test]
fn option_waits_until_the_node_is_stable() {
    let mut cluster = Cluster::new(&[(4, ""), (0, "down")], OPTION);
    cluster.settle();

    for node in ["b", "b down", "b", "b pause", "b"] {
        cluster.set_node(node);
        cluster.pass(9);
        assert_eq!(cluster.spread(), [4, 0]);
    }
    cluster.settle();

    assert_eq!(cluster.spread(), [2, 2]);
}

#[test]
fn removal_of_the_option_cancels_its_moves() {
    let mut cluster = Cluster::moving(OPTION);
    cluster.pass(10);
    assert_eq!(cluster.spread(), [4, 1]);

    cluster.edit_service(|service| service.spec.labels = Labels::new().into());
    cluster.settle();

    assert_eq!(cluster.spread(), [4, 0]);
}

#[test]
fn tasks_with_bound_volumes_or_a_single_writer_stay() {
    for (service, spread) in [
        ("volume=data", [4, 0]),
        ("drover.anonymous_volumes=slot", [4, 0]),
        ("fencing=30s", [4, 0]),
        ("per-node volume=data{{.Task.Slot}}", [4, 0]),
        ("per-node volume=data{{.Task.Slot}} order=start-first", [2, 2]),
        ("per-node volume=data", [2, 2]),
    ] {
        let mut cluster = Cluster::moving(service);

        cluster.settle();

        assert_eq!(cluster.spread(), spread, "{service}");
    }
}

#[test]
fn filters_limit_the_moves_and_are_named() {
    let mut cluster = Cluster::new(&[(6, "cpu=6"), (0, "cpu=1"), (0, "cpu=6 drain")], "cpu=1 parallel=0");

    cluster.request();
    cluster.settle();

    assert_eq!(cluster.spread(), [5, 1, 0]);
    assert_eq!(
        cluster.status().message,
        "nodes with fewer tasks take no more: b has 0 of 1 CPUs free (1 asked for); c is drained"
    );
}

#[test]
fn tasks_that_need_a_node_of_their_own_move_between_racks() {
    for service in ["max=1", "host=80:80"] {
        let nodes = [(1, "label.rack=1"), (1, "label.rack=1"), (0, "label.rack=2")];
        let mut cluster = Cluster::new(&nodes, &format!("spread=node.labels.rack {service}"));

        cluster.request();
        cluster.settle();

        assert_eq!(cluster.spread(), [1, 0, 1], "{service}");
    }
}

#[test]
fn update_takes_precedence() {
    let mut cluster = Cluster::moving("");

    cluster.update();

    assert_eq!(
        (cluster.status().moving.len(), &*cluster.status().message),
        (0, "waiting for the update in progress")
    );
    cluster.settle();
    assert_eq!((cluster.spread(), cluster.status().state), (vec![2, 2], RebalanceState::Completed));
}

#[test]
fn scaling_during_a_move_saves_further_moves() {
    for (replicas, spread, moved) in [(6, [3, 3], 1), (2, [1, 1], 1), (0, [0, 0], 0)] {
        let mut cluster = Cluster::moving("");

        cluster.edit_service(|service| service.spec.mode = Mode::Replicated { replicas });
        cluster.settle();

        assert_eq!((cluster.spread(), cluster.status().moved_count), (spread.to_vec(), moved));
    }
}

#[test]
fn move_is_not_a_restart_attempt() {
    let mut cluster = Cluster::moving("attempts=1");
    cluster.settle();

    cluster.report(TaskState::Failed, Task::is_live);
    cluster.settle();

    assert_eq!(cluster.spread(), [2, 2]);
}

#[test]
fn start_first_update_spreads_evenly() {
    for counts in [[0, 0, 0, 0, 5], [1; 5]] {
        for parallelism in 0..4 {
            let mut cluster = Cluster::new(
                &counts.map(|count| (count, "")),
                &format!("order=start-first parallel={parallelism}"),
            );

            cluster.update();
            cluster.settle();

            assert_eq!(cluster.spread(), [1; 5], "from {counts:?}, {parallelism} at a time");
        }
    }
}

#[test]
fn batches_and_their_record_are_bounded() {
    let mut cluster = Cluster::new(&[(210, ""), (0, "")], "parallel=0");

    cluster.request();

    assert_eq!(cluster.spread(), [210, 100]);
    cluster.settle();
    assert_eq!((cluster.status().moved_count, cluster.status().moved.len()), (105, 100));
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 48, failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn even_spread_is_reached_with_the_fewest_moves(
        mut counts in prop::collection::vec(0..7usize, 2..6),
        parallelism in 0..4,
    ) {
        counts[0] += 1;
        let nodes: Vec<_> = counts.iter().map(|count| (*count, "")).collect();
        let mut cluster = Cluster::new(&nodes, &format!("{OPTION} parallel={parallelism}"));

        cluster.settle();

        counts.sort_unstable();
        let total: usize = counts.iter().sum();
        let surplus: usize =
            counts.iter().enumerate().map(|(at, count)| count.saturating_sub((total + at) / counts.len())).sum();
        let spread = cluster.spread();
        prop_assert!(spread.iter().max().unwrap() - spread.iter().min().unwrap() <= 1);
        prop_assert_eq!(cluster.status().moved_count, surplus as u64);
    }

    #[test]
    fn invariants_hold_for_any_events_during_moves(events in prop::collection::vec(any_event(), 1..30)) {
        let web = SERVICES.iter().position(|service| service.starts_with("web ")).unwrap();
        let mut cluster = Cluster::new(&[(6, "cpu=4"), (0, "cpu=4"), (0, "cpu=4")], &format!("{OPTION} cpu=0.5 parallel=2"));
        cluster.pass(10);

        for event in events {
            let event = match event {
                Event::Create(_) | Event::Remove(_) => Event::AdvanceClock(10),
                Event::Scale(_, replicas) => Event::Scale(web, replicas),
                Event::Update(number) if number % 2 == 0 => Event::Update(web),
                other => other,
            };
            let before = cluster.inner.view.clone();
            cluster.inner.advance_clock(Duration::from_millis(1));
            apply_event(&mut cluster.inner, &event);
            plan_as_leader(&mut cluster.inner, &before, &mut cluster.wakeups);
            invariants::check(&before, &cluster.inner.view, cluster.inner.now);
        }
        cluster.settle();

        prop_assert_eq!(cluster.status().moving, []);
    }

    #[test]
    fn rebalancing_ends_and_never_oscillates(
        nodes in prop::collection::vec((0..6usize, 0..4usize, 0..3, 0..2), 1..6),
        parallelism in 0..4,
    ) {
        let describe = |(count, free, zone, rack)| format!("cpu={} label.zone={zone} label.rack={rack}", count + free);
        let words: Vec<_> = nodes.iter().copied().map(describe).collect();
        let nodes: Vec<_> = nodes.iter().zip(&words).map(|(node, words)| (node.0, &**words)).chain([(4, "cpu=4")]).collect();
        let preferences = "spread=node.labels.zone spread=node.labels.rack";
        let mut cluster = Cluster::new(&nodes, &format!("{OPTION} cpu=1 {preferences} parallel={parallelism}"));

        cluster.settle();
        let moved = cluster.status().moved;
        cluster.request();

        prop_assert!(moved.iter().all(|one| moved.iter().all(|other| one.to != other.from)), "{moved:?}");
        prop_assert_eq!((cluster.status().state, cluster.status().moved_count), (RebalanceState::Completed, 0));
    }
}
