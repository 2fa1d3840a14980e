//! What `cluster create --restore` adds to the creation of a cluster.

use std::time::Duration;

use anyhow::{Result, bail, ensure};
use client::context_store::StoredContext;
use client::endpoint::{self, Inputs};
use client::{EngineClient, Route};
use engine_json::{OperationLine, StateRestoreRequest};
use provision::{Host, Membership};
use serde_json::Value;

use crate::cluster;
use crate::execution::UNCHANGED;

/// The time after which the cluster of a context counts as lost.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(20);

/// Returns the context with the name of the cluster, or `None` if its managers are lost and the new ones replace it.
pub async fn unless_lost(stored: Option<StoredContext>, hosts: &[&Host]) -> Result<Option<StoredContext>> {
    let Some(context) = stored.clone().filter(|context| context.cluster_id.is_some()) else {
        return Ok(stored);
    };
    let inputs = Inputs { context_flag: Some(context.name.clone()), ..Inputs::default() };
    let engine = EngineClient::new(endpoint::choose(&inputs, |_| Ok(context.clone()))?.host);
    let Ok(Ok(cluster)) = tokio::time::timeout(ANSWER_TIMEOUT, cluster::read(&engine)).await else {
        return Ok(None);
    };
    // A restored cluster has the id of the former one, so only its nodes tell them apart.
    let is_repeated = cluster.nodes.iter().any(|node| {
        hosts.iter().any(|host| host.facts.membership == Membership::Node { id: node.id.clone() })
    });
    ensure!(
        is_repeated,
        "the cluster of the context {} still answers: choose another name for a rehearsal\n{UNCHANGED}",
        context.name
    );
    Ok(stored)
}

/// Makes this host the first manager.
pub async fn restore_state(engine: &EngineClient, request: &StateRestoreRequest) -> Result<()> {
    let body = engine.post_raw(Route::new(StateRestoreRequest::PATH), request).await?;
    for line in serde_json::Deserializer::from_slice(&body).into_iter::<OperationLine<Value>>() {
        match line? {
            OperationLine::Progress(_) => {}
            OperationLine::Error(message) => bail!(message),
            OperationLine::Result(_) => return Ok(()),
        }
    }
    bail!("the daemon has sent no result")
}

/// Returns `true` for a node of a state that was restored from a target. It cannot return, so a new host may have its name.
pub fn is_former_node(node: &engine_json::Node) -> bool {
    node.status.state == "down" && node.status.addr.is_empty() && !node.description.hostname.is_empty()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn plan_ignores_only_the_nodes_of_a_restored_state() {
        for (state, address, name, is_former) in [
            ("down", "", "a", true),
            ("down", "192.0.2.1", "a", false),
            ("down", "", "", false),
            ("unknown", "", "a", false),
        ] {
            let node = serde_json::json!({"Status": {"State": state, "Addr": address}, "Description": {"Hostname": name}});

            assert_eq!(
                is_former_node(&serde_json::from_value(node).unwrap()),
                is_former,
                "{state} {address} {name}"
            );
        }
    }
}
