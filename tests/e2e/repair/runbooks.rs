//! The runbooks of `docs/repair` and `docs/operate`. Each test provokes the failures of a page, and runs the commands that it reads there.

mod changed_addresses;
mod expired_certificates;
mod full_disk;
mod locked_manager;
mod lost_disk;
mod lost_manager;
mod lost_quorum;
mod patching_hosts;
mod recipes;
pub mod runbook;

use crate::support::{Client, Lab, eventually};

fn stop_daemons(lab: &Lab, hosts: &[&str]) {
    lab.run_lab("kill", &[&["--daemon"], hosts].concat()).success();
}

fn start_daemons(lab: &Lab, hosts: &[&str]) {
    lab.run_lab("start", hosts).success();
}

fn node_id(lab: &Lab, host: &str) -> String {
    lab.drover(host, "info --format '{{.Swarm.NodeID}}'").success()
}

fn join_token(lab: &Lab, role: &str) -> String {
    lab.drover("m1", &format!("swarm join-token -q {role}")).success()
}

/// Makes `m1` the only one of three managers.
fn demote_m2_and_m3(lab: &Lab) {
    lab.drover("m1", "node demote m2 m3").success();
    eventually("m1 is the only manager", || {
        let nodes = lab.nodes("m1")?;
        let managers = nodes.values().filter(|(_, manager)| !manager.is_empty());
        if managers.count() == 1 { Ok(()) } else { Err(format!("{nodes:?}")) }
    });
    for host in ["m2", "m3"] {
        Client { lab, host, program: "docker" }.wait_for_output("node ls", "Worker nodes can't be used");
    }
}
