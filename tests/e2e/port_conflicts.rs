//! Published ports on which another program of a node listens.

use crate::support::{Client, Lab, eventually};

#[test]
fn a_published_port_in_use_is_reported_until_it_is_free() {
    let lab = Lab::start("portinuse", 1, 1);
    let [manager, _] = Client::both(&lab, "m1");
    let worker = Client { host: "w1", ..manager };
    worker.load("busybox");
    let other_program = "sh -c 'httpd -p 8601 && echo listening; exec sleep 1000'";
    worker.run(&format!("run -d --name other --network host busybox {other_program}")).success();
    worker.wait_for_output(20, "logs other", "listening");

    manager.run("service create --detach --name web -p 8601:8080 drover/whoami").success();

    let failure = "cannot listen on port 8601/tcp: Address";
    manager.wait_for_output(30, "service why web", failure);
    for client in [manager, worker] {
        client.run("network doctor").prints(&["w1: port 8601/tcp: cannot listen", "sport = :8601"]);
    }
    let update = manager.run("service update --update-monitor 100ms web");
    assert!(update.is_success(), "{update:?}");
    assert!(update.stderr.contains(&format!("WARNING: web: node w1 {failure}")), "{update:?}");

    worker.run("rm -f other").success();

    eventually(30, "the port is no longer reported", || {
        let explanation = manager.run("service why web").into_result()?;
        if explanation == "web: 1 of 1 run" { Ok(()) } else { Err(explanation) }
    });
    assert!(!manager.run("network doctor").success().contains("8601"));
}
