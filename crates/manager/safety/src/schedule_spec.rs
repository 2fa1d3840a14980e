//! Admission of specs with a schedule, and warnings about them.

use model::{FormatVersion, JobSchedule, RestartCondition, Service, ServiceSpec};
use store::View;

use crate::Error;

/// The limit of warnings about labels of swarm-cronjob.
const LABEL_WARNINGS_MAX: usize = 5;

/// Converts a service of swarm-cronjob to a scheduled job, and refuses options that lack a schedule.
pub fn admit(view: &View, spec: &mut ServiceSpec, current: Option<&Service>) -> Result<(), Error> {
    let current = current.map(|service| service.requested_spec());
    // Running replicas cannot become a job, and a job with a schedule of its own keeps its defaults.
    let is_convertible = current
        .is_none_or(|current| current.mode.is_job() && !spec.labels.contains_key(label::SCHEDULE.name));
    let is_new_job = is_convertible && spec.is_cronjob() && accepts_cronjobs(view);
    // Without the conversion, an update would remove the schedule and run the job at once.
    if is_new_job || is_converted(spec) || current.is_some_and(is_converted) {
        spec.convert_cronjob().map_err(model::Invalid::from)?;
    }
    // A manager of format 6 would take the job for one without a schedule, and run it at once.
    let is_list = spec.schedule().is_some_and(|schedule| schedule.times.expression().parts().len() != 1);
    if is_list && view.format() < FormatVersion::V7 {
        let text = "a job without exactly one schedule requires format 7: `drover info` shows what the cluster waits for";
        return Err(Error::Refused(text.to_owned()));
    }
    // An invalid schedule counts as absent, and has an error of its own.
    match spec.labels.extensions().schedule.unused_option.filter(|_| spec.labels.validate().is_ok()) {
        Some(option) => {
            let text =
                format!("{} has no effect without a schedule: add --schedule, or remove it", option.name);
            Err(model::Invalid(text).into())
        }
        None => Ok(()),
    }
}

fn accepts_cronjobs(view: &View) -> bool {
    view.cluster().is_some_and(|cluster| cluster.spec.labels.extensions().accepts_cronjob_labels)
}

fn is_converted(spec: &ServiceSpec) -> bool {
    spec.labels.extensions().schedule.is_from_cronjob
}

/// Returns the warnings about a spec as a user has sent it.
pub fn warnings(view: &View, sent: &ServiceSpec) -> Vec<String> {
    let current = view.service_by_name(&sent.name).map(|service| &**service);
    let was_scheduled = current.is_some_and(|service| service.spec.schedule().is_some());
    if !was_scheduled && sent.schedule().is_none() && !sent.is_cronjob() {
        return Vec::new();
    }
    let mut spec = sent.clone();
    if admit(view, &mut spec, current).is_err() {
        return Vec::new();
    }
    let mut warnings = cronjob_warnings(view, sent, &spec);
    if let Some(schedule) = spec.schedule() {
        warnings.extend(ineffective_settings(&spec, schedule).map(str::to_owned));
    }
    warnings.iter().map(|warning| format!("service {}: {warning}", spec.name)).collect()
}

fn cronjob_warnings(view: &View, sent: &ServiceSpec, spec: &ServiceSpec) -> Vec<String> {
    if is_converted(spec) {
        let ignored = spec.ignored_cronjob_labels().take(LABEL_WARNINGS_MAX);
        let ignored = ignored.map(|(name, reason)| format!("the label {name:?} has no effect: {reason}"));
        let replicas = (sent.mode.is_job() && sent.mode != spec.mode)
            .then(|| "the label swarm.cronjob.replicas determines the number of replicas".to_owned());
        return ignored.chain(replicas).collect();
    }
    let reason = if spec.schedule().is_some() {
        "it has a schedule of its own"
    } else if accepts_cronjobs(view) {
        "an existing service cannot become a job; remove it and create it again"
    } else {
        "unless swarm-cronjob runs in this cluster, use `drover swarm update --cronjob-labels`, then remove the service \
         and create it again"
    };
    Vec::from_iter(spec.is_cronjob().then(|| format!("Drover ignores its labels of swarm-cronjob: {reason}")))
}

fn ineffective_settings(spec: &ServiceSpec, schedule: &JobSchedule) -> impl Iterator<Item = &'static str> {
    let restart = spec.task.restart.as_ref().filter(|policy| policy.condition != RestartCondition::None);
    let expressions = schedule.times.expression().parts();
    [
        (
            expressions.iter().all(|it| it.is_interval())
                && spec.labels.contains_key(label::SCHEDULE_TIMEZONE.name),
            "the time zone has no effect on @every: use a cron expression",
        ),
        (
            expressions.iter().any(|it| it.has_oversized_step()),
            "a step that exceeds its field matches only the first value: use an interval, such as @every 90m",
        ),
        (
            expressions.iter().any(|it| it.has_step_to_sunday()),
            "the step in the day of week includes Sunday, unlike in swarm-cronjob: list the days, such as MON,WED,FRI",
        ),
        (
            expressions.iter().any(|it| it.has_ambiguous_days()),
            "the job is due if either day field matches, while Vixie cron requires both after */N: write the step with a range, or set one field to *",
        ),
        (
            restart.is_some_and(|policy| policy.max_attempts == 0),
            "the tasks of a scheduled job are retried only with --restart-max-attempts",
        ),
        (
            restart.is_some_and(|policy| policy.finite_window().is_some()),
            "--restart-window has no effect on a scheduled job, whose attempts are counted per run",
        ),
    ]
    .into_iter()
    .filter_map(|(applies, text)| applies.then_some(text))
}
