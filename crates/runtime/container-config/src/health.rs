//! Health checks: their configuration, and the health status that follows from the results of probes.

use std::collections::VecDeque;
use std::time::{Duration, SystemTime};

use engine_json::Healthcheck;
use format::duration::go_duration;

use crate::Error;

/// The entry in the environment of a task's probes by which the DNS server recognizes them.
pub const PROBE_VARIABLE: &str = "DROVER_HEALTH_CHECK=1";

/// The number of probe results to keep.
const PROBE_RESULTS_MAX: usize = 5;
/// The maximum size of a probe's output; the rest is truncated.
const OUTPUT_BYTES_MAX: usize = 4096;
/// Docker's defaults.
const DEFAULT_INTERVAL: Duration = Duration::from_secs(30);
const DEFAULT_TIMEOUT: Duration = Duration::from_secs(30);
const DEFAULT_START_INTERVAL: Duration = Duration::from_secs(5);
/// The default number of consecutive failures that make a container unhealthy.
const DEFAULT_RETRIES: u32 = 3;
/// The minimum for all durations.
const DURATION_MIN: Duration = Duration::from_millis(1);

/// The bounds of the pause before an early probe, unless the last probe took longer.
const EARLY_DELAY_MIN: Duration = Duration::from_millis(50);
const EARLY_DELAY_MAX: Duration = Duration::from_secs(5);

/// Returns the pause before an early probe: one between the configured ones, which counts only if it succeeds.
///
/// The pause adds at most a twentieth to the time that the container is `up`. It is no shorter than the last probe, so
/// that an expensive check leaves the CPU to the program.
pub fn early_delay(up: Duration, last_probe: Duration) -> Duration {
    (up / 20).clamp(EARLY_DELAY_MIN, EARLY_DELAY_MAX).max(last_probe)
}

/// The configuration of a health check.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ProbeConfig {
    /// The command to execute in the container.
    pub command: Vec<String>,
    /// The time between the end of a probe and the start of the next one.
    pub interval: Duration,
    pub timeout: Duration,
    /// The time after the start of the container in which failures are not counted.
    pub start_period: Duration,
    /// The interval during the start period.
    pub start_interval: Duration,
    /// The number of consecutive failures that make the container unhealthy.
    pub retries: u32,
}

impl ProbeConfig {
    /// Returns the effective configuration, or `None` if there is no health check. `shell` executes commands in the
    /// `CMD-SHELL` form: the shell of the image, or `/bin/sh -c` if it is empty.
    pub fn from_config(config: Option<&Healthcheck>, shell: &[String]) -> Option<ProbeConfig> {
        let Healthcheck { test, interval, timeout, start_period, start_interval, retries } = config?;
        let (form, arguments) = test.split_first()?;
        let command = match form.as_str() {
            "CMD" if !arguments.is_empty() => arguments.to_vec(),
            "CMD-SHELL" if shell.is_empty() => {
                ["/bin/sh", "-c"].into_iter().map(String::from).chain(arguments.iter().cloned()).collect()
            }
            "CMD-SHELL" => shell.iter().chain(arguments).cloned().collect(),
            _ => return None,
        };
        Some(ProbeConfig {
            command,
            interval: duration(*interval).unwrap_or(DEFAULT_INTERVAL),
            timeout: duration(*timeout).unwrap_or(DEFAULT_TIMEOUT),
            start_period: duration(*start_period).unwrap_or_default(),
            start_interval: duration(*start_interval).unwrap_or(DEFAULT_START_INTERVAL),
            retries: u32::try_from(*retries).ok().filter(|retries| *retries > 0).unwrap_or(DEFAULT_RETRIES),
        })
    }

    /// Returns the delay until the next probe; `up` is the time since the start of the container.
    pub fn next_delay(&self, status: Status, up: Duration) -> Duration {
        let remaining = self.start_period.saturating_sub(up);
        if remaining.is_zero() || status != Status::Starting {
            return self.interval;
        }
        // At the end of the start period, the first probe whose failure counts must not be delayed.
        remaining.min(self.start_interval)
    }
}

