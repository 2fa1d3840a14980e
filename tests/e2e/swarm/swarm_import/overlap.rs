//! The takeover of a published port from dockerd, which `switch --overlap` requests of each node.
//!
//! dockerd has the port in host mode, with the same socket and destination NAT as for its routing mesh.
//! `tests/vm/checks/55-swarm-import.sh` runs the command against the routing mesh itself.

use std::io::{Read, Write};
use std::net::TcpStream;
use std::time::Duration;

use super::Swarm;
use crate::support::{Lab, Load, Service, eventually, fetch};
use crate::traffic::between_services::dataplane;

const PORT: u16 = 8080;
const OF_SWARM: &str = "task: swarm";
const OF_DROVER: &str = "slot: 1";

#[test]
fn port_passes_from_dockerd_to_the_proxy_without_a_failed_request() {
    let swarm = Swarm::start("overlap", 1, 1);
    let lab = &swarm.lab;
    start_in_swarm(&swarm);
    lab.drover("m1", "swarm update --dispatcher-heartbeat 30s").success();
    let web = start_in_drover(lab);
    port_that_the_firewall_drops_stays_with_dockerd(&swarm);
    redirect_ends_with_its_process_and_with_its_service(&swarm, &web);
    let load = Load::start(&lab.addresses(&lab.hosts()), PORT);
    start_in_drover(lab);
    let to_swarm = connect(lab);

    for host in ["m1", "w1", "w1"] {
        assert_eq!(take_over(&swarm, host), "204");
    }

    assert!(request(to_swarm).contains(OF_SWARM));
    let url = format!("http://{}:{PORT}", lab.address("w1"));
    lab.sh("w1", &format!("curl -sS -m 10 http://127.0.0.1:{PORT}")).prints(&[OF_DROVER]);
    swarm.docker("w1", &format!("run --rm busybox timeout 20 wget -qO- {url}")).prints(&[OF_DROVER]);
    let keep_alive = Load::start_keep_alive(&[lab.address("w1")], PORT);

    lab.run_lab("kill", &["--daemon", "w1"]).success();
    swarm.docker("m1", "service rm web").success();

    for host in lab.hosts() {
        wait_for_end_of_redirect(lab, host);
        lab.sh(host, &format!("ss -Hltnp sport = :{PORT}")).prints(&["drover"]);
    }
    let sent = keep_alive.requests();
    eventually("more requests", || (keep_alive.requests() > sent + 20).then_some(()).ok_or_else(String::new));
    load.stop().assert_no_failures();
    keep_alive.stop().assert_no_failures();
}

fn port_that_the_firewall_drops_stays_with_dockerd(swarm: &Swarm) {
    let lab = &swarm.lab;
    let chain = format!("chain input {{ type filter hook input priority 0; tcp dport {PORT} drop; }}");
    lab.sh("w1", &format!("nft 'table inet site {{ {chain}; }}'")).success();

    let response = take_over(swarm, "w1");

    assert!(response.contains("nft insert rule inet site input tcp dport 8080 accept"), "{response}");
    assert!(request(connect(lab)).contains(OF_SWARM));

    // From now on it drops all ports that the listener of the redirect can have.
    let rule = "add rule inet site input iifname eth0 tcp dport 32768-65535 ct state new drop";
    lab.sh("w1", &format!("nft 'flush chain inet site input; {rule}'")).success();
}

fn redirect_ends_with_its_process_and_with_its_service(swarm: &Swarm, web: &Service<'_>) {
    let lab = &swarm.lab;
    let kill = || drop(lab.sh("w1", &format!("kill -KILL {}", dataplane(lab, "w1", None))).success());
    for end in [&kill as &dyn Fn(), &|| web.remove()] {
        assert_eq!(take_over(swarm, "w1"), "204");
        assert!(request(connect(lab)).contains(OF_DROVER));

        end();

        wait_for_end_of_redirect(lab, "w1");
        assert!(request(connect(lab)).contains(OF_SWARM));
    }
}

fn start_in_swarm(swarm: &Swarm) {
    swarm.load("busybox");
    let flags = format!("--no-resolve-image --init --mode global -p mode=host,published={PORT},target=80");
    let program = format!("sh -c 'echo {OF_SWARM} >index.html; exec httpd -f'");
    swarm.docker("m1", &format!("service create -d --name web {flags} busybox {program}")).success();
    for host in swarm.lab.hosts() {
        eventually("the swarm answers", || fetch(swarm.lab.address(host), PORT));
    }
}

fn start_in_drover(lab: &Lab) -> Service<'_> {
    let web = Service::create(
        lab,
        "m1",
        "web",
        &format!("--constraint node.role==manager -p {PORT}:8080 drover/whoami"),
    );
    web.wait_until_running(1);
    web
}

/// Returns the body of the response, followed by its status.
fn take_over(swarm: &Swarm, host: &str) -> String {
    swarm.request(host, "POST", &format!("/ports/{PORT}/import")).success()
}

fn wait_for_end_of_redirect(lab: &Lab, host: &str) {
    eventually("the redirect ends", || {
        let tables = lab.sh(host, "nft list tables").into_result()?;
        if tables.contains("drover_redirect") { Err(tables) } else { Ok(()) }
    });
}

fn connect(lab: &Lab) -> TcpStream {
    let timeout = Duration::from_secs(20);
    let stream = TcpStream::connect_timeout(&(lab.address("w1"), PORT).into(), timeout).unwrap();
    stream.set_read_timeout(Some(timeout)).unwrap();
    stream
}

/// Sends a request, and returns the response.
fn request(mut stream: TcpStream) -> String {
    stream.write_all(b"GET / HTTP/1.1\r\nHost: lab\r\nConnection: close\r\n\r\n").unwrap();
    let mut response = String::new();
    stream.read_to_string(&mut response).unwrap();
    response
}
