//! The flags for the schedule of a job, each of which edits a label.

use clap::Args;
use engine_json::Labels;

use super::label_value::set;
use super::pause;
use crate::{Result, refuse};

/// The flags for the schedule of a job.
#[derive(Debug, Args)]
pub(super) struct ScheduleFlags {
    /// Run as a job at the times of a cron expression, such as "0 3 * * *", or only on request with @manual; `none` makes it a plain job, which runs at once
    #[arg(long, value_name = "CRON")]
    pub(super) schedule: Option<String>,
    /// Time zone of the schedule, such as Europe/Berlin [default: UTC]
    #[arg(long, value_name = "ZONE")]
    schedule_timezone: Option<String>,
    /// Policy for a run that is due during another one: skip, queue or replace [default: skip]
    #[arg(long, value_name = "POLICY")]
    schedule_overlap: Option<String>,
    /// Skip a run that cannot start within this time [default: none]
    #[arg(long, value_name = "DURATION", allow_hyphen_values = true)]
    schedule_deadline: Option<String>,
    /// Stop a run after this time [default: none]
    #[arg(long, value_name = "DURATION", allow_hyphen_values = true)]
    schedule_timeout: Option<String>,
    /// Run the job only with `service run`
    #[arg(long, num_args = 0..=1, require_equals = true, default_missing_value = "true", value_parser = format::boolean::parse)]
    schedule_paused: Option<bool>,
}

impl ScheduleFlags {
    /// Applies the flags to an existing service, and records the origin of a pause.
    pub(super) fn update(&self, labels: &mut Labels) -> Result<()> {
        self.apply(labels)?;
        if self.schedule_paused == Some(true) {
            pause::set(labels, pause::BY_PAUSE);
        } else if pause::origin(labels).is_none() {
            labels.remove(label::PAUSE_ORIGIN);
        }
        Ok(())
    }

    pub(super) fn apply(&self, labels: &mut Labels) -> Result<()> {
        let is_converted = labels.contains_key(label::SCHEDULE_SOURCE.name);
        // The removal runs the job, so neither an unset shell variable nor `off` may cause it.
        match self.schedule.as_deref() {
            Some("") => return refuse("--schedule is empty: use a cron expression, such as \"0 3 * * *\""),
            Some("none") if is_converted => {
                return refuse(
                    "the schedule is in the label swarm.cronjob.schedule: use --label-rm, or --schedule-paused",
                );
            }
            Some("none") => {
                for label in label::SCHEDULE_OPTIONS.into_iter().chain([&label::SCHEDULE]) {
                    labels.remove(label.name);
                }
            }
            Some(expression) => set(labels, &label::SCHEDULE, expression)?,
            None => {}
        }
        // Without the label, `swarm.cronjob.enable=false` would keep the job paused.
        let resumed = if is_converted { "false" } else { "" };
        for (label, text) in [
            (&label::SCHEDULE_TIMEZONE, self.schedule_timezone.as_deref()),
            (&label::SCHEDULE_OVERLAP, self.schedule_overlap.as_deref()),
            (&label::SCHEDULE_DEADLINE, self.schedule_deadline.as_deref()),
            (&label::SCHEDULE_TIMEOUT, self.schedule_timeout.as_deref()),
            (
                &label::SCHEDULE_PAUSED,
                self.schedule_paused.map(|is_paused| if is_paused { "true" } else { resumed }),
            ),
        ] {
            text.map_or(Ok(()), |text| set(labels, label, text))?;
        }
        Ok(())
    }
}
