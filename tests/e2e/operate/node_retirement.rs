//! `node retire` without SSH, and the single steps that it replaces. `provisioning` retires a manager over SSH.

use std::io::{BufRead, BufReader};
use std::process::Stdio;

use crate::support::{Lab, Service, box_archive, eventually, eventually_prints};

const FLAGS: &str = "--no-resolve-image --stop-grace-period 1s";
const PROGRAM: &str = "test/box:1 sleep 1000";

#[test]
fn data_follows_the_retirement_of_a_worker_and_of_the_leader() {
    let lab = Lab::start("retire", 2, 1);
    write_volumes_on_the_worker(&lab);

    refusals_change_nothing(&lab);
    demotion_names_the_users_that_it_locks_out(&lab);
    single_steps_lead_back_to_the_data(&lab);
    interrupted_retirement_is_completed(&lab);
    leader_is_retired_from_another_manager(&lab);

    lab.drover("m2", "exec db.1 cat /data/file").prints(&["kept"]);
    lab.drover("m2", "run --rm -v old:/old test/box:1 cat /old/file").prints(&["kept"]);
    lab.drover("m2", "node retire --yes --force m2")
        .fails_with(&["the last manager", "Nothing was changed."]);
}

/// Writes the volume `data` of the service `db`, and `old` of a removed service.
fn write_volumes_on_the_worker(lab: &Lab) {
    let dir = tempfile::tempdir().unwrap();
    lab.load_on_all_hosts(&box_archive(dir.path()));
    let set_managers = |availability: &str| {
        for host in ["m1", "m2"] {
            lab.drover("m1", &format!("node update --availability {availability} {host}")).success();
        }
    };
    set_managers("pause");
    for (service, volume) in [("db", "data"), ("removed", "old")] {
        let arguments = format!("{FLAGS} --mount source={volume},target=/data {PROGRAM}");
        Service::create(lab, "m1", service, &arguments).wait_until_running(1);
        lab.drover("m1", &format!("exec {service}.1 sh -c 'echo kept > /data/file'")).success();
    }
    lab.drover("m1", "service rm removed").success();
    set_managers("active");
}

fn refusals_change_nothing(lab: &Lab) {
    let run = |args: &str| lab.drover("m1", args);
    let pinned = format!("{FLAGS} --constraint node.hostname==w1 {PROGRAM}");
    Service::create(lab, "m1", "pinned", &pinned).wait_until_running(1);

    run("node retire --yes w1").fails_with(&["service pinned would have no running replica", "--force"]);
    run("service rm pinned").success();
    lab.drover("w1", "run --name tool -v tool:/d test/box:1 sh -c 'echo x > /d/file'").success();
    eventually_prints(&["since the container tool mounts it"], || {
        lab.sh("m1", "drover node retire --dry-run w1 2>&1")
    });
    lab.sh("w1", "drover rm tool && drover volume rm tool").success();
    eventually("the volume is gone", || {
        let names = run("volume ls --all-nodes -q").success();
        if names.contains("tool") { Err(names) } else { Ok(()) }
    });
    run("node retire --dry-run w1").prints(&[
        "w1: move volume data to m",
        "w1: move volume old to m",
        "w1: drain",
    ]);
    run("node retire w1").fails_with(&["needs a confirmation"]);
    run("node retire --yes m1").fails_with(&["run it on another one", "m2"]);
    run("node rm w1").fails_with(&["`drover node retire w1`"]);

    assert_eq!(run("node ls --format {{.Availability}}").success(), "Active\nActive\nActive");
    assert_eq!(run("volume ls --all-nodes --format {{.Node}}").success(), "w1\nw1");
}

fn demotion_names_the_users_that_it_locks_out(lab: &Lab) {
    let run = |args: &str| lab.drover("m1", args);
    run("user create ann --role view --bundle --address m2").success();

    let output = run("node demote m2");

    assert!(output.is_success() && output.stderr.contains("user ann know only this manager"), "{output:?}");
    eventually_prints(&["Is Manager: false"], || lab.drover("m2", "info"));
    run("node promote m2").success();
    eventually_prints(&["reachable"], || run("node inspect --format {{.ManagerStatus.Reachability}} m2"));
}

fn single_steps_lead_back_to_the_data(lab: &Lab) {
    let run = |args: &str| lab.drover("m1", args);

    let left = lab.drover("w1", "swarm leave");
    assert!(left.is_success() && left.stderr.contains("data, old"), "{left:?}");
    eventually_prints(&["down"], || run("node inspect --format {{.Status.State}} w1"));
    for command in ["node rm w1", "node retire --yes w1"] {
        run(command).fails_with(&["volume old has the data of removed.1", "again with `drover node add`"]);
    }
    run("node retire --dry-run --force w1").prints(&["Plan:\n  w1: remove the node"]);
    let token = run("swarm join-token -q worker").success();
    lab.drover("w1", &format!("swarm join --token {token} {}", lab.address("m1"))).success();

    eventually_prints(&["kept"], || run("exec db.1 cat /data/file"));
    eventually("the former entry is removed", || {
        let ids = run("node ls -q").success();
        if ids.lines().count() == 3 { Ok(()) } else { Err(ids) }
    });
}

fn interrupted_retirement_is_completed(lab: &Lab) {
    for step in ["move volume", "drain"] {
        let mut client = lab.client(&lab.socket("m1"));
        let mut command =
            client.args(["node", "retire", "--yes", "w1"]).stdout(Stdio::piped()).spawn().unwrap();
        let mut lines = BufReader::new(command.stdout.take().unwrap()).lines().map(Result::unwrap);
        assert!(lines.any(|line| line.starts_with('[') && line.contains(step)), "{step}");
        command.kill().unwrap();
        command.wait().unwrap();
    }

    lab.drover("m1", "node retire --yes w1").prints(&["Node w1 is retired."]);

    assert!(!lab.nodes("m1").unwrap().contains_key("w1"));
    lab.drover("w1", "info").prints(&["Swarm: inactive"]);
}

fn leader_is_retired_from_another_manager(lab: &Lab) {
    lab.drover("m1", "user create ci --role view --bundle --address m1").success();
    assert_eq!(lab.leader("m2").unwrap(), "m1");

    let output = lab.drover("m2", "node retire --yes m1");

    assert!(output.stderr.contains("user ci know only this manager"), "{output:?}");
    output.prints(&["m1: demote", "Node m1 is retired."]);
    assert_eq!(Vec::from_iter(lab.nodes("m2").unwrap().into_keys()), ["m2"]);
    lab.drover("m1", "info").prints(&["Swarm: inactive"]);
}
