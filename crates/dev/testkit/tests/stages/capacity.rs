//! Services that are scaled beyond the capacity of their cluster, with all stages.

use model::{Service, Task, TaskState, TaskStatus, UpdateState, UpdateStatus};
use store::Wakeups;
use testkit::{TestCluster, apply_event};

use crate::plan_as_leader;

/// Clusters that have room for a database and two other replicas, each with the settings of both services.
const SHORTAGES: [(&str, &str); 4] = [
    ("node a cpu=3", "cpu=1"),
    ("node a mem=3gb", "mem=1gb"),
    ("node a gpu=x gpu=y gpu=z", "gpu=1"),
    ("node a | net back ask=10.0.9.0/29", "on=back"),
];

/// A cluster whose leader plans after each event.
struct Cluster(TestCluster, Wakeups);

impl Cluster {
    fn new(notation: &str) -> Self {
        let mut cluster = Self(TestCluster::parse(notation), Wakeups::default());
        plan_as_leader(&mut cluster.0, &Default::default(), &mut cluster.1);
        cluster.settle();
        cluster
    }

    /// Returns a cluster in which `db` runs, and `api` has taken all other room.
    fn full((nodes, needs): (&str, &str)) -> Self {
        let mut cluster = Self::new(&format!("cluster history=0 | {nodes} | api {needs} | db {needs}"));
        assert_eq!(cluster.after(&format!("service api x6 {needs}")).settle(), "api api db", "{needs}");
        cluster
    }

    fn change(&mut self, change: impl FnOnce(&mut TestCluster)) {
        let before = self.0.view.clone();
        apply_event(&mut self.0, "pass 0.001s");
        change(&mut self.0);
        plan_as_leader(&mut self.0, &before, &mut self.1);
    }

    fn after(&mut self, events: &str) -> &mut Self {
        events.split(", ").for_each(|event| self.change(|cluster| apply_event(cluster, event)));
        self
    }

    fn report(&mut self, state: TaskState, condition: fn(&Task) -> bool) -> &mut Self {
        self.change(|cluster| {
            let status = TaskStatus::new(state, cluster.now, "");
            cluster.change_tasks(
                |task| task.may_be_running() && task.status.state < state && condition(task),
                |task| task.apply_status(status.clone()),
            );
        });
        self
    }

    /// Lets the nodes work for 42 s, and returns the running replicas, with their versions after the first.
    fn settle(&mut self) -> String {
        for _ in 0..7 {
            self.report(TaskState::Shutdown, Task::is_stopping);
            self.report(TaskState::Running, |task| task.desired_state == TaskState::Running).after("pass 6s");
        }
        let view = &self.0.view;
        let running = view.tasks().filter(|task| task.status.state == TaskState::Running).map(|task| {
            let name = &view.service(task.service).expect("the service exists").spec.name;
            if task.spec_version.0 == 1 { name.clone() } else { format!("{name}:{}", task.spec_version.0) }
        });
        let mut running = Vec::from_iter(running);
        running.sort();
        running.join(" ")
    }

    fn update_state(&self) -> UpdateState {
        self.0
            .view
            .service_by_name("api")
            .and_then(|api| api.update_status.as_ref())
            .expect("api was updated")
            .state
    }
}

#[test]
fn replacement_gets_the_place_of_its_predecessor() {
    for shortage @ (nodes, needs) in SHORTAGES {
        let node = nodes.split(" | ").next().unwrap();
        for (events, expected) in [
            ("db.1 failed".to_owned(), "api api db"),
            ("db.1 failed, db.1 rejected".to_owned(), "api api db"),
            (format!("service db v2 {needs}"), "api api db:2"),
            (format!("service db v2 {needs} order=start-first"), "api api db:2"),
            (format!("service api x6 v2 {needs}, db.1 failed"), "api:2 api:2 db"),
            (format!("service added {needs}, db.1 failed"), "api api db"),
            (format!("{node} down, db.1→a failed cause=host-shutdown, {node}"), "api api db"),
            (format!("{node} drain, db.1→a shutdown, {node}"), "api api db"),
        ] {
            assert_eq!(Cluster::full(shortage).after(&events).settle(), expected, "{needs}: {events}");
        }
    }
}

#[test]
fn update_that_fits_nowhere_keeps_its_replica_and_the_place_of_that() {
    for mistake in ["cpu=2", "cpu=1 where=node.hostname==typo"] {
        let mut cluster = Cluster::full(SHORTAGES[0]);

        assert_eq!(cluster.after(&format!("service db v2 {mistake}")).settle(), "api api db");

        assert_eq!(cluster.after("service db cpu=1").settle(), "api api db");
    }
}

#[test]
fn room_that_an_update_frees_is_kept_until_it_has_completed() {
    for (outcome, expected) in [("running", "api api db:2"), ("failed", "api db")] {
        let mut cluster = Cluster::new("node a cpu=3 | api x5 cpu=1 | db cpu=2");

        cluster.after("service db v2 cpu=1 on-failure=rollback, db.1→a shutdown");

        assert_eq!(cluster.after(&format!("db.1 {outcome}")).settle(), expected);
    }
}

