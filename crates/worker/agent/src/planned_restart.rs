//! The announcement of a planned restart of the daemon.

use std::time::Duration;

use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use identity::Tls;
use timing::SessionTiming;
use tonic::{Code, Status};
use wire::pb;
use wire::pb::dispatcher_client::DispatcherClient;

/// The time after which the next manager is asked as well. There is no time to wait for a frozen one.
const HEDGING_DELAY: Duration = Duration::from_millis(100);

/// Asks the managers to keep this node's tasks while its daemon restarts, and waits until one has stored that.
///
/// The agent must have stopped, since a new session ends the restart.
pub async fn announce_restart(tls: &Tls, managers: &[String]) -> Result<(), Status> {
    let mut calls = FuturesUnordered::new();
    for (position, address) in (0u32..).zip(managers) {
        let mut client = DispatcherClient::new(identity::channel(address, tls));
        calls.push(async move {
            tokio::time::sleep(HEDGING_DELAY * position).await;
            client.announce_restart(pb::AnnounceRestartRequest {}).await
        });
    }
    let answer = tls.latency().session_timeout(SessionTiming::announcement_timeout, async {
        let mut error = Status::unavailable("no manager is known");
        while let Some(result) = calls.next().await {
            let Err(status) = result else { return Ok(()) };
            error = status;
            // After a refusal, waiting for further managers would use up the time until this node is down.
            if matches!(error.code(), Code::FailedPrecondition | Code::PermissionDenied) {
                break;
            }
        }
        Err(error)
    });
    answer.await.map_err(|_| Status::deadline_exceeded("no manager has answered in time"))?
}
