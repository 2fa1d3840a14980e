//! WireGuard in the kernel and in user space, behind the same operations.

use netlink::Ipv4Net;
use netlink::wireguard::{Client, Device, Peer};
use userspace_wireguard::WireGuard;

use crate::tunnel::{Error, Key, LINK, peers};

/// Where WireGuard runs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Implementation {
    Kernel,
    UserSpace,
}

pub(crate) enum Driver<'a> {
    Kernel(Client),
    UserSpace(&'a WireGuard),
}

impl<'a> Driver<'a> {
    pub(crate) fn open(implementation: Implementation, process: &'a WireGuard) -> Result<Self, Error> {
        Ok(match implementation {
            Implementation::Kernel => Driver::Kernel(Client::open(LINK)?),
            Implementation::UserSpace => Driver::UserSpace(process),
        })
    }

    /// Returns the actual state, which is empty if no process serves the link.
    pub(crate) fn read(&self) -> Result<Device, Error> {
        match self {
            Driver::Kernel(client) => Ok(client.device()?),
            Driver::UserSpace(process) => Ok(process.status().map(from_user_space).unwrap_or_default()),
        }
    }

    /// Sets the whole state. Unchanged peers keep their sessions, unless the key or the port changes.
    pub(crate) fn configure(
        &self,
        private_key: &Key,
        port: u16,
        desired: &[Peer],
        actual: &Device,
    ) -> Result<(), Error> {
        let client = match self {
            Driver::Kernel(client) => client,
            Driver::UserSpace(process) => {
                return Ok(process.configure(private_key, port, &to_user_space(desired))?);
            }
        };
        if actual.port != port || actual.public_key != Some(userspace_wireguard::public_key(private_key)) {
            // Only new peers get a handshake at once.
            client.reset(private_key, port)?;
            return Ok(client.set_peers(desired)?);
        }
        let (removed, changed) = peers::changes(desired, actual);
        removed.iter().try_for_each(|key| client.remove_peer(key))?;
        Ok(client.set_peers(&changed)?)
    }

    pub(crate) fn add_peers(&self, peers: &[Peer]) -> Result<(), Error> {
        match self {
            Driver::Kernel(client) => Ok(client.set_peers(peers)?),
            Driver::UserSpace(process) => Ok(process.update_peers(&[], &to_user_space(peers))?),
        }
    }
}

fn to_user_space(peers: &[Peer]) -> Vec<userspace_wireguard::Peer> {
    let convert =
        |Peer { public_key, allowed_ips, endpoint, keepalive_seconds }: &Peer| userspace_wireguard::Peer {
            public_key: *public_key,
            address: allowed_ips.first().map(|net| net.address()),
            endpoint: *endpoint,
            keepalive_seconds: *keepalive_seconds,
        };
    peers.iter().map(convert).collect()
}

fn from_user_space(status: userspace_wireguard::Status) -> Device {
    let peers = status.peers.into_iter().map(|found| {
        let userspace_wireguard::Peer { public_key, address, endpoint: _, keepalive_seconds } = found.peer;
        let allowed_ips = Vec::from_iter(address.and_then(|address| Ipv4Net::new(address, 32)));
        (Peer { public_key, allowed_ips, endpoint: found.endpoint, keepalive_seconds }, found.last_handshake)
    });
    Device { public_key: Some(status.public_key), port: status.port, peers: peers.collect() }
}