#[test]
fn place_of_a_failed_update_goes_to_no_other_update() {
    let mut cluster = Cluster::new("node a cpu=3 | api cpu=1 | db cpu=2");

    cluster.after("service api v2 cpu=2, service db v2 cpu=2 where=node.hostname==typo").settle();

    assert_eq!(cluster.after("service db cpu=2").settle(), "api db");
}

#[test]
fn full_network_costs_no_replica_for_a_version_that_cannot_start() {
    let mut cluster = Cluster::full(SHORTAGES[3]);

    assert_eq!(cluster.after("service db v2 on=back order=start-first cpu=999").settle(), "api api db");
    // There is no ingress network for this port.
    assert_eq!(cluster.after("service db v3 on=back publish=80:80").settle(), "api api");

    assert_eq!(cluster.after("service db v4 on=back").settle(), "api api db:4");
}

#[test]
fn preempted_task_passes_its_place_on_although_an_earlier_one_has_ended_after_its_start() {
    let mut cluster = Cluster::new("node a | api x2 max=1 order=start-first");
    cluster.after("service api max=1 order=start-first, node b, node a drain").settle();

    cluster.after("service api x2 max=1 order=start-first, service api x2 v2 max=1 order=start-first");

    assert!(cluster.0.view.tasks().any(|task| task.spec_version.0 == 2 && task.node.is_some()));
}

#[test]
fn rollback_to_larger_reservations_ends_with_the_replicas_that_fit() {
    let mut cluster = Cluster::new("node a cpu=5 | api x4 cpu=2");
    assert_eq!(cluster.after("service api x4 v2 cpu=1").settle(), "api:2 api:2 api:2 api:2");

    cluster.change(|cluster| {
        apply_event(cluster, "service api x4 cpu=2");
        let mut api = Service::clone(cluster.view.service_by_name("api").unwrap());
        let (state, started_at) = (UpdateState::RollbackStarted, Some(cluster.now));
        api.update_status = Some(UpdateStatus {
            state,
            started_at,
            completed_at: None,
            message: String::new(),
            image_error: None,
            defaults: None,
        });
        cluster.edit(|draft| draft.put(api));
    });

    assert_eq!(cluster.settle(), "api api");
    assert_eq!(cluster.update_state(), UpdateState::RollbackCompleted);
    assert_eq!(cluster.after("service api x4 v3 cpu=2").settle(), "api:3 api:3");
    assert_eq!(cluster.update_state(), UpdateState::Completed);
}

#[test]
fn only_replica_does_not_run_twice_after_scaling_to_zero_and_back() {
    let mut cluster = Cluster::new("node a | api : 2→a running");

    cluster.after("service api x0, service api, pass 3600s");

    assert!(cluster.0.view.tasks().all(|task| task.desired_state != TaskState::Running));
    assert_eq!(cluster.settle(), "api");
}

#[test]
fn last_replica_restarts_while_removed_ones_stop() {
    let mut cluster = Cluster::new("node a | api x2");

    cluster.after("service api, api.1 failed, pass 5s");

    assert!(cluster.0.view.tasks().any(|task| task.desired_state == TaskState::Running));
}

#[test]
fn services_exchange_their_nodes() {
    let on = |node: &str| format!("cpu=1 where=node.hostname=={node}");
    let mut cluster =
        Cluster::new(&format!("node a cpu=1 | node b cpu=1 | api {} | db {}", on("a"), on("b")));

    cluster.after(&format!("service added cpu=1, service api v2 {}, service db v2 {}", on("b"), on("a")));

    assert_eq!(cluster.settle(), "api:2 db:2");
}

#[test]
fn free_room_goes_first_to_services_without_a_replica() {
    let mut cluster = Cluster::full(SHORTAGES[0]);

    cluster.after("service mail x5 cpu=1, service queue x5 cpu=1, node b cpu=2");

    assert_eq!(cluster.settle(), "api api db mail queue");
    assert_eq!(
        cluster.after("remove db").report(TaskState::Shutdown, Task::is_stopping).settle(),
        "api api api mail queue"
    );
}

#[test]
fn replicas_that_fit_on_no_node_do_not_use_up_a_network() {
    let mut cluster = Cluster::new("node a cpu=2 | net back ask=10.0.9.0/28 | api x20 cpu=1 on=back");

    assert_eq!(cluster.after("service db x2 on=back").settle(), "api api db db");

    assert!(cluster.0.view.pending_tasks().all(|task| task.status.err.contains("insufficient resources")));
    assert_eq!(cluster.after("node b cpu=3").settle(), "api api api api api db db");
}

