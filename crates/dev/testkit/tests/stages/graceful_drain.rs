//! A search for events that break the invariant of graceful drains: every drain ends once its jobs have, whatever release,
//! update, rollback or second drain runs beside it, and no stateless service with room elsewhere is without a serving replica.
//!
//! The seed is fixed. `PROPTEST_CASES` extends the search.

use std::collections::BTreeSet;
use std::time::Duration;

use model::*;
use orchestrator::revision;
use proptest::prelude::*;
use proptest::sample::{select, subsequence};
use proptest::test_runner::{RngAlgorithm, TestRng, TestRunner};
use store::{Touched, View, Wakeups};
use testkit::{TestCluster, apply_event, notation};

use crate::{STAGES, events};

/// The services, each after its dependencies.
const SERVICES: [&str; 10] = [
    "db bind=/srv where=node.hostname==a",
    "queue bind=/srv where=node.hostname==b on-failure=continue",
    "cache where=node.hostname==a order=start-first",
    "migrate job drover.depends_on=db:service_healthy,queue:service_healthy",
    "files x2 bind=/srv on-failure=rollback drover.depends_on=db",
    "api order=start-first drover.depends_on=db,migrate:service_completed_successfully",
    "web x2 order=start-first on-failure=rollback attempts=1 drover.depends_on=api:service_healthy,cache",
    "worker drover.depends_on=queue,files:service_healthy",
    "edge x2 max=1 order=start-first drover.depends_on=db",
    "logs global drover.depends_on=db",
];
/// The stateless services that can run on node c, which is never drained.
const MOVABLE: [&str; 4] = ["api", "web", "worker", "edge"];
const TICK: Duration = Duration::from_secs(2);
const TICKS_MAX: u32 = 200;

