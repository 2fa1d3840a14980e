//! Requests that only the leader can serve, forwarded to it from any manager.

use tokio::time::{Instant, timeout_at};
use tonic::Status as Failed;
use wire::pb;

use crate::error::{MemberError, ProposeError};
use crate::handle::{LocalChangeError, Raft};
use crate::member::Member;
use crate::replica::Applied;

/// The result of one attempt.
enum Attempt<T, E> {
    Done(Result<T, E>),
    /// The request had no effect and can be retried, possibly with another leader.
    Retry,
}

/// Proposes an entry and waits until this manager has applied it.
pub(crate) async fn propose<V>(raft: &Raft<V>, entry: Vec<u8>) -> Result<Applied, ProposeError>
where
    V: Clone + Send + Sync + 'static,
{
    raft.check(&entry)?;
    let deadline = Instant::now() + raft.latency().manager_timeout(raft.config().propose_timeout);
    loop {
        let leader = wait_for_leader(raft, deadline).await.map_err(|missing| match missing {
            Missing::Leader => ProposeError::NoLeader,
            Missing::Stopped => ProposeError::Stopped { reason: raft.stop_reason() },
        })?;
        let attempt = if leader.raft_id == raft.config().raft_id {
            propose_as_leader(raft, entry.clone()).await
        } else {
            forward_proposal(raft, &leader, entry.clone(), deadline).await
        };
        match attempt {
            Attempt::Done(result) => return result,
            Attempt::Retry => pause(raft).await,
        }
        if Instant::now() >= deadline {
            return Err(ProposeError::Busy);
        }
    }
}

async fn propose_as_leader<V>(raft: &Raft<V>, entry: Vec<u8>) -> Attempt<Applied, ProposeError>
where
    V: Clone + Send + Sync + 'static,
{
    match raft.propose_local(entry).await {
        Err(ProposeError::NotLeader { .. } | ProposeError::Busy) => Attempt::Retry,
        done => Attempt::Done(done),
    }
}

async fn forward_proposal<V>(
    raft: &Raft<V>,
    leader: &Member,
    entry: Vec<u8>,
    deadline: Instant,
) -> Attempt<Applied, ProposeError>
where
    V: Clone + Send + Sync + 'static,
{
    let mut client = raft.client(&leader.address);
    let size = entry.len();
    let response =
        match timeout_at(deadline, client.propose(pb::ProposeRequest { entry: entry.into() })).await {
            Ok(Ok(response)) => response.into_inner(),
            Ok(Err(status)) if was_never_sent(&status) => {
                return Attempt::Retry;
            }
            Ok(Err(status)) => {
                tracing::debug!(%status, "a forwarded change got no answer");
                return Attempt::Done(Err(ProposeError::Unknown));
            }
            Err(_) => return Attempt::Done(Err(ProposeError::Unknown)),
        };
    match response.refusal() {
        pb::ProposeRefusal::None => {}
        pb::ProposeRefusal::NotLeader | pb::ProposeRefusal::Busy | pb::ProposeRefusal::Stopped => {
            return Attempt::Retry;
        }
        pb::ProposeRefusal::DiskFull => return Attempt::Done(Err(ProposeError::DiskFull)),
        pb::ProposeRefusal::Unknown => return Attempt::Done(Err(ProposeError::Unknown)),
        pb::ProposeRefusal::TooLarge => {
            let limit = crate::ENTRY_BYTES_MAX;
            return Attempt::Done(Err(ProposeError::TooLarge { size, limit }));
        }
    }
    let applied = Applied { index: response.index, outcome: response.outcome.to_vec() };
    match timeout_at(deadline, raft.wait_until_applied(applied.index)).await {
        Ok(true) => Attempt::Done(Ok(applied)),
        Ok(false) | Err(_) => Attempt::Done(Err(ProposeError::Unknown)),
    }
}

/// Returns whether a call failed before anything of it was sent: no connection came about, or the one there was had closed.
pub(crate) fn was_never_sent(status: &Failed) -> bool {
    let mut source = std::error::Error::source(status);
    while let Some(error) = source {
        let is_unsent = error.is::<tonic::ConnectError>()
            || error.downcast_ref::<hyper::Error>().is_some_and(hyper::Error::is_canceled);
        if is_unsent {
            return true;
        }
        source = error.source();
    }
    false
}

