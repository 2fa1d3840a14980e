//! Who can send VXLAN to a container on `w1`. The host `w2` is first no node, then a node, and then a removed one.

use std::fs::{self, File};

use super::{DISABLE, enter_container};
use crate::support::{BackgroundProcess, Lab, PYTHON, eventually, image_archive, tests_dir};

const PRINT_DATAGRAMS: &str = r#"
import socket
server = socket.socket(type=socket.SOCK_DGRAM)
server.bind(("", 7))
while True: print(server.recv(100).decode(), flush=True)"#;

#[test]
fn only_nodes_send_into_overlays() {
    let lab = &Lab::start_with("encryption-access", 1, 2, &["--no-init"]);
    let [m1, w1] = ["m1", "w1"].map(|host| lab.address(host).to_string());
    lab.drover("m1", &format!("swarm init --advertise-addr {m1}")).success();
    lab.drover("m1", "swarm update --dispatcher-heartbeat 20s").success();
    join(lab, "w1");
    let receiver = Receiver::start(lab);
    let tunnel = lab.sh("w1", r"ip address show dwg0 | grep -oP 'inet \K[\d.]+'").success();
    let on_host =
        |host, addresses: &str| Sender { host, prefix: String::new(), addresses: addresses.to_owned() };
    let in_container =
        |host, to: &str| Sender { prefix: enter_container(lab, host, "outsider"), ..on_host(host, to) };
    let gateway = lab.drover("w1", "inspect --format {{.NetworkSettings.Gateway}} outsider").success();
    let outsiders = [on_host("w2", &w1), in_container("m1", &w1), in_container("w1", &gateway)];
    let forged = on_host("w2", &format!("{w1} {m1}"));
    let (manager, worker) = (on_host("m1", &tunnel), on_host("w2", &tunnel));

    receiver.wait_for(&manager);
    for sender in outsiders.iter().chain([&forged, &in_container("m1", &tunnel)]) {
        receiver.check_dropped(sender, &manager).unwrap();
    }

    join(lab, "w2");
    eventually("w2 has a tunnel", || lab.sh("w2", "ip route | grep dwg0").into_result());
    receiver.wait_for(&worker);
    // Without its daemon, the node keeps its key and its sessions.
    lab.run_lab("kill", &["--daemon", "w2"]).success();
    receiver.wait_for(&worker);
    lab.drover("m1", "node rm --force w2").success();
    eventually("the removed node has no access", || {
        (0..3).try_for_each(|_| receiver.check_dropped(&worker, &manager))
    });

    // No daemon restores the rules.
    lab.run_lab("kill", &["--daemon", "w1"]).success();
    lab.sh("w1", "nft flush ruleset").success();
    lab.sh("w2", "nft delete table inet drover_tunnel").success();
    for sender in outsiders.iter().chain([&forged]) {
        receiver.check_dropped(sender, &manager).unwrap();
    }
    lab.run_lab("start", &["w1"]).success();

    lab.drover("m1", DISABLE).success();
    for sender in &outsiders {
        receiver.check_dropped(sender, &on_host("m1", &w1)).unwrap();
    }
    // Only encryption stops this sender.
    receiver.wait_for(&forged);
}

fn join(lab: &Lab, host: &str) {
    let token = lab.drover("m1", "swarm join-token -q worker").success();
    lab.drover(host, &format!("swarm join --token {token} {}:2377", lab.address("m1"))).success();
}

#[derive(Debug)]
struct Sender {
    host: &'static str,
    /// The words before the command, which select a network namespace.
    prefix: String,
    /// The destination, and optionally the source.
    addresses: String,
}

/// A container on an overlay, whose datagrams are written to a file.
struct Receiver<'a> {
    lab: &'a Lab,
    vni: String,
    _process: BackgroundProcess,
}

impl<'a> Receiver<'a> {
    /// Also starts a container `outsider` on the default bridge of each node.
    fn start(lab: &'a Lab) -> Self {
        lab.load_on_all_hosts(&image_archive("busybox"));
        for host in ["m1", "w1"] {
            lab.drover(host, "run -d --name outsider busybox sleep 100000").success();
        }
        lab.docker("m1", "network create --driver overlay --attachable --subnet 10.77.0.0/24 back").success();
        lab.drover("w1", "run -d --name receiver --network back --ip 10.77.0.100 busybox sleep 100000")
            .success();
        let format = r#"{{index .Options "com.docker.network.driver.overlay.vxlanid_list"}}"#;
        let vni = lab.drover("m1", &format!("network inspect --format '{format}' back")).success();
        let listen =
            format!("exec {} {PYTHON} -c '{PRINT_DATAGRAMS}'", enter_container(lab, "w1", "receiver"));
        let output = File::create(lab.host_dir("w1").join("received")).unwrap();
        let process =
            BackgroundProcess::start_redirected(lab.command_on("w1", &["sh", "-c", &listen]).stdout(output));
        Self { lab, vni, _process: process }
    }

    /// Sends datagrams until one arrives.
    fn wait_for(&self, sender: &Sender) {
        let id = rand::random();
        eventually("a datagram arrives", || {
            self.send(sender, id);
            if self.has_received(id) { Ok(()) } else { Err(format!("none of {sender:?}")) }
        });
    }

    /// Checks that a datagram of `sender` is missing when a later one of `node` has arrived.
    fn check_dropped(&self, sender: &Sender, node: &Sender) -> Result<(), String> {
        let id = rand::random();
        self.send(sender, id);
        self.wait_for(node);
        if self.has_received(id) { Err(format!("{sender:?} has reached the overlay")) } else { Ok(()) }
    }

    fn send(&self, Sender { host, prefix, addresses }: &Sender, id: u64) {
        let script = tests_dir().join("e2e/networks/encryption/vxlan.py");
        self.lab
            .sh(host, &format!("{prefix} {PYTHON} {} {} {id} {addresses}", script.display(), self.vni))
            .success();
    }

    fn has_received(&self, id: u64) -> bool {
        fs::read_to_string(self.lab.host_dir("w1").join("received")).unwrap().contains(&id.to_string())
    }
}
