//! Messages of nodes that were removed from the group, under a Raft id that this manager does not know.
//!
//! A demoted node keeps a manager's certificate until it expires. It may also have been promoted again while this manager
//! was away, and be the leader from which it has to catch up. Only another member can tell these cases apart.

use std::time::Duration;

use tokio::task::JoinSet;
use wire::pb;

use crate::handle::Raft;
use crate::member::is_raft_id_of;
use crate::status::Status;

/// The time limit of the call to each member, which includes connecting.
const CALL_TIMEOUT: Duration = Duration::from_secs(3);

/// Returns `true` if a node was removed from the group at some time.
pub(crate) fn was_removed(status: &Status, node_id: &str) -> bool {
    node_id.parse().is_ok_and(|node| status.removed.iter().any(|raft_id| is_raft_id_of(node, *raft_id)))
}

/// Returns `true` if another member confirms that a node is in the group with this Raft id.
pub(crate) async fn has_rejoined<V>(raft: &Raft<V>, node_id: &str, raft_id: u64) -> bool
where
    V: Clone + Send + Sync + 'static,
{
    let members = raft.status().borrow().members.clone();
    let mut calls = JoinSet::new();
    for member in members.iter().filter(|member| member.raft_id != raft.config().raft_id) {
        let mut client = raft.client(&member.address);
        let call = async move { client.list_members(pb::ListMembersRequest {}).await };
        calls.spawn(tokio::time::timeout(raft.latency().manager_timeout(CALL_TIMEOUT), call));
    }
    let is_sender = |member: &pb::Member| member.raft_id == raft_id && member.node_id == node_id;
    while let Some(result) = calls.join_next().await {
        match result {
            Ok(Ok(Ok(response))) if response.get_ref().members.iter().any(is_sender) => return true,
            Ok(_) | Err(_) => {}
        }
    }
    false
}
