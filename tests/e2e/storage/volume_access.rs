//! What nodes do with shared, exclusive and anonymous volumes.

use std::fs;
use std::time::Duration;

use crate::support::{Client, Lab, Service, eventually};

const FAST: &str = "--stop-signal SIGKILL --update-monitor 100ms --restart-delay 100ms";

fn start(name: &str, workers: u8) -> Lab {
    let lab = Lab::start(name, 1, workers);
    client(&lab).load("busybox");
    lab
}

fn client(lab: &Lab) -> Client<'_> {
    Client { lab, host: "m1", program: "drover" }
}

#[test]
fn node_runs_one_server_on_a_database_that_only_its_files_show() {
    let lab = start("exclusive", 0);
    let data = lab.host_dir("m1").join("database");
    fs::create_dir_all(data.join("pg")).unwrap();
    fs::write(data.join("pg/PG_VERSION"), "17").unwrap();
    let flags = format!(
        "{FAST} -e PGDATA=/data/pg --mount type=bind,source={},target=/data busybox sleep 999",
        data.display()
    );
    // No task reports the files before both services are stored.
    lab.drover("m1", "node update --availability pause m1").success();
    let db = Service::create(&lab, "m1", "db", &format!("--update-order start-first {flags}"));
    let second =
        Service::create(&lab, "m1", "second", &format!("--constraint node.labels.second==yes {flags}"));
    let update_node = |flag| {
        eventually("the node is updated", || {
            lab.drover("m1", &format!("node update {flag} m1")).into_result()
        })
    };
    update_node("--availability active");
    db.wait_until_running(1);
    lab.drover("m1", "service update --force db").success();

    update_node("--label-add second=yes");

    second.wait_for_error("runs the database in directory");
    lab.drover("m1", "service run db -- cat /data/pg/PG_VERSION").prints(&["17"]);
    let container = format!("run --rm -e PGDATA=/data/pg -v {}:/data busybox", data.display());
    lab.docker("m1", &format!("{container} sleep 999")).fails_with(&["a second server would damage it"]);
    lab.docker("m1", &format!("{container} cat /data/pg/PG_VERSION")).prints(&["17"]);
    lab.drover("m1", "service update --detach --accept-risk two-writers second").success();
    second.wait_until_running(1);
}

#[test]
fn node_stops_the_younger_server_of_a_database_that_both_replicas_open_late() {
    let lab = start("late-database", 0);
    // Both replicas start before a file exists. Only in the first does the entrypoint have the database open.
    let script = "sleep 6; if mkdir /data/db; then exec 3<>/data/db/ibdata1; sleep 1; fi; \
                  exec sleep 999 3<>/data/db/ibdata1";
    for (name, check) in [("running", ""), ("starting", "--health-cmd false --health-start-period 1h")] {
        let flags = format!("{FAST} {check} --replicas 2 --mount source={name},target=/data");
        let db = Service::create(&lab, "m1", name, &format!("{flags} busybox sh -c '{script}'"));

        let (_, time) = db.wait_until("a server is stopped", |tasks| {
            tasks.iter().any(|task| task.error.contains("stopped, since"))
        });

        // The younger one opens the database after 8 s.
        assert!(time < Duration::from_secs(15), "{name}: {time:?}");
        db.wait_for_error("keep one server");
        let containers = lab.drover("m1", "ps --format {{.Names}}").success();
        assert_eq!(containers.lines().filter(|it| it.starts_with(name)).count(), 1, "{containers}");
    }
}

#[test]
fn database_at_an_absolute_path_stays_on_its_node() {
    let lab = start("host-path", 1);
    let data = lab.host_dir("m1").join("database");
    fs::create_dir(&data).unwrap();
    fs::write(data.join("PG_VERSION"), "17").unwrap();
    let flags = format!("{FAST} --mount type=bind,source={},target=/data busybox sleep 999", data.display());
    let db = Service::create(&lab, "m1", "db", &flags);
    db.wait_until_running(1);
    let node = lab.drover("m1", "service ps --format {{.Node}} db").success();

    eventually("the directory is bound", || {
        let forecast = lab.drover("m1", &format!("node drain --dry-run {node}"));
        let text = format!("{}{}", forecast.stdout, forecast.stderr);
        if text.contains("moves") { Err(text) } else { Ok(()) }
    });
    lab.drover("m1", "service scale --detach db=2").fails_with(&["risk two-writers"]);
    lab.drover("m1", &format!("node update --availability drain {node}")).success();

    db.wait_for_error("no suitable node");
}