#[test]
fn update_reaches_all_replicas_that_have_a_place() {
    for shortage @ (_, needs) in SHORTAGES.into_iter().chain([("node a", "max=2")]) {
        for order in ["stop", "start"] {
            let mut cluster = Cluster::full(shortage);

            cluster.after(&format!("service api x6 v2 {needs} order={order}-first"));

            assert_eq!(
                cluster.0.view.tasks().filter(|task| task.is_stopping()).count(),
                1,
                "{needs} {order}"
            );
            assert_eq!(cluster.settle(), "api:2 api:2 db", "{needs} {order}");
            assert_eq!(cluster.update_state(), UpdateState::Completed, "{needs} {order}");
        }
    }
}

#[test]
fn versions_that_fit_nowhere_stop_no_replica_and_fail_after_five_minutes() {
    for needs in ["cpu=9", "cpu=1 where=node.hostname==typo", "cpu=9 order=start-first"] {
        let mut cluster = Cluster::full(SHORTAGES[0]);

        for version in 2..5 {
            assert_eq!(cluster.after(&format!("service api x6 v{version} {needs}")).settle(), "api api db");
            assert_eq!(cluster.update_state(), UpdateState::Updating);
        }

        assert_eq!(cluster.after("pass 300s").settle(), "api api db");
        assert_eq!(cluster.update_state(), UpdateState::Paused);
    }
}

#[test]
fn replica_stops_once_its_successor_has_a_place() {
    for (mode, room) in [("x1", "node b cpu=2"), ("x1", "node a cpu=2"), ("global", "node a cpu=2")] {
        let mut cluster = Cluster::new(&format!("node a cpu=1 | api {mode} cpu=1"));
        assert_eq!(cluster.after(&format!("service api {mode} v2 cpu=2")).settle(), "api");

        cluster.after(room);

        let has_started = |task: &Task| task.spec_version.0 == 2 && task.desired_state == TaskState::Running;
        assert!(!cluster.0.view.tasks().any(|task| has_started(task)), "the order is stop-first");
        assert_eq!(cluster.settle(), "api:2", "{mode} {room}");
    }
}

#[test]
fn room_does_not_stop_the_replica_awaiting_placement_in_a_paused_update() {
    let mut cluster = Cluster::new("node a cpu=1 | api cpu=1");
    cluster.after("service api v2 cpu=2, pass 300s");

    cluster.after("node b cpu=2");

    assert_eq!((cluster.settle().as_str(), cluster.update_state()), ("api", UpdateState::Paused));
}

#[test]
fn replica_awaiting_placement_in_a_paused_update_restarts_with_its_version() {
    let mut cluster = Cluster::new("node a cpu=1 | api cpu=1");
    cluster.after("service api v2 cpu=2, pass 300s");

    cluster.after("api.1→a failed");

    assert_eq!((cluster.settle().as_str(), cluster.update_state()), ("api", UpdateState::Paused));
}

#[test]
fn replica_that_is_lost_while_it_awaits_placement_is_restarted() {
    for mistake in ["cpu=2", "cpu=2 order=start-first", "where=node.hostname==typo"] {
        for loss in ["api.1→a failed", "node a cpu=1 drain", "node a cpu=1 down"] {
            let mut cluster = Cluster::new("node a cpu=1 | api cpu=1");
            cluster.after(&format!("node b cpu=1, service api v2 {mistake}"));

            cluster.after(loss);

            let outcome = (cluster.settle(), cluster.update_state());
            assert_eq!(outcome, ("api".into(), UpdateState::Paused), "{mistake}, {loss}");
        }
    }
}

#[test]
fn global_service_that_fits_nowhere_keeps_and_restarts_its_replicas() {
    for mistake in ["cpu=2", "where=node.hostname==typo"] {
        let mut cluster = Cluster::new("node a cpu=1 | node b cpu=1 | api global cpu=1");

        assert_eq!(
            cluster.after(&format!("service api global v2 {mistake}")).settle(),
            "api api",
            "{mistake}"
        );

        cluster.report(TaskState::Failed, |_| true);
        assert_eq!(
            (cluster.settle(), cluster.update_state()),
            ("api api".into(), UpdateState::Paused),
            "{mistake}"
        );
    }
}

#[test]
fn further_room_does_not_start_the_version_of_a_paused_update() {
    let mut cluster = Cluster::full(SHORTAGES[0]);
    cluster.after("service api x6 v2 cpu=1 restart=none, api.1→a shutdown, api.1 failed");

    cluster.after("node b cpu=2");

    assert_eq!(cluster.settle(), "api api api api db");
    assert_eq!(cluster.update_state(), UpdateState::Paused);
}

#[test]
fn stop_first_waits_for_the_predecessor_however_long_it_takes() {
    let may_start =
        |cluster: &Cluster| cluster.0.view.tasks().any(|task| task.desired_state == TaskState::Running);
    for end in ["db.1→a shutdown", "node a down"] {
        let mut cluster = Cluster::new("node a | node b | db : 1→a running");

        cluster.after("service db v2 where=node.hostname!=a, pass 3600s, node c, node b down, pass 3600s");

        assert!(!may_start(&cluster));
        assert!(may_start(cluster.after(end)), "{end}");
    }
}
