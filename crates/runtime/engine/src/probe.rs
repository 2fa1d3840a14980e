//! Health checks: running probes in containers and recording their results.

mod overload;

use std::convert::Infallible;
use std::time::{Duration, SystemTime};

use container::{Exit, Signal, Started};
use container_config::health::{self, Health, ProbeConfig, ProbeOutput, ProbeResult, ProbeTimeout};
use engine_json::container::ExecBody;
use engine_json::{Channel, Frame};
use tokio::io::AsyncReadExt;
use tokio::net::UnixStream;
use tokio::sync::watch;
use tokio::time::{Instant, sleep_until, timeout};

use crate::events::Action;
use crate::exec::{new_id, process_spec};
use crate::record::Origin;
use crate::table::ContainerEntry;
use crate::{ContainerId, Engine, Error};
use overload::OverloadDetector;

/// The time for a killed probe to exit, and for the last output of an exited one.
const EXIT_TIMEOUT: Duration = Duration::from_secs(2);
/// The time for the process of a probe to start, which does not count towards its timeout, as in Docker.
const START_TIMEOUT: Duration = Duration::from_secs(30);
/// An early probe is skipped unless it has this much more time than the last one took: it is killed when a configured
/// one is due. A short interval lowers it to a quarter of that interval.
const EARLY_TIMEOUT_MIN: Duration = Duration::from_millis(200);
/// The exit code for probes that timed out or could not be executed.
const EXIT_CODE_UNKNOWN: i32 = -1;

struct Outcome {
    probe: ProbeResult,
    /// Set if the probe of a task has timed out.
    timeout: Option<ProbeTimeout>,
}

impl Engine {
    /// Subscribes to the health of a container. Without a health check the status is always `none`.
    pub fn watch_health(&self, name: &str) -> Result<watch::Receiver<Health>, Error> {
        Ok(self.entry(name)?.health.subscribe())
    }

    /// Waits until a container exits, and runs its health check in the meantime.
    pub(crate) async fn wait_with_health_checks(
        &self,
        entry: &ContainerEntry,
        started: Started,
        check: Option<ProbeConfig>,
    ) -> Result<Exit, container::Error> {
        let exit = tokio::select! {
            exit = self.containers().wait(&entry.id) => exit,
            never = self.run_health_checks(entry, started, check) => match never {},
        };
        entry.health.send_modify(Health::mark_exited);
        exit
    }

    async fn run_health_checks(
        &self,
        entry: &ContainerEntry,
        started: Started,
        check: Option<ProbeConfig>,
    ) -> Infallible {
        let Some(check) = check else { return std::future::pending().await };
        // Standalone containers keep Docker's timing.
        let is_task = matches!(entry.record().origin, Origin::Task);
        let mut detector = OverloadDetector::default();
        loop {
            let status = entry.health.borrow().status;
            let due = Instant::now() + check.next_delay(status, started.at.elapsed().unwrap_or_default());
            if is_task
                && status == health::Status::Starting
                && let Some(success) = self.probe_early(entry, started, &check, due).await
            {
                self.record_probe(entry, started, &check, Outcome { probe: success, timeout: None });
                continue;
            }
            sleep_until(due).await;
            if self.is_paused(&entry.id) {
                continue;
            }
            let probe = self.probe(entry, &check);
            let outcome = match is_task {
                true => detector.observe(self, &entry.id, started.pid, check.timeout, probe).await,
                false => Outcome { probe: probe.await, timeout: None },
            };
            // A probe that was paused together with the container may have timed out for that reason.
            let was_frozen = entry.frozen_until.borrow().is_some_and(|end| end > due);
            if self.is_paused(&entry.id) || (was_frozen && outcome.probe.code != 0) {
                continue;
            }
            self.record_probe(entry, started, &check, outcome);
        }
    }

    fn record_probe(
        &self,
        entry: &ContainerEntry,
        started: Started,
        check: &ProbeConfig,
        Outcome { probe, timeout }: Outcome,
    ) {
        let mut has_changed = false;
        entry.health.send_modify(|health| {
            has_changed = health.record_probe(check, started.at, probe);
            if let Some(timeout) = timeout {
                health.record_timeout(check, timeout);
            }
        });
        if has_changed {
            let status = entry.health.borrow().status;
            self.publish_event(entry, Action::HealthStatus(status), []);
        }
    }

    /// Probes until the next configured probe is `due`, and returns the first success. Failures leave no trace.
    async fn probe_early(
        &self,
        entry: &ContainerEntry,
        started: Started,
        check: &ProbeConfig,
        due: Instant,
    ) -> Option<ProbeResult> {
        let timeout_min = EARLY_TIMEOUT_MIN.min(due.saturating_duration_since(Instant::now()) / 4);
        let mut last_probe = Duration::ZERO;
        loop {
            let start =
                Instant::now() + health::early_delay(started.at.elapsed().unwrap_or_default(), last_probe);
            if start + last_probe + timeout_min > due {
                return None;
            }
            sleep_until(start).await;
            if self.is_paused(&entry.id) || self.lacks_listener(&entry.id).await {
                continue;
            }
            let check = ProbeConfig { timeout: check.timeout.min(due - start), ..check.clone() };
            let probe = self.probe_with_timeout(entry, &new_id(), &check).await;
            if probe.code == 0 {
                return Some(probe);
            }
            last_probe = start.elapsed();
        }
    }

    /// Returns `true` if a container exposes ports, and accepts no clients yet. The images of PostgreSQL and MySQL first run
    /// a server without TCP, which passes their usual checks, and which Docker's probes seldom meet.
    ///
    /// Any port counts, since many programs listen on another one than their base image exposes.
    async fn lacks_listener(&self, id: &ContainerId) -> bool {
        if self.exposed_tcp_ports(id).unwrap_or_default().is_empty() {
            return false;
        }
        let listening =
            self.network().container_sockets(id).await.and_then(|sockets| sockets.listening_ports());
        listening.is_ok_and(|listening| listening.is_empty())
    }

