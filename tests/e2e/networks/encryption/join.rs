//! The settings of a cluster that the `docker` client has created, and joins through firewalls.

use super::block_port;
use crate::support::{Lab, Service, eventually, fetch_from_replicas};

#[test]
fn new_cluster_is_encrypted_and_admits_only_nodes_with_a_working_tunnel() {
    let lab = &Lab::start_with("encryption-join", 2, 1, &["--no-init"]);
    let manager = lab.address("m1").to_string();
    lab.docker("m1", &format!("swarm init --advertise-addr {manager}")).success();
    // The leader stores the state of the tunnel after the first report of its node. That outdates the version which
    // the client has read.
    eventually("the settings are updated", || {
        lab.docker("m1", "swarm update --dispatcher-heartbeat 5s").into_result()
    });
    lab.drover("m1", "swarm settings --format {{.Name}}={{.Value}}").prints(&[
        "DataPathEncryption=true",
        "DataPathEncryptionPort=4790",
        "ProxySubnet=10.254.0.0/16",
    ]);
    let join = |host, role| {
        let token = lab.docker("m1", &format!("swarm join-token -q {role}")).success();
        lab.docker(host, &format!("swarm join --token {token} {manager}:2377"))
    };
    block_port(lab, "m2", 4790);
    let chain = "type filter hook input priority 0; iifname dwg0 drop;";
    lab.sh("w1", &format!("nft 'table inet own {{ chain input {{ {chain} }}; }}'")).success();

    std::thread::scope(|scope| {
        scope.spawn(|| join("m2", "manager").fails_with(&["4790/udp", &manager]));
        join("w1", "worker").fails_with(&["4789/udp", "dwg0", &manager]);
    });

    assert_eq!(lab.docker("m1", "node ls -q").success().lines().count(), 1);
    for host in ["m2", "w1"] {
        assert_eq!(lab.docker(host, "info --format {{.Swarm.LocalNodeState}}").success(), "inactive");
        assert!(!lab.sh(host, "ip link").success().contains("dwg0"), "{host}");
    }

    lab.sh("m2", "nft delete table netdev provider").success();
    lab.sh("w1", "nft delete table inet own").success();
    join("m2", "manager").success();
    join("w1", "worker").success();

    Service::create(lab, "m1", "web", "--mode global --publish 8080:8080 drover/whoami")
        .wait_until_running(3);
    eventually("all replicas answer", || fetch_from_replicas(lab.address("w1"), 8080, 3));
}
