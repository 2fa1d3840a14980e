//! The logs of deleted tasks, on a node that has no task left.

use crate::support::{Client, Lab, Service, box_archive, eventually};

#[test]
fn logs_outlive_their_tasks_and_a_reboot() {
    let lab = Lab::start_for_faults("logarchive", 1, 1);
    let dir = tempfile::tempdir().unwrap();
    lab.load_on_all_hosts(&box_archive(dir.path()));
    let [drover, docker] = Client::both(&lab, "m1");
    let archived =
        || std::fs::read_dir(lab.host_dir("w1").join("data/log-archive")).map_or(0, Iterator::count);
    let flags = "--label com.docker.stack.namespace=shop --constraint node.role==worker --env V=a --restart-condition none";
    let command = "sh -c 'echo $V.1; echo $V.2; exit 1'";
    let job =
        Service::create(&lab, "m1", "job", &format!("--mode replicated-job {flags} test/box:1 {command}"));
    drover.wait_for_output("service logs job", "a.2");
    let first = job.tasks().unwrap().remove(0).id;

    drover.run("service update -d --env-add V=b job").success();
    drover.wait_for_output("service logs job", "b.2");
    let moved = "--constraint-rm node.role==worker --constraint-add node.role==manager";
    drover.run(&format!("service update -d --env-add V=c {moved} job")).success();
    drover.wait_for_output("service logs job", "c.2");
    eventually("w1 has archived both logs", || {
        if archived() == 2 { Ok(()) } else { Err(archived().to_string()) }
    });
    lab.run_lab("kill", &["w1"]).success();
    let incomplete = docker.run("service logs --since 24h job");
    lab.run_lab("start", &["w1"]).success();
    drover.wait_for_output("service logs --raw --since 24h job", "a.1");

    assert!(
        incomplete.is_success() && incomplete.stderr.contains("node w1 does not answer"),
        "{incomplete:?}"
    );
    assert!(!docker.run(&format!("inspect --type task {first}")).is_success());
    for (args, expected) in [
        ("service logs --raw job", "c.1 c.2"),
        ("service logs --raw --since 24h job", "a.1 a.2 b.1 b.2 c.1 c.2"),
        ("service logs --raw --since 24h --tail 5 job", "a.2 b.1 b.2 c.1 c.2"),
        ("service logs --raw --since 24h --tail 1 job", "c.2"),
        ("service logs --raw --until 1h job", ""),
        ("stack logs --raw --grep .1 shop", "a.1 b.1 c.1"),
        (&format!("service logs --raw {}", &first[..12]), "a.1 a.2"),
    ] {
        assert_eq!(drover.run(args).success().replace('\n', " "), expected, "{args}");
    }
    for client in [docker, drover] {
        let output = client.run("service logs --since 24h job");
        assert!(
            output.is_success() && output.stdout.starts_with(&format!("job.0.{}@w1", &first[..12])),
            "{output:?}"
        );
    }
    lab.drover("w1", "swarm leave").success();
    assert_eq!(archived(), 0);
}
