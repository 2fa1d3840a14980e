//! Readiness and overload of tasks, and what updates make of them.

use model::TaskState;
use testkit::{TestCluster, apply_event};

const ONE: &str = "node a | web : 1→a running";
const TWO: &str = "node a | web x2 : 1→a running, 2→a running";

/// Checks the live tasks after each step, as `SLOTvVERSION`, with `?` if they wait for a port and `.` if they do not run
/// yet. Returns the message of the update.
#[track_caller]
fn runs(cluster: &str, steps: &[(&str, &str)]) -> String {
    let mut cluster = TestCluster::parse(cluster);
    for (events, expected) in steps {
        events.split(", ").for_each(|event| apply_event(&mut cluster, event));
        // The second pass reacts to corrected ports.
        for _ in 0..2 {
            cluster.apply(&cluster.plan(orchestrator::plan));
        }
        let live = cluster.view.tasks().filter(|task| task.is_live()).map(|task| {
            let mark = if task.status.state < TaskState::Running { "." } else { "?" };
            format!("{}v{}{}", task.slot, task.spec_version.0, if task.is_ready() { "" } else { mark })
        });
        let mut live: Vec<String> = live.collect();
        live.sort();
        assert_eq!(live.join(" "), *expected, "after {events}");
    }
    cluster
        .view
        .services()
        .flat_map(|service| &service.update_status)
        .map(|status| status.message.to_string())
        .collect()
}

#[test]
fn task_waits_only_for_ports_that_a_ready_replica_listens_on() {
    runs(
        ONE,
        &[
            ("web.1 +80 +90 -443, service web x3", "1v1 2v1. 3v1."),
            ("web.2 @a running +90 -80 -443, web.3 @a running -80 -90 -443", "1v1 2v1? 3v1?"),
            ("web.3 +80 +90 -443", "1v1 2v1? 3v1"),
            ("service web x2", "1v1 3v1"),
        ],
    );
}

#[test]
fn all_tasks_get_traffic_while_none_listens() {
    runs(
        TWO,
        &[
            ("web.1 -80, web.2 -80, pass 1s", "1v1 2v1"),
            ("web.1 +80", "1v1 2v1?"),
            ("pass 999s", "1v1 2v1?"),
            ("web.1 failed", "1v1. 2v1"),
        ],
    );
}

#[test]
fn port_of_an_elected_replica_delays_the_others_for_a_minute() {
    runs(
        ONE,
        &[
            ("web.1 +80 +90, service web x2", "1v1 2v1."),
            ("web.2 @a running +80 -90, pass 59s", "1v1 2v1?"),
            ("pass 1s", "1v1 2v1"),
            ("pass 1s", "1v1 2v1"),
        ],
    );
}

#[test]
fn first_task_from_zero_waits_for_a_target_port() {
    runs(
        "node a | web drover.autoscale=0..1 publish=80:80 publish=443:443",
        &[
            ("pass 1s", "1v1."),
            ("web.1 @a running +90 -80 -443, pass 99s", "1v1?"),
            ("web.1 +80 +90 -443, pass 1s", "1v1"),
        ],
    );
}

#[test]
fn start_first_monitors_a_task_from_the_time_it_listens() {
    runs(
        ONE,
        &[
            ("web.1 +80, service web v2 order=start-first", "1v1 1v2."),
            ("web.1 @a running -80, pass 20s", "1v1 1v2?"),
            ("web.1 +80", "1v1 1v2"),
            ("pass 5s", "1v2"),
        ],
    );
}

#[test]
fn update_waits_for_a_new_task_that_restarts_and_replaces_an_old_one_first() {
    runs(
        TWO,
        &[
            ("service web x2 v2 order=start-first pause=8s", "1v1 1v2. 2v1"),
            ("web.1 @a running, pass 5s", "1v2 2v1"),
            ("web.1 check=restarting, pass 20s", "1v2? 2v1"),
            ("web.1 check=passing", "1v2 2v1 2v2."),
        ],
    );
    runs(
        TWO,
        &[
            ("service web x2 v2 order=start-first", "1v1 1v2. 2v1"),
            ("web.1 @a running, web.1 check=restarting, pass 299s", "1v1 1v2? 2v1"),
            ("pass 2s", "1v1 1v2? 2v1 2v2."),
        ],
    );
    runs(TWO, &[("web.2 check=restarting, service web x2 v2", "1v1 2v2.")]);
}

