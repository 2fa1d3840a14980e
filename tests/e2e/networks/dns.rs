//! DNS in containers: the names of services, and the daemon's settings.

use crate::support::{BackgroundProcess, Client, Lab, Service, eventually};

/// The only server is on the host's loopback interface, like that of systemd-resolved.
const SETTINGS: &str = r#"{"dns": ["127.0.0.54"], "dns-search": ["corp.test"], "dns-opts": ["timeout:3"],
    "host-gateway-ip": "192.0.2.7"}"#;
/// That server. It answers each query with the address 192.0.2.9.
const SERVER: &str = r#"use IO::Socket::INET;
    my $socket = IO::Socket::INET->new(LocalAddr => "127.0.0.54:53", Proto => "udp") || die;
    while ($socket->recv(my $message, 512)) {
        substr($message, 2, 6) = pack("n3", 0x8180, 1, 1);
        $socket->send($message . pack("n3NnC4", 0xc00c, 1, 1, 5, 4, 192, 0, 2, 9));
    }"#;
/// A service that asks another one at its fixed address. That answers each query with the address 192.0.2.8.
const STACK_WITH_RESOLVER: &str = r#"
services:
  client: {image: busybox, command: sleep 1000, dns: [10.78.0.2]}
  resolver:
    image: python
    depends_on: [client]
    networks: {default: {ipv4_address: 10.78.0.2}}
    entrypoint: [python3, -c]
    command:
      - |
        import socket
        server = socket.socket(type=socket.SOCK_DGRAM)
        server.bind(("", 53))
        while True:
            query, client = server.recvfrom(512)
            header = query[:2] + bytes.fromhex("8180 0001 0001 0000 0000")
            question = query[12:query.index(0, 12) + 5]
            server.sendto(header + question + bytes.fromhex("c00c 0001 0001 00000005 0004 c0000208"), client)
networks:
  default: {ipam: {config: [{subnet: 10.78.0.0/24}]}}
"#;

#[test]
fn containers_resolve_services_and_use_the_settings_of_the_daemon() {
    let lab = Lab::start("dns", 1, 0);
    let _server = BackgroundProcess::start(lab.command_on("m1", &["perl", "-e", SERVER]));
    lab.run_lab("kill", &["--daemon", "m1"]).success();
    std::fs::write(lab.host_dir("m1").join("daemon.json"), SETTINGS).unwrap();
    lab.run_lab("start", &["m1"]).success();
    let [drover, _] = Client::both(&lab, "m1");
    drover.load("busybox");
    let create = "network create --driver overlay --attachable --subnet 10.79.0.0/24 net";
    eventually("the manager is back", || drover.run(create).into_result());
    drover.run("run -d --name probe --network net busybox sleep 1000").success();

    service_without_tasks_resolves_and_refuses_connections(drover);
    tasks_resolve_their_service_at_their_start(&lab, drover);
    starting_tasks_reach_themselves_and_their_peers(&lab, drover);
    services_have_srv_records(drover);
    containers_and_tasks_get_the_defaults(&lab, drover);
    builds_get_the_defaults(&lab);
    service_is_a_name_server_at_its_fixed_address(drover);
}

fn service_is_a_name_server_at_its_fixed_address(drover: Client<'_>) {
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("compose.yaml");
    std::fs::write(&file, STACK_WITH_RESOLVER).unwrap();
    drover.load("python");

    drover.run(&format!("stack deploy -c {} mail", file.display())).success();

    drover.wait_for_output("exec mail_client nslookup -type=a db.corp.test.", "192.0.2.8");
    drover
        .run("service create -d --network mail_default -l drover.virtual_ips=mail_default=10.78.0.2 busybox")
        .fails_with(&["belongs to service mail_resolver"]);
}

fn service_without_tasks_resolves_and_refuses_connections(drover: Client<'_>) {
    drover.run("service create --detach --name idle --network net --replicas 0 busybox sleep 1000").success();

    drover.wait_for_output("exec probe nslookup -type=a idle.", "Address: 10.79.0.");
    drover.wait_for_output("exec probe nc -w 5 idle 80", "Connection refused");
}

