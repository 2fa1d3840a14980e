//! Flags for restarts, updates and rollbacks.

use clap::Args;
use engine_json::{RestartPolicy, ServiceSpec, UpdateConfig};
use format::duration;

use super::label_value::set;
use crate::Result;

/// The default delay of restarts, in nanoseconds, which applies if only other restart flags are given.
const RESTART_DELAY: i64 = 5_000_000_000;

/// Flags for restarts, updates and rollbacks.
#[derive(Debug, Args)]
pub struct RolloutFlags {
    /// Restart tasks when this condition is met
    #[arg(long, value_parser = ["none", "on-failure", "any"])]
    restart_condition: Option<String>,
    /// Delay between restart attempts [default: 5s]
    #[arg(long, value_name = "DURATION", value_parser = duration::parse, allow_hyphen_values = true)]
    restart_delay: Option<i64>,
    /// Maximum number of restarts within the window
    #[arg(long, value_name = "COUNT")]
    restart_max_attempts: Option<u64>,
    /// Window used to evaluate the restart policy
    #[arg(long, value_name = "DURATION", value_parser = duration::parse, allow_hyphen_values = true)]
    restart_window: Option<i64>,

    /// Fail an update whose version answers HTTP requests clearly worse than the previous one [default: true]
    #[arg(long, num_args = 0..=1, require_equals = true, default_missing_value = "true", value_parser = format::boolean::parse)]
    update_check_requests: Option<bool>,
    /// Paths to request from both versions during an update, separated by commas; `none` turns it off
    #[arg(long, value_name = "PATHS")]
    update_probes: Option<String>,
    /// Delay between updates
    #[arg(long, value_name = "DURATION", value_parser = duration::parse, allow_hyphen_values = true)]
    update_delay: Option<i64>,
    /// Action on update failure [default: rollback]
    #[arg(long, value_parser = ["pause", "continue", "rollback"])]
    update_failure_action: Option<String>,
    /// Failure rate to tolerate during an update, 0 to 1
    #[arg(long, value_name = "RATIO")]
    update_max_failure_ratio: Option<f32>,
    /// Duration after each task update to monitor for failure [default: 5s]
    #[arg(long, value_name = "DURATION", value_parser = duration::parse, allow_hyphen_values = true)]
    update_monitor: Option<i64>,
    /// Update order [default: start-first for a service with visitors that can run twice]
    #[arg(long, value_parser = ["start-first", "stop-first"])]
    update_order: Option<String>,
    /// Maximum number of tasks updated simultaneously; 0 updates all at once [default: 1, then growing batches]
    #[arg(long, value_name = "COUNT")]
    update_parallelism: Option<u64>,

    /// Delay between task rollbacks
    #[arg(long, value_name = "DURATION", value_parser = duration::parse, allow_hyphen_values = true)]
    rollback_delay: Option<i64>,
    /// Action on rollback failure
    #[arg(long, value_parser = ["pause", "continue"])]
    rollback_failure_action: Option<String>,
    /// Failure rate to tolerate during a rollback, 0 to 1
    #[arg(long, value_name = "RATIO")]
    rollback_max_failure_ratio: Option<f32>,
    /// Duration after each task rollback to monitor for failure [default: 5s]
    #[arg(long, value_name = "DURATION", value_parser = duration::parse, allow_hyphen_values = true)]
    rollback_monitor: Option<i64>,
    /// Rollback order [default: that of updates]
    #[arg(long, value_parser = ["start-first", "stop-first"])]
    rollback_order: Option<String>,
    /// Maximum number of tasks rolled back simultaneously; 0 rolls back all at once [default: that of updates]
    #[arg(long, value_name = "COUNT")]
    rollback_parallelism: Option<u64>,
}

/// The flags for the settings of an update or a rollback.
struct UpdateConfigFlags<'a> {
    parallelism: Option<u64>,
    delay: Option<i64>,
    failure_action: Option<&'a String>,
    monitor: Option<i64>,
    max_failure_ratio: Option<f32>,
    order: Option<&'a String>,
}

impl RolloutFlags {
    /// Applies the given flags to a spec.
    pub(crate) fn apply(&self, spec: &mut ServiceSpec) -> Result<()> {
        self.restart(&mut spec.task_template.restart_policy);
        UpdateConfigFlags {
            parallelism: self.update_parallelism,
            delay: self.update_delay,
            failure_action: self.update_failure_action.as_ref(),
            monitor: self.update_monitor,
            max_failure_ratio: self.update_max_failure_ratio,
            order: self.update_order.as_ref(),
        }
        .apply(&mut spec.update_config);
        UpdateConfigFlags {
            parallelism: self.rollback_parallelism,
            delay: self.rollback_delay,
            failure_action: self.rollback_failure_action.as_ref(),
            monitor: self.rollback_monitor,
            max_failure_ratio: self.rollback_max_failure_ratio,
            order: self.rollback_order.as_ref(),
        }
        .apply(&mut spec.rollback_config);
        let checks = self.update_check_requests.map(|is_on| is_on.to_string());
        for (label, text) in
            [(&label::UPDATE_CHECK_REQUESTS, &checks), (&label::UPDATE_PROBES, &self.update_probes)]
        {
            text.as_deref().map_or(Ok(()), |text| set(&mut spec.labels, label, text))?;
        }
        Ok(())
    }

    fn restart(&self, policy: &mut Option<RestartPolicy>) {
        let has_restart_flags = self.restart_condition.is_some()
            || self.restart_delay.is_some()
            || self.restart_max_attempts.is_some()
            || self.restart_window.is_some();
        if !has_restart_flags {
            return;
        }
        let policy = policy.get_or_insert_with(|| RestartPolicy {
            condition: "any".into(),
            delay: Some(RESTART_DELAY),
            max_attempts: Some(0),
            window: None,
        });
        if let Some(condition) = &self.restart_condition {
            policy.condition.clone_from(condition);
        }
        policy.delay = self.restart_delay.or(policy.delay);
        policy.max_attempts = self.restart_max_attempts.or(policy.max_attempts);
        policy.window = self.restart_window.or(policy.window);
    }
}

impl UpdateConfigFlags<'_> {
    fn apply(self, config: &mut Option<UpdateConfig>) {
        let Self { parallelism, delay, failure_action, monitor, max_failure_ratio, order } = self;
        let has_rollout_flags = parallelism.is_some()
            || delay.is_some()
            || failure_action.is_some()
            || monitor.is_some()
            || max_failure_ratio.is_some()
            || order.is_some();
        if !has_rollout_flags {
            return;
        }
        let had_default_parallelism = config.as_ref().is_some_and(|it| it.default_parallelism.is_some());
        let config = config.get_or_insert_with(UpdateConfig::omitted);
        if let Some(parallelism) = parallelism {
            config.parallelism = parallelism;
            // Without the field, managers would take 1 for the number that was read.
            config.default_parallelism = had_default_parallelism.then_some(false);
        }
        config.delay = delay.unwrap_or(config.delay);
        config.monitor = monitor.unwrap_or(config.monitor);
        config.max_failure_ratio = max_failure_ratio.unwrap_or(config.max_failure_ratio);
        if let Some(action) = failure_action {
            config.failure_action.clone_from(action);
        }
        if let Some(order) = order {
            config.order.clone_from(order);
        }
    }
}
