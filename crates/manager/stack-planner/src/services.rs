//! The specs that a deployment gives to its services, and their differences to the present ones.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use engine_json::equivalence::{keep_equivalent, without_ids};
use engine_json::{
    Difference, Labels, ObjectKind, PlanAction, PlanStep, ReleaseServiceRequest, RestartPolicy, Service,
    ServiceLabels, ServiceSpec, UpdateConfig, diff_json,
};
use model::ReleaseFailureAction;
use store::View;

use crate::planner::Planner;
use crate::{middleware_order, shared_volumes};

/// A service to create, update or keep.
pub(crate) struct ServiceChange<'a> {
    pub request: &'a ReleaseServiceRequest,
    /// Absent if it is to be created.
    pub current: Option<&'a Service>,
    pub spec: ServiceSpec,
    pub differences: Vec<Difference>,
    /// Set if it is written even without a difference, since an earlier deployment of it has failed.
    is_retried: bool,
}

impl ServiceChange<'_> {
    pub fn is_written(&self) -> bool {
        self.current.is_none() || !self.differences.is_empty() || self.is_retried
    }

    pub fn current_spec(&self) -> Option<&ServiceSpec> {
        self.current.map(|service| &service.spec)
    }

    /// Updates the differences after a change of the spec. An invalid spec differs, so that its write is refused.
    pub fn compare(&mut self) {
        let Some(current) = self.current.map(|service| &service.spec) else { return };
        let spec = without_ids(&self.spec);
        let normalized = spec.clone().normalized_for(current).unwrap_or(spec);
        let mut current = without_ids(current);
        // A label without effect is no reason for an update, which would run a job again.
        current.labels.retain(|name, _| !label::is_removed(name) || normalized.labels.contains_key(name));
        let [from, to] = [current, normalized].map(|spec| serde_json::json!(spec));
        self.differences.clear();
        diff_json(String::new(), &from, &to, &mut self.differences);
    }
}

/// Returns `true` if a deployment leaves the number of replicas of an existing service as it is.
pub(crate) fn keeps_replicas(request: &ReleaseServiceRequest) -> bool {
    request.spec.mode.replicated.is_some_and(|mode| request.keep_replicas || mode.replicas.is_none())
}

