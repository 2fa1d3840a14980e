//! The certificates of all nodes expire while they are off.

use super::runbook::Runbook;
use super::{join_token, node_id, start_daemons, stop_daemons};
use crate::support::{Lab, eventually};

#[test]
fn nodes_recover_from_expired_certificates() {
    let lab = Lab::start_for_faults("expired", 1, 1);
    let mut page = Runbook::open(&lab, "repair/expired-certificates");
    use_known_root(&lab);
    page.set("TOKEN", join_token(&lab, "worker"));
    let worker = node_id(&lab, "w1");

    stop_worker(&lab);
    stop_daemons(&lab, &["m1"]);
    expire_certificate(&lab, "m1");
    expire_certificate(&lab, "w1");
    start_daemons(&lab, &["w1"]);
    for heading in ["Symptom", "Command", "Result"] {
        page.follow(heading);
    }
    assert!(has_valid_certificate(&lab, "m1") && has_valid_certificate(&lab, "w1"));
    assert_eq!(node_id(&lab, "w1"), worker);

    stop_worker(&lab);
    lab.drover("m1", "node rm w1").success();
    expire_certificate(&lab, "w1");
    start_daemons(&lab, &["w1"]);
    page.follow("The node was removed meanwhile");
    assert_ne!(node_id(&lab, "w1"), worker);
}

/// Gives the cluster a root whose key the test has: the cluster itself issues no certificates for less than an hour.
fn use_known_root(lab: &Lab) {
    let dir = lab.host_dir("m1");
    let script = format!(
        "set -e; cd {}
         openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 3650 -subj /CN=ca \
             -keyout ca.key -out ca.pem
         drover swarm ca --rotate --quiet --ca-cert ca.pem --ca-key ca.key",
        dir.display()
    );
    lab.sh("m1", &script).success();
    let root = std::fs::read_to_string(dir.join("ca.pem")).unwrap();
    for host in lab.hosts() {
        eventually(&format!("{host} trusts only the new root"), || {
            let identity = std::fs::read_to_string(identity_file(lab, host)).unwrap();
            let roots = identity.split_once("Trusted roots:").unwrap().1;
            if roots.trim() == root.trim() { Ok(()) } else { Err(roots.to_owned()) }
        });
    }
}

fn stop_worker(lab: &Lab) {
    stop_daemons(lab, &["w1"]);
    eventually("w1 is down", || {
        let nodes = lab.nodes("m1")?;
        if nodes.get("w1").is_some_and(|node| node.0 == "Down") { Ok(()) } else { Err(format!("{nodes:?}")) }
    });
}

/// Signs the certificate of a node again, with a validity of no time at all, and waits until that is over.
fn expire_certificate(lab: &Lab, host: &str) {
    let script = format!(
        "set -e; cd {}; file={}
         openssl pkey -in $file > identity
         openssl x509 -x509toreq -in $file -key $file -copy_extensions copy |
             openssl x509 -req -copy_extensions copy -CA ca.pem -CAkey ca.key -days 0 >> identity
         sed -n '/^Trusted roots:/,$p' $file >> identity
         cp identity $file",
        lab.host_dir("m1").display(),
        identity_file(lab, host)
    );
    lab.sh(host, &script).success();
    eventually("the certificate has expired", || {
        if has_valid_certificate(lab, host) { Err("it is valid".to_owned()) } else { Ok(()) }
    });
}

fn has_valid_certificate(lab: &Lab, host: &str) -> bool {
    lab.sh(host, &format!("openssl x509 -noout -checkend 0 -in {}", identity_file(lab, host))).is_success()
}

fn identity_file(lab: &Lab, host: &str) -> String {
    lab.host_dir(host).join("data/swarm/identity.pem").display().to_string()
}
