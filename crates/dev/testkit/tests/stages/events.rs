//! Random events in a cluster, caused by users, hosts and agents.

use std::sync::Arc;
use std::time::Duration;

use model::*;
use proptest::prelude::*;
use testkit::{TestCluster, notation};

/// Services with different requirements.
pub const SERVICES: [&str; 16] = [
    "dyn x3 publish=80",
    "host x2 host=9000:80 restart=failure",
    "big x4 cpu=1.5 order=start-first delay=1s",
    "back x3 on=back max=1 attempts=2 window=60s",
    "web x2 publish=80:8080 spread=node.labels.rack parallel=2 on-failure=rollback",
    "rival x1 publish=80:8081 restart=none",
    "rack x5 where=node.labels.rack==r1 parallel=0 on-failure=continue pause=2s",
    "both x2 host=9000:81 cpu=2 on=back publish=443 order=start-first ratio=0.5",
    "many x12 where=node.labels.rack!=r3 drover.rebalance=true",
    "agent global cpu=0.5 on=back",
    "log global order=start-first where=node.labels.rack==r2 restart=failure",
    "sums job=2/4 attempts=2 cpu=0.5",
    "sweep global-job delay=1s",
    "learn x4 gpu=1",
    "shop x3 cpu=0.5 order=start-first after=sums:service_completed_successfully,web:service_healthy",
    "tail global-job after=shop,sweep:service_completed_successfully",
];

/// A label that marks nodes whose resources were changed.
pub const CHANGED: &str = "changed";

#[derive(Debug, Clone)]
pub enum Event {
    Create(usize),
    Remove(usize),
    Scale(usize, u64),
    Update(usize),
    Constrain(usize, u8),
    RollBack(usize),
    SetNodeState(usize, NodeState),
    SetAvailability(usize, Availability),
    Label(usize, u8),
    Resize(usize, u64),
    RemoveNode(usize),
    AddNode,
    Report(usize, Report),
    AdvanceClock(u64),
}

/// A status report of an agent.
#[derive(Debug, Clone, Copy)]
pub enum Report {
    NextState,
    Ended(TaskState),
}

pub fn any_event() -> impl Strategy<Value = Event> {
    let service = 0..SERVICES.len();
    let node = 0usize..6;
    let states = prop_oneof![Just(NodeState::Ready), Just(NodeState::Down), Just(NodeState::Unknown)];
    let availabilities =
        prop_oneof![Just(Availability::Active), Just(Availability::Pause), Just(Availability::Drain)];
    let ends = prop_oneof![Just(TaskState::Failed), Just(TaskState::Rejected), Just(TaskState::Complete)];
    prop_oneof![
        4 => service.clone().prop_map(Event::Create),
        1 => service.clone().prop_map(Event::Remove),
        2 => (service.clone(), 0u64..7).prop_map(|(service, count)| Event::Scale(service, count)),
        3 => service.clone().prop_map(Event::Update),
        1 => (service.clone(), 1u8..4).prop_map(|(service, rack)| Event::Constrain(service, rack)),
        1 => service.prop_map(Event::RollBack),
        2 => (node.clone(), states).prop_map(|(node, state)| Event::SetNodeState(node, state)),
        2 => (node.clone(), availabilities).prop_map(|(node, word)| Event::SetAvailability(node, word)),
        1 => (node.clone(), 1u8..4).prop_map(|(node, rack)| Event::Label(node, rack)),
        1 => (node.clone(), 0u64..5).prop_map(|(node, cpus)| Event::Resize(node, cpus)),
        1 => node.prop_map(Event::RemoveNode),
        1 => Just(Event::AddNode),
        25 => (0usize..64).prop_map(|task| Event::Report(task, Report::NextState)),
        4 => (0usize..64, ends).prop_map(|(task, end)| Event::Report(task, Report::Ended(end))),
        3 => (1u64..70).prop_map(Event::AdvanceClock),
    ]
}

pub fn apply_event(cluster: &mut TestCluster, action: &Event) {
    match action {
        Event::Create(service) => create_service(cluster, *service),
        Event::Remove(service) => {
            let service = existing_service(cluster, *service);
            cluster.edit(|draft| service.iter().for_each(|service| draft.delete(service.id)));
        }
        Event::Scale(service, count) => change_service(cluster, *service, |service| scale(service, *count)),
        Event::Update(service) => update_service(cluster, *service),
        Event::Constrain(service, rack) => constrain_service(cluster, *service, *rack),
        Event::RollBack(service) => {
            let now = cluster.now;
            change_service(cluster, *service, |service| roll_back(service, now));
        }
        Event::SetNodeState(node, state) => change_node(cluster, *node, |node| node.status.state = *state),
        Event::SetAvailability(node, availability) => {
            change_node(cluster, *node, |node| node.spec.availability = *availability)
        }
        Event::Label(node, rack) => change_node(cluster, *node, |node| {
            node.spec.labels.insert("rack".into(), format!("r{rack}"));
        }),
        Event::Resize(node, cpus) => change_node(cluster, *node, |node| {
            node.description.as_mut().expect("every node describes itself").nano_cpus = cpus * 1_000_000_000;
            node.spec.labels.insert(CHANGED.into(), String::new());
        }),
        Event::RemoveNode(node) => remove_node(cluster, *node),
        Event::AddNode => {
            let name = format!("n{}", cluster.view.index());
            cluster.edit(|draft| draft.put(notation::node(&format!("{name} cpu=3 label.rack=r2"))));
        }
        Event::Report(task, report) => report_state(cluster, *task, *report),
        Event::AdvanceClock(seconds) => cluster.advance_clock(Duration::from_secs(*seconds)),
    }
}