/// Checks which slots an update to v2 replaces. A slot is its tasks, with `#` for its number, and its condition.
fn check_replaced_slots(status: &str, parallelism: usize, slots: [(&str, &str); 3]) {
    let numbered = || (1_u32..).zip(slots);
    let tasks: Vec<String> =
        numbered().map(|(slot, (tasks, _))| tasks.replace('#', &slot.to_string())).collect();
    let config = format!("status={status}/10s parallel={parallelism} rollback-parallel={parallelism}");
    let mut cluster = TestCluster::parse(&format!("node a | web x3 v2 {config} : {}", tasks.join(", ")));
    for (condition, wait) in [("overdue", "pass 290s"), ("restarting", "pass 20s")] {
        for (slot, _) in numbered().filter(|(_, state)| state.1 == condition) {
            apply_event(&mut cluster, &format!("web.{slot} check=restarting"));
        }
        apply_event(&mut cluster, wait);
    }

    cluster.apply(&cluster.plan(orchestrator::plan));

    let (mut old, current): (Vec<_>, Vec<_>) = numbered().partition(|(_, state)| state.0.ends_with("v1"));
    let restarting = current.iter().filter(|(_, state)| state.1 == "restarting").count();
    let free = if parallelism == 0 { slots.len() } else { parallelism.saturating_sub(restarting) };
    old.sort_by_key(|(_, state)| state.1 == "serving");
    for (position, (slot, _)) in old.into_iter().enumerate() {
        let is_replaced = cluster.view.tasks().any(|task| task.slot == slot && task.spec_version.0 == 2);
        assert_eq!(is_replaced, position < free, "slot {slot} of {slots:?} with {config}");
    }
}

#[test]
fn every_restarting_slot_counts_once_against_the_parallelism_until_its_deadline() {
    let histories = ["#→a running v1", "#→a running", "#→a running made=5s 0s, #→a shutdown v1 to-shutdown"];
    let states = histories.map(|tasks| ["serving", "restarting", "overdue"].map(|it| (tasks, it))).concat();
    let count = states.len();
    for index in 0..count.pow(3) {
        let slots = [1, count, count * count].map(|step| states[index / step % count]);
        for parallelism in 0..3 {
            check_replaced_slots("updating", parallelism, slots);
            check_replaced_slots("rollback_started", parallelism, slots);
        }
    }
}

#[test]
fn replica_that_never_listened_is_updated_without_waiting() {
    for (other, expected) in [("web.2 -80", "1v2 2v1 2v2."), ("web.2 +80", "1v2? 2v1 2v2.")] {
        runs(
            TWO,
            &[
                (&format!("web.1 -80, {other}, service web x2 v2 order=start-first"), "1v1 1v2. 2v1"),
                ("web.1 @a running -80, pass 5s", expected),
            ],
        );
    }
}

#[test]
fn version_that_listens_only_on_loopback_fails_after_20_seconds() {
    for ports in ["-80 ~80", "-80 ~9229"] {
        let message = runs(
            "node a | web publish=80:80 : 1→a running",
            &[
                ("web.1 +80, service web v2 publish=80:80 order=start-first", "1v1 1v2."),
                (&format!("web.1 @a running {ports}, pass 19s"), "1v1 1v2?"),
                ("pass 1s", "1v1 1v2?"),
            ],
        );

        assert_eq!(
            message.ends_with("port 80, except on a loopback address"),
            ports == "-80 ~80",
            "{message}"
        );
    }
}

