//! Ports of services that are open on single addresses of the nodes.

use std::fs;

use crate::support::{Client, Lab, eventually, eventually_prints, fetch};

const STACK: &str = "
services:
  db:
    image: drover/whoami
    ports: ['127.0.0.1:15432:8080', '[::1]:15432:8080', '8700:8080']
    deploy: {update_config: {monitor: 100ms}}
  agent:
    image: drover/whoami
    ports: [{target: 8080, published: 8701, host_ip: 127.0.0.1, mode: host}]
    deploy: {mode: global, update_config: {monitor: 100ms}}
";

#[test]
fn ports_of_a_stack_are_open_only_on_their_addresses() {
    let lab = Lab::start("hostip", 1, 1);
    let [drover, docker] = Client::both(&lab, "m1");
    let file = lab.host_dir("m1").join("compose.yaml");
    fs::write(&file, STACK).unwrap();
    let deploy = format!("stack deploy --detach -c {} shop", file.display());

    drover.run(&deploy).success();

    assert_private(&lab);
    eventually_prints(&["*:8700->8080/tcp, 127.0.0.1:15432->8080/tcp, [::1]:15432->8080/tcp"], || {
        drover.run("service ls")
    });
    drover.wait_for_output("service ps shop_agent", "127.0.0.1:8701->8080/tcp");
    drover.run(&deploy).success();
    restart_as_another_build(&lab, "w1");
    assert_private(&lab);

    for service in ["shop_db", "shop_agent"] {
        docker.run(&format!("service update --detach --env-add A=b {service}")).success();
        docker.wait_for_output(&format!("service inspect {service}"), "update completed");
    }
    assert_private(&lab);
    docker.run("service update --detach --publish-add 8702:8080 shop_db").fails_with(&["name its address"]);
}

#[test]
fn port_follows_its_address_through_updates_and_rollbacks() {
    let lab = Lab::start("hostipchange", 1, 1);
    let [drover, docker] = Client::both(&lab, "m1");
    let worker = lab.address("w1");
    let port = "--publish target=8080,app_protocol=http,host_ip";

    let created = drover
        .run(&format!("service create --detach --name web {port}={worker} {port}=192.0.2.7 drover/whoami"));

    assert!(created.stderr.contains("no node advertises 192.0.2.7"), "{created:?}");
    eventually("the node with the address answers", || fetch(worker, 30000));
    lab.sh("m1", "ip address add 192.0.2.7/32 dev lo").success();
    wait_until_open(&lab, "m1", "192.0.2.7:30000");
    assert_closed(&lab, "w1", &format!("{}:30000", lab.address("m1")));
    assert_closed(&lab, "w1", "127.0.0.1:30000");

    let open = "service update --detach --label-rm drover.port.8080.host_ip";
    docker.run(&format!("{open} web")).fails_with(&["risk removed-restriction"]);
    let opened = docker.run(&format!("{open} --label-add drover.accept_risks=removed-restriction:once web"));
    assert!(opened.stderr.contains("is now open on all addresses"), "{opened:?}");
    wait_until_open(&lab, "w1", "127.0.0.1:30000");

    docker.run("service rollback --detach web").success();
    eventually("the port is restricted again", || {
        let sockets = lab.sh("w1", "ss -Hltn sport = :30000").success();
        if sockets.contains("192.0.2.7") { fetch(worker, 30000) } else { Err(sockets) }
    });
    assert_closed(&lab, "w1", "127.0.0.1:30000");
}

#[test]
fn loopback_ports_are_closed_to_neighbours_and_containers() {
    let lab = Lab::start("hostiproute", 1, 1);
    let [drover, _] = Client::both(&lab, "m1");
    let manager = lab.address("m1");
    let route = format!(
        "ip route add 127.0.0.2/32 via {manager} table 7 && ip rule add to 127.0.0.2 lookup 7 pref 1 && \
         ip rule add lookup local pref 2 && ip rule del pref 0 && echo 1 > /proc/sys/net/ipv4/conf/all/route_localnet"
    );
    lab.sh("w1", &route).success();
    let assert_local = |port: u16| {
        wait_until_open(&lab, "m1", &format!("127.0.0.2:{port}"));
        assert_closed(&lab, "w1", &format!("127.0.0.2:{port}"));
    };

    drover.run("run -d -p 127.0.0.2:8701:8080 drover/whoami").success();
    assert_local(8701);
    let create = "service create --detach --constraint node.role==manager";
    let ports = "-p 127.0.0.2:8702:8080 -p host_ip=127.0.0.2,published=8703,target=8080,mode=host";
    drover.run(&format!("{create} --name db {ports} drover/whoami")).success();
    drover.run(&format!("{create} --name web -p 8704:8080 drover/whoami")).success();
    assert_local(8702);
    assert_local(8703);

    // Both tasks are on the ingress network, and on the bridge of their host.
    wait_until_open(&lab, "m1", "127.0.0.1:8704");
    let [db, web] = ["db", "web"].map(|name| {
        let id = drover.run(&format!("ps -q --filter name=^{name}.1")).success();
        let pid = drover.run(&format!("inspect --format {{{{.State.Pid}}}} {id}")).success();
        format!("nsenter --net=/proc/{pid}/ns/net")
    });
    lab.sh("m1", &format!("{web} {CURL} {manager}:8704")).success();
    let addresses = lab.sh("m1", &format!("{db} hostname -I")).success();
    let direct: Vec<String> = addresses.split_whitespace().map(|address| format!("{address}:8080")).collect();
    assert_eq!(direct.len(), 2, "{addresses}");
    for address in direct.into_iter().chain([8702, 8703].map(|port| format!("{manager}:{port}"))) {
        assert!(!lab.sh("m1", &format!("{web} {CURL} {address}")).is_success(), "{address}");
    }
}

const CURL: &str = "curl -gsSf --noproxy '*' --connect-timeout 1 --max-time 10";

fn wait_until_open(lab: &Lab, host: &str, address: &str) {
    eventually(&format!("{host} reaches {address}"), || {
        lab.sh(host, &format!("{CURL} '{address}'")).into_result()
    });
}

#[track_caller]
fn assert_closed(lab: &Lab, host: &str, address: &str) {
    let output = lab.sh(host, &format!("{CURL} '{address}'"));
    // The connection was refused, or timed out.
    assert!(["(7)", "(28)"].iter().any(|code| output.stderr.contains(code)), "{address}: {output:?}");
}

fn assert_private(lab: &Lab) {
    for (host, other) in [("m1", "w1"), ("w1", "m1")] {
        for address in ["127.0.0.1:15432", "[::1]:15432", "127.0.0.1:8701"] {
            wait_until_open(lab, host, address);
        }
        wait_until_open(lab, other, &format!("{}:8700", lab.address(host)));
        for port in [15432, 8701] {
            assert_closed(lab, other, &format!("{}:{port}", lab.address(host)));
        }
    }
}

/// Has the dataplane hand its sockets over: another file counts as another build.
fn restart_as_another_build(lab: &Lab, host: &str) {
    let listeners = || lab.sh(host, "ss -Hltnp sport = :15432").success();
    let (before, binary) = (listeners(), lab.host_dir(host).join("bin/drover"));
    fs::copy(&binary, binary.with_extension("copy")).unwrap();
    lab.run_lab("kill", &["--daemon", host]).success();
    fs::rename(binary.with_extension("copy"), binary).unwrap();
    lab.run_lab("start", &[host]).success();
    eventually(
        "another process listens",
        || {
            if listeners() == before { Err(before.clone()) } else { Ok(()) }
        },
    );
}