fn duration(nanoseconds: i64) -> Option<Duration> {
    u64::try_from(nanoseconds).ok().filter(|nanoseconds| *nanoseconds > 0).map(Duration::from_nanos)
}

/// Merges the user's health check with the image's, which supplies the fields that the user did not set.
pub fn merge(user: Option<&Healthcheck>, image: Option<&Healthcheck>) -> Option<Healthcheck> {
    let (Some(user), Some(image)) = (user, image) else { return user.or(image).cloned() };
    let or_image = |user: i64, image: i64| if user == 0 { image } else { user };
    Some(Healthcheck {
        test: if user.test.is_empty() { image.test.clone() } else { user.test.clone() },
        interval: or_image(user.interval, image.interval),
        timeout: or_image(user.timeout, image.timeout),
        start_period: or_image(user.start_period, image.start_period),
        start_interval: or_image(user.start_interval, image.start_interval),
        retries: or_image(user.retries, image.retries),
    })
}

/// Validates the numbers of a health check, with Docker's error messages.
pub fn validate(check: &Healthcheck) -> Result<(), Error> {
    check.check_test().map_err(|error| Error::invalid(error.to_string()))?;
    for (name, value) in [
        ("Interval", check.interval),
        ("Timeout", check.timeout),
        ("StartPeriod", check.start_period),
        ("StartInterval", check.start_interval),
    ] {
        if value != 0 && duration(value).is_none_or(|value| value < DURATION_MIN) {
            return Err(Error::invalid(format!("{name} in Healthcheck cannot be less than 1ms")));
        }
    }
    if check.retries < 0 {
        return Err(Error::invalid("Retries in Healthcheck cannot be negative"));
    }
    Ok(())
}

/// The health status of a container.
#[derive(Clone, Copy, Debug, PartialEq, Eq, strum::IntoStaticStr)]
#[strum(serialize_all = "lowercase")]
pub enum Status {
    /// There is no health check.
    None,
    /// No probe has succeeded yet, and the failures are fewer than the retries.
    Starting,
    /// The last probe succeeded, or the failures since are fewer than the retries.
    Healthy,
    /// The number of consecutive failures has reached the retries.
    Unhealthy,
}

impl Status {
    /// Returns the status as written in the Engine API.
    pub fn as_str(self) -> &'static str {
        self.into()
    }
}

/// The result of one probe.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ProbeResult {
    pub start: SystemTime,
    pub end: SystemTime,
    /// The exit code; -1 after a timeout or if the probe could not be executed.
    pub code: i32,
    pub output: String,
}

/// The health of a container, with the results of the last probes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Health {
    pub status: Status,
    /// The number of consecutive failures.
    pub failing_streak: u32,
    /// The last results, oldest first.
    pub log: VecDeque<ProbeResult>,
    /// Whether the container has exited since.
    pub has_exited: bool,
    /// The number of further failures after which the last sign of overload is outdated.
    overload_retries: u32,
    /// Set if the last probe has timed out.
    has_timed_out: bool,
}

/// The behaviour of a container during a probe that has timed out.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ProbeTimeout {
    /// It has answered its clients.
    WithResponses,
    WithoutResponses,
}

impl Health {
    /// Returns the health of a container without a health check.
    pub fn without_check() -> Health {
        Health {
            status: Status::None,
            failing_streak: 0,
            log: VecDeque::new(),
            has_exited: false,
            overload_retries: 0,
            has_timed_out: false,
        }
    }

    /// Resets the status when the container is started. As in Docker, the results of earlier runs are kept.
    pub fn reset(&mut self) {
        self.status = Status::Starting;
        self.failing_streak = 0;
        self.has_exited = false;
        self.overload_retries = 0;
    }

    /// Updates the status when the container exits. As in Docker, an exited container with a health check is
    /// unhealthy.
    pub fn mark_exited(&mut self) {
        self.has_exited = true;
        if self.status != Status::None {
            self.status = Status::Unhealthy;
        }
    }

