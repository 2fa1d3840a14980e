//! Tasks see the address of their client, through the published port of any node.

use crate::support::{Lab, Service, eventually};

/// The start of the addresses of the proxies.
const PROXY: &str = "10.254.";
/// A server that answers each datagram with the address of its sender.
const UDP_SERVER: &str = "cron perl -e 'use IO::Socket::INET; \
    my $s = IO::Socket::INET->new(LocalPort => 9000, Proto => q(udp)) || die; \
    while ($s->recv(my $m, 99)) { $s->send(q(client: ) . $s->peerhost) }'";

#[test]
fn tasks_see_the_address_of_the_client() {
    let lab = Lab::start("client-address", 1, 2);
    let web = Service::create(
        &lab,
        "m1",
        "web",
        "--constraint node.hostname==w1 --publish 8080:8080 drover/whoami",
    );
    web.wait_until_running(1);
    let expect = |host: &str, command: &str, expected: &str| {
        eventually(&format!("{command} on {host} is seen as {expected}"), || {
            let text = lab.sh(host, command).into_result()?;
            if text.contains(&format!("client: {expected}")) { Ok(()) } else { Err(text) }
        });
    };
    let curl = |address: &str| format!("curl -sS --noproxy '*' --max-time 5 http://{address}:8080/");
    let address = |host: &str| lab.address(host).to_string();

    for (client, node) in [("m1", "w1"), ("m1", "w2"), ("m1", "m1"), ("w1", "w2"), ("w1", "w1")] {
        expect(client, &curl(&address(node)), &format!("{}:", address(client)));
    }
    // No task could answer these.
    expect("w2", &curl("127.0.0.1"), PROXY);
    expect("w2", &format!("drover run --rm drover/whoami --get http://{}:8080/", address("w2")), PROXY);

    lab.docker("m1", "service update --detach --label-add drover.port.8080.client_address=hide web")
        .success();
    expect("m1", &curl(&address("w2")), PROXY);

    crate::support::Client::both(&lab, "w1")[0].load("cron");
    let flags = "--constraint node.hostname==w1 --publish published=9000,target=9000,protocol=udp,client_address=preserve";
    Service::create(&lab, "m1", "udp", &format!("{flags} {UDP_SERVER}")).wait_until_running(1);
    for node in lab.hosts() {
        let ask =
            format!("bash -c 'exec 3<>/dev/udp/{}/9000; echo >&3; timeout 1 cat <&3; true'", address(node));
        expect("m1", &ask, &address("m1"));
    }
    eventually("the networks are as desired", || {
        lab.drover("w1", "network doctor --exit-code").into_result()
    });
}

/// Serves two ports on the address of the host name. Its CGI script ends the lines of its header with LF alone.
const HOST_NAME_SERVER: &str = r##"busybox sh -c 'mkdir -p /www/cgi-bin; cd /www
    printf "#!/bin/sh\necho Content-Type: text/plain; echo; env\n" >cgi-bin/env; chmod +x cgi-bin/env
    httpd -p $(hostname -i):3001; exec httpd -f -p $(hostname -i):3000'"##;

#[test]
fn server_on_its_host_name_is_served_from_the_proxy_subnet() {
    let lab = Lab::start("host-name-server", 1, 0);
    crate::support::Client::both(&lab, "m1")[0].load("busybox");
    lab.drover("m1", "network create --driver overlay --subnet 10.77.0.0/24 back").success();
    let flags = "--network back --stop-grace-period 1s --route http://web.test --publish 3000:3000 \
        --publish mode=host,published=4000,target=3000";
    Service::create(&lab, "m1", "web", &format!("{flags} {HOST_NAME_SERVER}")).wait_until_running(1);
    let get = |address: &str, port: u16| {
        let url = format!("http://{address}:{port}/cgi-bin/env");
        lab.sh("m1", &format!("curl -sSf --noproxy '*' --max-time 5 -H 'Host: web.test' {url}"))
    };
    let node = lab.address("m1").to_string();
    let expect = |port: u16, client: &str| {
        eventually(&format!("port {port} sees the client {client}"), || {
            let text = get(&node, port).into_result()?;
            if text.contains(&format!("REMOTE_ADDR={client}")) { Ok(()) } else { Err(text) }
        });
    };

    expect(80, PROXY);
    expect(3000, &node);
    expect(4000, "");
    let container = lab.drover("m1", "ps --quiet").success();
    let shown = lab.drover("m1", &format!("exec {} ip addr show eth2", container.trim())).success();
    let on_bridge = shown.split_once("inet ").unwrap().1.split_once('/').unwrap().0;
    get(on_bridge, 3000).success();
    assert!(!get(on_bridge, 3001).is_success());

    lab.drover("m1", "swarm update --proxy-subnet 10.77.0.0/16").fails_with(&["network back"]);
    lab.drover("m1", "swarm update --proxy-subnet 10.200.0.0/16").success();
    lab.drover("m1", "network create --driver overlay --subnet 10.200.1.0/24 other")
        .fails_with(&["proxy subnet"]);
    expect(80, "10.200.");
    expect(3000, &node);
    eventually("the networks are as desired", || {
        lab.drover("m1", "network doctor --exit-code").into_result()
    });

    lab.drover("m1", "swarm update --proxy-subnet=").success();
    expect(80, "198.18.");
    assert_eq!(lab.drover("m1", "ps --quiet").success(), container);
}