/// Removes a member through the leader.
pub(crate) async fn remove_member<V>(raft: &Raft<V>, raft_id: u64) -> Result<(), MemberError>
where
    V: Clone + Send + Sync + 'static,
{
    let deadline = Instant::now() + raft.latency().manager_timeout(raft.config().propose_timeout);
    loop {
        let leader = wait_for_leader(raft, deadline).await.map_err(|missing| match missing {
            Missing::Leader => MemberError::NoLeader,
            Missing::Stopped => MemberError::Stopped { reason: raft.stop_reason() },
        })?;
        let attempt = if leader.raft_id == raft.config().raft_id {
            remove_as_leader(raft, raft_id).await
        } else {
            forward_removal(raft, &leader, raft_id, deadline).await
        };
        match attempt {
            Attempt::Done(result) => return result,
            Attempt::Retry => pause(raft).await,
        }
        if Instant::now() >= deadline {
            return Err(MemberError::Unknown);
        }
    }
}

async fn remove_as_leader<V>(raft: &Raft<V>, raft_id: u64) -> Attempt<(), MemberError>
where
    V: Clone + Send + Sync + 'static,
{
    match raft.remove_member_as_leader(raft_id).await {
        Ok(()) => Attempt::Done(Ok(())),
        Err(LocalChangeError::NotLeader) => Attempt::Retry,
        Err(LocalChangeError::Failed(error)) => Attempt::Done(Err(error)),
    }
}

async fn forward_removal<V>(
    raft: &Raft<V>,
    leader: &Member,
    raft_id: u64,
    deadline: Instant,
) -> Attempt<(), MemberError>
where
    V: Clone + Send + Sync + 'static,
{
    let mut client = raft.client(&leader.address);
    match timeout_at(deadline, client.remove_member(pb::RemoveMemberRequest { raft_id })).await {
        Ok(Ok(response)) => {
            let response = response.into_inner();
            match (response.not_leader, response.refused) {
                (true, _) => Attempt::Retry,
                (false, refused) if refused.is_empty() => Attempt::Done(Ok(())),
                (false, refused) => Attempt::Done(Err(MemberError::Refused(refused))),
            }
        }
        Ok(Err(status)) if was_never_sent(&status) => Attempt::Retry,
        Ok(Err(_)) | Err(_) => Attempt::Done(Err(MemberError::Unknown)),
    }
}

/// Returns the request with which a manager asks the leader to add it.
pub(crate) fn add_request(config: &crate::Config) -> pb::AddMemberRequest {
    let member = pb::Member {
        raft_id: config.raft_id,
        node_id: config.node_id.clone(),
        address: config.address.clone(),
    };
    pb::AddMemberRequest { member: Some(member) }
}

enum Missing {
    Leader,
    Stopped,
}

async fn wait_for_leader<V>(raft: &Raft<V>, deadline: Instant) -> Result<Member, Missing>
where
    V: Clone + Send + Sync + 'static,
{
    let deadline =
        deadline.min(Instant::now() + raft.latency().manager_timeout(raft.config().leader_timeout));
    let mut status = raft.status();
    let found = status.wait_for(|status| status.leader.is_some() || status.stopped.is_some());
    match timeout_at(deadline, found).await {
        Ok(Ok(status)) if status.stopped.is_some() => Err(Missing::Stopped),
        Ok(Ok(status)) => status.leader.clone().ok_or(Missing::Leader),
        Ok(Err(_)) => Err(Missing::Stopped),
        Err(_) => Err(Missing::Leader),
    }
}

/// Waits before the next attempt: what this manager knows of the leader is out of date by a message or two.
async fn pause<V>(raft: &Raft<V>)
where
    V: Clone + Send + Sync + 'static,
{
    tokio::time::sleep(raft.config().tick / 4).await;
}

#[cfg(test)]
mod tests {
    use hyper_util::rt::{TokioExecutor, TokioIo};

    use super::*;

    #[tokio::test]
    async fn call_on_a_closed_connection_was_never_sent() {
        let (client, _server) = tokio::io::duplex(1024);
        let handshake = hyper::client::conn::http2::handshake(TokioExecutor::new(), TokioIo::new(client));
        let (mut requests, connection) = handshake.await.unwrap();
        drop(connection);

        let error = requests.send_request(hyper::Request::new(String::new())).await.unwrap_err();

        assert!(was_never_sent(&Failed::from_error(error.into())));
        assert!(!was_never_sent(&Failed::cancelled("the other side may have done it")));
    }
}
