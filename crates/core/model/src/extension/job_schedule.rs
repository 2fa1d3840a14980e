//! The schedule of a job, stored in labels.

use std::str::FromStr;
use std::time::Duration;

use crate::schedule::{Expression, Schedule, Zone};
use label::Label;

use super::{Reader, cronjob};
use crate::{Invalid, LabelError, Mode, ServiceSpec};

/// A shorter deadline or time limit would end before a task can start.
const DURATION_MIN: Duration = Duration::from_secs(1);
const DURATION_MAX: Duration = Duration::from_secs(365 * 24 * 3600);

/// The times at which a job runs, and the limits of its runs.
#[derive(Debug, Clone)]
pub struct JobSchedule {
    pub times: Schedule,
    pub overlap: OverlapPolicy,
    /// The time after its due time within which a run has to start.
    pub start_deadline: Option<Duration>,
    pub time_limit: Option<Duration>,
    /// Set if the job runs only on request.
    pub is_paused: bool,
    pub allows_manual_runs: bool,
    /// The number of missed due times that still get a run; by default, as many as the overlap policy admits.
    pub catch_up_runs: Option<usize>,
}

/// The policy for a run that is due before the previous one has ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, strum::IntoStaticStr)]
#[strum(serialize_all = "lowercase")]
pub enum OverlapPolicy {
    #[default]
    Skip,
    Queue,
    Replace,
}

impl OverlapPolicy {
    pub fn as_str(self) -> &'static str {
        self.into()
    }

    fn parse(text: &str) -> Option<Self> {
        [Self::Skip, Self::Queue, Self::Replace].into_iter().find(|policy| policy.as_str() == text)
    }
}

/// The values of the labels for schedules.
#[derive(Debug)]
pub struct ScheduleSettings {
    /// Read through [`ServiceSpec::schedule`].
    schedule: Option<Box<JobSchedule>>,
    /// An option that is set although there is no schedule.
    pub unused_option: Option<&'static Label>,
    /// Set if the labels of swarm-cronjob apply.
    pub is_from_cronjob: bool,
}

impl ScheduleSettings {
    /// Returns `true` if there is a schedule, and it is paused.
    pub fn is_paused(&self) -> bool {
        self.schedule.as_ref().is_some_and(|schedule| schedule.is_paused)
    }

    /// Describes how the schedule is read, by its next due times after `now_seconds`.
    pub fn preview(&self, now_seconds: i64) -> Option<String> {
        let schedule = self.schedule.as_ref()?;
        if schedule.times.expression().parts().is_empty() {
            return Some("the job runs only with `drover service run`".to_owned());
        }
        let pause = if schedule.is_paused { ", but is paused" } else { "" };
        Some(format!("the schedule {}{pause}", schedule.times.preview(now_seconds)))
    }
}

pub(super) fn read(reader: &mut Reader<'_>) -> ScheduleSettings {
    let is_from_cronjob =
        reader.value(&label::SCHEDULE_SOURCE, |text| (text == cronjob::SOURCE).then_some(())).is_some();
    let zone: Option<Zone> =
        reader.parse(&label::SCHEDULE_TIMEZONE, |text| parse(label::SCHEDULE_TIMEZONE.name, text));
    let overlap = reader.value(&label::SCHEDULE_OVERLAP, OverlapPolicy::parse);
    let [start_deadline, time_limit] = [&label::SCHEDULE_DEADLINE, &label::SCHEDULE_TIMEOUT]
        .map(|label| reader.parse(label, |text| duration(label, text)));
    let is_paused = reader.value(&label::SCHEDULE_PAUSED, label::value::boolean);
    let allows_manual_runs = reader.value(&label::SCHEDULE_MANUAL, label::value::boolean).unwrap_or(true);
    let catch_up_runs = reader.value(&label::SCHEDULE_MISSED_FIRES, |text| match text {
        "one" => Some(1),
        "skip" => Some(0),
        _ => None,
    });
    let expression = reader.parse(&label::SCHEDULE, |text| {
        Expression::parse_list(text)
            .map_err(|reason| LabelError::Schedule { name: label::SCHEDULE.name, reason })
    });
    // The labels of swarm-cronjob provide the default of each setting.
    let cronjob = if is_from_cronjob { reader.record(cronjob::parse(reader.labels)).flatten() } else { None };
    let (expression, zone, overlap, is_paused) = match cronjob {
        Some(job) => (
            expression.or(Some(job.expression)),
            zone.or(job.zone),
            overlap.or(Some(job.overlap)),
            is_paused.or(Some(!job.is_enabled)),
        ),
        None => (expression, zone, overlap, is_paused),
    };
    let schedule = expression.map(|expression| JobSchedule {
        times: Schedule::new(expression, zone.unwrap_or_default()),
        overlap: overlap.unwrap_or_default(),
        start_deadline,
        time_limit,
        is_paused: is_paused.unwrap_or_default(),
        allows_manual_runs,
        catch_up_runs,
    });
    let is_unused = |option: &&Label| schedule.is_none() && option.text_in(reader.labels).is_some();
    let unused_option = label::SCHEDULE_OPTIONS.into_iter().find(is_unused);
    ScheduleSettings { schedule: schedule.map(Box::new), unused_option, is_from_cronjob }
}

/// Parses the expression or the time zone in a label.
pub(super) fn parse<T: FromStr<Err = crate::schedule::Error>>(
    name: &'static str,
    text: &str,
) -> Result<T, LabelError> {
    text.parse().map_err(|reason| LabelError::Schedule { name, reason })
}

fn duration(label: &'static Label, text: &str) -> Result<Duration, LabelError> {
    match label::value::duration(text) {
        Some(duration) if (DURATION_MIN..=DURATION_MAX).contains(&duration) => Ok(duration),
        Some(_) => Err(LabelError::range(label, text, "use 1s to 8760h")),
        None => Err(LabelError::value(label, label.name, text)),
    }
}

impl ServiceSpec {
    /// Returns the schedule of a scheduled job.
    pub fn schedule(&self) -> Option<&JobSchedule> {
        self.labels.extensions().schedule.schedule.as_deref().filter(|_| self.mode.is_job())
    }
}

/// Refuses a schedule for a mode that cannot have runs.
pub(crate) fn validate(spec: &ServiceSpec) -> Result<(), Invalid> {
    if spec.labels.extensions().schedule.schedule.is_none() {
        return Ok(());
    }
    match spec.mode {
        Mode::Replicated { .. } | Mode::Global => Err(Invalid::because(
            "only jobs can have a schedule: create the service with the mode replicated-job or global-job",
        )),
        Mode::ReplicatedJob { total_completions: 0, .. } => Err(Invalid::because(
            "a scheduled job needs at least 1 replica: to suspend its runs, use --schedule-paused",
        )),
        Mode::ReplicatedJob { .. } | Mode::GlobalJob => Ok(()),
    }
}
