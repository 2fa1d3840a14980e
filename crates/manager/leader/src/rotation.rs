//! Ends the rotation of the certificate authority (CA) once every node has a certificate of the new CA.
//!
//! The rotation also waits for nodes that are down, since they could not reconnect without the old CA. Removing such
//! a node lets the rotation continue.

use consensus::Proposer;
use model::{Cluster, RootRotation};
use store::View;

use crate::cluster_loop;

/// Ends rotations while this manager is the leader, until Raft has stopped.
pub async fn finish_ca_rotations(proposer: Proposer) {
    let log = |_: &Cluster| {
        tracing::info!("every node has a certificate of the new CA, the old CA is not trusted any more");
    };
    cluster_loop::run(proposer, finish_rotation, log).await;
}

/// Returns the cluster object without the old CA, if all nodes have reported a certificate of the new one.
fn finish_rotation(view: &View) -> Option<Cluster> {
    let cluster = view.cluster()?;
    let RootRotation { root_ca, cross_signed_pem: _, tls_info, join_tokens } =
        cluster.root_rotation.clone()?;
    let has_rotated = |node: &model::Node| {
        node.description.as_ref().is_some_and(|description| description.tls_info == tls_info)
    };
    view.nodes().all(|node| has_rotated(node)).then(|| Cluster {
        root_ca,
        join_tokens,
        root_rotation: None,
        ..(**cluster).clone()
    })
}

#[cfg(test)]
mod tests {
    use model::{JoinTokens, RootCa, TlsInfo};
    use store::Change;
    use testkit::notation::parse;

    use super::*;

    /// Returns the TLS info of a node with a certificate of this CA, while the first one is trusted.
    fn tls_info(root: &str) -> TlsInfo {
        TlsInfo { trust_root_pem: "first".into(), issuer_subject: Vec::new(), issuer_public_key: root.into() }
    }

    /// Returns the CA and join token after a check of nodes with certificates of these CAs.
    fn after(nodes: &[&str], next: Option<&str>) -> Option<(String, String)> {
        let node_texts: Vec<_> = (0..nodes.len()).map(|number| format!("node n{number}")).collect();
        let mut view = parse(&node_texts.join(" | "));
        let nodes_before: Vec<_> = view.nodes().map(|node| (**node).clone()).collect();
        for (mut node, root) in nodes_before.into_iter().zip(nodes) {
            node.status.state =
                if root.contains("down") { model::NodeState::Down } else { node.status.state };
            let root = root.trim_end_matches(" down");
            match (&mut node.description, root) {
                (description, "unheard") => *description = None,
                (Some(description), _) => description.tls_info = tls_info(root),
                (None, _) => unreachable!("nodes of the notation are described"),
            }
            view.apply_unchecked(&Change::Put(node.into()));
        }
        let mut cluster = (**view.cluster().unwrap()).clone();
        cluster.root_rotation = next.map(|next| RootRotation {
            root_ca: RootCa { certificate_pem: next.into(), key_pem: String::new() },
            cross_signed_pem: String::new(),
            tls_info: tls_info(next),
            join_tokens: JoinTokens { worker: format!("token of {next}"), manager: String::new() },
        });
        view.apply_unchecked(&Change::Put(cluster.into()));
        let cluster = finish_rotation(&view)?;
        assert_eq!(cluster.root_rotation, None);
        Some((cluster.root_ca.certificate_pem, cluster.join_tokens.worker))
    }

    #[test]
    fn next_root_takes_over_when_every_node_has_a_certificate_of_it() {
        let cases: &[(&[&str], Option<&str>, Option<&str>)] = &[
            (&["first", "first"], None, None),
            (&["first", "first"], Some("second"), None),
            (&["second", "first"], Some("second"), None),
            (&["second", "second"], Some("second"), Some("second")),
            // A node that is down could not reconnect.
            (&["second", "first down"], Some("second"), None),
            (&["second", "second down"], Some("second"), Some("second")),
            // A node that was admitted and has not reported yet.
            (&["second", "unheard"], Some("second"), None),
            // A second rotation replaced an unfinished one.
            (&["second", "first"], Some("third"), None),
            (&["second", "third"], Some("third"), None),
            (&["third", "third"], Some("third"), Some("third")),
            // Back to the first CA.
            (&["second", "first"], Some("first"), None),
            (&["first", "first"], Some("first"), Some("first")),
        ];

        for (nodes, next, expected) in cases {
            let expected = expected.map(|root| (root.to_owned(), format!("token of {root}")));

            assert_eq!(after(nodes, *next), expected, "{nodes:?} {next:?}");
        }
    }
}
