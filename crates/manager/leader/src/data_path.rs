//! The settings of the data path on which all nodes must agree: the phase of encryption, and the path MTU.

use consensus::Proposer;
use model::{Cluster, NodeState};
use store::View;

use crate::cluster_loop;

/// Updates these settings while this manager is the leader, until Raft has stopped.
pub async fn reconcile_data_path(proposer: Proposer) {
    let log =
        |cluster: &Cluster| tracing::info!(?cluster.encryption, cluster.path_mtu, "the data path changes");
    cluster_loop::run(proposer, next_settings, log).await;
}

fn next_settings(view: &View) -> Option<Cluster> {
    let cluster = view.cluster()?;
    let (encryption, path_mtu) = (encryption::next_state(view), path_mtu(view));
    let is_changed = (encryption, path_mtu) != (cluster.encryption, cluster.path_mtu);
    is_changed.then(|| Cluster { encryption, path_mtu, ..(**cluster).clone() })
}

/// Returns the smallest path MTU of live nodes.
fn path_mtu(view: &View) -> Option<u32> {
    let live = view.nodes().filter(|node| node.status.state != NodeState::Down);
    live.filter_map(|node| node.description.as_ref()?.path_mtu).min()
}

#[cfg(test)]
mod tests {
    use store::Change;
    use testkit::notation;

    use super::*;

    #[test]
    fn path_mtu_is_the_smallest_of_live_nodes() {
        let mut view = notation::parse("node a");

        for (words, reported, expected) in [
            ("b", Some(1400), Some(1400)),
            ("c", Some(1300), Some(1300)),
            ("c down", Some(1300), Some(1400)),
            ("d", None, Some(1400)),
        ] {
            let mut node = notation::node(words);
            node.description.as_mut().unwrap().path_mtu = reported;
            view.apply_unchecked(&Change::Put(node.into()));

            assert_eq!(path_mtu(&view), expected, "{words}");
        }
    }
}
