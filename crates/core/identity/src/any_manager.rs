//! Requests that any manager can answer.

use std::time::{Duration, Instant};

use tokio::sync::watch;
use tonic::transport::Channel;
use tonic::{Code, Response, Status};

use crate::channel::channel;
use crate::tls::Tls;

/// The total time for which managers are tried, one after the other.
const TOTAL_TIMEOUT: Duration = Duration::from_secs(8);
/// The timeout of a request to one manager.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(6);
/// The pause after all managers were tried.
const RETRY_INTERVAL: Duration = Duration::from_millis(200);

/// The managers of a cluster, as clients of them see it: any of them can answer a request.
#[derive(Clone)]
pub struct AnyManager {
    tls: Tls,
    addresses: watch::Receiver<Vec<String>>,
}

impl AnyManager {
    /// Creates a client with the node's identity, and the latest addresses of the managers, as `HOST:PORT`.
    pub fn new(tls: Tls, addresses: watch::Receiver<Vec<String>>) -> Self {
        Self { tls, addresses }
    }

    /// Sends a request to one manager after the other until one answers. It may be executed twice.
    ///
    /// Fails with [`Code::Unavailable`] if none answers within seconds.
    pub async fn request<T, F>(&self, send: impl Fn(Channel) -> F) -> Result<T, Status>
    where
        F: Future<Output = Result<Response<T>, Status>>,
    {
        let latency = self.tls.latency();
        let deadline = Instant::now() + latency.manager_timeout(TOTAL_TIMEOUT);
        let mut last_error = "none is known".to_owned();
        while Instant::now() < deadline {
            let addresses = self.addresses.borrow().clone();
            for address in addresses {
                match latency.timeout(REQUEST_TIMEOUT, send(channel(&address, &self.tls))).await {
                    Ok(Ok(response)) => return Ok(response.into_inner()),
                    Ok(Err(status)) if is_retryable(status.code()) => {
                        last_error = format!("{address}: {}", status.message());
                    }
                    Ok(Err(status)) => return Err(status),
                    Err(_) => {
                        last_error = format!(
                            "{address}: no answer within {} s",
                            latency.manager_timeout(REQUEST_TIMEOUT).as_secs()
                        );
                    }
                }
                if Instant::now() >= deadline {
                    break;
                }
            }
            tokio::time::sleep(RETRY_INTERVAL).await;
        }
        Err(Status::unavailable(format!("no manager of the cluster can be reached ({last_error})")))
    }
}

/// Returns `true` if the manager has no leader, is stopping, or had too many conflicts.
fn is_retryable(code: Code) -> bool {
    matches!(
        code,
        Code::Unavailable | Code::Aborted | Code::Cancelled | Code::DeadlineExceeded | Code::Unknown
    )
}
