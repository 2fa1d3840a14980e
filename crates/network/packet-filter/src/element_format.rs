//! Text for the elements of this crate's tables.

use std::net::Ipv4Addr;

use netlink::nft::{ElementData, ElementFormatter};

use crate::data_path;

/// The formatter for the elements of all tables.
pub(crate) const ELEMENT_FORMATTER: ElementFormatter = ElementFormatter { element, data };

fn element(map: &str, key: &[u8]) -> Option<String> {
    let address = |offset: usize| address_at(key, offset);
    let port = |offset: usize| key.get(offset..offset + 2).map(|port| u16::from_be_bytes([port[0], port[1]]));
    let slot = |offset: usize| Some(u32::from_ne_bytes(key.get(offset..offset + 4)?.try_into().ok()?));
    let protocol = |offset: usize| match key.get(offset) {
        Some(6) => "tcp",
        Some(17) => "udp",
        Some(_) | None => "?",
    };
    match map {
        "ports" => port(4).map(|port| format!("the published port {port}/{}", protocol(0))),
        "ports_at" => address(0)
            .zip(port(8))
            .map(|(address, port)| format!("the published port {address}:{port}/{}", protocol(4))),
        "targets" => port(4).map(|port| format!("the target port {port}/{}", protocol(0))),
        "virtual" => address(0).map(|address| format!("the virtual IP {address}")),
        "virtual_ports" => {
            address(0).zip(port(4)).map(|(address, port)| format!("port {port} of the virtual IP {address}"))
        }
        "counts" => address(0).map(|address| format!("the number of backends of {address}")),
        "backends" => address(0)
            .zip(slot(4))
            .map(|(address, slot)| format!("backend {} of {address}", u64::from(slot) + 1)),
        data_path::NODES => data_path::format_node(key),
        _ => None,
    }
}

fn data(data: ElementData<'_>) -> String {
    match data {
        ElementData::Nothing => String::new(),
        ElementData::Chain(chain) => chain.trim_start_matches("of_").to_owned(),
        ElementData::Value(value) => {
            let address = address_at(value, 0).unwrap_or(Ipv4Addr::UNSPECIFIED);
            match value.get(4..6) {
                Some(port) => format!("{address}:{}", u16::from_be_bytes([port[0], port[1]])),
                None => address.to_string(),
            }
        }
    }
}

pub(crate) fn address_at(bytes: &[u8], offset: usize) -> Option<Ipv4Addr> {
    <[u8; 4]>::try_from(bytes.get(offset..offset + 4)?).ok().map(Ipv4Addr::from)
}
