//! Conversion of nodes.

use model::{
    DrainMode, EngineDescription, Node, NodeDescription, NodeSpec, NodeStatus, PortFailure, TlsInfo,
};

use crate::field::{Field, convert_list, convert_optional, convert_required, to_messages};
use crate::{Error, pb};

messages! {
    Node {
        id, meta, spec, spec_based_on, drain_mode as is_drain_graceful, drain_delay_end, role, description, status, number,
    }
    NodeSpec { name, labels, role, availability }
    NodeStatus { state, message, address with octets, restart_deadline }
    PortFailure { port, protocol, error, since }
    EngineDescription { version, labels, plugins }
    TlsInfo { trust_root_pem as root_pem, issuer_subject, issuer_public_key }
}

same!(Platform { architecture, os });
same!(Plugin { kind, name });

nested!(NodeDescription as pb::NodeDescription);

impl From<&NodeDescription> for pb::NodeDescription {
    fn from(description: &NodeDescription) -> Self {
        let NodeDescription {
            hostname,
            platform,
            nano_cpus,
            memory_bytes,
            generic,
            engine,
            tls_info,
            volumes,
            port_failures,
            host_networks,
            tunnel,
            path_mtu,
        } = description;
        Self {
            hostname: hostname.clone(),
            platform: Some(platform.into()),
            nano_cpus: *nano_cpus,
            memory_bytes: *memory_bytes,
            generic: to_messages(generic),
            engine: Some(engine.into()),
            tls_info: Some(tls_info.into()),
            volumes: Vec::new(),
            volume_details: to_messages(&volumes.volumes),
            removed_volumes: volumes.removed.iter().map(|id| (*id).into()).collect(),
            port_failures: to_messages(port_failures),
            host_networks: to_messages(host_networks),
            tunnel: tunnel.as_ref().map(Into::into),
            path_mtu: *path_mtu,
        }
    }
}

impl TryFrom<pb::NodeDescription> for NodeDescription {
    type Error = Error;

    fn try_from(description: pb::NodeDescription) -> Result<Self, Error> {
        let pb::NodeDescription {
            hostname,
            platform,
            nano_cpus,
            memory_bytes,
            generic,
            engine,
            tls_info,
            volumes,
            port_failures,
            host_networks,
            tunnel,
            path_mtu,
            volume_details,
            removed_volumes,
        } = description;
        let volumes = match volume_details.is_empty() {
            true => volumes.into_iter().map(model::NodeVolume::named).collect(),
            false => volume_details.into_iter().map(Into::into).collect(),
        };
        let removed = removed_volumes.into_iter().map(Into::into).collect();
        Ok(Self {
            hostname,
            platform: convert_required(platform, "platform")?,
            nano_cpus,
            memory_bytes,
            generic: convert_list(generic, "generic")?,
            engine: convert_required(engine, "engine")?,
            // Stored descriptions may lack it.
            tls_info: convert_optional(tls_info, "tls_info")?.unwrap_or_default(),
            volumes: model::VolumeInventory { volumes, removed },
            port_failures: convert_list(port_failures, "port_failures")?,
            host_networks: convert_list(host_networks, "host_networks")?,
            tunnel: convert_optional(tunnel, "tunnel")?,
            path_mtu,
        })
    }
}

impl Field<bool> for DrainMode {
    fn encode(&self) -> bool {
        *self == Self::Graceful
    }

    fn decode(is_graceful: bool) -> Result<Self, Error> {
        Ok(if is_graceful { Self::Graceful } else { Self::Immediate })
    }
}

/// An optional address as 0, 4 or 16 bytes.
mod octets {
    use std::net::IpAddr;

    use bytes::Bytes;

    use crate::Error;

    pub(super) fn encode(address: &Option<IpAddr>) -> Bytes {
        match address {
            None => Bytes::new(),
            Some(IpAddr::V4(address)) => Bytes::copy_from_slice(&address.octets()),
            Some(IpAddr::V6(address)) => Bytes::copy_from_slice(&address.octets()),
        }
    }

    pub(super) fn decode(bytes: Bytes) -> Result<Option<IpAddr>, Error> {
        if bytes.is_empty() {
            Ok(None)
        } else if let Ok(octets) = <[u8; 4]>::try_from(bytes.as_ref()) {
            Ok(Some(IpAddr::from(octets)))
        } else if let Ok(octets) = <[u8; 16]>::try_from(bytes.as_ref()) {
            Ok(Some(IpAddr::from(octets)))
        } else {
            Err(Error::value(format!("{} bytes are not an address", bytes.len())))
        }
    }
}
