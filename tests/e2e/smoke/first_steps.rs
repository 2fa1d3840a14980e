//! The first steps of a user: creating a cluster, and a service that is scaled and removed.

use std::collections::BTreeSet;

use crate::support::{Lab, Service, eventually, eventually_prints, fetch_from_replicas, format_duration};

#[test]
fn service_runs_on_five_hosts_and_is_removed_completely() {
    let lab = Lab::start_with("steps", 3, 2, &["--no-init"]);
    init_and_join(&lab);

    let web = Service::create(&lab, "m1", "web", "--replicas 3 --publish 8080:8080 drover/whoami");
    let (tasks, time) = web.wait_until_running(3);
    println!("3/3 running after {}", format_duration(time));
    let nodes: BTreeSet<&str> = tasks.iter().map(|task| task.node.as_str()).collect();
    assert_eq!(nodes.len(), 3, "spread over three hosts: {tasks:?}");
    every_host_answers(&lab, 3);
    service_logs_include_every_task(&lab);

    let scale = lab.command_on("m1", &["drover", "service", "scale", "--detach", "web=10"]).output().unwrap();
    assert!(scale.status.success(), "{scale:?}");
    let (_, time) = web.wait_until_running(10);
    println!("10/10 running after {}", format_duration(time));
    every_host_answers(&lab, 10);
    lists_agree(&lab);

    web.remove();
    lab.wait_until_clean();
    lab.drover("m1", "service ls -q").prints(&[""]);
    lab.drover("m1", "service ps web").fails_with(&["no such service: web"]);
}

fn init_and_join(lab: &Lab) {
    let first = lab.address("m1");
    lab.drover("m1", "node ls").fails_with(&["This node is not a swarm manager"]);
    lab.drover("m1", &format!("swarm init --advertise-addr {first}")).prints(&[
        "Swarm initialized: current node",
        "is now a manager.",
        "swarm join --token SWMTKN-1-",
        &format!("{first}:2377"),
    ]);
    lab.slow_down_failure_detection();
    for (role, hosts) in [("manager", ["m2", "m3"]), ("worker", ["w1", "w2"])] {
        let token = lab.drover("m1", &format!("swarm join-token -q {role}")).success();
        for host in hosts {
            lab.drover(host, &format!("swarm join --token {token} {first}:2377"))
                .prints(&[&format!("This node joined a swarm as a {role}.")]);
        }
    }
    eventually("five ready nodes, three of them managers", || {
        let nodes = lab.nodes("m2")?;
        let is_ready = nodes.len() == 5 && nodes.values().all(|(status, _)| status == "Ready");
        let managers = nodes.values().filter(|(_, manager)| !manager.is_empty()).count();
        if is_ready && managers == 3 { Ok(()) } else { Err(format!("{nodes:?}")) }
    });
}

fn every_host_answers(lab: &Lab, count: usize) {
    for host in lab.hosts() {
        let address = lab.address(host);
        eventually(&format!("{count} replicas answer through {host}"), || {
            fetch_from_replicas(address, 8080, count)
        });
        let url = "http://localhost:8080/";
        lab.run(host, &["curl", "-sS", url]).prints(&["service: web"]);
    }
}

fn service_logs_include_every_task(lab: &Lab) {
    eventually("the log names each slot", || {
        let text = lab.drover("m2", "service logs web").success();
        if ["web.1.", "web.2.", "web.3."].iter().all(|slot| text.contains(slot)) { Ok(()) } else { Err(text) }
    });
    let raw = lab.drover("m2", "service logs --raw --tail 1 web").success();
    assert_eq!(raw.lines().count(), 3, "the last line of three tasks: {raw}");
}

fn lists_agree(lab: &Lab) {
    for host in ["m1", "m2", "m3"] {
        eventually_prints(&["web", "replicated", "10/10", "*:8080->8080/tcp"], || {
            lab.drover(host, "service ls")
        });
        let ps = lab.drover(host, "service ps -q --filter desired-state=running web").success();
        assert_eq!(ps.lines().count(), 10, "{ps}");
        let format = "{{.Spec.Name}} {{.Spec.Mode.Replicated.Replicas}}";
        let output = lab.run(host, &["drover", "service", "inspect", "web", "--format", format]);
        assert_eq!(output.success(), "web 10");
    }
    lab.drover("w1", "service ls").fails_with(&["This node is not a swarm manager"]);
}