#[test]
fn update_on_a_shared_volume_waits_for_no_other_service() {
    let lab = start("shared", 0);
    let flags = "--mount source=uploads,target=/uploads busybox sleep 999";
    Service::create(&lab, "m1", "web", &format!("{FAST} {flags}")).wait_until_running(1);
    Service::create(&lab, "m1", "worker", &format!("--stop-grace-period 1h {flags}")).wait_until_running(1);

    for stop in ["service update --detach --force worker", "service rm worker"] {
        lab.drover("m1", stop).success();

        lab.drover("m1", "service update --force web").success();
        lab.drover("m1", "ps --format {{.Names}}").prints(&["worker.1."]);
    }
}

#[test]
fn volume_without_files_can_be_unmounted() {
    let lab = start("empty", 0);
    let mounts = "--mount source=cache,target=/cache --mount source=uploads,target=/uploads";
    Service::create(&lab, "m1", "web", &format!("{FAST} {mounts} busybox sleep 999")).wait_until_running(1);
    lab.drover("m1", "exec web.1 touch /uploads/picture").success();

    lab.drover("m1", "service update --mount-rm /cache web").success();

    lab.drover("m1", "service update --mount-rm /uploads web").fails_with(&["volume uploads on node m1"]);
}

#[test]
fn anonymous_volume_passes_to_the_next_task_unless_its_files_in_the_image_change() {
    let lab = start("inherited", 1);
    for (tag, modules) in [(1, "old"), (2, "old"), (3, "new")] {
        let file = format!(
            "FROM busybox\nRUN echo {tag} >/code; mkdir /modules; echo {modules} >/modules/version\nVOLUME /data /modules"
        );
        lab.sh("m1", &format!("echo '{file}' | drover build -t localhost:5000/app:{tag} -")).success();
    }
    Service::create(&lab, "m1", "app", &format!("{FAST} localhost:5000/app:1 sleep 999"))
        .wait_until_running(1);
    lab.drover("m1", "exec app.1 sh -c 'echo row >/data/rows; echo cached >/modules/cache'").success();

    for (tag, expected) in [(2, "row\ncached\nold"), (3, "row\nnew"), (1, "row\ncached\nold")] {
        lab.drover("m1", &format!("service update --image localhost:5000/app:{tag} app")).success();

        assert_eq!(lab.drover("m1", "exec app.1 sh -c 'cat /data/* /modules/*'").success(), expected);
    }
}

#[test]
fn anonymous_database_gets_a_bound_volume_while_it_runs() {
    let lab = start("anonymous-database", 1);
    for (tag, volume) in [(1, "/data"), (2, "/moved")] {
        let build =
            format!("echo 'FROM busybox\nVOLUME {volume}' | drover build -t localhost:5000/db:{tag} -");
        lab.sh("m1", &build).success();
    }
    let flags = format!("{FAST} --constraint node.role==manager localhost:5000/db:1 sleep 999");
    Service::create(&lab, "m1", "db", &flags).wait_until_running(1);
    let container = lab.drover("m1", "ps -q").success();

    lab.drover("m1", "exec db.1 sh -c 'echo first >/data/$HOSTNAME; touch /data/PG_VERSION'").success();

    client(&lab).wait_for_output("volume ls --all-nodes", " bound");
    lab.drover("m1", "exec db.1 sh -c 'echo second >>/data/$HOSTNAME'").success();
    let restart = format!("restart {container}");
    for commands in [
        &[restart.as_str()][..],
        &["service update --constraint-rm node.role==manager db", "volume move db.1.anonymous w1"],
        &["service scale db=0", "service scale db=1"],
        &["service update --image localhost:5000/db:2 db"],
        &["service update --force db"],
    ] {
        for command in commands {
            lab.drover("m1", command).success();
        }
        client(&lab).wait_for_output("exec db.1 sh -c 'cat /data/$HOSTNAME'", "first\nsecond");
    }
}

#[test]
fn bound_replica_keeps_its_host_name_over_an_update_and_a_reboot() {
    let lab = start("host-name", 0);
    lab.drover("m1", "network create -d overlay back").success();
    let program = "sh -c 'echo start >>/data/$HOSTNAME; sleep 999'";
    let flags = format!("{FAST} --network back --mount source=queues,target=/data busybox {program}");
    Service::create(&lab, "m1", "broker", &flags).wait_until_running(1);
    let hostname = lab.drover("m1", "exec broker.1 hostname").success();
    let wait_for_starts = |count: u8| {
        client(&lab)
            .wait_for_output(&format!("exec broker.1 wc -l /data/{hostname}"), &format!("{count} /data"))
    };
    wait_for_starts(1);

    lab.drover("m1", "service update --force broker").success();
    wait_for_starts(2);
    lab.run_lab("kill", &["m1"]).success();
    lab.run_lab("start", &["m1"]).success();

    wait_for_starts(3);
    lab.docker("m1", &format!("inspect --format {{{{.State.Status}}}} {hostname}")).prints(&["running"]);
    client(&lab)
        .wait_for_output(&format!("service run broker -- ping -c 1 {hostname}"), "1 packets received");
}
