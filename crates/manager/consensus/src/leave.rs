//! Leaving a Raft group without a running replica.

use std::collections::{BTreeSet, VecDeque};
use std::time::Duration;

use wire::pb;

use crate::error::MemberError;
use crate::join::cause;
use crate::transport::client;

/// The time limit of a call to one manager.
const CALL_TIMEOUT: Duration = Duration::from_secs(5);

/// Asks the managers at `via`, and the leader that they name, to remove a member. This is idempotent: it
/// succeeds if the member is not in the group.
pub async fn leave(raft_id: u64, addresses: &[String], tls: &identity::Tls) -> Result<(), MemberError> {
    let mut last = MemberError::NoLeader;
    let mut visited = BTreeSet::new();
    let mut queue: VecDeque<String> = addresses.iter().cloned().collect();
    while let Some(address) = queue.pop_front() {
        if !visited.insert(address.clone()) {
            continue;
        }
        let mut client = client(&address, tls);
        let call = client.remove_member(pb::RemoveMemberRequest { raft_id });
        let response = match tls.latency().timeout(CALL_TIMEOUT, call).await {
            Ok(Ok(response)) => response.into_inner(),
            Ok(Err(status)) => {
                last = MemberError::Refused(format!("{address}: {}", cause(&status)));
                continue;
            }
            Err(_) => {
                last = MemberError::Unknown;
                continue;
            }
        };
        match response {
            pb::MembershipResponse { refused, .. } if !refused.is_empty() => {
                last = MemberError::Refused(refused);
            }
            pb::MembershipResponse { not_leader: false, .. } => return Ok(()),
            pb::MembershipResponse { leader, .. } => {
                queue.extend(leader.map(|leader| leader.address));
            }
        }
    }
    Err(last)
}
