//! Join tokens, and leaving the cluster.

use crate::support::{Client, Lab, Service, eventually};

#[test]
fn joining_and_leaving_behave_as_in_docker() {
    let lab = Lab::start_with("tokens", 2, 2, &["--no-init"]);
    let first = lab.address("m1");
    let remote = format!("{first}:2377");
    lab.drover("m1", "swarm join-token worker").fails_with(&["This node is not a swarm manager"]);
    lab.drover("m1", "swarm leave").fails_with(&["This node is not part of a swarm"]);
    lab.drover("m1", &format!("swarm init --advertise-addr {first}")).success();
    lab.drover("m1", &format!("swarm init --advertise-addr {first}")).fails_with(&[
        "This node is already part of a swarm. Use \"docker swarm leave\" to leave this swarm",
    ]);
    bad_tokens_are_refused(&lab, &remote);
    let worker = lab.drover("m1", "swarm join-token --rotate -q worker").success();
    let manager = lab.drover("m1", "swarm join-token -q manager").success();

    lab.drover("w1", &format!("swarm join --token {worker} {remote}"))
        .prints(&["joined a swarm as a worker"]);
    lab.drover("m1", "node inspect w1").success();
    lab.drover("w1", &format!("swarm join --token {worker} {remote}"))
        .fails_with(&["already part of a swarm"]);
    lab.drover("w1", "node ls").fails_with(&["This node is not a swarm manager"]);
    lab.drover("m2", &format!("swarm join --token {manager} {remote}"))
        .prints(&["joined a swarm as a manager"]);
    lab.drover("w2", &format!("swarm join --token {worker} {remote}")).success();
    ready(&lab, 4);
    worker_leaves(&lab, &worker, &remote);
    managers_leave(&lab);
}

fn ready(lab: &Lab, count: usize) {
    eventually(&format!("{count} nodes are ready"), || {
        let nodes = lab.nodes("m1")?;
        let ready = nodes.values().filter(|(status, _)| status == "Ready").count();
        if ready == count { Ok(()) } else { Err(format!("{nodes:?}")) }
    });
}

fn bad_tokens_are_refused(lab: &Lab, remote: &str) {
    let valid_token = lab.drover("m1", "swarm join-token -q worker").success();
    let join = |token: &str, to: &str| lab.drover("w1", &format!("swarm join --token {token} {to}"));
    join("SWMTKN-1-nonsense", remote).fails_with(&["invalid join token"]);
    lab.docker("w1", &format!("swarm join {remote}")).fails_with(&["join token is necessary"]);
    join("nonsense", remote).fails_with(&["invalid join token"]);
    let (rest, secret) = valid_token.rsplit_once('-').unwrap();
    let wrong_secret = format!("{rest}-{}", "0".repeat(secret.len()));
    join(&wrong_secret, remote).fails_with(&["A valid join token is necessary to join this cluster"]);
    let (_, ca) = rest.rsplit_once('-').unwrap();
    let wrong_ca = format!("SWMTKN-1-{}-{secret}", "1".repeat(ca.len()));
    join(&wrong_ca, remote).fails_with(&["remote CA does not match fingerprint"]);
    lab.drover("m1", "swarm join-token --rotate -q worker").success();
    join(&valid_token, remote).fails_with(&["A valid join token is necessary to join this cluster"]);
    let unreachable_address = format!("{}:2377", lab.address("w2"));
    join(&valid_token, &unreachable_address).fails_with(&[&lab.address("w2").to_string()]);
    lab.drover("w1", "info --format '{{.Swarm.LocalNodeState}}'");
    lab.drover("w1", "swarm leave").fails_with(&["This node is not part of a swarm"]);
    let swarm = lab.host_dir("w1").join("data/swarm");
    let remaining: Vec<_> = std::fs::read_dir(swarm).map(|all| all.flatten().collect()).unwrap_or_default();
    assert!(remaining.is_empty(), "files remain after a refused join: {remaining:?}");
}

