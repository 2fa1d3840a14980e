//! XFRM policies that drop VXLAN from outside of the tunnel, also after a firewall has flushed the nftables rules.
//!
//! A policy cannot match the input link, and addresses can be forged. So the policies block all senders, and the sysctl
//! `disable_policy` exempts the link of the tunnel.

use std::fs;
use std::io::ErrorKind;
use std::net::{Ipv4Addr, Ipv6Addr};

use netlink::xfrm::{self, BlockPolicy, Port};
use netlink::{Difference, Differences, Protocol, Socket};

use crate::tunnel::{Error, LINK, SUBNET};

/// They tell these policies from those of the host's IPsec, which the kernel numbers from zero.
const INDEXES: [u32; 3] = [0x6477_6700, 0x6477_6708, 0x6477_6710];
/// Some earlier kernels apply `disable_policy` by cached route, or only to the first packet of a batch. They would
/// drop packets of the tunnel.
const KERNEL_MIN: [u32; 2] = [6, 1];

/// The policies of the calling thread's namespace.
#[derive(Debug, Default)]
pub(crate) enum Policies {
    /// Also before the first change, while those of an earlier process may exist.
    #[default]
    Unused,
    Installed {
        vxlan_port: u16,
    },
    /// The reason has been logged.
    Unavailable,
}

impl Policies {
    /// Adds what is missing. A failure is only logged, since the nftables rules drop the same packets.
    pub(crate) fn install(&mut self, vxlan_port: u16) {
        let Err(error) = add_missing(vxlan_port) else {
            *self = Policies::Installed { vxlan_port };
            return;
        };
        if !matches!(std::mem::replace(self, Policies::Unavailable), Policies::Unavailable) {
            tracing::warn!(
                error = format::error_chain(&error),
                "cannot install XFRM policies, so a flush of nftables lets clear text in; \
                 close {vxlan_port}/udp outside of {LINK}"
            );
        }
    }

    /// Returns the differences to what was installed.
    pub(crate) fn diff(&self) -> Result<Vec<Difference>, Error> {
        let Policies::Installed { vxlan_port } = *self else { return Ok(Vec::new()) };
        let socket = Socket::open(Protocol::Xfrm).map_err(Error::Socket)?;
        let mut all = Differences::default();
        for policy in desired(vxlan_port) {
            if !policy.exists(&socket)? {
                all.add_missing(format!("the XFRM policy {}", policy.index));
            }
        }
        if lacks_exemption() {
            all.push(format!("the sysctl disable_policy of {LINK}"), Some("1".into()), Some("0".into()));
        }
        Ok(all.into_vec())
    }

    /// Removes the policies, also those of an earlier process; idempotent.
    pub(crate) fn remove(&mut self) -> Result<(), Error> {
        *self = Policies::Unused;
        match Socket::open(Protocol::Xfrm) {
            Ok(socket) => Ok(INDEXES.into_iter().try_for_each(|index| xfrm::remove(&socket, index))?),
            // A host that does not offer XFRM to the daemon has none of its policies.
            Err(error) if xfrm::is_unsupported(&error) || error.kind() == ErrorKind::PermissionDenied => {
                Ok(())
            }
            Err(error) => Err(Error::Socket(error)),
        }
    }
}

fn desired(vxlan_port: u16) -> Vec<BlockPolicy> {
    let [ipv4, reflection, ipv6] = INDEXES;
    let (port, nodes) = (Port::Destination(vxlan_port), (SUBNET.address().into(), SUBNET.prefix()));
    let mut all = vec![
        BlockPolicy { index: ipv4, source: (Ipv4Addr::UNSPECIFIED.into(), 0), port },
        // The answer to this forged datagram would go through the tunnel to the VXLAN socket of a node.
        BlockPolicy { index: reflection, source: nodes, port: Port::Source(vxlan_port) },
    ];
    if fs::metadata("/proc/sys/net/ipv6").is_ok() {
        all.push(BlockPolicy { index: ipv6, source: (Ipv6Addr::UNSPECIFIED.into(), 0), port });
    }
    all
}

fn add_missing(vxlan_port: u16) -> Result<(), Error> {
    const RELEASE: &str = "/proc/sys/kernel/osrelease";
    if !is_supported(&fs::read_to_string(RELEASE).map_err(Error::file("read", RELEASE))?) {
        return Err(Error::KernelTooOld);
    }
    if lacks_exemption() {
        fs::write(exemption_path(), "1").map_err(Error::file("set the sysctl", exemption_path()))?;
    }
    let socket = Socket::open(Protocol::Xfrm).map_err(Error::Socket)?;
    for policy in desired(vxlan_port) {
        if !policy.exists(&socket)? {
            // That of an earlier cluster may have another port.
            xfrm::remove(&socket, policy.index)?;
            policy.add(&socket)?;
        }
    }
    Ok(())
}

fn exemption_path() -> String {
    format!("/proc/sys/net/ipv4/conf/{LINK}/disable_policy")
}

/// Returns `true` if the link exists, and policies apply to its packets.
fn lacks_exemption() -> bool {
    fs::read_to_string(exemption_path()).is_ok_and(|value| value.trim() == "0")
}

fn is_supported(release: &str) -> bool {
    release.split(|it: char| !it.is_ascii_digit()).map_while(|it| it.parse::<u32>().ok()).ge(KERNEL_MIN)
}

#[cfg(test)]
mod tests {
    use super::is_supported;

    #[test]
    fn kernels_before_6_1_get_no_policies() {
        assert_eq!(["6.1.0-48-amd64\n", "6.12.3", "7.0"].map(is_supported), [true; 3]);
        assert_eq!(["5.19.17", "6.0.9", ""].map(is_supported), [false; 3]);
    }
}