    /// Returns `true` if the container is running and unhealthy.
    pub fn is_failing(&self) -> bool {
        self.status == Status::Unhealthy && !self.has_exited
    }

    /// Returns `true` if the check fails, but the container has answered clients during one of the last retries.
    pub fn is_overloaded(&self) -> bool {
        self.is_failing() && self.overload_retries > 0
    }

    /// Returns `true` if the check fails, and its last probe has timed out.
    pub fn is_timing_out(&self) -> bool {
        self.is_failing() && self.has_timed_out
    }

    /// Records that the last probe has timed out.
    pub fn record_timeout(&mut self, check: &ProbeConfig, timeout: ProbeTimeout) {
        self.has_timed_out = true;
        if timeout == ProbeTimeout::WithResponses {
            self.overload_retries = check.retries;
        }
    }

    /// Records the result of a probe. Returns `true` if the status changed.
    pub fn record_probe(&mut self, check: &ProbeConfig, started_at: SystemTime, probe: ProbeResult) -> bool {
        let previous_status = self.status;
        let uptime = probe.start.duration_since(started_at).unwrap_or_default();
        self.overload_retries = self.overload_retries.saturating_sub(1);
        self.has_timed_out = false;
        if probe.code == 0 {
            self.failing_streak = 0;
            self.status = Status::Healthy;
        } else if self.status != Status::Starting || uptime >= check.start_period {
            self.failing_streak += 1;
            if self.failing_streak >= check.retries {
                self.status = Status::Unhealthy;
            }
        }
        if self.log.len() == PROBE_RESULTS_MAX {
            self.log.pop_front();
        }
        self.log.push_back(probe);
        self.status != previous_status
    }
}

/// The output of a probe, truncated to a maximum size.
#[derive(Default)]
pub struct ProbeOutput {
    bytes: Vec<u8>,
    is_truncated: bool,
}

impl ProbeOutput {
    /// Appends output, up to the maximum size.
    pub fn push(&mut self, bytes: &[u8]) {
        let remaining = OUTPUT_BYTES_MAX - self.bytes.len();
        self.is_truncated |= bytes.len() > remaining;
        self.bytes.extend(&bytes[..bytes.len().min(remaining)]);
    }

    /// Returns the output, with `...` if it was truncated.
    pub fn text(&self) -> String {
        let text = String::from_utf8_lossy(&self.bytes);
        if self.is_truncated { format!("{text}...") } else { text.into_owned() }
    }
}

