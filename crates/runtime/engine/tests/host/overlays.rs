//! A fake cluster with one attachable network, `shared`, whose addresses are allocated in order.

use std::collections::BTreeMap;
use std::net::Ipv4Addr;
use std::sync::{Mutex, MutexGuard};

use async_trait::async_trait;
use engine::{AttachableNetwork, AttachedContainer, Error, ErrorKind};
use network::Network;

/// The ID of the network.
pub const SHARED: &str = "0000000000000000000shared";
const SUBNET: &str = "10.99.0.0/24";

pub struct FakeClusterNetworks {
    network: Network,
    state: Mutex<State>,
}

#[derive(Default)]
pub struct State {
    /// The attached containers by address.
    pub attached: BTreeMap<Ipv4Addr, AttachedContainer>,
    /// Whether the managers are unreachable.
    pub is_unreachable: bool,
    last: u8,
}

impl FakeClusterNetworks {
    pub fn new(network: Network) -> FakeClusterNetworks {
        FakeClusterNetworks { network, state: Mutex::default() }
    }

    pub fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap()
    }

    /// Configures the overlay network on this host, or removes it.
    pub async fn apply_overlay(&self, is_present: bool) {
        let overlay = network::Overlay {
            network_id: SHARED.into(),
            vni: 4097,
            subnet: SUBNET.parse().unwrap(),
            port: 4789,
            mtu: Some(1300),
            node_addresses: Vec::new(),
            routes: Vec::new(),
            peers: Vec::new(),
            virtual_ips: Vec::new(),
            is_isolated: false,
            transparent_proxies: None,
            translated_proxies: None,
            overflow_subnet: None,
        };
        self.network.set_underlay(Some(Ipv4Addr::LOCALHOST.into())).await.unwrap();
        self.network.apply(if is_present { std::slice::from_ref(&overlay) } else { &[] }).await.unwrap();
    }
}

#[async_trait]
impl engine::ClusterNetworks for FakeClusterNetworks {
    fn is_outside_cluster(&self) -> bool {
        false
    }

    async fn find(&self, name: &str) -> Result<AttachableNetwork, Error> {
        match name {
            "shared" | SHARED => Ok(AttachableNetwork {
                id: SHARED.into(),
                name: "shared".into(),
                is_internal: false,
                subnet_chosen: Some(SUBNET.into()),
                node_network: None,
            }),
            "shut" => Err(Error::new(ErrorKind::Forbidden, "network shut not manually attachable")),
            _ => Err(Error::not_found(format!("network {name} not found"))),
        }
    }

    async fn attach_container(
        &self,
        _network_id: &str,
        container: AttachedContainer,
    ) -> Result<Ipv4Addr, Error> {
        let address = {
            let mut state = self.state();
            if state.is_unreachable {
                return Err(Error::new(ErrorKind::Unavailable, "no manager answers"));
            }
            let existing =
                state.attached.iter().find(|(_, attached)| attached.container == container.container);
            let address = container.address.or(existing.map(|(address, _)| *address)).unwrap_or_else(|| {
                state.last += 1;
                Ipv4Addr::new(10, 99, 0, 1 + state.last)
            });
            state.attached.insert(address, container);
            address
        };
        self.apply_overlay(true).await;
        Ok(address)
    }

    async fn detach_container(&self, container: &str, _network_id: Option<&str>) {
        self.state().attached.retain(|_, attached| attached.container != container);
    }
}
