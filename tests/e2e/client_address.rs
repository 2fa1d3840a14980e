//! Tasks see the address of their client, through the published port of any node.

use crate::support::{Lab, Service, eventually};

/// The start of the addresses of the proxies.
const PROXY: &str = "198.18.";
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
        eventually(30, &format!("{command} on {host} is seen as {expected}"), || {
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
    lab.drover("w1", "network doctor").success();
}