#[test]
fn version_that_never_listens_on_a_target_port_fails_the_update() {
    for (action, expected, outcome) in [
        ("pause", "1v1 1v2? 2v1", "does not listen on port 80"),
        ("rollback", "1v1 2v1", "rollback completed"),
        ("continue", "1v1 1v2? 2v1 2v2.", "in progress"),
    ] {
        let message = runs(
            TWO,
            &[
                (
                    &format!(
                        "web.1 +80, web.2 +80, service web x2 v2 publish=80:80 order=start-first on-failure={action}"
                    ),
                    "1v1 1v2. 2v1",
                ),
                ("web.1 @a running +90 -80, pass 299s", "1v1 1v2? 2v1"),
                ("pass 1s", expected),
            ],
        );

        assert!(message.ends_with(outcome), "{message}");
    }
}

#[test]
fn one_of_two_published_ports_only_delays_an_update() {
    let update = "service web x2 v2 publish=80:80 publish=90:90 order=start-first";
    runs(
        TWO,
        &[
            (&format!("web.1 +80 +90, web.2 +80 +90, {update}"), "1v1 1v2. 2v1"),
            ("web.1 @a running +80 -90, pass 59s", "1v1 1v2? 2v1"),
            ("pass 1s", "1v2 2v1 2v2."),
        ],
    );
}

#[test]
fn port_that_is_only_exposed_delays_an_update_and_never_fails_it() {
    for (order, ports, delay, waiting, next) in [
        ("start-first", "+90 -80", 60, "1v1 1v2? 2v1", "1v2 2v1 2v2."),
        ("start-first", "-80", 60, "1v1 1v2? 2v1", "1v2? 2v1 2v2."),
        ("stop-first", "+90 -80", 60, "1v2? 2v1", "1v2 2v2."),
        ("stop-first", "-80", 60, "1v2? 2v1", "1v2 2v2."),
    ] {
        let update = format!("web.1 +80, web.2 +80, service web x2 v2 order={order} on-failure=rollback");
        let message = runs(
            TWO,
            &[
                (&update, &waiting.replace('?', ".")),
                (&format!("web.1 @a running {ports}, pass {}s", delay - 1), waiting),
                ("pass 1s", next),
                (&format!("web.2 @a running {ports}, pass {delay}s"), "1v2 2v2"),
            ],
        );

        assert_eq!(message, "update completed", "{order} {ports}");
    }
}

#[test]
fn exposed_port_that_only_one_replica_of_the_new_version_opens_fails_no_update() {
    let message = runs(
        TWO,
        &[
            ("web.1 +80, web.2 +80, service web x2 v2 order=start-first", "1v1 1v2. 2v1"),
            ("web.1 @a running +80, pass 5s", "1v2 2v1 2v2."),
            ("web.2 @a running -80, pass 300s", "1v2 2v2?"),
        ],
    );

    assert_eq!(message, "update completed");
}

#[test]
fn old_task_releases_its_volume_after_the_new_one_has_opened_no_port_for_a_minute() {
    const BOTH: &str = "1v1 1v2?";
    for (old, new, node, after_a_minute) in [
        ("volume=data", "volume=data", "a", "1v2?"),
        ("volume=d{{.Task.Slot}}", "volume=d{{.Task.Slot}}", "a", "1v2?"),
        ("bind=/srv", "bind=/srv", "a", BOTH),
        ("volume=data", "volume=data", "b", BOTH),
        ("volume=data", "volume=other", "a", BOTH),
        ("volume-ro=data", "volume-ro=data", "a", BOTH),
        ("volume=d{{.Task.ID}}", "volume=d{{.Task.ID}}", "a", BOTH),
    ] {
        runs(
            &format!("node a | node b | web {old} : 1→a running"),
            &[
                (&format!("web.1 +80, service web v2 publish=80:80 order=start-first {new}"), "1v1 1v2."),
                (&format!("web.1 @{node} starting, pass 9s"), "1v1 1v2."),
                ("web.1 running -80, pass 59s", BOTH),
                ("pass 1s", after_a_minute),
            ],
        );
    }
}