fn tasks_resolve_their_service_at_their_start(lab: &Lab, drover: Client<'_>) {
    let flags = "--network net --replicas 3 --publish name=http,target=80-81,published=8080-8081";
    let script = "nslookup -type=a own. | grep -c Address:.10.79; exec sleep 1000";

    Service::create(lab, "m1", "own", &format!("{flags} busybox sh -c '{script}'")).wait_until_running(3);

    eventually("each task has found an address", || {
        let logs = drover.run("service logs --raw own").into_result()?;
        if logs.lines().eq(["1"; 3]) { Ok(()) } else { Err(logs) }
    });
}

fn starting_tasks_reach_themselves_and_their_peers(lab: &Lab, drover: Client<'_>) {
    let flags = "--init --network net --replicas 2 --hostname peer-{{.Task.Slot}} --dns-search . \
                 --health-interval 500ms --health-retries 10000 \
                 --health-cmd 'test -e /go && wget -qO- http://peer/hostname | cmp - /etc/hostname'";
    let peer = Service::create(lab, "m1", "peer", &format!("{flags} busybox httpd -f -h /etc"));
    let exec = |slot: u32, command: &str| {
        lab.sh("m1", &format!("drover exec $(drover ps -q -f name=peer.{slot}) {command}"))
    };
    let wait_for_page = |slot: u32, host: &str, page: &str| {
        let command = format!("timeout 5 wget -qO- http://{host}/hostname | grep {page}");
        eventually(&command, || exec(slot, &command).into_result());
    };

    wait_for_page(1, "peer-2", "peer-2");
    wait_for_page(2, "peer", "peer-2");
    drover.wait_for_output("exec probe nc -w 5 peer 80", "Connection refused");

    exec(1, "touch /go").success();
    wait_for_page(2, "peer", "peer-1");

    // The program of the second task reaches the first one, while its check passes only with its own page.
    exec(2, "touch /go").success();
    peer.wait_until_running(2);
    wait_for_page(1, "peer", "peer-2");
    drover.run("service rm peer").success();
}

fn services_have_srv_records(drover: Client<'_>) {
    drover.run("exec probe nslookup -type=srv _http._tcp.own.").prints(&["100 80 own.net", "100 81 own.net"]);
    for slot in 1..=3 {
        let query = "exec probe nslookup -type=srv _9100._tcp.tasks.own.";
        drover.wait_for_output(query, &format!("100 9100 own.{slot}."));
    }
}

fn containers_and_tasks_get_the_defaults(lab: &Lab, drover: Client<'_>) {
    let script = "cat /etc/resolv.conf /etc/hosts; nslookup -type=a db.corp.test.";
    let expected =
        ["search corp.test", "timeout:3", "192.0.2.7\tup", "192.0.2.7\thost.docker.internal", "192.0.2.9"];
    drover.run("network create local").success();

    for network in ["bridge", "local", "net", "host"] {
        let flags = format!("--network {network} --add-host up:host-gateway");
        drover.run(&format!("run --rm {flags} busybox sh -c '{script}'")).prints(&expected);
    }
    for (name, flags) in [("plain", ""), ("overlay", "--network net")] {
        let command = format!("busybox sh -c '{script}; exec sleep 1000'");
        Service::create(lab, "m1", name, &format!("{flags} --host up:host-gateway {command}"));
        drover.wait_for_output(&format!("service logs --raw {name}"), "192.0.2.9");
        drover.run(&format!("service logs --raw {name}")).prints(&expected);
    }
    let task = drover.run("ps -q --filter name=overlay").success();
    let own_address = drover.run(&format!("exec {task} hostname -i")).success();
    drover.wait_for_output("exec probe nslookup -type=a tasks.overlay.", &own_address);
    drover
        .run("run --rm --dns 192.0.2.1 --dns-search . busybox cat /etc/resolv.conf")
        .prints(&["nameserver 192.0.2.1\noptions timeout:3"]);
}

fn builds_get_the_defaults(lab: &Lab) {
    let dockerfile = r"FROM busybox\nRUN nslookup -type=a db.corp.test. | grep 192.0.2.9\n";

    lab.sh("m1", &format!("printf '{dockerfile}' | drover build -")).success();
}
