//! Clusters whose nodes have tunnels.

use model::{Cluster, Encryption, EncryptionPhase, Node, NodeId, TunnelKey, TunnelStatus};
use store::{Change, View};

use crate::notation;

/// The epoch and the key generation in [`cluster_in`].
pub const EPOCH: u64 = 1;

/// Returns a cluster that is to be encrypted, and whose nodes have all applied this phase.
pub fn cluster_in(phase: EncryptionPhase, text: &str) -> View {
    let mut view = notation::parse(text);
    view.advance_to(EPOCH);
    request(&mut view, "true");
    change_cluster(&mut view, |cluster| cluster.encryption = Some(Encryption::new(phase, 4790, EPOCH)));
    for (node, number) in view.clone().nodes().zip(1u8..) {
        let mut node = Node { number: Some(number.into()), ..(**node).clone() };
        let description = node.description.as_mut().expect("the notation describes nodes");
        let keys = [(EPOCH, TunnelKey([number; 32]))].into();
        description.tunnel = Some(TunnelStatus { epoch: EPOCH, keys, ..TunnelStatus::default() });
        view.apply_unchecked(&Change::Put(node.into()));
    }
    view
}

/// Sets the value of `--data-path-encryption`.
pub fn request(view: &mut View, value: &str) {
    change_cluster(view, |cluster| {
        cluster.spec.labels.insert(label::DATA_PATH_ENCRYPTION.name.into(), value.into());
    });
}

pub fn change_cluster(view: &mut View, change: impl FnOnce(&mut Cluster)) {
    let mut cluster = (**view.cluster().expect("the notation has a cluster")).clone();
    change(&mut cluster);
    view.apply_unchecked(&Change::Put(cluster.into()));
}

/// Changes what a node has reported about its tunnel.
pub fn report(view: &mut View, name: &str, change: impl FnOnce(&mut TunnelStatus)) {
    let mut node = node(view, name);
    change(node.description.as_mut().expect("the notation describes nodes").tunnel.get_or_insert_default());
    view.apply_unchecked(&Change::Put(node.into()));
}

pub fn node(view: &View, name: &str) -> Node {
    (**view.node(NodeId::from_bits(notation::id_bits(name))).expect(name)).clone()
}
