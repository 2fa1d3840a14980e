//! The loss of all hosts, and the restore from a target on another address.

use std::fs;
use std::path::Path;

use crate::support::{Client, Lab, S3Target, Service, eventually};

const COMPOSE_FILE: &str = r#"
services:
  app:
    image: localhost:5999/app
    build:
      dockerfile_inline: |
        FROM busybox
        RUN echo built >/built
    command: sleep 9999
    stop_signal: SIGKILL
    volumes: ["data:/data", "./site:/site:ro"]
    secrets: [token]
    deploy:
      placement: {constraints: [node.labels.disk == large]}
      update_config: {monitor: 100ms}
volumes:
  data:
secrets:
  token: {file: token}
"#;

#[test]
fn stack_returns_on_a_new_host_and_a_rehearsal_changes_nothing() {
    let project = tempfile::tempdir().unwrap();
    let flags = ["--no-init", "--private-dir", project.path().to_str().unwrap()];
    let lab = &Lab::start_with("backup-recovery", 2, 1, &flags);
    let [former, new] = ["m1", "m2"].map(|host| Client { lab, host, program: "drover" });
    let mut target = S3Target::start(lab, "m2");
    deploy(former, project.path());
    former.run(&format!("backup target set {}", target.arguments())).success();
    former.run("backup run").prints(&["Saved shop_data on w1"]);
    for host in ["m1", "w1"] {
        lab.run_lab("kill", &[host]).success();
    }
    // Without the marker, the target is still read, and only `backup resume` claims it.
    target.kill();
    fs::remove_file(target.path("drover-target.json")).unwrap();
    target.serve();
    let saved = target.contents("");

    let init = format!("swarm init --advertise-addr {} --restore {}", lab.address("m2"), target.arguments());
    for output in [
        new.run(&init).prints(&["Swarm restored", "drover backup restore --all"]),
        new.run("backup restore --all")
            .prints(&["restored shop_data on node m2", "The restore is complete."]),
    ] {
        let last_line = output.lines().last().unwrap();
        assert!(last_line.contains("outside the cluster until you run `drover backup resume`"), "{output}");
    }

    let read = "exec shop_app.1 cat /built /site/page /data/rows /run/secrets/token";
    new.wait_for_output(read, "built\nshipped\nwritten\nsecret");
    rehearse(new);
    new.run(&format!("backup target set {}", target.arguments())).success();
    assert_eq!(target.contents(""), saved);
    // The server of the target stands for a system outside the cluster.
    let connect = format!("exec shop_app.1 nc -w 5 {} 9000 -e true", lab.address("m2"));
    new.run(&connect).fails_with(&[]);
    eventually("the confinement is reported", || {
        let report = new.run("why").stdout;
        if report.contains("reach nothing outside") { Ok(()) } else { Err(report) }
    });
    let tasks = || new.run("service ps --quiet shop_app").success();
    let confined_tasks = tasks();

    new.run("backup resume").prints(&["Backups and scheduled jobs are resumed."]);
    eventually("the task connects", || new.run(&connect).into_result());
    assert_eq!(tasks(), confined_tasks);
    eventually("the job runs", || new.run("volume inspect reports").into_result());
    new.run("backup run shop").prints(&["Saved shop_data on m2"]);

    new.run("backup restore shop").prints(&["The restore is complete."]);
    assert_eq!(new.run("exec shop_app.1 cat /data/rows").success(), "written");
}

/// Creates a cluster of `m1` and `w1`, with a stack that has written to its volume, and a paused job.
fn deploy(manager: Client<'_>, project: &Path) {
    let (lab, address) = (manager.lab, manager.lab.address("m1"));
    manager.run(&format!("swarm init --advertise-addr {address} --dispatcher-heartbeat 5s")).success();
    let token = manager.run("swarm join-token --quiet worker").success();
    lab.drover("w1", &format!("swarm join --token {token} {address}:2377")).success();
    eventually("w1 has joined", || manager.run("node update --label-add disk=large w1").into_result());
    manager.load("busybox");
    fs::create_dir(project.join("site")).unwrap();
    for (name, text) in [("compose.yaml", COMPOSE_FILE), ("site/page", "shipped\n"), ("token", "secret")] {
        fs::write(project.join(name), text).unwrap();
    }
    let deploy = "drover stack deploy --build --resolve-image never --detach=false -c compose.yaml shop";
    lab.workstation("m1", project, deploy).success();
    manager.run("exec shop_app.1 sh -c 'echo written >/data/rows'").success();
    let job = "--schedule '* * * * * *' --schedule-paused --no-resolve-image \
               --mount source=reports,target=/reports busybox true";
    Service::create(lab, "m1", "report", job);
}

fn rehearse(manager: Client<'_>) {
    manager.run("service update --detach --no-resolve-image --schedule-paused=false report").success();
    manager.run("backup run").fails_with(&["the backup target is read-only"]);
    manager.run("backup verify").prints(&["Verified cluster"]);
    manager.run("backup ls --all").prints(&["shop_data"]);

    let runs = || manager.run("service ps --runs --format json report").success();
    let before = runs();
    eventually("a run is due", || if runs() == before { Err(before.clone()) } else { Ok(()) });

    let states = manager.run("service ps --runs --format {{.State}} report").prints(&["Skipped"]);
    assert!(states.lines().all(|state| state.starts_with("Skipped")), "{states}");
    manager.run("service ls --format {{.NextRun}}").prints(&["paused"]);
    assert!(runs().contains("drover backup resume"));
    let listed = manager.run("backup ls --format {{.Name}}:{{.Node}}:{{.Age}}").prints(&["shop_data:m2:"]);
    assert!(!listed.contains("shop_data:m2:none") && !listed.contains("shop_data:w1"), "{listed}");
    assert!(!manager.run("volume ls -q").success().contains("reports"));
}
