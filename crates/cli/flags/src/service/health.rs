//! Flags for the health check.

use crate::{Result, refuse};
use clap::Args;
use engine_json::{ContainerSpec, Healthcheck};
use format::duration;

/// Flags for the health check.
#[derive(Debug, Args)]
pub struct HealthFlags {
    /// Command to run to check health
    #[arg(long, value_name = "COMMAND")]
    health_cmd: Option<String>,
    /// Time between two checks
    #[arg(long, value_name = "DURATION", value_parser = parse_non_negative_duration, allow_hyphen_values = true)]
    health_interval: Option<i64>,
    /// Consecutive failures needed to report unhealthy
    #[arg(long, value_name = "COUNT", allow_negative_numbers = true)]
    health_retries: Option<i64>,
    /// Time between two checks during the start period
    #[arg(long, value_name = "DURATION", value_parser = parse_non_negative_duration, allow_hyphen_values = true)]
    health_start_interval: Option<i64>,
    /// Start period, in which failures do not count
    #[arg(long, value_name = "DURATION", value_parser = parse_non_negative_duration, allow_hyphen_values = true)]
    health_start_period: Option<i64>,
    /// Maximum time that one check may take
    #[arg(long, value_name = "DURATION", value_parser = parse_non_negative_duration, allow_hyphen_values = true)]
    health_timeout: Option<i64>,
    /// Disable any health check, including that of the image
    #[arg(long, num_args = 0..=1, require_equals = true, default_missing_value = "true", value_parser = format::boolean::parse)]
    no_healthcheck: Option<bool>,
}

impl HealthFlags {
    /// Applies the given flags to a spec.
    pub(crate) fn apply(&self, container: &mut ContainerSpec) -> Result<()> {
        let Self {
            health_cmd,
            health_interval,
            health_retries,
            health_start_interval,
            health_start_period,
            health_timeout,
            no_healthcheck,
        } = self;
        let durations = [health_interval, health_start_interval, health_start_period, health_timeout];
        let has_health_flags = health_cmd.is_some()
            || health_retries.is_some()
            || durations.iter().any(|duration| duration.is_some());
        if no_healthcheck.unwrap_or(false) {
            if has_health_flags {
                return refuse("--no-healthcheck conflicts with --health-* options");
            }
            container.healthcheck = Some(Healthcheck { test: vec!["NONE".into()], ..Healthcheck::default() });
            return Ok(());
        }
        if !has_health_flags {
            return Ok(());
        }
        let check = container.healthcheck.get_or_insert_default();
        if check.test.first().is_some_and(|test| test == "NONE") {
            check.test.clear();
        }
        if let Some(command) = health_cmd {
            let is_empty = command.is_empty();
            check.test = if is_empty { Vec::new() } else { vec!["CMD-SHELL".into(), command.clone()] };
        }
        check.interval = health_interval.unwrap_or(check.interval);
        check.timeout = health_timeout.unwrap_or(check.timeout);
        check.start_period = health_start_period.unwrap_or(check.start_period);
        check.start_interval = health_start_interval.unwrap_or(check.start_interval);
        check.retries = health_retries.unwrap_or(check.retries);
        if *check == Healthcheck::default() {
            container.healthcheck = None;
        }
        Ok(())
    }
}

fn parse_non_negative_duration(text: &str) -> Result<i64> {
    match duration::parse(text) {
        Ok(..0) => refuse("duration cannot be negative"),
        Ok(nanoseconds) => Ok(nanoseconds),
        Err(error) => refuse(error.to_string()),
    }
}
