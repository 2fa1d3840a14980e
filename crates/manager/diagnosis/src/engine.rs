//! The rules, and their evaluation, which skips unchanged input.

use std::collections::BTreeSet;

use engine_json::Explanation;
use model::{Service, ServiceId, TaskState, Timestamp};
use problem::node_report::Reports;
use problem::{Detected, ObjectKind};
use store::{Difference, Object, View};

use crate::conditions::Conditions;
use crate::replicas::Replicas;
use crate::{
    capacity, cluster, dependency, host, image, job, listener, network, node, placement, port, rebalance,
    release, requests, restart, risk, rollback, start, symptom, update, volume,
};

/// All that is known about the cluster at one time.
#[derive(Clone, Copy)]
pub struct Input<'a> {
    pub view: &'a View,
    pub reports: &'a Reports,
    pub traffic: &'a requests::Traffic,
    pub now: Timestamp,
}

impl<'a> Input<'a> {
    pub fn new(view: &'a View, reports: &'a Reports, now: Timestamp) -> Self {
        Self { view, reports, traffic: &requests::NO_TRAFFIC, now }
    }
}

type Rule = fn(&Input<'_>) -> Vec<Detected>;
type ViewRule = fn(&View) -> Vec<Detected>;

/// The rules that run at each evaluation.
const RULES: &[Rule] = &[
    // Each has to be cheap while nothing is wrong.
    |input| host::problems(input.view, input.reports, input.now),
    cluster::problems,
    |input| crate::backup::problems(input.view, input.now),
    |input| crate::volume_operation::problems(input.view, input.now),
    network::problems,
    crate::observations::problems,
];

/// The rules that run when the view has changed.
const VIEW_RULES: &[ViewRule] = &[
    node::problems,
    release::problems,
    release::blocked,
    crate::migration::problems,
    rollback::problems,
    dependency::problems,
    network::traefik::problems,
    port::problems,
    volume::duplicates,
    crate::standby::problems,
    |view| Vec::from_iter(network::ip_version::problem(view)),
    |view| Vec::from_iter(network::tunnel::problem(view)),
    |view| Vec::from_iter(network::defaults::advice(view)),
    network::subnet::problems,
    network::dns_name::problems,
];

/// Returns the problems of a single state.
pub fn problems(view: &View, reports: &Reports, now: Timestamp) -> Vec<Detected> {
    Engine::default().problems(&Input::new(view, reports, now))
}

/// Evaluates successive states. Only risks, which lag by seconds, depend on earlier calls.
#[derive(Default)]
pub struct Engine {
    view: View,
    now: Timestamp,
    /// The problems that follow from that view alone.
    of_view: Vec<Detected>,
    /// The services that have no problem until they or their tasks are written, or a node reports on one of these.
    steady: BTreeSet<ServiceId>,
    may_have_routes: bool,
    risks: risk::Risks,
}

impl Engine {
    /// Returns the problems that exist at this moment.
    pub fn problems(&mut self, input: &Input<'_>) -> Vec<Detected> {
        let Input { view, reports, now, .. } = *input;
        self.advance_to(view, now);
        let reported = reported_services(view, reports);
        let (mut found, mut budget) = (Vec::new(), placement::Budget::new(view));
        for service in view.services() {
            let is_reported = reported.contains(&service.id);
            if !is_reported && self.steady.contains(&service.id) {
                continue;
            }
            let replicas = Replicas::of(view, service);
            let mut conditions = Conditions::default();
            examine(&replicas, input, &mut budget, &mut conditions);
            if conditions.problems.is_empty() && !is_reported && is_steady(&replicas) {
                self.steady.insert(service.id);
            }
            found.extend(conditions.problems);
        }
        found.extend(image::problems(view, &found));
        found.extend(RULES.iter().flat_map(|rule| rule(input)));
        found.extend(self.of_view.iter().filter(|it| !rollback::has_expired(&it.problem, now)).cloned());
        requests::merge(input, &mut found);
        if self.may_have_routes {
            let statuses = control::route_statuses(view, now);
            self.may_have_routes = !statuses.is_empty();
            found.extend(network::route::problems(view, &statuses));
        }
        found.extend(network::certificate::problems(view, &found));
        found.extend(self.risks.problems(view, now));
        crate::command_gate::apply(view, &mut found);
        found
    }

    fn advance_to(&mut self, view: &View, now: Timestamp) {
        // A crash loop ends after an uptime, which shrinks if the clock is set back.
        if now < self.now {
            self.steady.clear();
        }
        let differences = store::differences(&self.view, view);
        for object in differences
            .iter()
            .map(Difference::sides)
            .flat_map(|(before, after)| before.into_iter().chain(after))
        {
            if let Object::Task(task) = object {
                self.steady.remove(&task.service);
            } else if let Object::Service(service) = object {
                self.steady.remove(&service.id);
            }
        }
        if !differences.is_empty() || self.view.index() != view.index() {
            self.of_view = VIEW_RULES.iter().flat_map(|rule| rule(view)).collect();
            self.may_have_routes = true;
        }
        self.view = view.clone();
        self.now = now;
    }
}

/// Returns the services with a running task on which a node reports.
fn reported_services(view: &View, reports: &Reports) -> BTreeSet<ServiceId> {
    let tasks =
        reports.values().flat_map(|report| report.tasks.sockets.keys().chain(report.tasks.symptoms.keys()));
    tasks.filter_map(|id| Some(view.task(id.parse().ok()?)?.service)).collect()
}

/// Returns `true` if neither a later time nor another object can make [`examine`] find a first problem.
fn is_steady(replicas: &Replicas<'_>) -> bool {
    !replicas.service.has_pending_update()
        && !replicas.service.is_awaiting_dependencies()
        && (replicas.service.spec.mode.has_slots() || !replicas.tasks.is_empty())
        && replicas.all_slots().all(|slot| slot[0].is_live())
        && replicas.live().all(|task| task.status.state == TaskState::Running)
        && listener::has_opened_target_ports(replicas)
}

/// Finds the conditions of one service. [`is_steady`] has to exclude each problem that begins with time or with another object.
fn examine(
    replicas: &Replicas<'_>,
    input: &Input<'_>,
    budget: &mut placement::Budget,
    found: &mut Conditions,
) {
    let (&Input { view, reports, now, .. }, service) = (input, replicas.service);
    job::examine(replicas, input, found);
    // A program that fails does not listen either, and has the symptoms of its failure.
    let remaining = restart::examine(replicas, input, found);
    let others = remaining.as_ref().unwrap_or(replicas);
    let mut symptoms = Vec::from_iter(listener::problem(others, reports, now));
    symptoms.extend(symptom::problems(others, reports));
    symptoms.retain(|symptom| found.problems.iter().all(|known| known.problem.id != symptom.problem.id));
    // The problem of a paused update includes the failure.
    if replicas.is_update_paused() {
        found.problems.clear();
    }
    found.problems.splice(..0, symptoms);
    update::examine(replicas, input, found);
    placement::examine(replicas, budget, now, found);
    found.add(requests::problem(replicas));
    start::examine(replicas, now, found);
    found.note(|| rebalance::progress(service));
    found.note(|| port::of_service(view, service));
    found.note(|| capacity::unreachable_maximum(view, service, now));
    found.note(|| capacity::extended_drains(replicas));
    found.note(|| volume::duplicates_of(view, service));
    if orchestrator::revision::is_abandoned(view, service) {
        found.problems.clear();
    }
}

/// Returns the conditions of one service as findings, starting with those of the whole service. Any manager can call it,
/// since it needs no reports.
pub fn explain(view: &View, service: &Service, now: Timestamp) -> Explanation {
    let replicas = Replicas::of(view, service);
    let mut found = Conditions { problems: Vec::new(), findings: Some(Vec::new()) };
    examine(
        &replicas,
        &Input::new(view, &Reports::new(), now),
        &mut placement::Budget::default(),
        &mut found,
    );
    let mut findings = found.findings.unwrap_or_default();
    let (running, wanted) = replicas.counts();
    for task in view.tasks_of_service(service.id).filter(|task| task.is_live() && task.is_restarting()) {
        let help = "it gets traffic once it is healthy and has opened its ports";
        findings.push(replicas.finding(task, "its container is restarting", help));
    }
    findings.sort_by_key(|finding| !finding.tasks.is_empty());
    let (id, name) = (service.id.to_string(), service.spec.name.clone());
    let missing_copies = image::missing_copies(view, service);
    let unobserved = requests::unobserved(&service.spec).unwrap_or_default();
    let mut detected = found.problems;
    if !findings.is_empty() {
        // These rules examine the whole view.
        let shared = port::problems(view).into_iter().chain(volume::duplicates(view));
        detected.extend(shared.filter(|it| it.problem.concerns(ObjectKind::Service, &id)));
    }
    let conditions = detected.into_iter().map(|it| it.problem.id).collect();
    Explanation {
        id,
        name,
        unobserved,
        running,
        wanted,
        findings,
        conditions,
        missing_copies,
        ..Explanation::default()
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;
    use std::time::Duration;

    use model::{Listeners, Task};
    use problem::node_report::NodeReport;
    use problem::node_report::task::{Sockets, Symptoms};
    use store::Change;
    use testkit::notation::{NOW, node, parse};

    use super::*;

    /// Returns a cluster whose tasks have opened port 80, at two times and with each kind of report.
    fn inputs(text: &str) -> Vec<(View, Reports, Timestamp)> {
        let (parsed, mut view) = (parse(text), parse(text));
        let (mut closed, mut paused) = (NodeReport::default(), NodeReport::default());
        for task in parsed.tasks() {
            let mut task = Task::clone(task);
            task.meta.updated_at = NOW;
            task.status.listeners =
                Some(Arc::new(Listeners { open: [80].into_iter().collect(), ..Listeners::default() }));
            closed.tasks.sockets.insert(task.id.to_string(), Sockets::default());
            paused
                .tasks
                .symptoms
                .insert(task.id.to_string(), Symptoms { is_paused: true, ..Symptoms::default() });
            view.apply_unchecked(&Change::Put(task.into()));
        }
        let reports =
            [NodeReport::default(), closed, paused].map(|report| Reports::from([(node("a").id, report)]));
        let times = [NOW, NOW.plus(Duration::from_secs(3600))];
        reports.iter().flat_map(|reports| times.map(|now| (view.clone(), reports.clone(), now))).collect()
    }

    #[test]
    fn restart_is_explained() {
        let mut view = parse("node a | web : 1→a running");
        let mut task = Task::clone(view.tasks().next().unwrap());
        task.status.check_failure = Some(model::CheckFailure::Restarting);
        view.apply_unchecked(&Change::Put(task.into()));

        let explanation = explain(&view, view.services().next().unwrap(), NOW);

        assert_eq!(explanation.running, 0);
        assert!(explanation.findings.iter().any(|it| it.reason == "its container is restarting"));
    }

    #[test]
    fn conditions_of_an_explanation_have_the_ids_of_their_problems() {
        let view = parse("node a | web status=paused : 1→a running");

        let explanation = explain(&view, view.services().next().unwrap(), NOW);

        let problems = crate::problems(&view, &Reports::new(), NOW);
        let paused = problems.iter().find(|it| it.problem.is(problem::Kind::UpdatePaused)).unwrap();
        assert!(explanation.conditions.contains(&paused.problem.id), "{explanation:?}");
    }

    #[test]
    fn earlier_state_does_not_change_the_result() {
        let clusters = [
            "node a",
            "node a | web : 1→a running",
            "node a unknown | web global",
            "node a down | web global",
            "node a | web : 1→a failed",
            "node a | web : 1→a preparing",
            "node a | web : 1→a running restarts=9",
            "node a | web status=paused : 1→a running",
            "node a | web publish=1:80 : 1→a running",
            "node a | web publish=1:81 : 1→a running",
            "node a | node b drain | web global : 0→a running, 0→b failed to-shutdown",
            "node a | node b | web global : 0→a running, 0→b failed to-shutdown",
            "node a | web x0 after=db:service_healthy | db : 1→a starting",
            "node a | web x0 after=db:service_healthy",
        ];
        let all: Vec<_> = clusters.into_iter().flat_map(inputs).collect();

        for (view, reports, now) in &all {
            let expected = crate::problems(view, reports, *now);
            for (earlier_view, earlier_reports, earlier) in &all {
                let mut engine = Engine::default();
                engine.problems(&Input::new(earlier_view, earlier_reports, *earlier));

                assert_eq!(engine.problems(&Input::new(view, reports, *now)), expected);
            }
        }
    }

    #[test]
    fn running_service_is_steady() {
        let mut engine = Engine::default();

        engine.problems(&Input::new(
            &parse("node a | web : 1→a running | db : 1→a preparing"),
            &Reports::new(),
            NOW,
        ));

        assert_eq!(engine.steady.len(), 1);
    }
}
