//! Joining a Raft group.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use identity::Latency;
use tokio::time::{Instant, timeout};
use wire::pb;

use crate::config::Config;
use crate::error::{MemberError, StartError};
use crate::forward::add_request;
use crate::member::Peer;
use crate::transport::client;

/// The time limit of a call to one manager.
const CALL_TIMEOUT: Duration = Duration::from_secs(5);
/// The time limit for connecting to a joining manager; shorter than its request timeout.
const REACHABLE_TIMEOUT: Duration = Duration::from_secs(3);
const RETRY_BACKOFF: Duration = Duration::from_millis(200);

/// Asks the managers at `via`, and the leader that they name, to add this one. Returns the members of the
/// group.
pub(crate) async fn join(
    config: &Config,
    addresses: &[String],
    tls: &identity::Tls,
) -> Result<BTreeMap<u64, Peer>, StartError> {
    let deadline = Instant::now() + config.join_timeout;
    let fail = |reason: String| StartError::Join { via: addresses.to_vec(), reason };
    let mut reason = "no address was given".to_owned();
    let mut queue: VecDeque<String> = addresses.iter().cloned().collect();
    while let Some(address) = queue.pop_front() {
        match ask(config, &address, tls).await {
            JoinOutcome::Added(peers) => return Ok(peers),
            JoinOutcome::Refused(reason) => return Err(StartError::Refused(reason)),
            JoinOutcome::Redirect(leader) => queue.push_front(leader),
            JoinOutcome::Retry(retry_reason) => reason = format!("{address}: {retry_reason}"),
        }
        if Instant::now() >= deadline {
            break;
        }
        if queue.is_empty() {
            tokio::time::sleep(RETRY_BACKOFF).await;
            queue.extend(addresses.iter().cloned());
        }
    }
    Err(fail(reason))
}

/// What a manager replies to a request to join.
enum JoinOutcome {
    Added(BTreeMap<u64, Peer>),
    Refused(String),
    Redirect(String),
    Retry(String),
}

async fn ask(config: &Config, address: &str, tls: &identity::Tls) -> JoinOutcome {
    let mut client = client(address, tls);
    let response = match tls.latency().timeout(CALL_TIMEOUT, client.add_member(add_request(config))).await {
        Ok(Ok(response)) => response.into_inner(),
        Ok(Err(status)) if is_final(&status) => return JoinOutcome::Refused(status.message().to_owned()),
        Ok(Err(status)) => return JoinOutcome::Retry(cause(&status)),
        Err(_) => return JoinOutcome::Retry("no answer".to_owned()),
    };
    let pb::MembershipResponse { not_leader, leader, refused, members } = response;
    if !refused.is_empty() {
        return JoinOutcome::Refused(refused);
    }
    if not_leader {
        return match leader.filter(|leader| leader.address != address) {
            Some(leader) => JoinOutcome::Redirect(leader.address),
            None => JoinOutcome::Retry("the managers have no leader".to_owned()),
        };
    }
    let peer = |member: pb::Member| {
        let pb::Member { raft_id, node_id, address } = member;
        (raft_id, Peer { node_id, address })
    };
    JoinOutcome::Added(members.into_iter().map(peer).collect())
}

/// Checks that this manager can connect to one that wants to join. A cluster of two with a member that nobody reaches
/// would have no quorum.
pub(crate) async fn check_reachable(address: &str, latency: &Latency) -> Result<(), MemberError> {
    let limit = REACHABLE_TIMEOUT + latency.to_managers() * timing::STALL_ROUND_TRIPS;
    let reason = match timeout(limit, identity::tcp::connect(address)).await {
        Ok(Ok(_)) => return Ok(()),
        Ok(Err(error)) => error.to_string(),
        Err(_) => format!("no answer within {} s", limit.as_secs()),
    };
    Err(MemberError::Refused(format!(
        "the leader cannot connect to {address}, where the new manager says it is reached ({reason}): check its \
         --advertise-addr and the firewalls between them"
    )))
}

fn is_final(status: &tonic::Status) -> bool {
    matches!(status.code(), tonic::Code::PermissionDenied | tonic::Code::InvalidArgument)
}

/// Returns the innermost cause of a failed call. The outer errors only say that it failed.
pub(crate) fn cause(status: &tonic::Status) -> String {
    let mut source = std::error::Error::source(status);
    let mut text = status.message().to_owned();
    while let Some(error) = source {
        text = error.to_string();
        source = error.source();
    }
    text
}
