//! Cancels the calls to a leader that has been replaced.

use std::time::Duration;

use consensus::Status;
use tokio::sync::watch;

/// Returns the result of a call, or `None` after the timeout or once the leader has another address than `address`.
///
/// In a large or distant cluster, the timeout is much longer than an election. A caller that waited for it would report
/// nothing to the next leader meanwhile, and would count the wait as an [outage](crate::outage).
pub(crate) async fn call_leader<T>(
    mut statuses: watch::Receiver<Status>,
    address: &str,
    timeout: Duration,
    call: impl Future<Output = T>,
) -> Option<T> {
    let is_replaced = |status: &Status| status.leader.as_ref().is_some_and(|it| it.address != address);
    tokio::select! {
        result = tokio::time::timeout(timeout, call) => result.ok(),
        _ = statuses.wait_for(is_replaced) => None,
    }
}

#[cfg(test)]
mod tests {
    use std::future::{pending, ready};

    use futures_util::FutureExt;

    use super::*;
    use crate::isolation::tests::status;

    const TIMEOUT: Duration = Duration::from_secs(11);

    #[tokio::test(start_paused = true)]
    async fn unanswered_call_ends_with_the_election_of_another_leader() {
        let (statuses, watched) = watch::channel(status(Some("m1")));
        let mut call = Box::pin(call_leader(watched, "m1", TIMEOUT, pending::<()>()));

        let has_ended = [Some("m1"), None, Some("m2")].map(|leader| {
            statuses.send_replace(status(leader));
            call.as_mut().now_or_never().is_some()
        });

        assert_eq!(has_ended, [false, false, true]);
    }

    #[tokio::test(start_paused = true)]
    async fn call_to_the_current_leader_ends_with_its_result_or_the_timeout() {
        let (_statuses, watched) = watch::channel(status(Some("m1")));

        assert_eq!(call_leader(watched.clone(), "m1", TIMEOUT, ready(7)).await, Some(7));
        assert_eq!(call_leader(watched, "m1", TIMEOUT, pending::<()>()).await, None);
    }
}
