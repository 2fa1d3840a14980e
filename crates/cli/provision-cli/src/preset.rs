//! The production preset: the settings of `cluster create`, which `--production` selects for other commands.
//!
//! It only supplies defaults: a setting that has a value keeps it. The cluster stores the settings, not the preset.

use std::net::IpAddr;

use anyhow::{Context as _, Result};
use engine_json::{ClusterLabels, Labels};
pub use provision::address_pool;

/// The flag of the daemon that belongs to the preset. It is a setting of each host, which the cluster does not store.
pub const DAEMON_FLAG: &str = "registry-port-read-only";

/// Returns the labels of the settings that the preset turns on, and that are off in a cluster with these labels.
pub fn missing_protections(labels: &Labels) -> Vec<&'static str> {
    let labels = ClusterLabels::from(labels.clone());
    let settings = labels.extensions();
    let protections = [
        (label::DATA_PATH_ENCRYPTION.name, settings.encrypts_data_path),
        (label::REFUSE_RISKS.name, settings.refuses_risks),
        (label::CHECK_REQUESTS.name, settings.checks_requests),
    ];
    protections.into_iter().filter(|(_, is_on)| !is_on).map(|(name, _)| name).collect()
}

/// Adds the settings that the labels of a cluster lack. The proxy subnet avoids `used_networks`, which are addresses
/// with their prefix lengths.
pub fn apply(labels: &mut Labels, used_networks: &[(IpAddr, u8)]) -> Result<()> {
    for name in missing_protections(labels) {
        labels.entry(name.to_owned()).or_insert_with(|| true.to_string());
    }
    if !labels.contains_key(label::PROXY_SUBNET.name) {
        let subnet = provision::proxy_subnet(used_networks)
            .context("no private subnet is free: name one with --proxy-subnet")?;
        labels.insert(label::PROXY_SUBNET.name.to_owned(), subnet);
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn free_subnet_is_needed_only_if_the_cluster_has_no_proxy_subnet() {
        let everything = [(IpAddr::from([10, 0, 0, 1]), 8), (IpAddr::from([172, 16, 0, 1]), 12)];
        let mut chosen = Labels::from([(label::PROXY_SUBNET.name.to_owned(), "192.168.7.0/24".to_owned())]);

        assert!(apply(&mut Labels::new(), &everything).is_err());
        assert!(apply(&mut chosen, &everything).is_ok());
    }
}
