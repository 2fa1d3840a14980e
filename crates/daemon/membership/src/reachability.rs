//! The checks that a joining node can reach the rest of its cluster.

use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use identity::Role;

use super::error::NodeError;

/// Allows for two lost SYN segments on a distant link.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);

/// Refuses a data path address of an IP version that no manager advertises.
pub fn check_ip_version(own: IpAddr, managers: &[String]) -> Result<(), NodeError> {
    let managers = managers.iter().filter_map(|manager| Some(manager.parse::<SocketAddr>().ok()?.ip()));
    let (same, other): (Vec<_>, Vec<_>) = managers.partition(|manager| manager.is_ipv4() == own.is_ipv4());
    match other.first() {
        Some(&manager) if same.is_empty() => Err(NodeError::OtherIpVersion { own, manager }),
        Some(_) | None => Ok(()),
    }
}

/// Returns `false` for a worker that has reached the cluster over its own IP version, or by name. It keeps using that
/// address, which may be the only one that it reaches, such as that of a load balancer.
pub fn needs_advertised_address(role: Role, own: IpAddr, contacted: &str) -> bool {
    role == Role::Manager
        || contacted.parse::<SocketAddr>().is_ok_and(|address| address.is_ipv4() != own.is_ipv4())
}

/// Refuses a node that has reached the cluster at `contacted`, but reaches none of the advertised addresses.
/// One is enough, since managers may be down.
pub async fn check_managers(contacted: &str, managers: &[String]) -> Result<(), NodeError> {
    if managers.is_empty() || managers.iter().any(|manager| manager == contacted) {
        return Ok(());
    }
    let mut attempts: FuturesUnordered<_> = managers.iter().cloned().map(connection_failure).collect();
    let mut failures = Vec::new();
    while let Some(failure) = attempts.next().await {
        let Some(failure) = failure else { return Ok(()) };
        failures.push(failure);
    }
    Err(NodeError::ManagersUnreachable(failures))
}

async fn connection_failure(manager: String) -> Option<String> {
    match tokio::time::timeout(CONNECT_TIMEOUT, identity::tcp::connect(&manager)).await {
        Ok(Ok(_)) => None,
        Ok(Err(error)) => Some(format!("{manager}: {error}")),
        Err(_) => Some(format!("{manager}: no answer within {} s", CONNECT_TIMEOUT.as_secs())),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_workers_may_depend_on_a_load_balancer() {
        let own = IpAddr::from([192, 0, 2, 2]);

        assert!(!needs_advertised_address(Role::Worker, own, "192.0.2.9:2377"));
        assert!(!needs_advertised_address(Role::Worker, own, "managers.example:2377"));
        assert!(needs_advertised_address(Role::Worker, own, "[fd00::9]:2377"));
        assert!(needs_advertised_address(Role::Manager, own, "192.0.2.9:2377"));
    }
}
