//! Published ports on which another program of a node listens, or its daemon.

use crate::support::{Client, Lab, eventually, eventually_prints};

#[test]
fn published_port_in_use_is_reported_until_it_is_free() {
    let lab = Lab::start("portinuse", 1, 1);
    let [manager, _] = Client::both(&lab, "m1");
    let worker = Client { host: "w1", ..manager };
    worker.load("busybox");
    let other_program = "sh -c 'httpd -p 8601 && echo listening; exec sleep 1000'";
    worker.run(&format!("run -d --name other --network host busybox {other_program}")).success();
    worker.wait_for_output("logs other", "listening");

    manager.run("service create --detach --name web -p 8601:8080 drover/whoami").success();

    let failure = "cannot listen on port 8601/tcp: Address";
    manager.wait_for_output("service why web", failure);
    for client in [manager, worker] {
        eventually_prints(&["w1: port 8601/tcp: cannot listen", "sport = :8601"], || {
            client.run("network doctor")
        });
    }
    let update = manager.run("service update --update-monitor 100ms web");
    assert!(update.is_success(), "{update:?}");
    assert!(update.stderr.contains(&format!("WARNING: web: node w1 {failure}")), "{update:?}");

    worker.run("rm -f other").success();

    eventually("the port is no longer reported", || {
        let explanation = manager.run("service why web").into_result()?;
        let lines = explanation.lines().filter(|it| !it.is_empty() && !it.contains("are not observed"));
        if lines.eq(["web: 1 of 1 run"]) { Ok(()) } else { Err(explanation) }
    });
    eventually("the doctor no longer names the port", || {
        let report = manager.run("network doctor").into_result()?;
        if report.contains("8601") { Err(report) } else { Ok(()) }
    });

    ports_of_daemons_are_refused(manager);
    node_keeps_its_own_port_from_an_existing_service(manager, worker);
}

fn ports_of_daemons_are_refused(manager: Client<'_>) {
    for port in ["2376", "2377", "7946", "9323", "4789,protocol=udp"] {
        for mode in ["ingress", "host"] {
            let publish = format!("target=8080,mode={mode},published={port}");
            let create = format!("service create --detach --name taken --publish {publish} drover/whoami");
            manager.run(&create).fails_with(&["is reserved for the daemon of"]);
        }
    }
    manager.run("service update --detach --publish-add 2376:8080 web").fails_with(&["2376/tcp is reserved"]);
}

/// The worker joins again, with the port of the service as the one for its manager.
fn node_keeps_its_own_port_from_an_existing_service(manager: Client<'_>, worker: Client<'_>) {
    let (lab, token) = (manager.lab, manager.run("swarm join-token -q worker").success());
    worker.run("swarm leave").success();

    let join = format!("swarm join --listen-addr 0.0.0.0:8601 --token {token} {}:2377", lab.address("m1"));
    worker.run(&join).success();

    manager.wait_for_output("service why web", "8601/tcp: the port is reserved for the daemon");
    assert_eq!(lab.sh("w1", "ss -Hltn sport = :8601").success(), "");
    manager.run("service scale --detach web=2").success();
    let other = manager.run("service create --detach --name other -p 8601:8080 drover/whoami");
    other.fails_with(&["reserved for the daemon of node w1"]);
}