/// Returns the message for a probe that timed out, with its output so far.
pub fn timeout_message(timeout: Duration, output: &str) -> String {
    let timeout = go_duration(i64::try_from(timeout.as_nanos()).unwrap_or(i64::MAX));
    if output.is_empty() {
        format!("Health check exceeded timeout ({timeout})")
    } else {
        format!("Health check exceeded timeout ({timeout}): {output}")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn config(test: &[&str]) -> Healthcheck {
        Healthcheck { test: test.iter().map(|part| (*part).to_owned()).collect(), ..Healthcheck::default() }
    }

    fn check() -> ProbeConfig {
        ProbeConfig::from_config(Some(&config(&["CMD", "true"])), &[]).unwrap()
    }

    fn at(seconds: u64) -> SystemTime {
        SystemTime::UNIX_EPOCH + Duration::from_secs(seconds)
    }

    fn starting() -> Health {
        Health { status: Status::Starting, ..Health::without_check() }
    }

    #[test]
    fn overload_excuses_failures_for_the_number_of_retries() {
        let config =
            Healthcheck { test: vec!["CMD".into(), "check".into()], retries: 2, ..Healthcheck::default() };
        let (check, start) = (ProbeConfig::from_config(Some(&config), &[]).unwrap(), SystemTime::UNIX_EPOCH);
        // A probe passes, fails, times out under load, or stalls; the container is healthy, overloaded, stalled or unhealthy.
        for (probes, expected) in [
            ("pff", "hhu"),
            ("ptttp", "hhooh"),
            ("ttftff", "hoooou"),
            ("ttpff", "hohhu"),
            ("sstssf", "hsoosu"),
        ] {
            let mut health = Health::without_check();
            let verdicts = probes.chars().map(|kind| {
                health.record_probe(
                    &check,
                    start,
                    ProbeResult { start, end: start, code: i32::from(kind != 'p'), output: String::new() },
                );
                match kind {
                    't' => health.record_timeout(&check, ProbeTimeout::WithResponses),
                    's' => health.record_timeout(&check, ProbeTimeout::WithoutResponses),
                    _ => {}
                }
                match (health.is_overloaded(), health.is_failing()) {
                    (true, _) => 'o',
                    (false, true) if health.is_timing_out() => 's',
                    (false, true) => 'u',
                    (false, false) => 'h',
                }
            });

            assert_eq!(verdicts.collect::<String>(), expected);
        }
    }

    #[test]
    fn test_forms_match_docker() {
        let bash = ["/bin/bash", "-ec"].map(String::from);
        for (test, shell, expected) in [
            (&[][..], &[][..], None),
            (&["NONE"], &[], None),
            (&["CMD"], &[], None),
            (&["CMD", "curl", "-f"], &[], Some("curl -f")),
            (&["CMD-SHELL", "a && b"], &[], Some("/bin/sh -c a && b")),
            (&["CMD-SHELL", "a"], &bash, Some("/bin/bash -ec a")),
            (&["HTTP", "x"], &[], None),
        ] {
            let command =
                ProbeConfig::from_config(Some(&config(test)), shell).map(|check| check.command.join(" "));
            assert_eq!(command.as_deref(), expected, "{test:?}");
        }
        assert_eq!(ProbeConfig::from_config(None, &[]), None);
    }

    #[test]
    fn defaults_match_docker() {
        let ProbeConfig { command: _, interval, timeout, start_period, start_interval, retries } = check();

        assert_eq!(
            [interval, timeout, start_period, start_interval].map(|time| time.as_secs()),
            [30, 30, 0, 5]
        );
        assert_eq!(retries, 3);
    }

    #[test]
    fn flags_override_the_image_field_by_field() {
        let image = Healthcheck { interval: 7, retries: 2, ..config(&["CMD", "image"]) };
        for (user, test, interval, retries) in [
            (Healthcheck { retries: 5, ..config(&[]) }, "CMD image", 7, 5),
            (Healthcheck { interval: 9, ..config(&["CMD-SHELL", "user"]) }, "CMD-SHELL user", 9, 2),
            (config(&["NONE"]), "NONE", 7, 2),
        ] {
            let merged = merge(Some(&user), Some(&image)).unwrap();
            assert_eq!(
                (merged.test.join(" ").as_str(), merged.interval, merged.retries),
                (test, interval, retries)
            );
        }
        assert_eq!(merge(None, Some(&image)), Some(image));
        assert_eq!(merge(None, None), None);
    }

    #[test]
    fn invalid_values_are_refused_with_dockers_error_messages() {
        for (check, expected) in [
            (
                Healthcheck { interval: 999_999, ..config(&[]) },
                "Interval in Healthcheck cannot be less than 1ms",
            ),
            (Healthcheck { timeout: -1, ..config(&[]) }, "Timeout in Healthcheck cannot be less than 1ms"),
            (Healthcheck { retries: -1, ..config(&[]) }, "Retries in Healthcheck cannot be negative"),
        ] {
            assert_eq!(validate(&check).unwrap_err().message(), expected);
        }
        assert_eq!(validate(&Healthcheck { interval: 1_000_000, ..config(&[]) }), Ok(()));
    }

    #[test]
    fn status_depends_on_consecutive_failures() {
        // Exit codes of probes, one per second from second 1 on, and the first letters of the status after each.
        for (start_period, retries, codes, expected) in [
            (0, 3, "0", "h"),
            (0, 3, "111", "ssu"),
            (0, 3, "0110", "hhhh"),
            (0, 3, "01110", "hhhuh"),
            (0, 1, "101", "uhu"),
            (3, 2, "1111", "sssu"),
            (4, 2, "11101111", "ssshhuuu"),
        ] {
            let check = ProbeConfig { start_period: Duration::from_secs(start_period), retries, ..check() };
            let mut health = starting();
            let statuses: String = codes
                .chars()
                .zip(1..)
                .map(|(code, second)| {
                    let code = code.to_digit(10).unwrap() as i32;
                    let probe =
                        ProbeResult { start: at(second), end: at(second), code, output: String::new() };
                    health.record_probe(&check, at(0), probe);
                    &health.status.as_str()[..1]
                })
                .collect();
            assert_eq!(statuses, expected, "{start_period} {retries} {codes}");
        }
    }

    #[test]
    fn status_changes_are_returned_and_five_results_kept() {
        let mut health = starting();
        let changes: Vec<bool> = (0..7)
            .map(|second| {
                let code = i32::from(second >= 3);
                let probe = ProbeResult { start: at(second), end: at(second), code, output: String::new() };
                health.record_probe(&check(), at(0), probe)
            })
            .collect();

        assert_eq!(changes, [true, false, false, false, false, true, false]);
        assert_eq!((health.log.len(), health.log[0].start, health.failing_streak), (5, at(2), 4));
        health.reset();
        assert_eq!((health.status, health.failing_streak, health.log.len()), (Status::Starting, 0, 5));
    }

    #[test]
    fn exited_containers_are_not_failing() {
        let failed = ProbeResult { start: at(1), end: at(1), code: 1, output: String::new() };
        let check = ProbeConfig { retries: 1, ..check() };
        let (mut exited, mut unhealthy) = (starting(), starting());

        exited.mark_exited();
        unhealthy.record_probe(&check, at(0), failed);

        assert_eq!((exited.status, exited.is_failing()), (Status::Unhealthy, false));
        assert_eq!((unhealthy.status, unhealthy.is_failing()), (Status::Unhealthy, true));
        exited.reset();
        assert_eq!(exited, starting());
    }

    #[test]
    fn interval_is_shorter_in_the_start_period() {
        let seconds = Duration::from_secs;
        let check = ProbeConfig { start_period: seconds(60), ..check() };
        for (status, uptime, expected) in [
            (Status::Starting, 0, 5),
            (Status::Starting, 58, 2),
            (Status::Starting, 60, 30),
            (Status::Healthy, 10, 30),
            (Status::Unhealthy, 100, 30),
        ] {
            assert_eq!(check.next_delay(status, seconds(uptime)), seconds(expected), "{status:?} {uptime}");
        }
    }

    #[test]
    fn early_probes_back_off() {
        let millis = Duration::from_millis;
        for (up, last_probe, expected) in
            [(0, 0, 50), (2_000, 5, 100), (2_000, 700, 700), (900_000, 5, 5_000), (900_000, 9_000, 9_000)]
        {
            assert_eq!(early_delay(millis(up), millis(last_probe)), millis(expected));
        }
    }

    #[test]
    fn output_is_truncated() {
        let mut output = ProbeOutput::default();
        output.push(&[b'a'; 4000]);
        assert_eq!(output.text().len(), 4000);
        output.push(&[b'b'; 200]);

        assert_eq!(output.text().len(), OUTPUT_BYTES_MAX + 3);
        assert!(output.text().ends_with("b..."));
    }

    #[test]
    fn timeout_message_is_that_of_docker() {
        for (millis, output, expected) in [
            (1_000, "", "(1s)"),
            (1_500, "", "(1.5s)"),
            (200, "", "(200ms)"),
            (90_000, "late", "(1m30s): late"),
            (3_600_000, "", "(1h0m0s)"),
        ] {
            let text = timeout_message(Duration::from_millis(millis), output);
            assert_eq!(text, format!("Health check exceeded timeout {expected}"));
        }
    }
}
