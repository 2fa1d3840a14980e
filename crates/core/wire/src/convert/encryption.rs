//! Conversion of the settings and statuses of tunnels.

use bytes::Bytes;
use model::{Encryption, TunnelKey, TunnelSettings, TunnelStatus};

use crate::Error;
use crate::assignment::{AssignedDataPath, AssignedTunnel};
use crate::field::Field;

messages! {
    Encryption { tunnel, is_disabling, is_confirmed }
    TunnelSettings { phase, epoch, port, key_generation, next_key_generation }
    TunnelStatus { epoch, keys, implementation, unreachable, error }
    AssignedDataPath { tunnel_key, is_probed, tunnel, path_mtu, is_confined }
    AssignedTunnel { settings, data_path_port }
}

entries! { TunnelKey { generation: u64 => public_key: TunnelKey } }

impl Field<Bytes> for TunnelKey {
    fn encode(&self) -> Bytes {
        Bytes::copy_from_slice(&self.0)
    }

    fn decode(bytes: Bytes) -> Result<Self, Error> {
        let key = bytes.as_ref().try_into();
        key.map(Self).map_err(|_| Error::value(format!("{} bytes are not a key", bytes.len())))
    }
}
