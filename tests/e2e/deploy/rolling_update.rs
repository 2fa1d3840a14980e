//! Rolling updates: one task at a time, rollback, and a pause after a failure.

use std::collections::BTreeSet;

use crate::support::{Lab, Load, Service, box_archive, eventually, format_duration};

const STATE: &str = "{{.UpdateStatus.State}}";

#[test]
fn updates_replace_one_task_at_a_time() {
    let lab = Lab::start("update", 1, 2);
    let web = Service::create(
        &lab,
        "m1",
        "web",
        "--replicas 4 --publish 8080:8080 --update-monitor 200ms --rollback-monitor 200ms --update-order start-first \
         --update-parallelism 1 --update-failure-action pause drover/whoami",
    );
    let (before, _) = web.wait_until_running(4);
    eventually("all serve", || crate::support::fetch_from_replicas(lab.address("m1"), 8080, 4));

    let load = Load::start(&lab.addresses(&["m1", "w1", "w2"]), 8080);
    lab.drover("m1", "service update --detach --env-add COLOUR=blue web").success();
    let min_running = wait_for_update(&lab, web, "completed");
    println!("at least {min_running} of 4 ran; {}", load.stop());
    assert!(min_running >= 3, "one at a time, but only {min_running} ran");
    let (after, _) = web.wait_until_running(4);
    let ids = |tasks: &BTreeSet<crate::support::Task>| -> BTreeSet<String> {
        tasks.iter().map(|task| task.id.clone()).collect()
    };
    assert!(ids(&before).is_disjoint(&ids(&after)), "each task was replaced");
    let env = "{{.Spec.TaskTemplate.ContainerSpec.Env}}";
    lab.run("m1", &["drover", "service", "inspect", "web", "--format", env]).prints(&["COLOUR=blue"]);

    lab.drover("m1", "service update --detach --rollback web").success();
    wait_for_update(&lab, web, "rollback_completed");
    let output = lab.run("m1", &["drover", "service", "inspect", "web", "--format", env]).success();
    assert!(!output.contains("COLOUR"), "{output}");

    image_is_changed(&lab, web);
    failing_update_pauses(&lab, web);
}

/// Waits until an update ends, and returns the smallest number of running tasks meanwhile.
fn wait_for_update(lab: &Lab, web: Service<'_>, state: &str) -> usize {
    let mut min_running = usize::MAX;
    let (_, time) = eventually(&format!("the update is {state}"), || {
        let actual =
            lab.run("m1", &["drover", "service", "inspect", "web", "--format", STATE]).into_result()?;
        // The tasks are read last, so that those at the end of the update count.
        let tasks = web.tasks()?;
        min_running = min_running.min(tasks.iter().filter(|task| task.state.starts_with("Running ")).count());
        if actual == state { Ok(()) } else { Err(format!("{actual}: {tasks:#?}")) }
    });
    println!("{state} after {}", format_duration(time));
    min_running
}

fn image_is_changed(lab: &Lab, web: Service<'_>) {
    let dir = tempfile::tempdir().unwrap();
    lab.load_on_all_hosts(&box_archive(dir.path()));
    lab.drover("m1", "service update --detach --image test/box:1 --args 'busybox httpd -f -p 8080' web")
        .success();
    wait_for_update(lab, web, "completed");
    let (tasks, _) = web.wait_until_running(4);
    assert!(tasks.iter().all(|task| task.image.starts_with("test/box:1")), "{tasks:?}");
}

fn failing_update_pauses(lab: &Lab, web: Service<'_>) {
    lab.drover("m1", "service update --detach --args 'sh -c false' --update-delay 1s web").success();
    wait_for_update(lab, web, "paused");
    let message = "{{.UpdateStatus.Message}}";
    lab.run("m1", &["drover", "service", "inspect", "web", "--format", message])
        .prints(&["update paused due to failure or early termination of task"]);
    let running = web.tasks().unwrap().iter().filter(|task| task.is_running()).count();
    assert!(running >= 3, "the others go on: {running}");
    lab.drover("m1", "service rollback --detach web").success();
    web.wait_until_running(4);
}

#[test]
fn start_first_makes_room_for_a_host_port_and_a_requested_rollback_succeeds() {
    let lab = Lab::start("hostport", 1, 0);
    let flags = "--publish mode=host,target=8080,published=8200 --update-order start-first --rollback-order start-first \
                 --update-monitor 200ms --rollback-monitor 200ms drover/whoami";
    let web = Service::create(&lab, "m1", "web", flags);
    web.wait_until_running(1);

    lab.drover("m1", "service update --detach --env-add A=1 web").success();
    wait_for_update(&lab, web, "completed");
    lab.drover("m1", "service rollback web").prints(&["converged"]);

    lab.drover("m1", "service update --replicas 0 web").success();
    lab.drover("m1", "service update --rollback web").success();
    let (tasks, _) = web.wait_until_running(1);
    assert_eq!(tasks.len(), 1);
}

#[test]
fn update_whose_task_exits_before_it_is_healthy_stops_one_replica() {
    let lab = Lab::start("early-exit", 1, 0);
    let dir = tempfile::tempdir().unwrap();
    lab.load_on_all_hosts(&box_archive(dir.path()));
    let flags = "--replicas 3 --health-cmd true --health-interval 200ms --stop-signal KILL --update-monitor 5m \
                 --update-failure-action pause test/box:1 sleep 1000";
    let web = Service::create(&lab, "m1", "web", flags);
    web.wait_until_running(3);

    lab.drover(
        "m1",
        "service update --detach --health-interval 1h --health-cmd false --args 'sh -c false' web",
    )
    .success();

    assert_eq!(wait_for_update(&lab, web, "paused"), 2);
    assert_eq!(web.tasks().unwrap().iter().filter(|task| task.is_running()).count(), 2);
}
