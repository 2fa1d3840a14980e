//! Nodes that reach each other over IPv6, or through NAT.

use std::io::Read;
use std::process::{Child, Command, Stdio};

use crate::support::{CommandOutput, Lab, Service, box_archive, eventually, fetch_from_replicas};

const WEB: &str = "--mode global --publish 8080:8080 drover/whoami";

#[test]
fn ipv6_needs_only_the_advertised_address() {
    let lab = separate_hosts("ipv6nodes", 1);
    for (host, address) in [("m1", "fd00::1"), ("w1", "fd00::2")] {
        lab.sh(host, &format!("ip address add {address}/64 dev eth0 nodad")).success();
    }
    lab.drover("m1", "swarm init --advertise-addr fd00::1 --data-path-encryption=false")
        .prints(&["[fd00::1]:2377"]);
    lab.slow_down_failure_detection();

    let over_ipv4 = lab.address("m1");
    join(&lab, "w1", "worker", &over_ipv4.to_string()).fails_with(&["another IP version (fd00::1)"]);
    lab.sh("w1", "ip route add unreachable fd00::1").success();
    join(&lab, "w1", "worker", &format!("--advertise-addr fd00::2 {over_ipv4}"))
        .fails_with(&["reaches no manager", "[fd00::1]:2377"]);
    assert_eq!(lab.drover("m1", "node ls -q").success().lines().count(), 1);
    lab.sh("w1", "ip route del unreachable fd00::1").success();

    join(&lab, "w1", "manager", "fd00::1").success();
    Service::create(&lab, "w1", "web", WEB).wait_until_running(2);
    assert_eq!(lab.drover("m1", "node inspect -f '{{.Status.Addr}}' w1").success(), "fd00::2");
    wait_for_replicas(&lab, &["m1", "w1"], 2);

    lab.drover("m1", "swarm update --data-path-encryption").success();
    wait_for_replicas(&lab, &["m1", "w1"], 2);
}

#[test]
fn nodes_behind_nat_connect_or_are_named() {
    let lab = separate_hosts("nat", 2);
    let router = Router::start(&lab);
    lab.drover("m1", "swarm init --advertise-addr 203.0.113.1 --data-path-encryption=false").success();
    lab.slow_down_failure_detection();
    join(&lab, "w1", "worker", "--data-path-addr 203.0.113.2 203.0.113.1").success();
    let web = Service::create(&lab, "m1", "web", WEB);
    web.wait_until_running(2);
    wait_for_replicas(&lab, &["m1", "w1"], 2);
    image_comes_from_the_public_address(&lab);
    lab.drover("m1", "swarm update --data-path-encryption").success();

    router.sh("nft add rule nat closed iifname w2 oifname w1 drop");
    join(&lab, "w2", "worker", "203.0.113.1").success();
    web.wait_until_running(3);
    wait_for_replicas(&lab, &["m1"], 3);
    for command in ["why", "network doctor"] {
        eventually("only that pair is named", || {
            let text = lab.drover("m1", command).stdout;
            let parts = ["have no WireGuard handshake", "4790/udp", "w1 (203.0.113.2)", "w2 (192.168.3.2)"];
            let is_named = parts.iter().all(|it| text.contains(it)) && !text.contains("m1 (203.0.113.1)");
            if is_named { Ok(()) } else { Err(text) }
        });
    }

    router.sh("nft flush chain nat closed");
    lab.drover("m1", "swarm update --rotate-data-path-keys").success();
    wait_for_replicas(&lab, &lab.hosts(), 3);
    eventually("the problem ends", || lab.drover("m1", "network doctor --exit-code").into_result());
}

fn image_comes_from_the_public_address(lab: &Lab) {
    let archive = box_archive(&lab.host_dir("m1").join("archive"));
    lab.drover("m1", &format!("image load -i {}", archive.display())).success();
    Service::create(lab, "m1", "box", "--constraint node.hostname==w1 test/box:1 sleep 600")
        .wait_until_running(1);
}

/// Returns a lab whose hosts belong to no cluster.
fn separate_hosts(name: &str, workers: u8) -> Lab {
    let lab = Lab::start(name, 1, workers);
    for host in lab.hosts().into_iter().rev() {
        lab.drover(host, "swarm leave --force").success();
    }
    lab
}

fn join(lab: &Lab, host: &str, role: &str, arguments: &str) -> CommandOutput {
    let token = lab.drover("m1", &format!("swarm join-token -q {role}")).success();
    lab.drover(host, &format!("swarm join --token {token} {arguments}"))
}

fn wait_for_replicas(lab: &Lab, hosts: &[&str], count: usize) {
    for address in lab.addresses(hosts) {
        eventually("all replicas answer", || fetch_from_replicas(address, 8080, count));
    }
}

/// Static NAT without hairpinning for `m1` and `w1`. `w2` can only connect outward, and its ports change.
const NAT_RULES: &str = "table ip nat {
    chain inbound {
        type nat hook prerouting priority -100
        iifname != m1 ip daddr 203.0.113.1 dnat to 192.168.1.2
        iifname != w1 ip daddr 203.0.113.2 dnat to 192.168.2.2
    }
    chain outbound {
        type nat hook postrouting priority 100
        ip saddr 192.168.1.2 snat to 203.0.113.1
        ip saddr 192.168.2.2 snat to 203.0.113.2
        ip saddr 192.168.3.2 snat to 203.0.113.3 random
    }
    chain translated {
        type filter hook forward priority 0; policy drop
        ct status dnat accept
    }
    chain closed {
        type filter hook forward priority 1
    }
}";

/// A network namespace that is the default gateway of all hosts, each on a private subnet.
struct Router(Child);

impl Router {
    fn start(lab: &Lab) -> Self {
        let mut command = Command::new("unshare");
        command.args(["--net", "sh", "-c", "echo; exec cat"]).stdin(Stdio::piped()).stdout(Stdio::piped());
        let mut router = Self(command.spawn().unwrap());
        // The namespace exists once the shell writes.
        router.0.stdout.as_mut().unwrap().read_exact(&mut [0]).unwrap();
        router.sh(&format!("echo 1 > /proc/sys/net/ipv4/ip_forward; echo '{NAT_RULES}' | nft -f -"));
        for (host, subnet) in [("m1", "192.168.1"), ("w1", "192.168.2"), ("w2", "192.168.3")] {
            let pid = lab.daemon_pid(host).unwrap();
            router.sh(&format!(
                "ip link add {host} up type veth peer name wan netns {pid}; ip address add {subnet}.1/24 dev {host}"
            ));
            let link = format!("ip link set wan up && ip address add {subnet}.2/24 dev wan");
            lab.sh(host, &format!("{link} && ip route replace default via {subnet}.1")).success();
        }
        router
    }

    fn sh(&self, script: &str) {
        let pid = self.0.id().to_string();
        CommandOutput::run(Command::new("nsenter").args(["--net", "-t", &pid, "sh", "-ec", script]))
            .success();
    }
}

impl Drop for Router {
    fn drop(&mut self) {
        // Waiting closes its standard input, which ends it.
        let _ended = self.0.wait();
    }
}
