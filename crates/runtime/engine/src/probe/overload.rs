//! Tells a probe that waits behind the requests of clients from one that waits for a program that hangs.

use std::time::Duration;

use container_config::health::ProbeResult;
use network::{Network, ResponseMonitor};
use tokio::time::Instant;

use super::Outcome;

/// The duration from which a failed probe counts as timed out, since commands have timeouts of their own (`curl -m`).
const SLOW_PROBE: Duration = Duration::from_millis(500);

/// Observes the responses of a container from a slow probe until a successful one. Fast probes cost nothing.
#[derive(Default)]
pub(super) struct OverloadDetector {
    /// With the time up to which it was read.
    monitor: Option<(ResponseMonitor, Instant)>,
}

impl OverloadDetector {
    /// Runs a probe that has this timeout.
    pub async fn observe(
        &mut self,
        network: &Network,
        container: &str,
        timeout: Duration,
        probe: impl Future<Output = ProbeResult>,
    ) -> Outcome {
        let (start, slow) = (Instant::now(), timeout.min(SLOW_PROBE));
        let warn =
            |error: &network::Error| tracing::warn!(container, %error, "cannot tell overload from a failure");
        let open = async {
            if self.monitor.is_none() {
                tokio::time::sleep(slow / 2).await;
                let monitor = network.response_monitor(container).await.inspect_err(warn);
                self.monitor = monitor.ok().flatten().map(|monitor| (monitor, start));
            }
            std::future::pending::<std::convert::Infallible>().await
        };
        let probe = tokio::select! {
            probe = probe => probe,
            never = open => match never {},
        };
        if probe.code == 0 {
            self.monitor = None;
        }
        let Some((monitor, read_at)) = &mut self.monitor else {
            return Outcome { probe, is_overload: false };
        };
        let is_slow = start.elapsed() >= slow;
        let period = std::mem::replace(read_at, Instant::now()).elapsed();
        let has_responded = monitor.has_responded(period).await.inspect_err(warn).unwrap_or(false);
        Outcome { probe, is_overload: is_slow && has_responded }
    }
}
