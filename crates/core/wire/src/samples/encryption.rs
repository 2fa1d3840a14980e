//! Random settings and statuses of tunnels.

use super::*;
use crate::assignment::{AssignedDataPath, AssignedTunnel};

pub(super) fn state() -> BoxedStrategy<Encryption> {
    (settings(), any::<(bool, bool)>())
        .prop_map(|(tunnel, (is_disabling, is_confirmed))| Encryption { tunnel, is_disabling, is_confirmed })
        .boxed()
}

pub(super) fn status() -> BoxedStrategy<TunnelStatus> {
    let implementation = select(vec![TunnelImplementation::Kernel, TunnelImplementation::UserSpace]);
    (any::<u64>(), btree_map(any::<u64>(), key(), 0..3), maybe(implementation), vec(node_id(), 0..3), text())
        .prop_map(|(epoch, keys, implementation, unreachable, error)| TunnelStatus {
            epoch,
            keys,
            implementation,
            unreachable,
            error,
        })
        .boxed()
}

pub(super) fn data_path() -> BoxedStrategy<AssignedDataPath> {
    let tunnel = (settings(), any::<u16>())
        .prop_map(|(settings, data_path_port)| Box::new(AssignedTunnel { settings, data_path_port }));
    (maybe(key()), any::<bool>(), maybe(tunnel), any::<Option<u32>>(), any::<bool>())
        .prop_map(|(tunnel_key, is_probed, tunnel, path_mtu, is_confined)| AssignedDataPath {
            tunnel_key,
            is_probed,
            tunnel,
            path_mtu,
            is_confined,
        })
        .boxed()
}

fn settings() -> impl Strategy<Value = TunnelSettings> {
    use EncryptionPhase::{Enforced, Prepared, Probing, Sending};
    (select(vec![Prepared, Probing, Sending, Enforced]), any::<(u64, u16, u64, Option<u64>)>()).prop_map(
        |(phase, (epoch, port, key_generation, next_key_generation))| TunnelSettings {
            phase,
            epoch,
            port,
            key_generation,
            next_key_generation,
        },
    )
}

fn key() -> impl Strategy<Value = TunnelKey> {
    any::<[u8; 32]>().prop_map(TunnelKey)
}