impl<'a> Planner<'a> {
    /// Returns the services of the files, with the settings that commands have changed and that stay.
    pub(crate) fn services(&mut self) -> Vec<ServiceChange<'a>> {
        let current: BTreeMap<&String, &Service> =
            self.current.services.iter().map(|service| (&service.spec.name, service)).collect();
        let mut changes = Vec::new();
        for request in &self.request.release.services {
            let (mut spec, current) = (request.spec.clone(), current.get(&request.spec.name).copied());
            if self.view.format() < model::FormatVersion::V7 {
                edit_config(&mut spec.update_config, model::UpdateConfig::fit_format_6);
                edit_config(&mut spec.rollback_config, model::UpdateConfig::make_explicit);
            }
            if self.request.plain_services.contains(&spec.name) {
                spec.task_template.restart_policy = plain_restart_policy(current);
            }
            let stored = current.and_then(|_| self.view.service_by_name(&spec.name));
            if let Some((current, stored)) = current.zip(stored) {
                spec.task_template.force_update = current.spec.task_template.force_update;
                keep_replicas(&mut spec, request, &current.spec);
                control::keep_settings(&mut spec.labels, stored.requested_spec());
                if keep_pause(&mut spec.labels, &current.spec.labels) {
                    self.output.warnings.push(format!(
                        "warning: the schedule of service {0} stays paused: resume it with `drover service update \
                         --schedule-paused=false {0}`",
                        spec.name
                    ));
                }
            }
            let is_retried = stored
                .is_some_and(|it| orchestrator::revision::needs_retry(self.view, it, self.observed.now));
            changes.push(ServiceChange { request, current, spec, differences: Vec::new(), is_retried });
        }
        changes
    }

    /// `after` is the state after the writes of the deployment.
    pub(crate) fn service_step(&self, change: &ServiceChange<'_>, after: &View) -> PlanStep {
        let action = match change.current {
            None => PlanAction::Create,
            Some(_) if change.is_written() => PlanAction::Update,
            Some(_) => PlanAction::Keep,
        };
        let mut step = PlanStep::new(action, ObjectKind::Service, &change.spec.name);
        if change.current.is_none() {
            step.settings = crate::summary::settings(&change.spec);
        }
        if !change.differences.is_empty() {
            let replaces_tasks = change.differences.iter().any(Difference::replaces_tasks);
            step.restarts = Some(if replaces_tasks { self.task_names(&step.name) } else { Vec::new() });
            step.fields.clone_from(&change.differences);
            if replaces_tasks {
                step.rollout = self.describe_rollout(after, &step.name).unwrap_or_default();
            }
        }
        step
    }

    fn describe_rollout(&self, after: &View, name: &str) -> Option<String> {
        let service = after.service_by_name(name).filter(|service| !service.spec.mode.is_job())?;
        let mut defaults = orchestrator::update_defaults(after, service);
        let of_cluster = after.cluster()?.spec.labels.extensions().release_failure_action;
        let of_release = ReleaseFailureAction::parse(&self.request.release.failure_action).or(of_cluster);
        if let Some(defaults) = defaults.as_mut().filter(|_| of_release == Some(ReleaseFailureAction::Pause))
        {
            defaults.failure_action = model::FailureAction::Pause;
        }
        let policy = service.spec.update_policy(defaults);
        let pace = match policy.parallelism {
            _ if policy.has_growing_batches => "in growing batches".to_owned(),
            0 => "all at once".to_owned(),
            count => format!("{count} at a time"),
        };
        Some(format!("{}, {pace}, {} on failure", policy.order.as_str(), policy.failure_action.as_str()))
    }

    fn task_names(&self, name: &str) -> Vec<String> {
        let Some(service) = self.view.service_by_name(name) else { return Vec::new() };
        let mut names = Vec::new();
        for task in self.view.tasks_of_service(service.id) {
            if task.desired_state == model::TaskState::Running {
                let node = task.node.filter(|_| !service.spec.mode.has_slots());
                names.push(format!(
                    "{name}.{}",
                    node.map_or_else(|| task.slot.to_string(), |id| id.to_string())
                ));
            }
        }
        names.sort_by(|a, b| format::natural::compare(a, b));
        names
    }
}

/// Keeps what the file only spells differently, and finds the differences. `written` is the spec before its images were
/// resolved.
pub(crate) fn finish(change: &mut ServiceChange<'_>, written: &ServiceSpec) {
    if let Some(current) = change.current {
        keep_equivalent(&mut change.spec, written, &current.spec);
    }
    change.compare();
}