fn existing_service(cluster: &TestCluster, service: usize) -> Option<Arc<Service>> {
    let name = SERVICES[service].split(' ').next().expect("every service has a name");
    cluster.view.service_by_name(name).cloned()
}

pub fn create_service(cluster: &mut TestCluster, number: usize) {
    if existing_service(cluster, number).is_some() {
        return;
    }
    let mut service = notation::service(SERVICES[number]);
    // Names can be reused, ids cannot.
    service.id = ServiceId::from_bits(service.id.bits() + u128::from(cluster.view.index()));
    cluster.edit(|draft| {
        draft.put(notation::spec_at(&service, service.spec_version));
        draft.put(service);
    });
}

fn change_service(cluster: &mut TestCluster, number: usize, change: impl FnOnce(&mut Service)) {
    let Some(service) = existing_service(cluster, number) else { return };
    let mut service = (*service).clone();
    change(&mut service);
    cluster.edit(|draft| draft.put(service));
}

/// Jobs are not scaled here, because `control` restarts them with a new version.
fn scale(service: &mut Service, count: u64) {
    if let Mode::Replicated { replicas } = &mut service.spec.mode {
        *replicas = count;
    }
}

fn update_service(cluster: &mut TestCluster, number: usize) {
    let Some(before) = existing_service(cluster, number) else { return };
    let mut after = (*before).clone();
    after.spec_version = SpecVersion(before.spec_version_max.0 + 1);
    after.spec_version_max = after.spec_version;
    after.revisions.previous = Some(model::RevisionRef::new(before.spec.clone(), before.spec_version));
    after.update_status = None;
    let spec = notation::spec_at(&after, after.spec_version);
    after.spec.task = spec.task.clone();
    cluster.edit(|draft| {
        draft.put(spec);
        draft.put(after);
    });
}

/// Changes only the placement of a service, which `control` does without a new version.
fn constrain_service(cluster: &mut TestCluster, number: usize, rack: u8) {
    let Some(service) = existing_service(cluster, number).filter(|service| !service.spec.mode.is_job())
    else {
        return;
    };
    let mut service = (*service).clone();
    let constraints = vec![format!("node.labels.rack!=r{rack}")];
    service.spec.task.placement.get_or_insert_default().constraints = constraints;
    let mut spec =
        (**cluster.view.template(service.template_id()).expect("every service has a spec")).clone();
    spec.task.placement.clone_from(&service.spec.task.placement);
    cluster.edit(|draft| {
        draft.put(spec);
        draft.put(service);
    });
}

pub fn roll_back(service: &mut Service, now: Timestamp) {
    if service.spec.mode.is_job() {
        return;
    }
    let Some(previous) = service.revisions.previous.take() else { return };
    let (spec, version) = (model::ServiceSpec::clone(&previous.spec), previous.version);
    let newer = std::mem::replace(&mut service.spec, spec);
    service.revisions.previous = Some(model::RevisionRef::new(newer, service.spec_version));
    service.spec_version = version;
    service.update_status = Some(UpdateStatus {
        state: UpdateState::RollbackStarted,
        started_at: Some(now),
        completed_at: None,
        message: "manually requested rollback".into(),
        image_error: None,
        defaults: None,
    });
}

pub fn change_node(cluster: &mut TestCluster, number: usize, change: impl FnOnce(&mut Node)) {
    let Some(node) = cluster.view.nodes().nth(number) else { return };
    let mut node = (**node).clone();
    change(&mut node);
    cluster.edit(|draft| draft.put(node));
}

/// Removes a node as the crate `control` does, which marks its tasks as orphaned.
fn remove_node(cluster: &mut TestCluster, number: usize) {
    let Some(node) = cluster.view.nodes().nth(number).cloned() else { return };
    let now = cluster.now;
    cluster.change_tasks(
        |task| task.node == Some(node.id) && !task.status.state.is_terminal(),
        |task| {
            task.status.state.advance_to(TaskState::Orphaned);
            task.status.at = now;
        },
    );
    cluster.edit(|draft| draft.delete(node.id));
}

/// Simulates a valid status report of an agent on one of its tasks.
pub fn report_state(cluster: &mut TestCluster, number: usize, report: Report) {
    let is_on_live_node = |task: &Task| {
        let node = task.node.and_then(|node| cluster.view.node(node));
        let is_assigned = (TaskState::Assigned..=TaskState::Running).contains(&task.status.state);
        is_assigned && node.is_some_and(|node| node.status.state == NodeState::Ready)
    };
    let tasks: Vec<_> = cluster.view.tasks().filter(|task| is_on_live_node(task)).cloned().collect();
    let Some(task) = tasks.get(number % tasks.len().max(1)) else { return };
    let now = cluster.now;
    let next = match report {
        Report::NextState if task.desired_state.is_stop() => TaskState::Shutdown,
        Report::NextState => {
            let later = TaskState::ALL.into_iter().find(|state| *state > task.status.state);
            later.unwrap_or(task.status.state).min(task.desired_state)
        }
        Report::Ended(_) if task.status.state < TaskState::Starting => TaskState::Rejected,
        Report::Ended(state) => state,
    };
    let id = task.id;
    cluster.change_tasks(
        |task| task.id == id,
        |task| {
            if next > task.status.state {
                task.apply_status(TaskStatus { state: next, at: now, ..task.status.clone() });
            }
        },
    );
}
