//! Conversion of the settings and statuses of tunnels.

use bytes::Bytes;
use model::{Encryption, TunnelKey, TunnelSettings, TunnelStatus};

use crate::assignment::{AssignedDataPath, AssignedTunnel};
use crate::field::{convert_enum, convert_number, convert_optional, convert_required};
use crate::{Error, pb};

impl From<&Encryption> for pb::Encryption {
    fn from(encryption: &Encryption) -> Self {
        let Encryption { tunnel, is_disabling, is_confirmed } = encryption;
        Self { tunnel: Some(tunnel.into()), is_disabling: *is_disabling, is_confirmed: *is_confirmed }
    }
}

impl TryFrom<pb::Encryption> for Encryption {
    type Error = Error;

    fn try_from(encryption: pb::Encryption) -> Result<Self, Error> {
        let pb::Encryption { tunnel, is_disabling, is_confirmed } = encryption;
        Ok(Self { tunnel: convert_required(tunnel, "tunnel")?, is_disabling, is_confirmed })
    }
}

impl From<&TunnelSettings> for pb::TunnelSettings {
    fn from(settings: &TunnelSettings) -> Self {
        let TunnelSettings { phase, epoch, port, key_generation, next_key_generation } = settings;
        Self {
            phase: pb::EncryptionPhase::from(*phase).into(),
            epoch: *epoch,
            port: (*port).into(),
            key_generation: *key_generation,
            next_key_generation: *next_key_generation,
        }
    }
}

impl TryFrom<pb::TunnelSettings> for TunnelSettings {
    type Error = Error;

    fn try_from(settings: pb::TunnelSettings) -> Result<Self, Error> {
        let pb::TunnelSettings { phase, epoch, port, key_generation, next_key_generation } = settings;
        Ok(Self {
            phase: convert_enum(phase, "phase")?,
            epoch,
            port: convert_number(port, "port")?,
            key_generation,
            next_key_generation,
        })
    }
}

impl From<&TunnelStatus> for pb::TunnelStatus {
    fn from(status: &TunnelStatus) -> Self {
        let TunnelStatus { epoch, keys, implementation, unreachable, error } = status;
        Self {
            epoch: *epoch,
            keys: keys
                .iter()
                .map(|(&generation, key)| pb::TunnelKey { generation, public_key: encode_key(key) })
                .collect(),
            implementation: implementation.map(|kind| pb::TunnelImplementation::from(kind).into()),
            unreachable: unreachable.iter().map(|node| (*node).into()).collect(),
            error: error.clone(),
        }
    }
}

impl TryFrom<pb::TunnelStatus> for TunnelStatus {
    type Error = Error;

    fn try_from(status: pb::TunnelStatus) -> Result<Self, Error> {
        let pb::TunnelStatus { epoch, keys, implementation, unreachable, error } = status;
        Ok(Self {
            epoch,
            keys: keys
                .iter()
                .map(|key| Ok((key.generation, decode_key(&key.public_key)?)))
                .collect::<Result<_, Error>>()?,
            implementation: implementation
                .map(|number| convert_enum(number, "implementation"))
                .transpose()?,
            unreachable: unreachable.into_iter().map(Into::into).collect(),
            error,
        })
    }
}

impl From<&AssignedDataPath> for pb::AssignedDataPath {
    fn from(data_path: &AssignedDataPath) -> Self {
        let AssignedDataPath { tunnel_key, is_probed, tunnel, path_mtu } = data_path;
        Self {
            tunnel_key: tunnel_key.as_ref().map(encode_key),
            is_probed: *is_probed,
            tunnel: tunnel.as_deref().map(Into::into),
            path_mtu: *path_mtu,
        }
    }
}

impl TryFrom<pb::AssignedDataPath> for AssignedDataPath {
    type Error = Error;

    fn try_from(data_path: pb::AssignedDataPath) -> Result<Self, Error> {
        let pb::AssignedDataPath { tunnel_key, is_probed, tunnel, path_mtu } = data_path;
        Ok(Self {
            tunnel_key: tunnel_key.as_deref().map(decode_key).transpose()?,
            is_probed,
            tunnel: convert_optional(tunnel, "tunnel")?.map(Box::new),
            path_mtu,
        })
    }
}

impl From<&AssignedTunnel> for pb::AssignedTunnel {
    fn from(tunnel: &AssignedTunnel) -> Self {
        let AssignedTunnel { settings, data_path_port } = tunnel;
        Self { settings: Some(settings.into()), data_path_port: (*data_path_port).into() }
    }
}

impl TryFrom<pb::AssignedTunnel> for AssignedTunnel {
    type Error = Error;

    fn try_from(tunnel: pb::AssignedTunnel) -> Result<Self, Error> {
        let pb::AssignedTunnel { settings, data_path_port } = tunnel;
        Ok(Self {
            settings: convert_required(settings, "settings")?,
            data_path_port: convert_number(data_path_port, "data_path_port")?,
        })
    }
}

fn encode_key(key: &TunnelKey) -> Bytes {
    Bytes::copy_from_slice(&key.0)
}

fn decode_key(bytes: &[u8]) -> Result<TunnelKey, Error> {
    bytes
        .try_into()
        .map(TunnelKey)
        .map_err(|_| Error::field("key", format!("{} bytes are not a key", bytes.len())))
}