/// Returns the indexes of the services in the order of their writes. A release also lets each follow its dependencies.
pub(crate) fn write_order(changes: &[ServiceChange<'_>]) -> Vec<usize> {
    let specs: Vec<&ServiceSpec> = changes.iter().map(|change| &change.spec).collect();
    let by_volumes: BTreeMap<usize, usize> =
        shared_volumes::write_order(&specs).into_iter().zip(0..).collect();
    let by_middlewares = middleware_order::priorities(&specs);
    let mut order = Vec::from_iter(0..specs.len());
    order.sort_by_key(|index| match by_volumes.get(index) {
        Some(position) => (Reverse(0), *position),
        None => (Reverse(by_middlewares[*index]), usize::MAX),
    });
    order
}

/// Edits a valid configuration as managers do, so that the next plan finds no difference.
fn edit_config(config: &mut Option<UpdateConfig>, edit: fn(&mut model::UpdateConfig)) {
    if let Some(Ok(mut stored)) = config.clone().map(model::UpdateConfig::try_from) {
        edit(&mut stored);
        *config = Some(UpdateConfig::from(&stored));
    }
}

/// Returns the policy with which a service stays stopped after an exit with 0, as with Compose. A service that was created
/// without it may rely on its restarts.
fn plain_restart_policy(current: Option<&Service>) -> Option<RestartPolicy> {
    let policy = RestartPolicy { condition: "on-failure".to_owned(), ..RestartPolicy::default() };
    let Some(current) = current else { return Some(policy) };
    let present = current.spec.task_template.restart_policy.as_ref()?;
    (present.condition == policy.condition).then_some(policy)
}

/// For an autoscaled service, `replicas` in a file is only its first number.
fn keep_replicas(spec: &mut ServiceSpec, request: &ReleaseServiceRequest, current: &ServiceSpec) {
    let bounds = spec.autoscale_bounds();
    if let (Some(mode), Some(current)) = (&mut spec.mode.replicated, current.mode.replicated)
        && (keeps_replicas(request) || bounds.is_some())
    {
        mode.replicas = current.replicas.map(|count| bounds.map_or(count, |it| count.clamp(it.min, it.max)));
    }
}

/// Copies the pause of a command to the labels of a file that has a schedule, and no setting for its pause. Returns
/// `true` if it did. Other clients leave the label of the origin behind when they resume a schedule.
fn keep_pause(labels: &mut Labels, current: &Labels) -> bool {
    let paused = label::SCHEDULE_PAUSED.name;
    let is_paused = ServiceLabels::from(current.clone()).extensions().schedule.is_paused();
    if !is_paused || !current.contains_key(label::PAUSE_ORIGIN) || labels.contains_key(paused) {
        return false;
    }
    let mut pause = current.clone();
    pause.retain(|name, _| name == paused || name == label::PAUSE_ORIGIN);
    let mut stored = labels.clone();
    stored.extend(pause.clone());
    // Managers add this label again, which makes the schedule of swarm-cronjob apply.
    stored.extend(current.clone().remove_entry(label::SCHEDULE_SOURCE.name));
    let has_schedule = ServiceLabels::from(stored).extensions().schedule.unused_option.is_none();
    if has_schedule {
        labels.extend(pause);
    }
    has_schedule
}

#[cfg(test)]
mod tests {
    use super::*;

    fn labels(words: &str) -> Labels {
        let entries = words.split_whitespace().map(|word| match word {
            "@daily" | "@hourly" => (label::SCHEDULE.name, word),
            "true" | "false" => (label::SCHEDULE_PAUSED.name, word),
            "by-pause" => (label::PAUSE_ORIGIN, "schedule-paused"),
            "cronjob" => ("swarm.cronjob.schedule", "@daily"),
            "converted" => (label::SCHEDULE_SOURCE.name, "swarm-cronjob"),
            _ => panic!("unknown word {word}"),
        });
        entries.map(|(name, text)| (name.to_owned(), text.to_owned())).collect()
    }

    #[test]
    fn deployment_keeps_only_the_pause_of_a_command() {
        for (current, file, expected) in [
            ("@daily true by-pause", "@hourly", "@hourly true by-pause"),
            ("@daily true by-pause", "@daily false", "@daily false"),
            ("@daily true by-pause", "@daily true", "@daily true"),
            ("@daily true by-pause", "", ""),
            ("@daily true", "@daily", "@daily"),
            ("@daily by-pause", "@daily", "@daily"),
            ("@daily false by-pause", "@daily", "@daily"),
            ("cronjob converted true by-pause", "cronjob", "cronjob true by-pause"),
            ("cronjob converted true by-pause", "", ""),
        ] {
            let mut deployed = labels(file);

            let is_kept = keep_pause(&mut deployed, &labels(current));

            assert_eq!((deployed, is_kept), (labels(expected), file != expected), "{current}: {file}");
        }
    }
}
