//! Rotation of the root CA under load, with the loss of the leader and of other nodes.

use crate::support::{Lab, Load, Service, eventually, eventually_within, fetch, format_duration};

/// Shorter than the interval at which a node checks its certificate without being told to.
const RENEWAL_SECONDS_MAX: u64 = 45;
const PORT: u16 = 8080;

#[test]
fn rotating_the_root_ca_fails_no_request_and_excludes_no_node() {
    let lab = Lab::start_for_faults("root", 3, 2);
    let web = Service::create(&lab, "m1", "web", "--replicas 8 --publish 8080:8080 drover/whoami");
    web.wait_until_running(8);
    for host in lab.hosts() {
        eventually(&format!("{host} serves"), || fetch(lab.address(host), PORT));
    }
    let token = lab.docker("m1", "swarm join-token -q worker").success();
    lab.drover("w2", "swarm leave").success();
    eventually("the spare host is removed", || lab.drover("m1", "node rm w2").into_result());
    // By default, the tasks of a daemon that is away for three seconds are replaced.
    lab.drover("m1", "swarm update --dispatcher-heartbeat 20s").success();
    let members = lab.hosts_except(&["w2"]);
    web.wait_until_running(8);
    let before = lab.all_containers();
    let load = Load::start(&lab.addresses(&members), PORT);

    let first = root(&lab, "m1");
    let second = rotated_by_docker(&lab, &first, &members);
    let third = rotated_without_its_leader(&lab, &second, &members);

    println!("{}", load.stop().assert_no_failures());
    assert_eq!(lab.all_containers(), before, "no container stopped");
    old_token_is_refused(&lab, &token);
    removing_a_lost_node_ends_the_wait(&lab, &third);
}

/// Returns the root certificate according to a host.
fn root(lab: &Lab, host: &str) -> String {
    lab.docker(host, "swarm ca").success()
}

fn rotated_by_docker(lab: &Lab, first: &str, members: &[&str]) -> String {
    let started = std::time::Instant::now();
    let output = lab.docker("m2", "swarm ca --rotate").success();
    println!("four certificates and their root were replaced in {}", format_duration(started.elapsed()));

    let second = root(lab, "m1");
    assert!(second != first && output.contains(&second), "{output}");
    // The client has waited for all nodes.
    check_trusted_roots(lab, "m3", &second, members).unwrap();
    second
}

/// Rotates the root CA, and kills the leader meanwhile. A node that is down delays the rotation, so that the leader
/// is certainly lost before its end.
fn rotated_without_its_leader(lab: &Lab, second: &str, members: &[&str]) -> String {
    let leader = lab.leader("m1").unwrap();
    let other = lab.hosts_except(&[&leader, "w1", "w2"])[0];
    lab.run_lab("kill", &["--daemon", "w1"]).success();
    lab.docker(other, "swarm ca --rotate --detach").success();
    eventually_within(RENEWAL_SECONDS_MAX, "the others have new certificates", || {
        let nodes = lab.docker(other, "node ls --format '{{.Hostname}} {{.TLSStatus}}'").into_result()?;
        if nodes.matches("Ready").count() == 3 { Ok(()) } else { Err(nodes) }
    });

    lab.run_lab("kill", &["--daemon", &leader]).success();
    lab.run_lab("start", &["w1"]).success();
    eventually_within(RENEWAL_SECONDS_MAX, "the node that was away has a new certificate", || {
        let nodes = lab.drover(other, "node ls --format '{{.Hostname}} {{.TLSStatus}}'").into_result()?;
        if nodes.contains("w1 Ready") { Ok(()) } else { Err(nodes) }
    });
    let (third, _) = eventually("the rotation ends", || {
        let third = lab.docker(other, "swarm ca").into_result()?;
        if third == second { Err("it is the same root".to_owned()) } else { Ok(third) }
    });
    // The former leader returns after the root of its certificate was removed.
    lab.run_lab("start", &[&leader]).success();
    eventually("all nodes trust only the new root", || check_trusted_roots(lab, other, &third, members));
    third
}

/// Returns an error unless all nodes have a certificate of this root and trust no other one.
fn check_trusted_roots(lab: &Lab, observer: &str, root: &str, members: &[&str]) -> Result<(), String> {
    let nodes = lab.docker(observer, "node ls --format '{{.Hostname}} {{.TLSStatus}}'").into_result()?;
    for host in members {
        if !nodes.contains(&format!("{host} Ready")) {
            return Err(nodes);
        }
        let file = lab.host_dir(host).join("data/swarm/identity.pem");
        let identity = std::fs::read_to_string(file).map_err(|error| error.to_string())?;
        let (_, trusted) = identity.split_once("Trusted roots:\n").ok_or("it names no roots")?;
        if trusted.trim() != root.trim() {
            return Err(format!("{host} trusts {trusted}"));
        }
    }
    Ok(())
}

fn old_token_is_refused(lab: &Lab, old: &str) {
    let remote = format!("{}:2377", lab.address("m1"));
    let join = |token: &str| lab.docker("w2", &format!("swarm join --token {token} {remote}"));

    join(old).fails_with(&["remote CA does not match fingerprint"]);
    join(&lab.docker("m1", "swarm join-token -q worker").success()).prints(&["joined a swarm as a worker"]);
    eventually("the new node is ready", || {
        let nodes = lab.nodes("m1")?;
        if nodes.get("w2").is_some_and(|(status, _)| status == "Ready") {
            Ok(())
        } else {
            Err(format!("{nodes:?}"))
        }
    });
}

fn removing_a_lost_node_ends_the_wait(lab: &Lab, third: &str) {
    lab.run_lab("kill", &["w2"]).success();
    lab.drover("m1", "swarm ca --rotate --detach").success();
    let is_rotating = || lab.drover("m1", "swarm inspect --format '{{.RootRotationInProgress}}'").success();
    assert_eq!(is_rotating().trim(), "true");
    eventually_within(RENEWAL_SECONDS_MAX, "the others have new certificates", || {
        let nodes = lab.docker("m1", "node ls --format '{{.Hostname}} {{.TLSStatus}}'").into_result()?;
        if nodes.matches("Ready").count() == 4 { Ok(()) } else { Err(nodes) }
    });
    assert_eq!(is_rotating().trim(), "true", "it waits for nodes without a new certificate");
    assert_eq!(root(lab, "m1"), third);

    lab.drover("m1", "node rm --force w2").success();

    eventually("the rotation ends", || if root(lab, "m1") == third { Err(is_rotating()) } else { Ok(()) });
}
