//! An encrypted cluster with 300 ms in each direction, jitter and loss between all hosts.

use crate::support::{Lab, Service, eventually, format_duration};

#[test]
fn distant_nodes_join_serve_update_and_fail_over() {
    let lab = Lab::start_for_faults("far", 3, 1);
    lab.drover("w1", "swarm leave").success();
    lab.drover("m1", "node rm --force w1").success();
    let token = lab.drover("m1", "swarm join-token -q worker").success();
    let flags = "--constraint node.hostname==w1 --publish 8080:8080 --update-monitor 1s drover/whoami";
    let web = Service::create(&lab, "m2", "web", flags);
    let leader = lab.leader("m1").unwrap();
    let follower = lab.hosts_except(&[&leader, "w1"])[0];
    let (web, first_term) = (web.on_host(follower), term(&lab, &leader));
    invalid_delays_are_refused(&lab);

    lab.run_lab("delay", &["300ms", "--jitter", "50ms", "--loss", "1%"]).success();
    lab.run_lab("ps", &[]).prints(&["m2, m3, w1 (300ms, jitter 50ms, loss 1%)"]);
    let (own, remote) = (lab.address("w1"), lab.address(follower));
    lab.drover("w1", &format!("swarm join --advertise-addr {own} --token {} {remote}:2377", token.trim()))
        .success();
    let (before, _) = web.wait_until_running(1);
    let request = format!("curl -sf -m 20 -o /dev/null -w '%{{time_total}}' {remote}:8080");
    let (seconds, _) = eventually("a request crosses the overlay", || {
        let output = lab.sh(follower, &request);
        if output.is_success() { Ok(output.success()) } else { Err(output.stderr) }
    });
    assert!(seconds.trim().parse::<f64>().unwrap() >= 0.5, "the request was not delayed: {seconds} s");
    lab.drover(follower, "service update --detach --force web").success();
    web.wait_until("the task is replaced", |tasks| {
        let running = Vec::from_iter(tasks.iter().filter(|task| task.state.starts_with("Running ")));
        matches!(running[..], [task] if task.is_running() && before.iter().all(|old| old.id != task.id))
    });
    assert_eq!(term(&lab, &leader), first_term, "there was an election");
    let containers = lab.containers("w1");

    lab.run_lab("kill", &[&leader]).success();
    let (_, time) = eventually("there is another leader", || lab.leader(follower));
    println!("a read succeeded {} after the leader was killed", format_duration(time));
    lab.write(follower, "later").unwrap();
    eventually("the former leader is down", || {
        let mut nodes = lab.nodes(follower)?;
        let (state, _) = nodes.remove(&leader).ok_or("it is not listed")?;
        assert!(nodes.values().all(|(state, _)| state == "Ready"), "{nodes:?}");
        if state == "Down" { Ok(()) } else { Err(state) }
    });
    assert_eq!(lab.containers("w1"), containers);

    lab.run_lab("heal", &[]).success();
    lab.write(follower, "healed").unwrap();
}

fn invalid_delays_are_refused(lab: &Lab) {
    lab.run_lab("delay", &["61s"]).fails_with(&["at most 1m"]);
    lab.run_lab("delay", &["1ms", "--jitter", "2ms"]).fails_with(&["must not exceed"]);
    lab.run_lab("delay", &["1ms", "--loss", "NaN"]).fails_with(&["between 0 and 100"]);
    lab.run_lab("delay", &["1ms", "w9"]).fails_with(&["has no host w9"]);
}

fn term(lab: &Lab, host: &str) -> String {
    lab.sh(host, &format!("curl -sf -m 20 {}:9323/metrics | grep ^drover_raft_term", lab.address(host)))
        .success()
}
