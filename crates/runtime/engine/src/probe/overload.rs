//! Tells a probe that waits behind the requests of clients from one that finds an error, or a program that hangs.

use std::time::Duration;

use container_config::health::{ProbeResult, ProbeTimeout};
use network::{ResponseMonitor, Responses};
use tokio::time::Instant;

use super::{EXIT_CODE_UNKNOWN, Outcome};
use crate::Engine;

/// The time beyond its usual duration from which a failed probe may have met a timeout of its own (`curl -m`).
const SLOW_PROBE: Duration = Duration::from_millis(500);
/// The time in which the kernel reports the closed sockets of a probe.
const CLOSE_REPORT_DELAY: Duration = Duration::from_millis(100);

/// Observes the responses of a container from a slow probe until a successful one. Fast probes cost nothing.
#[derive(Default)]
pub(super) struct OverloadDetector {
    /// With the time up to which it was read.
    monitor: Option<(ResponseMonitor, Instant)>,
    fastest_success: Option<Duration>,
}

impl OverloadDetector {
    /// Runs a probe that has this timeout.
    pub async fn observe(
        &mut self,
        engine: &Engine,
        container: &str,
        pid: i32,
        timeout: Duration,
        probe: impl Future<Output = ProbeResult>,
    ) -> Outcome {
        let (start, slow) = (Instant::now(), timeout.min(SLOW_PROBE));
        let warn =
            |error: &network::Error| tracing::warn!(container, %error, "cannot tell overload from a failure");
        let open = async {
            if self.monitor.is_none() {
                tokio::time::sleep(slow / 2).await;
                let processes = engine.containers().process_list(container);
                let monitor = engine.network().response_monitor(pid, processes).await.inspect_err(warn);
                self.monitor = monitor.ok().flatten().map(|monitor| (monitor, start));
            }
            let Some((monitor, _)) = &mut self.monitor else { return std::future::pending().await };
            monitor.begin_probe();
            monitor.collect().await
        };
        let probe = tokio::select! {
            probe = probe => probe,
            never = open => match never {},
        };
        let duration = start.elapsed();
        if probe.code == 0 {
            self.monitor = None;
            self.fastest_success =
                Some(self.fastest_success.map_or(duration, |fastest| fastest.min(duration)));
            return Outcome { probe, timeout: None };
        }
        let mut responses = Responses::default();
        if let Some((monitor, read_at)) = &mut self.monitor {
            let Err(_elapsed) = tokio::time::timeout(CLOSE_REPORT_DELAY, monitor.collect()).await;
            let period = std::mem::replace(read_at, Instant::now()).elapsed();
            responses = monitor.responses(period).await.inspect_err(warn).unwrap_or_default();
        }
        let end = match probe.code {
            EXIT_CODE_UNKNOWN if duration >= timeout => ProbeEnd::Killed,
            _ => ProbeEnd::Exited { duration, usual: self.fastest_success.unwrap_or_default() },
        };
        Outcome { probe, timeout: timeout_of(end, responses) }
    }
}

#[derive(Debug, Clone, Copy)]
enum ProbeEnd {
    Killed,
    Exited { duration: Duration, usual: Duration },
}

/// Returns `None` if a failed probe has found an error. So has one that has got a response itself, however late.
fn timeout_of(end: ProbeEnd, responses: Responses) -> Option<ProbeTimeout> {
    let has_timed_out = match end {
        ProbeEnd::Killed => true,
        ProbeEnd::Exited { duration, usual } => {
            !responses.to_itself && duration >= usual * 3 / 2 + SLOW_PROBE
        }
    };
    has_timed_out.then_some(match responses.to_clients {
        true => ProbeTimeout::WithResponses,
        false => ProbeTimeout::WithoutResponses,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_timeout_beside_responses_is_overload() {
        let exited = |duration, usual| ProbeEnd::Exited {
            duration: Duration::from_millis(duration),
            usual: Duration::from_millis(usual),
        };
        for (end, to_clients, to_itself, expected) in [
            (ProbeEnd::Killed, true, false, Some(ProbeTimeout::WithResponses)),
            (ProbeEnd::Killed, false, false, Some(ProbeTimeout::WithoutResponses)),
            (exited(1050, 50), true, false, Some(ProbeTimeout::WithResponses)),
            (exited(1050, 50), true, true, None),
            (exited(2400, 2000), true, false, None),
            (exited(60, 50), true, false, None),
        ] {
            assert_eq!(timeout_of(end, Responses { to_clients, to_itself }), expected, "{end:?} {to_itself}");
        }
    }
}