    /// Runs a probe, and publishes its events.
    async fn probe(&self, entry: &ContainerEntry, check: &ProbeConfig) -> ProbeResult {
        let (id, command) = (new_id(), check.command.join(" "));
        self.publish_event(entry, Action::ExecCreate(command.clone()), [("execID", id.clone())]);
        self.publish_event(entry, Action::ExecStart(command), [("execID", id.clone())]);
        let probe = self.probe_with_timeout(entry, &id, check).await;
        self.publish_event(entry, Action::ExecDie, [("execID", id), ("exitCode", probe.code.to_string())]);
        probe
    }

    async fn probe_with_timeout(&self, entry: &ContainerEntry, id: &str, check: &ProbeConfig) -> ProbeResult {
        let start = SystemTime::now();
        let mut output = ProbeOutput::default();
        // A process that has not started yet cannot be killed, and would remain.
        let result = match timeout(START_TIMEOUT, self.start_probe(entry, id, check)).await {
            Ok(Ok(stream)) => {
                timeout(check.timeout, self.wait_for_probe(entry, id, stream, &mut output)).await
            }
            Ok(Err(error)) => Ok(Err(error)),
            Err(elapsed) => Err(elapsed),
        };
        let (code, output_text) = match result {
            Ok(Ok(code)) => (code, output.text()),
            Ok(Err(error)) => (EXIT_CODE_UNKNOWN, error.to_string()),
            Err(_) => {
                self.kill_probe(entry, id).await;
                (EXIT_CODE_UNKNOWN, health::timeout_message(check.timeout, &output.text()))
            }
        };
        ProbeResult { start, end: SystemTime::now(), code, output: output_text }
    }

    async fn start_probe(
        &self,
        entry: &ContainerEntry,
        id: &str,
        check: &ProbeConfig,
    ) -> Result<UnixStream, container::Error> {
        let containers = self.containers();
        let body = ExecBody {
            cmd: Some(check.command.clone()),
            attach_stdout: true,
            attach_stderr: true,
            ..ExecBody::default()
        };
        let mut process = process_spec(&containers.spec(&entry.id)?, &body);
        if matches!(entry.record().origin, Origin::Task) {
            process.env.push(health::PROBE_VARIABLE.to_owned());
        }
        containers.exec(&entry.id, id, &process).await
    }

    async fn wait_for_probe(
        &self,
        entry: &ContainerEntry,
        id: &str,
        mut stream: UnixStream,
        output: &mut ProbeOutput,
    ) -> Result<i32, container::Error> {
        let containers = self.containers();
        let reading = read_output(&mut stream, output);
        let mut reading = std::pin::pin!(reading);
        let code = tokio::select! {
            code = containers.exec_wait(&entry.id, id) => code?,
            () = &mut reading => return containers.exec_wait(&entry.id, id).await,
        };
        // Background processes started by the probe may keep its output open indefinitely.
        let _ = timeout(EXIT_TIMEOUT, reading).await;
        Ok(code)
    }

    /// Kills a probe that timed out, so that such probes do not accumulate.
    async fn kill_probe(&self, entry: &ContainerEntry, id: &str) {
        let containers = self.containers();
        if let Err(error) = containers.exec_signal(&entry.id, id, Signal::KILL).await {
            tracing::warn!(container = entry.id.as_str(), %error, "failed to kill a health check that timed out");
        }
        // A process in a frozen cgroup exits only when it is thawed.
        let _ = timeout(EXIT_TIMEOUT, containers.exec_wait(&entry.id, id)).await;
    }
}

/// Reads the output of a probe until it ends.
async fn read_output(stream: &mut UnixStream, output: &mut ProbeOutput) {
    let mut buffer = Vec::new();
    loop {
        match Frame::decode(&buffer) {
            Ok(Some((Frame { channel: Channel::Stdout | Channel::Stderr, payload }, end))) => {
                output.push(payload);
                buffer.drain(..end);
            }
            Ok(Some((_, end))) => drop(buffer.drain(..end)),
            Ok(None) => match stream.read_buf(&mut buffer).await {
                Ok(1..) => {}
                Ok(0) | Err(_) => return,
            },
            Err(error) => return tracing::warn!(%error, "invalid frame in the output of a health check"),
        }
    }
}

impl ContainerEntry {
    /// Resets the health for a new run, and returns the configuration of the health check if there is one.
    pub(crate) fn reset_health(&self) -> Option<ProbeConfig> {
        let check = {
            let record = self.record();
            ProbeConfig::from_config(record.config.healthcheck.as_ref(), &record.config.shell)
        };
        if check.is_some() {
            self.health.send_modify(Health::reset);
        }
        check
    }
}

#[cfg(test)]
mod tests {
    use tokio::io::AsyncWriteExt;

    use super::*;

    #[tokio::test]
    async fn probe_captures_stdout_and_stderr() {
        let (mut probe, mut stream) = UnixStream::pair().unwrap();
        let mut output = ProbeOutput::default();
        for (channel, payload) in [(Channel::Stdout, "not "), (Channel::Stderr, "well")] {
            let bytes = Frame { channel, payload: payload.as_bytes() }.encode();
            let (first, second) = bytes.split_at(5);
            probe.write_all(first).await.unwrap();
            probe.write_all(second).await.unwrap();
        }
        drop(probe);

        read_output(&mut stream, &mut output).await;

        assert_eq!(output.text(), "not well");
    }
}
