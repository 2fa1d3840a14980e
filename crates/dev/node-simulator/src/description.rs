//! What a node reports about its host.

use std::net::Ipv4Addr;

use identity::{Issuer, NodeIdentity};
use model::{EngineDescription, FormatVersion, LogDriver, NodeDescription, Platform, Plugin, TlsInfo};
use wire::pb;

/// In the range for benchmarks (RFC 2544), to which the hosts of a lab have no route.
const FIRST_ADDRESS: Ipv4Addr = Ipv4Addr::new(198, 18, 0, 1);

pub fn hostname(number: u32) -> String {
    format!("simulated-{number}")
}

pub fn hello(number: u32, identity: &NodeIdentity) -> pb::Hello {
    let Issuer { subject, public_key } = identity.issuer().clone();
    let description = NodeDescription {
        hostname: hostname(number),
        platform: Platform { architecture: std::env::consts::ARCH.into(), os: "linux".into() },
        nano_cpus: 8_000_000_000,
        memory_bytes: 64 << 30,
        generic: Vec::new(),
        engine: EngineDescription {
            version: env!("CARGO_PKG_VERSION").into(),
            labels: [("rack".to_owned(), (number / 40).to_string())].into(),
            plugins: plugins(),
        },
        tls_info: TlsInfo {
            trust_root_pem: identity.first_root_pem().to_owned(),
            issuer_subject: subject,
            issuer_public_key: public_key,
        },
        volumes: model::VolumeInventory::default(),
        port_failures: Vec::new(),
        host_networks: vec!["198.18.0.0/15".parse().expect("the subnet is valid")],
        tunnel: None,
        path_mtu: None,
    };
    let address = Ipv4Addr::from_bits(FIRST_ADDRESS.to_bits() + number).to_string();
    pb::Hello { description: Some((&description).into()), address }
}

fn plugins() -> Vec<Plugin> {
    let plugin = |kind: &str, name: &str| Plugin { kind: kind.into(), name: name.into() };
    let others = [
        plugin("Network", "overlay"),
        plugin("Volume", "local"),
        Plugin::image_registry(),
        Plugin::host_ip(),
        Plugin::encryption(),
        Plugin::client_address(),
        Plugin::format(FormatVersion::CURRENT),
    ];
    LogDriver::NAMES.iter().map(|name| plugin("Log", name)).chain(others).collect()
}
