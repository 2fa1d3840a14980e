//! The end of the connections of users who may have been removed.

use std::time::Duration;

use authorization::Principal;
use consensus::Proposer;

/// The time without a leader after which a manager closes the connections of users. It outlasts an election, and the
/// refusal of a new request.
const ISOLATION_MAX: Duration = Duration::from_secs(15);

/// Waits until a user is removed, or this manager would no longer learn of that. A user who has been removed before gets
/// a response with the reason instead.
pub(super) async fn wait_until_revoked(principal: &Principal, proposer: &Proposer) {
    let mut views = proposer.views();
    let is_known = principal.find(&views.borrow()).is_ok();
    let removal = async { is_known && views.wait_for(|view| principal.find(view).is_err()).await.is_ok() };
    tokio::select! {
        true = removal => {}
        () = wait_for_isolation(proposer) => {}
    }
}

/// Also ends when this host is no longer a manager.
async fn wait_for_isolation(proposer: &Proposer) {
    let mut statuses = proposer.statuses();
    while statuses.wait_for(|status| status.leader.is_none()).await.is_ok() {
        let has_leader = async { statuses.wait_for(|status| status.leader.is_some()).await.is_ok() };
        if tokio::time::timeout(ISOLATION_MAX, has_leader).await != Ok(true) {
            return;
        }
    }
}
