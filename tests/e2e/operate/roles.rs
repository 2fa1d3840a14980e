//! Promotion and demotion of nodes while they run containers and serve requests.

use crate::support::{Client, Lab, Load, Service, eventually, fetch, format_duration};

const PORT: u16 = 8080;
const ROUNDS: usize = 5;

#[test]
fn role_changes_interrupt_neither_containers_nor_requests() {
    let lab = Lab::start_for_faults("roles", 3, 1);
    let web = Service::create(&lab, "m1", "web", "--replicas 8 --publish 8080:8080 drover/whoami");
    web.wait_until_running(8);
    for host in lab.hosts() {
        eventually(&format!("{host} serves"), || fetch(lab.address(host), PORT));
    }

    let worker = under_load(&lab);
    change_roles_of_stopped_daemons(&lab, &worker);
    demotion_replaces_a_damaged_log(&lab);
    last_manager_cannot_be_demoted(&lab);
}

/// Repeatedly promotes the only worker and demotes the leader. Returns the worker at the end.
fn under_load(lab: &Lab) -> String {
    let before = lab.all_containers();
    let hosts = lab.addresses(&lab.hosts());
    let loads = [Load::start(&hosts, PORT), Load::start_keep_alive(&hosts, PORT)];

    let mut worker = "w1".to_owned();
    for _ in 0..ROUNDS {
        let leader = find_leader(lab, &worker);
        lab.docker(&leader, &format!("node promote {worker}"))
            .prints(&["promoted to a manager in the swarm."]);
        until_manager(lab, &worker);
        lab.docker(&leader, &format!("node demote {leader}")).prints(&["demoted in the swarm."]);
        until_worker(lab, &leader, &worker);
        worker = leader;
    }

    for load in loads {
        println!("{}", load.stop().assert_no_failures());
    }
    assert_eq!(lab.all_containers(), before, "no container was stopped or started");
    worker
}

/// Returns the leader, according to a host that is not the only worker.
fn find_leader(lab: &Lab, worker: &str) -> String {
    let observer = lab.hosts_except(&[worker])[0];
    eventually("there is a leader", || lab.leader(observer)).0
}

/// A node applies a change of its role when its daemon starts again.
fn change_roles_of_stopped_daemons(lab: &Lab, worker: &str) {
    let leader = find_leader(lab, worker);
    let [stopped, other] = lab.hosts_except(&[worker, &leader])[..] else {
        panic!("three managers are left")
    };

    lab.run_lab("kill", &["--daemon", stopped]).success();
    until_status(lab, &leader, stopped, "Down");
    lab.drover(&leader, &format!("node demote {other}"))
        .fails_with(&["loss of quorum", "of the 2 managers left 2 must be reachable, and 1 is"]);
    lab.drover(&leader, &format!("node rm --force {stopped}"))
        .fails_with(&["must be demoted to worker before removal"]);
    lab.drover(&leader, &format!("node demote {stopped}")).success();
    lab.run_lab("start", &[stopped]).success();
    until_worker(lab, stopped, &leader);

    lab.run_lab("kill", &["--daemon", stopped]).success();
    lab.drover(&leader, &format!("node promote {stopped}")).success();
    lab.run_lab("start", &[stopped]).success();
    until_manager(lab, stopped);

    lab.drover(&leader, &format!("node update --role manager {worker}")).success();
    lab.run_lab("kill", &["--daemon", worker]).success();
    lab.run_lab("start", &[worker]).success();
    until_manager(lab, worker);
}

/// Without its log, a manager still runs its tasks like a worker, and a demotion removes the log.
fn demotion_replaces_a_damaged_log(lab: &Lab) {
    let (leader, _) = eventually("there is a leader", || lab.leader("m1"));
    let damaged = lab.hosts_except(&[&leader])[0];
    lab.run_lab("kill", &["--daemon", damaged]).success();
    until_status(lab, &leader, damaged, "Down");
    for entry in std::fs::read_dir(lab.host_dir(damaged).join("data/swarm")).unwrap() {
        let key = entry.unwrap().path().join("data.key");
        if key.exists() {
            std::fs::write(key, "damaged").unwrap();
        }
    }

    lab.run_lab("start", &[damaged]).success();

    until_status(lab, &leader, damaged, "Ready");
    lab.drover(damaged, "info --format '{{.Swarm.Error}}'").prints(&["data.key"]);
    lab.drover(&leader, &format!("node demote {damaged}")).success();
    until_worker(lab, damaged, &leader);
    lab.drover(&leader, &format!("node promote {damaged}")).success();
    until_manager(lab, damaged);
}

fn last_manager_cannot_be_demoted(lab: &Lab) {
    let (last, _) = eventually("there is a leader", || lab.leader("m1"));
    for host in lab.hosts_except(&[&last]) {
        lab.drover(&last, &format!("node demote {host}")).success();
        until_worker(lab, host, &last);
    }
    lab.drover(&last, "node demote self").fails_with(&["attempting to demote the last manager of the swarm"]);
    Client { lab, host: &last, program: "drover" }.wait_for_output("service ls", "8/8");
}

/// Waits until a node responds as a manager, and reports itself as reachable.
fn until_manager(lab: &Lab, host: &str) {
    let (_, time) = eventually(&format!("{host} is a manager"), || {
        let nodes = lab.nodes(host)?;
        match nodes.get(host).map(|(status, manager)| (status.as_str(), manager.as_str())) {
            Some(("Ready", "Reachable" | "Leader")) => Ok(()),
            _ => Err(format!("{nodes:?}")),
        }
    });
    println!("{host} is a manager after {}", format_duration(time));
}

/// Waits until a node no longer responds as a manager, and `observer` lists it as a worker.
fn until_worker(lab: &Lab, host: &str, observer: &str) {
    let (_, time) = eventually(&format!("{host} is a worker"), || {
        let nodes = lab.nodes(observer)?;
        if nodes.get(host).is_none_or(|(status, manager)| status != "Ready" || !manager.is_empty()) {
            return Err(format!("{nodes:?}"));
        }
        let output = lab.docker(host, "node ls");
        if output.stderr.contains("Worker nodes can't be used to view or modify cluster state") {
            Ok(())
        } else {
            Err(output.stderr + &output.stdout)
        }
    });
    println!("{host} is a worker after {}", format_duration(time));
}

fn until_status(lab: &Lab, observer: &str, host: &str, status: &str) {
    eventually(&format!("{host} is {status}"), || {
        let nodes = lab.nodes(observer)?;
        if nodes.get(host).is_some_and(|(actual, _)| actual == status) {
            Ok(())
        } else {
            Err(format!("{nodes:?}"))
        }
    });
}
