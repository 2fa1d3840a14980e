//! Encrypted traffic between nodes: what crosses the network, who can send into overlays, and what connections survive.

mod access;
mod capture;
mod connection;
mod switch;

use crate::support::{Lab, eventually};

const ENABLE: &str = "swarm update --data-path-encryption";
const DISABLE: &str = "swarm update --data-path-encryption=false";

/// Returns the words that run a command in the network namespace of a container. They also work without a daemon.
fn enter_container(lab: &Lab, host: &str, name: &str) -> String {
    let inspect =
        format!("drover inspect --format '{{{{.State.Pid}}}}' $(drover ps -q --filter name={name})");
    let (pid, _) = eventually(&format!("{name} runs on {host}"), || lab.sh(host, &inspect).into_result());
    format!("nsenter --net --target {pid}")
}