#[test]
fn shared_volume_changes_nothing_for_a_task_that_opens_a_port() {
    for volume in ["", " volume=data"] {
        let (cluster, update) = (
            format!("node a | web{volume} : 1→a running"),
            format!("web.1 +80 +90, service web v2 publish=80:80 order=start-first{volume}"),
        );
        for (first, meanwhile, second, result) in [
            ("-80 -90, pass 59s", "1v1 1v2?", "web.1 +80 +90, pass 4s", "1v1 1v2"),
            ("+80 +90, pass 4s", "1v1 1v2", "web.1 failed", "1v1 1v2."),
            ("+90 -80, pass 60s", "1v1 1v2?", "pass 300s", "1v1 1v2?"),
        ] {
            let first = format!("web.1 @a running {first}");
            runs(&cluster, &[(&update, "1v1 1v2."), (&first, meanwhile), (second, result)]);
        }
    }
}

/// Otherwise the old task would wait for its idle connections, while nothing takes new ones.
#[test]
fn task_is_not_ready_while_the_old_one_may_still_have_the_lock() {
    runs(
        "node a | web volume=data : 1→a running",
        &[
            ("web.1 +80, service web v2 order=start-first volume=data", "1v1 1v2."),
            ("web.1 @a running -80, pass 60s", "1v2?"),
        ],
    );
}

#[test]
fn version_that_gets_the_volume_and_never_listens_fails_the_update() {
    for (last_event, expected, outcome) in [
        ("web.1 +80, pass 5s", "1v2", "update completed"),
        ("web.1 +90 -80", "1v2", "update completed"),
        ("pass 1s", "1v1.", "does not listen on port 80"),
    ] {
        let message = runs(
            "node a | web volume=data : 1→a running",
            &[
                ("web.1 +80, service web v2 publish=80:80 order=start-first volume=data", "1v1 1v2."),
                ("web.1 @a running -80, pass 299s", "1v2?"),
                (last_event, expected),
            ],
        );

        assert!(message.contains(outcome), "{message}");
    }
}

#[test]
fn paused_update_leaves_no_slot_to_a_task_that_does_not_listen() {
    let update =
        "web.1 +80, web.2 +80, service web x2 v2 publish=80:80 order=start-first parallel=2 volume=data";
    runs(
        "node a | web x2 volume=data : 1→a running, 2→a running",
        &[
            (update, "1v1 1v2. 2v1 2v2."),
            ("web.1 @a running -80, pass 30s", "1v1 1v2? 2v1 2v2."),
            ("web.2 @a running -80, pass 30s", "1v2? 2v1 2v2?"),
            ("web.2 failed", "1v1. 2v1 2v2."),
            ("pass 5s", "1v1. 2v1 2v2."),
            ("web.2 @a running -80, pass 999s", "1v1. 2v1 2v2?"),
        ],
    );
}

#[test]
fn exit_with_0_after_the_monitoring_period_is_a_failure_only_for_a_target_port() {
    for (port, end, is_paused) in
        [("", "complete", false), ("", "failed", true), (" publish=80:80", "complete", true)]
    {
        let message = runs(
            ONE,
            &[
                (&format!("web.1 +80, service web v2 order=start-first{port}"), "1v1 1v2."),
                ("web.1 @a running -80, pass 30s", "1v1 1v2?"),
                (&format!("web.1 {end}"), "1v1 1v2."),
            ],
        );

        assert_eq!(message.contains("paused"), is_paused, "{end}{port}: {message}");
    }
}

#[test]
fn second_batch_with_a_shared_volume_waits_for_the_monitoring_period() {
    runs(
        "node a | web x2 volume=data : 1→a running, 2→a running",
        &[
            ("service web x2 v2 volume=data order=start-first", "1v1 1v2. 2v1"),
            ("web.1 @a running, pass 4s", "1v1 1v2 2v1"),
            ("pass 1s", "1v2 2v1 2v2."),
        ],
    );
}

#[test]
fn stop_first_stops_the_next_replica_once_the_new_one_listens() {
    runs(
        TWO,
        &[
            ("web.1 +80, web.2 +80, service web x2 v2", "1v2. 2v1"),
            ("pass 60s", "1v2. 2v1"),
            ("web.1 @a running -80, pass 20s", "1v2? 2v1"),
            ("web.1 +80", "1v2 2v1"),
            ("pass 5s", "1v2 2v2."),
        ],
    );
}

