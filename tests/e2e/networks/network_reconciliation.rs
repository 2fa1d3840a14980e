//! Reconciliation of networks: manual changes of a host's networks are detected, repaired and reported.

use crate::support::{
    Client, Lab, Service, eventually, eventually_within, fetch_from_replicas, format_duration,
};

/// Commands that damage the networks of a host, and a word of the report on each.
const DAMAGES: &[(&str, &str)] = &[
    ("nft delete table ip drover", "table"),
    ("ip link set drover0 down", "drover0"),
    ("for n in /run/drover/net/overlays/*; do nsenter --net=$n ip link del vx0; done", "vx0"),
    (
        "for n in /run/drover/net/overlays/*; do nsenter --net=$n bridge fdb flush dev vx0; done",
        "forwarding entry",
    ),
    ("for n in /run/drover/net/netns/*; do nsenter --net=$n ip route flush default; done", "default"),
    ("ip link del br-made", "br-made"),
    ("nft delete table ip drover_local", "drover_local"),
    (
        "nsenter --net=/run/drover/net/netns/$(drover inspect --format '{{.Id}}' joined) ip link del eth0",
        "eth0",
    ),
];
/// The time in which a damage must be repaired, also on a busy machine.
const REPAIR_SECONDS_MAX: u64 = 20;

#[test]
fn manual_changes_of_networks_are_repaired_within_seconds() {
    let lab = Lab::start_for_faults("drift", 1, 2);
    let [drover, _] = Client::both(&lab, "m1");
    let flags = "--replicas 3 --replicas-max-per-node 1 --publish 8080:8080 drover/whoami";
    let web = Service::create(&lab, "m1", "web", flags);
    web.wait_until_running(3);
    for host in lab.hosts() {
        eventually(&format!("{host} serves"), || fetch_from_replicas(lab.address(host), 8080, 3));
    }
    drover.run("network create --driver overlay --attachable open").success();
    lab.drover("w1", "network create --opt com.docker.network.bridge.name=br-made made").success();
    lab.drover("w1", "run --detach --name guest --network made --publish 7070:8080 drover/whoami").success();
    lab.drover("w1", "run --detach --name joined --network open drover/whoami").success();
    let states = "network doctor --format '{{.Node}} {{.Kind}} {{.Name}} {{.State}}'";
    let healthy = ["m1 host  ok", "w1 network made ok", "w1 network ingress ok", "w2 network ingress ok"];
    eventually("the networks are healthy", || {
        let text = drover.run(states).into_result()?;
        let is_healthy = healthy.iter().all(|expected| text.lines().any(|line| line == *expected));
        if is_healthy { Ok(()) } else { Err(text) }
    });

    for (line, repair) in DAMAGES {
        lab.sh("w1", line).success();
        let get_states =
            || drover.run("network doctor --format '{{.Node}} {{.State}} {{.Repaired}}'").into_result();
        let (_, time) = eventually_within(REPAIR_SECONDS_MAX, &format!("{line}: it is repaired"), || {
            let states_now = get_states()?;
            let w1_states: Vec<&str> = states_now.lines().filter(|line| line.starts_with("w1 ")).collect();
            let is_healthy = w1_states.iter().all(|line| line.starts_with("w1 ok "));
            if is_healthy && w1_states.iter().any(|line| line.contains(repair)) {
                Ok(())
            } else {
                Err(states_now)
            }
        });
        println!("{line}: repaired after {}", format_duration(time));
        for host in lab.hosts() {
            eventually(&format!("{line}: {host} serves"), || fetch_from_replicas(lab.address(host), 8080, 3));
        }
        eventually(&format!("{line}: the guest answers"), || fetch_from_replicas(lab.address("w1"), 7070, 1));
    }

    lab.run_lab("kill", &["w2"]).success();
    drover.wait_for_output(states, "w2 host  unknown");
}
