//! The addresses that are left to a dockerd on this host, which may start after this daemon.

use std::net::Ipv4Addr;

use docker_host::DockerHost;
use network::{Ipv4Net, Settings};

use super::file::{ConfigFile, Owner};

const DOCKER0_DEFAULT: (Ipv4Addr, u8) = (Ipv4Addr::new(172, 17, 0, 1), 16);
const WARNING: &str = "not used, since dockerd needs it";

/// Removes the keys from Docker's file whose addresses only one daemon can have.
pub fn remove_addresses(file: &mut ConfigFile) -> anyhow::Result<()> {
    if file.owner() != Owner::Docker {
        return Ok(());
    }
    for key in ["bip", "fixed-cidr-v6", "metrics-addr"] {
        if file.take::<String>(key)?.is_some_and(|address| !address.is_empty()) {
            file.warn(key, WARNING);
        }
    }
    if file.take::<Vec<String>>("hosts")?.unwrap_or_default().iter().any(|host| host.starts_with("tcp://")) {
        file.warn("hosts", WARNING);
    }
    Ok(())
}

/// Returns the subnets that the bridges of this daemon avoid.
pub fn subnets(docker: &DockerHost, settings: &Settings) -> Vec<Ipv4Net> {
    // If docker0 has another subnet, the usual reason is that the network of the site uses this one.
    let default = settings.bip.is_none().then_some(DOCKER0_DEFAULT);
    let addresses = docker.bridge_addresses().into_iter().chain(default);
    addresses.filter_map(|(address, prefix)| Ipv4Net::new(address, prefix)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn addresses_are_removed_only_from_the_file_of_docker() {
        let json = r#"{"bip": "10.9.0.1/24", "fixed-cidr-v6": "fd00::/64", "metrics-addr": ":9323",
            "hosts": ["tcp://127.0.0.1:2375"]}"#;
        let (mut own, mut of_docker) =
            (ConfigFile::from_json(json), ConfigFile::from_json(json).with_owner(Owner::Docker));

        remove_addresses(&mut own).unwrap();
        remove_addresses(&mut of_docker).unwrap();

        assert!(own.take::<String>("bip").unwrap().is_some());
        assert_eq!(of_docker.finish().unwrap().iter().filter(|text| text.ends_with(WARNING)).count(), 4);
    }
}