fn worker_leaves(lab: &Lab, token: &str, remote: &str) {
    let web = Service::create(lab, "m1", "web", "--replicas 4 drover/whoami");
    web.wait_until_running(4);
    lab.drover("m1", "node rm w1").fails_with(&["is not down and can't be removed"]);
    lab.drover("w1", "swarm leave").prints(&["Node left the swarm."]);
    assert!(lab.container_directories("w1").is_empty(), "leaving the cluster removes all containers");
    wait_until_resources_are_removed(lab, "w1");
    eventually("w1 is down", || {
        let nodes = lab.nodes("m1")?;
        if nodes.get("w1").is_some_and(|node| node.0 == "Down") { Ok(()) } else { Err(format!("{nodes:?}")) }
    });
    lab.drover("m1", "node rm w1").prints(&["w1"]);
    lab.drover("m1", "node rm w1").fails_with(&["w1"]);
    lab.drover("w1", &format!("swarm join --token {token} {remote}")).success();
    ready(lab, 4);
    web.wait_until_running(4);
    lab.drover("m1", "node rm --force w2").success();
    web.wait_until("nothing runs on w2", |tasks| {
        let running: Vec<_> = tasks.iter().filter(|task| task.is_running()).collect();
        running.len() == 4 && running.iter().all(|task| task.node != "w2")
    });
    lab.drover("w2", "swarm leave").prints(&["Node left the swarm."]);
    assert!(lab.containers("w2").is_empty(), "containers run after a removed node has left");
    wait_until_resources_are_removed(lab, "w2");
}

/// The kernel removes the links of a namespace asynchronously.
fn wait_until_resources_are_removed(lab: &Lab, host: &str) {
    eventually(&format!("leaving the cluster removes all resources of containers on {host}"), || {
        let resources = lab.container_resources(host);
        if resources.is_empty() { Ok(()) } else { Err(format!("{resources:?}")) }
    });
}

fn managers_leave(lab: &Lab) {
    let text = lab.drover("m2", "swarm leave").fails_with(&[
        "You are attempting to leave the swarm on a node that is participating as a manager.",
        "--force",
    ]);
    assert!(text.contains("1 managers out of 2"), "{text}");
    lab.drover("m2", "swarm leave --force").prints(&["Node left the swarm."]);
    lab.drover("m1", "service create --detach --name after --replicas 0 drover/whoami").success();
    lab.drover("m1", "swarm leave")
        .fails_with(&["Removing the last manager erases all current state of the swarm"]);
    lab.drover("m1", "swarm leave --force").prints(&["Node left the swarm."]);
    lab.drover("m1", "service ls").fails_with(&["This node is not a swarm manager"]);
    let first = lab.address("m1");
    lab.drover("m1", &format!("swarm init --advertise-addr {first}")).success();
    assert_eq!(
        lab.drover("m1", "service ls -q").success(),
        "",
        "a new cluster has no services of the former one"
    );
}

#[test]
fn host_that_joins_again_has_one_entry_unless_its_labels_would_be_lost() {
    let lab = Lab::start_for_faults("rejoin", 1, 1);
    let [drover, docker] = Client::both(&lab, "m1");
    let id_of = |host| lab.drover(host, "info --format '{{.Swarm.NodeID}}'").success();
    let token = drover.run("swarm join-token -q worker").success();
    let former = id_of("w1");
    drover.run("node update --label-add rack=a w1").success();

    lab.drover("w1", "swarm leave").success();
    lab.drover("w1", &format!("swarm join --token {token} {}:2377", lab.address("m1"))).success();

    let warning = format!("only its former entry {former} has: label rack=a");
    docker.wait_for_output("info --format '{{.Swarm.Nodes}} {{.Warnings}}'", &warning);
    assert_eq!(docker.run("info --format '{{.Swarm.Nodes}}'").success(), "2");
    assert!(drover.run("node ls").stderr.contains(&warning));
    assert_eq!(docker.run("node inspect --format '{{.ID}}' w1").success(), id_of("w1"));
    docker.run("node update --label-add rack=a w1").success();
    let removals = "events --since 1h --until 0s --filter type=node --filter event=remove";
    docker.wait_for_output(removals, &former);
    assert_eq!(docker.run("node ls -q").success().lines().count(), 2);
    let managers = "info --format '{{range .Swarm.RemoteManagers}}{{.NodeID}}{{end}}'";
    assert_eq!(lab.docker("w1", managers).success(), id_of("m1"));
}

#[test]
fn nodes_are_ready_once_their_lab_is_up() {
    // This constructor runs no further command on the cluster, during which the nodes could become ready.
    let lab = Lab::start_for_faults("ready", 1, 2);

    let nodes = lab.drover("m1", "node ls --format {{.Hostname}}:{{.Status}}").success();

    assert_eq!(nodes.lines().collect::<Vec<_>>(), ["m1:Ready", "w1:Ready", "w2:Ready"]);
}