#[derive(Debug, Clone, Copy)]
enum Event {
    Drain(&'static str),
    Activate(&'static str),
    /// Updates all services, from this one on.
    Release(usize),
    Update(usize),
    /// Updates a service to a version whose tasks fail at their start.
    Break(usize),
    RollBack(usize),
    FinishJobs,
}

fn any_event() -> impl Strategy<Value = Event> {
    let (node, service) = (|| select(vec!["a", "b"]), || 0..SERVICES.len());
    prop_oneof![
        1 => Just(Event::FinishJobs),
        5 => node().prop_map(Event::Drain),
        1 => node().prop_map(Event::Activate),
        3 => service().prop_map(Event::Update),
        3 => service().prop_map(Event::Release),
        2 => service().prop_map(Event::Break),
        2 => service().prop_map(Event::RollBack),
    ]
}

/// A cluster with a leader and agents.
struct Cluster {
    state: TestCluster,
    planned: View,
    wakeups: Wakeups,
    broken: BTreeSet<TaskTemplateId>,
    /// The services that must have a serving replica.
    available: Vec<ServiceId>,
}

impl Cluster {
    fn start(services: &[&str]) -> Self {
        let mut cluster = Self {
            state: TestCluster::parse(&format!("node a | node b | node c | {}", services.join(" | "))),
            planned: View::default(),
            wakeups: Wakeups::default(),
            broken: BTreeSet::new(),
            available: Vec::new(),
        };
        (0..6).for_each(|_| cluster.tick());
        let movable = MOVABLE.iter().filter_map(|name| cluster.state.view.service_by_name(name));
        cluster.available = movable.map(|service| service.id).collect();
        cluster
    }

    fn apply(&mut self, event: Event) {
        self.state.advance_clock(Duration::from_millis(1));
        match event {
            Event::Drain(node) => apply_event(&mut self.state, &format!("node {node} drain graceful")),
            Event::Activate(node) => apply_event(&mut self.state, &format!("node {node}")),
            Event::Release(first) => (first..SERVICES.len()).for_each(|number| _ = self.update(number)),
            Event::Update(number) => _ = self.update(number),
            Event::Break(number) => {
                let version = self.update(number);
                self.broken.extend(version);
            }
            Event::RollBack(number) => {
                let Some(mut service) = self.service_to_change(number) else { return };
                if service.revisions.wait.take_if(|wait| wait.revision.is_some()).is_none() {
                    events::roll_back(&mut service, self.state.now);
                }
                self.state.edit(|draft| draft.put(service));
            }
            Event::FinishJobs => self.report(|task| {
                (task.is_job && task.status.state == TaskState::Running).then_some(TaskState::Complete)
            }),
        }
        self.plan();
    }

    /// Returns a service. One that is updated stop-first, or may lack room for that, need not stay available from now on.
    fn service_to_change(&mut self, number: usize) -> Option<Service> {
        let service = self.state.view.service_by_name(SERVICES[number].split(' ').next()?)?;
        let has_limit = service.spec.task.placement.as_ref().is_some_and(|it| it.max_replicas > 0);
        if has_limit || service.spec.update_policy(None).order == UpdateOrder::StopFirst {
            self.available.retain(|id| *id != service.id);
        }
        Some(Service::clone(service))
    }

    /// Writes a new version, as `control` does for a deployment.
    fn update(&mut self, number: usize) -> Option<TaskTemplateId> {
        let service = self.service_to_change(number)?;
        let (view, now) = (&self.state.view, self.state.now);
        let spec_version = SpecVersion(service.spec_version_max.0 + 1);
        let template = notation::spec_at(&service, spec_version);
        let (id, spec) = (template.id, ServiceSpec { task: template.task.clone(), ..service.spec.clone() });
        let author =
            &revision::Author { deployment: "release".into(), is_deployment: true, ..Default::default() };
        let update = revision::Update { spec: &spec, author, client_wait: None, is_dry_run: false };
        let service = revision::transition(view, &service, revision::Event::Update(update), now);
        self.state.edit(|draft| {
            draft.put(template);
            draft.put(service);
        });
        Some(id)
    }

    /// Lets time pass, in which each task takes one step.
    fn tick(&mut self) {
        self.state.advance_clock(TICK);
        let broken = self.broken.clone();
        self.report(|task| match task.status.state {
            _ if !task.may_be_running() => None,
            _ if task.desired_state.is_stop() => Some(TaskState::Shutdown),
            TaskState::Assigned => Some(TaskState::Ready),
            _ if task.desired_state == TaskState::Ready => None,
            _ if broken.contains(&task.template_id()) => Some(TaskState::Failed),
            state => (state < TaskState::Running).then_some(TaskState::Running),
        });
        self.plan();
    }

    fn report(&mut self, next_state: impl Fn(&Task) -> Option<TaskState>) {
        let at = self.state.now;
        self.state.change_tasks(
            |task| next_state(task).is_some(),
            |task| {
                let state = next_state(task).expect("the task was selected for it");
                task.apply_status(TaskStatus { state, at, ..task.status.clone() });
            },
        );
    }

    /// Plans only what has changed or is due, so that a missing wakeup shows.
    fn plan(&mut self) {
        for _ in 0..20 {
            let mut touched = Touched::between(&self.planned, &self.state.view);
            touched.merge(self.wakeups.due(self.state.now));
            let mut plan = self.state.plan_stages(STAGES, &touched);
            self.planned = self.state.view.clone();
            self.wakeups.advance(self.state.now, std::mem::take(&mut plan.wakeups));
            if plan.changes.is_empty() {
                return;
            }
            self.state.apply(&plan);
            self.state.advance_clock(Duration::from_millis(1));
            self.check_availability();
        }
        panic!("planning does not end\n{}", self.describe());
    }

    fn check_availability(&self) {
        for id in &self.available {
            let mut tasks = self.state.view.tasks_of_service(*id);
            assert!(
                tasks.any(|task| task.is_live() && task.status.state == TaskState::Running),
                "{} has no serving replica\n{}",
                notation::name_from_id_bits(id.bits()),
                self.describe()
            );
        }
    }

    fn have_drains_ended(&self) -> bool {
        let view = &self.state.view;
        let drained = view.nodes().filter(|node| node.spec.availability == Availability::Drain);
        !drained.flat_map(|node| view.tasks_on_node(node.id)).any(|task| task.may_be_running())
    }

    fn describe(&self) -> String {
        let mut lines = Vec::new();
        for service in self.state.view.services() {
            let update = service.update_status.as_ref().map(|status| status.state);
            let blockers = service.pending_update().map(|pending| &pending.blockers);
            lines.push(format!("{} v{} {update:?} {blockers:?}", service.spec.name, service.spec_version.0));
            for task in self.state.view.tasks_of_service(service.id) {
                let Task { slot, spec_version: SpecVersion(version), desired_state, status, .. } = &**task;
                let node =
                    task.node.map_or_else(String::new, |node| notation::name_from_id_bits(node.bits()));
                lines.push(format!(
                    "  {slot}→{node} v{version} {:?}/{desired_state:?} {}",
                    status.state, status.err
                ));
            }
        }
        lines.join("\n")
    }
}

/// Applies events, each followed by a number of ticks.
fn check(services: &[&str], events: &[(Event, u32)]) {
    let mut cluster = Cluster::start(services);
    for (event, ticks) in events {
        cluster.apply(*event);
        (0..*ticks).for_each(|_| cluster.tick());
    }
    for _ in 0..TICKS_MAX {
        if cluster.have_drains_ended() {
            return;
        }
        cluster.apply(Event::FinishJobs);
        cluster.tick();
    }
    panic!("a drain does not end\n{}", cluster.describe());
}

/// Searches clusters with some of these services.
fn search(services: &[&'static str]) {
    let defaults = ProptestConfig::default();
    let config = ProptestConfig {
        cases: defaults.cases / 8,
        max_shrink_iters: 200,
        failure_persistence: None,
        ..defaults
    };
    let services = subsequence(services.to_vec(), services.len() / 2..=services.len());
    let events = prop::collection::vec((any_event(), 0u32..6), 2..12);

    let mut runner = TestRunner::new_with_rng(config, TestRng::deterministic_rng(RngAlgorithm::ChaCha));
    let result = runner.run(&(services, events), |(services, events)| {
        check(&services, &events);
        Ok(())
    });

    result.unwrap_or_else(|error| panic!("{error}"));
}

#[test]
fn drain_does_not_wait_for_a_release_whose_migration_cannot_succeed() {
    use Event::{Break, Drain, FinishJobs, Release, Update};

    check(&SERVICES[..6], &[(Drain("a"), 0), (FinishJobs, 9), (Release(3), 0), (Drain("b"), 0)]);
    check(&SERVICES[..6], &[(Break(3), 0), (Update(5), 0), (Drain("a"), 0)]);
}

#[test]
fn every_drain_ends_and_stateless_services_keep_serving() {
    search(&SERVICES);
}

#[test]
fn every_drain_ends_beside_migrations() {
    search(&SERVICES[..6]);
}

#[test]
fn every_drain_of_stateless_services_ends() {
    search(&SERVICES[5..]);
}
