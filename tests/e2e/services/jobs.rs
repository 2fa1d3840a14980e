//! Jobs: each slot or node runs a task to completion, and again after an update.

use crate::support::{Client, Lab, Service, box_archive};

const LS: &str = "service ls --format '{{.Name}} {{.Mode}} {{.Replicas}}'";

#[test]
fn jobs_run_to_completion() {
    let lab = Lab::start("jobs", 1, 1);
    let dir = tempfile::tempdir().unwrap();
    lab.load_on_all_hosts(&box_archive(dir.path()));
    let [drover, docker] = Client::both(&lab, "m1");

    for (client, name) in [(drover, "sums"), (docker, "sorts")] {
        let create =
            "service create --no-resolve-image --mode replicated-job --replicas 5 --max-concurrent 2";
        client.run(&format!("{create} --name {name} test/box:1 echo done")).prints(&["job complete"]);
        client.run(LS).prints(&[&format!("{name} replicated job 0/2 (5/5 completed)")]);
    }
    drover.run("service ps sums").prints(&["sums.0", "sums.4", "Complete"]);

    docker.run("service update --env-add ROUND=2 sums").prints(&["job complete"]);
    drover.run("service scale sums=3").prints(&["job complete"]);
    drover.run(LS).prints(&["sums replicated job 0/2 (3/3 completed)"]);

    docker
        .run("service create --no-resolve-image --name sweep --mode global-job test/box:1 echo swept")
        .success();
    docker.run(LS).prints(&["sweep global job 0/0 (2/2 completed)"]);
    failures(&lab, drover);

    drover.run("service rm sums sorts sweep twice never").success();
    lab.wait_until_clean();
}

/// Failed tasks of a job are retried according to its restart policy. After the last attempt, the waiting client gets
/// an error.
fn failures(lab: &Lab, drover: Client<'_>) {
    let create = "service create --no-resolve-image --mode replicated-job --restart-delay 100ms";
    let fails_once = "sh -c 'test -e /kept/tried || { echo > /kept/tried; exit 3; }'";
    let flags = "--constraint node.hostname==w1 --mount type=volume,source=kept,target=/kept";
    drover.run(&format!("{create} --name twice {flags} test/box:1 {fails_once}")).prints(&["job complete"]);
    let tasks = Service::named(lab, "m1", "twice").tasks().unwrap();
    let states: Vec<&str> = tasks.iter().filter_map(|task| task.state.split(' ').next()).collect();
    assert_eq!(states, ["Complete", "Failed"], "{tasks:#?}");

    let never = format!("{create} --name never --restart-max-attempts 1 test/box:1 sh -c 'exit 3'");
    drover.run(&never).fails_with(&["job never has failed", "task: non-zero exit (3)"]);
    assert_eq!(Service::named(lab, "m1", "never").tasks().unwrap().len(), 2);
    drover.run("service create --mode global-job --update-delay 1s test/box:1").fails_with(&["for jobs"]);
}