#[test]
fn update_from_zero_is_monitored() {
    let options = "drover.autoscale=0..2 publish=80:80";
    for (action, events, expected, outcome) in [
        ("rollback", "web.1 @a failed", "1v1.", "rolled back due to failure"),
        ("pause", "web.1 @a failed", "1v1.", "paused due to failure"),
        ("rollback", "web.1 @a running -80, pass 300s", "1v1.", "does not listen on port 80"),
        ("rollback", "web.1 @a running +80, pass 4s", "1v2", "in progress"),
        ("rollback", "web.1 @a running +80, pass 5s", "1v2", "update completed"),
    ] {
        let message = runs(
            &format!("node a | web x0 {options}"),
            &[(&format!("service web v2 {options} on-failure={action}"), "1v2."), (events, expected)],
        );

        assert!(message.contains(outcome), "{events}: {message}");
    }
}

#[test]
fn update_without_running_tasks_is_monitored_in_each_mode() {
    for (cluster, mode, slot) in [
        ("node a | web x0", "x1", 1),
        ("node a | web : 1→a failed", "x1", 1),
        ("node a | node b drain | web global : 0→b shutdown to-shutdown", "global", 0),
    ] {
        let (update, failure) = (format!("service web {mode} v2"), format!("pass 9s, web.{slot} @a failed"));
        let new = format!("{slot}v2.");

        let message = runs(cluster, &[(&update, &new), (&failure, &new)]);

        assert!(message.starts_with("update paused"), "{cluster}: {message}");
    }
}

#[test]
fn standby_does_not_fail_an_update_from_zero() {
    let message = runs(
        "node a | web x0",
        &[
            ("service web x2 v2", "1v2. 2v2."),
            ("web.1 @a running +80, web.2 @a running -80, pass 1s", "1v2 2v2?"),
            ("pass 300s", "1v2 2v2?"),
        ],
    );

    assert_eq!(message, "update completed");
}

#[test]
fn new_task_is_told_the_ports_that_all_replicas_have() {
    for (first, second, expected) in [
        ("+80 +90 +40000", "+80 +40001", vec![80]),
        ("+40000", "+40000", vec![40_000]),
        ("+80 +40000 +50051", "failed", vec![80, 50_051]),
        ("+80", "running", vec![80]),
        ("+81", "+82", vec![]),
    ] {
        let mut cluster = TestCluster::parse(TWO);
        for event in [format!("web.1 {first}"), format!("web.2 {second}"), "service web x3".to_owned()] {
            apply_event(&mut cluster, &event);
        }

        cluster.apply(&cluster.plan(orchestrator::plan));

        let new = cluster.view.tasks().find(|task| task.slot == 3).unwrap();
        assert_eq!(Vec::from_iter(new.expected_ports.as_ref().unwrap().common.iter()), expected);
    }
}

#[test]
fn return_to_service_wakes_the_slots_that_wait() {
    for (check, expected) in
        [("overloaded", true), ("unresponsive", true), ("unhealthy", false), ("restarting", false)]
    {
        let mut cluster = TestCluster::parse("node a | web : 1→a running");
        apply_event(&mut cluster, &format!("web.1 check={check}"));
        let before = cluster.view.clone();
        let task = before.tasks().next().unwrap();

        apply_event(&mut cluster, "web.1 check=passing");

        assert_eq!((task.is_in_service(), task.is_ready()), (expected, expected), "{check}");
        let touched = store::Touched::between(&before, &cluster.view);
        assert_eq!(touched.only_slots(task.service).unwrap().get(&1), Some(&!expected), "{check}");
    }
}

#[test]
fn endpoint_phase_follows_the_task() {
    use model::EndpointPhase::*;
    for (task, report, expected) in [
        ("assigned", "starting", Starting),
        ("running", "check=passing", Serving),
        ("running", "check=overloaded", Serving),
        ("running", "check=unresponsive", Serving),
        ("running", "check=unhealthy", Draining),
        ("running", "check=restarting", Starting),
        ("running to-shutdown", "check=overloaded", Draining),
        ("starting to-remove", "running", Draining),
        ("running", "failed", Gone),
    ] {
        let mut cluster = TestCluster::parse(&format!("node a | web : 1→a {task}"));

        apply_event(&mut cluster, &format!("web.1 {report}"));

        assert_eq!(cluster.view.tasks().next().unwrap().endpoint_phase(), expected, "{task}, {report}");
    }
}

