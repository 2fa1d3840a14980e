//! Published ports: client addresses for backends, automatic port numbers, conflicts, and the ingress network.

use std::collections::BTreeSet;
use std::io::Read;
use std::net::{Ipv4Addr, TcpStream};
use std::time::Duration;

use crate::support::{Client, Lab, Service, eventually, fetch};

/// A server that sends back the first line it receives.
const FIRST_LINE: &str = "cron perl -e 'use IO::Socket::INET; \
    my $s = IO::Socket::INET->new(LocalPort => 9000, Listen => 9, ReuseAddr => 1) || die; \
    while (my $c = $s->accept) { my $line = <$c>; print $c $line; close $c }'";

#[test]
fn published_ports_follow_the_spec_of_their_service() {
    let lab = Lab::start("ports", 1, 1);
    let [drover, docker] = Client::both(&lab, "m1");
    for host in lab.hosts() {
        Client { host, ..drover }.load("cron");
    }

    requests_contain_the_client_address(&lab);
    connections_contain_the_client_address(&lab);
    free_ports_are_allocated_and_used_ports_refused(&lab, docker);
    ingress_network_is_replaced(&lab, drover, docker);
    lab.wait_until_clean();
}

fn requests_contain_the_client_address(lab: &Lab) {
    let flags = "--replicas 4 --publish published=8081,target=8080,app_protocol=http drover/whoami";
    let web = Service::create(lab, "m1", "web", flags);
    web.wait_until_running(4);
    let client = client_address(lab.address("w1"));

    eventually("requests contain the client's address", || {
        let fields = fetch(lab.address("w1"), 8081)?;
        let field = |name: &str| fields.get(name).cloned().unwrap_or_default();
        let (forwarded_for, forwarded) = (field("header x-forwarded-for"), field("header forwarded"));
        let is_forwarded = forwarded_for == client && forwarded.contains(&format!("for={client}"));
        if is_forwarded { Ok(()) } else { Err(format!("{fields:?}, not {client}")) }
    });
    let load = crate::support::Load::start_keep_alive(&[lab.address("w1")], 8081);
    eventually("fifty requests over one connection", || {
        if load.requests() >= 50 { Ok(()) } else { Err(load.requests().to_string()) }
    });
    load.stop().assert_no_failures();
    label_sets_a_timeout(lab);
    web.remove();
}

fn label_sets_a_timeout(lab: &Lab) {
    let [_, docker] = Client::both(lab, "m1");
    let update = "service update --detach web --label-add drover.port.8080.header_timeout";
    docker.run(&format!("{update}=soon")).fails_with(&["soon", "30s"]);

    docker.run(&format!("{update}=200ms")).success();

    eventually("a silent client is closed long before the default timeout", || {
        let mut stream = TcpStream::connect((lab.address("w1"), 8081)).map_err(|error| error.to_string())?;
        stream.set_read_timeout(Some(Duration::from_secs(3))).unwrap();
        stream.read_to_end(&mut Vec::new()).map_err(|error| error.to_string())
    });
}

fn connections_contain_the_client_address(lab: &Lab) {
    for (version, prefix) in [("v1", "PROXY TCP4"), ("v2", "\r\n")] {
        let flags = format!("--publish published=9000,target=9000,proxy_protocol={version} {FIRST_LINE}");
        let first = Service::create(lab, "m1", "first", &flags);
        first.wait_until_running(1);
        eventually(&format!("the header of {version} comes first"), || {
            let mut stream =
                TcpStream::connect((lab.address("w1"), 9000)).map_err(|error| error.to_string())?;
            stream.set_read_timeout(Some(Duration::from_secs(3))).unwrap();
            let mut received = String::new();
            stream.read_to_string(&mut received).map_err(|error| error.to_string())?;
            let client = stream.local_addr().unwrap();
            let has_client_address = version == "v2" || received.contains(&format!(" {} ", client.ip()));
            if received.starts_with(prefix) && has_client_address {
                Ok(())
            } else {
                Err(format!("{received:?}"))
            }
        });
        first.remove();
        eventually("the port is free", || {
            TcpStream::connect((lab.address("w1"), 9000)).err().ok_or("open".to_owned())
        });
    }
}

fn free_ports_are_allocated_and_used_ports_refused(lab: &Lab, docker: Client<'_>) {
    docker.run("service create --detach --name range --publish 7000-7002:8080-8082 drover/whoami").success();
    docker.run("service create --detach --name any --publish 8080 drover/whoami").success();
    let ports = "{{range .Endpoint.Ports}}{{.PublishedPort}} {{end}}";
    let range = docker.wait_for_output(&format!("service inspect range --format '{ports}'"), "7000");
    let range: BTreeSet<&str> = range.split_whitespace().collect();
    assert_eq!(range, BTreeSet::from(["7000", "7001", "7002"]));
    let (port, _) = eventually("a port is given out", || {
        let output = docker.run(&format!("service inspect any --format '{ports}'")).into_result()?;
        output.trim().parse::<u16>().map_err(|error| format!("{output:?}: {error}"))
    });
    assert!((30_000..=32_767).contains(&port), "{port}");
    eventually("it answers", || fetch(lab.address("w1"), port));
    docker.run("service create --name late --publish 7001:80 drover/whoami").fails_with(&["7001", "range"]);
    docker.run("service create --name wild --publish 70000:80 drover/whoami").fails_with(&["70000"]);
    docker
        .run(
            "service create --label drover.port.80.app_protocol=ftp --name odd --publish 80:80 drover/whoami",
        )
        .fails_with(&["ftp", "http"]);
    docker
        .run("service create --label drover.drain.timeout=soon --name slow drover/whoami")
        .fails_with(&["soon", "30s"]);
    docker.run("service rm range any").success();
}

/// Without published ports, the ingress network can be replaced by one with another subnet.
fn ingress_network_is_replaced(lab: &Lab, drover: Client<'_>, docker: Client<'_>) {
    eventually("the network is not in use", || {
        lab.sh("m1", "echo y | docker network rm ingress").into_result().map(drop)
    });
    drover.run("service create --detach --name early --publish 8080:8080 drover/whoami");
    docker.run("network create --driver overlay --ingress --subnet 10.88.0.0/24 doors").success();
    drover.run("service rm early");
    let web = Service::create(lab, "m1", "web", "--replicas 2 --publish 8080:8080 drover/whoami");
    web.wait_until_running(2);
    for host in lab.hosts() {
        eventually(&format!("{host} serves through the new network"), || {
            let fields = fetch(lab.address(host), 8080)?;
            let address = fields.get("address").cloned().unwrap_or_default();
            if address.starts_with("10.88.0.") { Ok(()) } else { Err(format!("{fields:?}")) }
        });
    }
    web.remove();
    let names: BTreeSet<String> =
        docker.run("network ls --format '{{.Name}}'").success().lines().map(str::to_owned).collect();
    assert!(names.contains("doors") && !names.contains("ingress"), "{names:?}");
}

/// Returns the source address of this machine's connections to a host.
fn client_address(host: Ipv4Addr) -> String {
    let probe = std::net::UdpSocket::bind("0.0.0.0:0").unwrap();
    probe.connect((host, 9)).unwrap();
    probe.local_addr().unwrap().ip().to_string()
}
