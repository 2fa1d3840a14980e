//! Old tasks that make room for their replacements in start-first updates.

use testkit::TestCluster;

/// Checks the tasks that the scheduler shuts down.
#[track_caller]
fn preempts(cluster: &str, expected: &[&str]) {
    let changes = TestCluster::parse(cluster).run_stage(scheduler::plan);

    let stopped: Vec<&str> =
        changes.iter().filter_map(|change| change.strip_suffix(" to-shutdown")).collect();
    assert_eq!(stopped, expected, "{cluster}: {changes:?}");
}

#[test]
fn old_task_stops_if_its_replacement_fits_only_in_its_place() {
    for requirement in ["host=80:80", "cpu=3", "max=1"] {
        preempts(&format!("node a cpu=4 | web v2 {requirement} : 1→a running v1, 1 pending"), &["web.1→a"]);
    }
}

#[test]
fn old_task_of_a_global_service_stops_on_the_node_of_its_replacement() {
    preempts(
        "node a | node b | web global v2 host=80:80 : 0→a running v1, 0→b running v1, 0→b pending",
        &["web.0→b"],
    );
}

#[test]
fn old_task_keeps_running_if_another_node_has_room() {
    preempts("node a | node b | web v2 host=80:80 : 1→a running v1, 1 pending", &[]);
}

#[test]
fn resources_of_a_stopping_task_are_awaited_and_counted_once() {
    let nodes = "node a | node b | node c";
    let tasks = "1→a running v1, 1 pending, 3→c running to-shutdown v1";
    preempts(&format!("{nodes} | web x3 v2 host=80:80 : {tasks}, 2→b running v1"), &[]);
    preempts(&format!("{nodes} | web x3 v2 host=80:80 : {tasks}, 2→b running v1, 2 pending"), &["web.2→b"]);
    preempts(&format!("{nodes} | web x3 v2 host=80:80 : {tasks}, 2→b running v1, 3 pending"), &["web.1→a"]);
}

#[test]
fn old_task_keeps_running_if_stopping_it_would_not_help() {
    let tasks = "1→a running v1, 1 pending";
    preempts(&format!("node a pause | web v2 host=80:80 : {tasks}"), &[]);
    preempts(&format!("node a | web v2 host=80:80 where=node.role==manager : {tasks}"), &[]);
    preempts(&format!("node a cpu=4 | web v2 cpu=3 : {tasks} | db cpu=2 : 1→a running"), &[]);
}

#[test]
fn old_task_keeps_running_after_its_update_has_failed() {
    preempts("node a | web v2 host=80:80 status=paused : 1→a running v1, 1 pending", &[]);
}
