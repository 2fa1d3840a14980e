//! A service with a policy behind a published port.

use std::net::SocketAddr;

use ingress::{AppProtocol, Ingress, Load, Policy, ServiceCounters, Table};

use crate::support::{self, eventually, publish, start};

/// The id of the service, which is also that of the first service of an `EdgeProxy`.
pub const ID: &str = "0";

pub struct Service {
    pub ingress: Ingress,
    pub port: u16,
    protocol: AppProtocol,
}

pub fn table(port: u16, protocol: AppProtocol, policy: Policy, backends: &[SocketAddr]) -> Table {
    let mut table = support::table(port, protocol, backends);
    table.ports.get_mut(&port).unwrap().tcp_service_id = ID.into();
    table.policies.insert(ID.into(), policy);
    table
}

pub fn wait_for_queue(ingress: &Ingress, length: u64) {
    eventually(&format!("{length} clients wait"), || ingress.service_counters()[0].waiting == length);
}

impl Service {
    pub fn start(protocol: AppProtocol, policy: Policy, backends: &[SocketAddr]) -> Service {
        let ingress = start();
        let port = publish(&ingress, |port| table(port, protocol, policy, backends));
        Service { ingress, port, protocol }
    }

    pub fn update(&self, policy: Policy, backends: &[SocketAddr]) {
        assert!(self.ingress.apply(table(self.port, self.protocol, policy, backends)).is_empty());
    }

    pub fn counters(&self) -> ServiceCounters {
        self.ingress.service_counters().remove(0)
    }

    pub fn load(&self) -> Load {
        self.ingress.load()[ID]
    }
}
