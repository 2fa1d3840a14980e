//! Features of services and networks that Docker accepts and Drover does not support.

use crate::{Invalid, NetworkSpec, Protocol, ServiceSpec};

/// The supported MTUs: from the minimum of IPv4 to the largest one that devices support.
const MTU_RANGE: std::ops::RangeInclusive<u32> = 576..=65_000;

impl ServiceSpec {
    /// Returns the reason for refusing a service that uses an unsupported feature.
    pub fn unsupported_reason(&self) -> Option<String> {
        let port = self.endpoint.ports.iter().find(|port| port.protocol == Protocol::Sctp)?;
        Some(format!("port {}/sctp cannot be published: use tcp or udp", port.target))
    }
}

impl NetworkSpec {
    /// Returns the reason for refusing a network of the cluster that uses an unsupported feature.
    pub fn unsupported_reason(&self) -> Option<String> {
        if self.is_overlay() && !self.config_from.is_empty() {
            return Some("an overlay has the same settings on all nodes: leave out --config-from".to_owned());
        }
        if !self.is_overlay() && !matches!(self.driver.as_str(), "bridge" | "macvlan") {
            return Some(format!(
                "the driver of a cluster's network cannot be {}: use overlay, bridge or macvlan",
                self.driver
            ));
        }
        if !matches!(self.ipam.driver.as_str(), "" | "default") {
            return Some(format!("the ipam driver {} is not supported: use default", self.ipam.driver));
        }
        None
    }

    /// Refuses an MTU that an overlay cannot have.
    pub fn validate_mtu(&self) -> Result<(), Invalid> {
        match self.driver_opts.get(Self::MTU_OPTION) {
            Some(mtu) if !mtu.parse().is_ok_and(|mtu| MTU_RANGE.contains(&mtu)) => {
                let (least, most) = (MTU_RANGE.start(), MTU_RANGE.end());
                Err(Invalid::because(format!(
                    "com.docker.network.driver.mtu={mtu} must be a number from {least} to {most}"
                )))
            }
            _ => Ok(()),
        }
    }
}
