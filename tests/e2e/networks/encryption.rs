//! Encrypted traffic between nodes: what crosses the network, who can send into overlays, and what connections survive.

mod access;
mod capture;
mod connection;
mod join;
mod switch;

use crate::support::{Lab, eventually};

const ENABLE: &str = "swarm update --data-path-encryption";
const DISABLE: &str = "swarm update --data-path-encryption=false";

/// Drops a UDP port in front of a host, as the firewall of a provider does.
fn block_port(lab: &Lab, host: &str, port: u16) {
    let chain = format!("type filter hook ingress device eth0 priority 0; udp dport {port} drop;");
    lab.sh(host, &format!("nft 'table netdev provider {{ chain filter {{ {chain} }}; }}'")).success();
}

/// Returns the words that run a command in the network namespace of a container. They also work without a daemon.
fn enter_container(lab: &Lab, host: &str, name: &str) -> String {
    let inspect =
        format!("drover inspect --format '{{{{.State.Pid}}}}' $(drover ps -q --filter name={name})");
    let (pid, _) = eventually(&format!("{name} runs on {host}"), || lab.sh(host, &inspect).into_result());
    format!("nsenter --net --target {pid}")
}
