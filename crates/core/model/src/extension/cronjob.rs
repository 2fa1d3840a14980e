//! The labels of swarm-cronjob, a program that restarts ordinary services of Docker Swarm on a schedule.
//!
//! Such a service is stored as a job, with a label that makes these labels apply. Planning therefore depends neither on
//! them nor on the setting of the cluster.

use std::num::NonZeroU64;

use crate::schedule::{Expression, Zone};

use super::job_schedule;
use crate::{LabelError, Labels, Mode, OverlapPolicy, ServiceSpec};

/// The value of [`label::SCHEDULE_SOURCE`].
pub(super) const SOURCE: &str = "swarm-cronjob";

const PREFIX: &str = "swarm.cronjob.";
const ENABLE: &str = "swarm.cronjob.enable";
const SCHEDULE: &str = "swarm.cronjob.schedule";
const SKIP_RUNNING: &str = "swarm.cronjob.skip-running";
const REPLICAS: &str = "swarm.cronjob.replicas";
const REGISTRY_AUTH: &str = "swarm.cronjob.registry-auth";
const QUERY_REGISTRY: &str = "swarm.cronjob.query-registry";

/// The values of the labels.
pub(super) struct Cronjob {
    pub expression: Expression,
    pub zone: Option<Zone>,
    pub overlap: OverlapPolicy,
    pub is_enabled: bool,
}

/// Parses the labels; `None` if they have no schedule.
pub(super) fn parse(labels: &Labels) -> Result<Option<Cronjob>, LabelError> {
    let Some(text) = labels.get(SCHEDULE).map(|text| text.trim()) else { return Ok(None) };
    let with_zone = text.strip_prefix("CRON_TZ=").or(text.strip_prefix("TZ="));
    let (zone, expression) = with_zone.and_then(|rest| rest.split_once(' ')).unzip();
    Ok(Some(Cronjob {
        expression: job_schedule::parse(SCHEDULE, expression.unwrap_or(text))?,
        zone: zone.map(|zone| job_schedule::parse(SCHEDULE, zone)).transpose()?,
        // swarm-cronjob forces an update of the service, which stops its running tasks.
        overlap: if boolean(labels, SKIP_RUNNING)? { OverlapPolicy::Skip } else { OverlapPolicy::Replace },
        is_enabled: boolean(labels, ENABLE)?,
    }))
}

fn boolean(labels: &Labels, name: &'static str) -> Result<bool, LabelError> {
    let value = labels.get(name).map_or(Some(false), |text| label::value::boolean(text));
    value.ok_or(LabelError::Cronjob { name, expected: "true or false" })
}

fn replicas(labels: &Labels) -> Result<Option<u64>, LabelError> {
    let count = labels.get(REPLICAS).map(|text| text.parse().map(NonZeroU64::get)).transpose();
    count.map_err(|_| LabelError::Cronjob { name: REPLICAS, expected: "1 or more" })
}

impl ServiceSpec {
    /// Returns `true` if the service is written for swarm-cronjob. A disabled one with replicas is an ordinary service.
    pub fn is_cronjob(&self) -> bool {
        self.labels.contains_key(SCHEDULE)
            && (boolean(&self.labels, ENABLE) != Ok(false) || self.replicas() == Some(0))
    }

    /// Converts a service with a schedule of swarm-cronjob to a scheduled job.
    pub fn convert_cronjob(&mut self) -> Result<(), LabelError> {
        if !self.labels.contains_key(SCHEDULE) {
            self.labels.edit(|labels| labels.remove(label::SCHEDULE_SOURCE.name));
            return Ok(());
        }
        let job = |count| Mode::ReplicatedJob { max_concurrent: count, total_completions: count };
        let replicas = replicas(&self.labels)?;
        self.mode = match self.mode {
            Mode::Replicated { .. } => job(replicas.unwrap_or(1)),
            Mode::ReplicatedJob { .. } => replicas.map_or(self.mode.clone(), job),
            Mode::Global | Mode::GlobalJob => Mode::GlobalJob,
        };
        (self.update, self.rollback) = (None, None);
        self.labels.insert(label::SCHEDULE_SOURCE.name.to_owned(), SOURCE.to_owned());
        Ok(())
    }

    /// Returns the labels of swarm-cronjob that have no effect on a converted service, each with the reason.
    pub fn ignored_cronjob_labels(&self) -> impl Iterator<Item = (&str, &'static str)> {
        self.labels.iter().filter(|(name, _)| name.starts_with(PREFIX)).filter_map(|(name, text)| {
            let reason = match name.as_str() {
                REPLICAS if !self.mode.has_slots() => "a global job runs once on each node",
                ENABLE
                    if label::value::boolean(text) == Some(false)
                        && self.schedule().is_some_and(|schedule| !schedule.is_paused) =>
                {
                    "--schedule-paused=false takes precedence"
                }
                ENABLE | SCHEDULE | SKIP_RUNNING | REPLICAS => return None,
                REGISTRY_AUTH | QUERY_REGISTRY if label::value::boolean(text) == Some(false) => return None,
                REGISTRY_AUTH => "runs use the credentials of --with-registry-auth",
                QUERY_REGISTRY => "runs use the image of the last deployment",
                _ => "the options are enable, schedule, skip-running and replicas",
            };
            Some((name.as_str(), reason))
        })
    }
}
