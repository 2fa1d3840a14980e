//! Conversion of nodes.

use std::net::IpAddr;

use bytes::Bytes;
use model::{
    DrainMode, EngineDescription, Node, NodeDescription, NodeSpec, NodeStatus, PortFailure, Timestamp,
    TlsInfo, Version,
};

use crate::field::{
    convert_enum, convert_list, convert_number, convert_optional, convert_required, to_messages,
};
use crate::{Error, pb};

impl From<&Node> for pb::Node {
    fn from(node: &Node) -> Self {
        let Node { id, meta, spec, spec_based_on, drain_mode, role, description, status, number } = node;
        Self {
            id: Some((*id).into()),
            meta: Some(meta.into()),
            spec: Some(spec.into()),
            spec_based_on: spec_based_on.0,
            is_drain_graceful: *drain_mode == DrainMode::Graceful,
            role: pb::Role::from(*role).into(),
            description: description.as_deref().map(Into::into),
            status: Some(status.into()),
            number: *number,
        }
    }
}

impl TryFrom<pb::Node> for Node {
    type Error = Error;

    fn try_from(node: pb::Node) -> Result<Self, Error> {
        let pb::Node { id, meta, spec, spec_based_on, is_drain_graceful, role, description, status, number } =
            node;
        Ok(Self {
            id: convert_required(id, "id")?,
            meta: convert_required(meta, "meta")?,
            spec: convert_required(spec, "spec")?,
            spec_based_on: Version(spec_based_on),
            drain_mode: if is_drain_graceful { DrainMode::Graceful } else { DrainMode::Immediate },
            role: convert_enum(role, "role")?,
            description: convert_optional(description, "description")?.map(Box::new),
            status: convert_required(status, "status")?,
            number,
        })
    }
}

impl From<&NodeSpec> for pb::NodeSpec {
    fn from(spec: &NodeSpec) -> Self {
        let NodeSpec { name, labels, role, availability } = spec;
        Self {
            name: name.clone(),
            labels: labels.clone(),
            role: pb::Role::from(*role).into(),
            availability: pb::Availability::from(*availability).into(),
        }
    }
}

impl TryFrom<pb::NodeSpec> for NodeSpec {
    type Error = Error;

    fn try_from(spec: pb::NodeSpec) -> Result<Self, Error> {
        let pb::NodeSpec { name, labels, role, availability } = spec;
        Ok(Self {
            name,
            labels,
            role: convert_enum(role, "role")?,
            availability: convert_enum(availability, "availability")?,
        })
    }
}

impl From<&NodeStatus> for pb::NodeStatus {
    fn from(status: &NodeStatus) -> Self {
        let NodeStatus { state, message, address, restart_deadline } = status;
        let address = match address {
            None => Bytes::new(),
            Some(IpAddr::V4(address)) => Bytes::copy_from_slice(&address.octets()),
            Some(IpAddr::V6(address)) => Bytes::copy_from_slice(&address.octets()),
        };
        Self {
            state: pb::NodeState::from(*state).into(),
            message: message.clone(),
            address,
            restart_deadline: restart_deadline.map(|time| time.0),
        }
    }
}

impl TryFrom<pb::NodeStatus> for NodeStatus {
    type Error = Error;

    fn try_from(status: pb::NodeStatus) -> Result<Self, Error> {
        let pb::NodeStatus { state, message, address, restart_deadline } = status;
        let address = if address.is_empty() {
            None
        } else if let Ok(octets) = <[u8; 4]>::try_from(address.as_ref()) {
            Some(IpAddr::from(octets))
        } else if let Ok(octets) = <[u8; 16]>::try_from(address.as_ref()) {
            Some(IpAddr::from(octets))
        } else {
            return Err(Error::field("address", format!("{} bytes are not an address", address.len())));
        };
        Ok(Self {
            state: convert_enum(state, "state")?,
            message,
            address,
            restart_deadline: restart_deadline.map(Timestamp),
        })
    }
}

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
            tls_info: tls_info.map(Into::into).unwrap_or_default(),
            volumes: model::VolumeInventory { volumes, removed },
            port_failures: convert_list(port_failures, "port_failures")?,
            host_networks: convert_list(host_networks, "host_networks")?,
            tunnel: convert_optional(tunnel, "tunnel")?,
            path_mtu,
        })
    }
}

impl From<&PortFailure> for pb::PortFailure {
    fn from(failure: &PortFailure) -> Self {
        let PortFailure { port, protocol, error, since } = failure;
        Self {
            port: (*port).into(),
            protocol: pb::Protocol::from(*protocol).into(),
            error: error.clone(),
            since: since.0,
        }
    }
}

impl TryFrom<pb::PortFailure> for PortFailure {
    type Error = Error;

    fn try_from(failure: pb::PortFailure) -> Result<Self, Error> {
        let pb::PortFailure { port, protocol, error, since } = failure;
        Ok(Self {
            port: convert_number(port, "port")?,
            protocol: convert_enum(protocol, "protocol")?,
            error,
            since: Timestamp(since),
        })
    }
}

impl From<&EngineDescription> for pb::EngineDescription {
    fn from(engine: &EngineDescription) -> Self {
        let EngineDescription { version, labels, plugins } = engine;
        Self { version: version.clone(), labels: labels.clone(), plugins: to_messages(plugins) }
    }
}

impl From<pb::EngineDescription> for EngineDescription {
    fn from(engine: pb::EngineDescription) -> Self {
        let pb::EngineDescription { version, labels, plugins } = engine;
        Self { version, labels, plugins: plugins.into_iter().map(Into::into).collect() }
    }
}

impl From<&TlsInfo> for pb::TlsInfo {
    fn from(tls_info: &TlsInfo) -> Self {
        let TlsInfo { trust_root_pem: root_pem, issuer_subject, issuer_public_key } = tls_info;
        Self {
            root_pem: root_pem.clone(),
            issuer_subject: issuer_subject.clone().into(),
            issuer_public_key: issuer_public_key.clone().into(),
        }
    }
}

impl From<pb::TlsInfo> for TlsInfo {
    fn from(tls_info: pb::TlsInfo) -> Self {
        let pb::TlsInfo { root_pem, issuer_subject, issuer_public_key } = tls_info;
        Self {
            trust_root_pem: root_pem,
            issuer_subject: issuer_subject.into(),
            issuer_public_key: issuer_public_key.into(),
        }
    }
}

same!(Platform { architecture, os });
same!(Plugin { kind, name });