#[test]
fn overloaded_replicas_are_replaced_one_by_one_after_their_successors_serve() {
    runs(
        "cluster | node a | web x2 : 1→a running, 2→a running",
        &[
            ("pass 60s, web.1 check=overloaded, web.2 check=overloaded", "1v1 1v1. 2v1"),
            ("web.1 @a starting, pass 999s", "1v1 1v1. 2v1"),
            ("web.1 running, pass 4s", "1v1 1v1 2v1"),
            ("web.1 check=overloaded, pass 999s", "1v1 1v1 2v1"),
            ("web.1 check=passing, pass 5s", "1v1 2v1 2v1."),
        ],
    );
}

#[test]
fn replacement_of_an_overloaded_replica_ends_with_either_task() {
    for (events, at_once, later) in [
        ("web.1→a check=passing", "1v1", "1v1"),
        ("pass 5s", "1v1", "1v1 1v1."),
        ("web.1 @b failed", "1v1", "1v1 1v1."),
        ("web.1 @b starting, web.1→a check=unhealthy", "1v1. 1v1?", "1v1. 1v1?"),
        ("web.1 @b starting, web.1→a failed", "1v1.", "1v1."),
        ("service web v2 order=start-first", "1v1 1v2.", "1v1 1v2."),
    ] {
        runs(
            "cluster | node a | node b | web order=start-first : 1→a running",
            &[("pass 60s, web.1 check=overloaded", "1v1 1v1."), (events, at_once), ("pass 60s", later)],
        );
    }
}

#[test]
fn overloaded_replica_stays_where_no_successor_can_run() {
    for cluster in [
        "cluster | node a | web volume=data",
        "cluster | node a | node b | web host=80:80",
        "cluster | node a | web restart=none",
        "cluster | node a pause | web",
    ] {
        runs(
            &format!("{cluster} order=start-first : 1→a running"),
            &[("web.1 check=overloaded, pass 999s", "1v1")],
        );
    }
    runs(ONE, &[("web.1 check=overloaded, pass 999s", "1v1")]);
}

#[test]
fn at_most_half_of_the_unresponsive_replicas_stop_at_a_time_and_so_does_the_only_one() {
    runs(
        "node a | web x5 delay=0s : 1→a running, 2→a running, 3→a running, 4 pending, 5 pending",
        &[
            (
                "web.1 check=unresponsive, web.2 check=unresponsive, web.3 check=unresponsive",
                "1v1? 2v1 3v1 4v1. 5v1.",
            ),
            ("web.1 failed cause=unhealthy", "1v1. 2v1 3v1 4v1. 5v1."),
            ("web.1 @a starting, web.2 check=passing", "1v1. 2v1 3v1 4v1. 5v1."),
            ("web.1 running", "1v1 2v1 3v1? 4v1. 5v1."),
        ],
    );
    runs(ONE, &[("web.1 check=unresponsive", "1v1?")]);
    runs(TWO, &[("web.2 failed", "1v1 2v1."), ("web.1 check=unresponsive", "1v1? 2v1.")]);
}

#[test]
fn version_whose_tasks_are_all_overloaded_replaces_no_further_replica() {
    runs(
        TWO,
        &[
            ("service web x2 v2 order=start-first", "1v1 1v2. 2v1"),
            ("web.1 @a running, web.1 check=overloaded, pass 999s", "1v1 1v2 2v1"),
            ("web.1 check=passing", "1v2 2v1 2v2."),
        ],
    );
}

#[test]
fn replacement_waits_for_no_undeclared_port_beside_a_standby() {
    let mut cluster = TestCluster::parse(TWO);
    ["web.2 +7000", "service web x2 v2"].iter().for_each(|event| apply_event(&mut cluster, event));

    cluster.apply(&cluster.plan(orchestrator::plan));

    let new = cluster.view.tasks().find(|task| task.spec_version.0 == 2).unwrap();
    assert!(new.expected_ports.as_ref().is_none_or(|ports| ports.common.is_empty()));
}
