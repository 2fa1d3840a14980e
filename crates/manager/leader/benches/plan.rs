//! The time that planning takes in a large cluster, and the memory per task: `cargo xtask bench plan`.

use std::hint::black_box;
use std::time::{Duration, Instant};

use model::{ContainerStatus, Mode, NodeId, Service, ServiceId, Task, TaskId, TaskState, Timestamp};
use store::{Change, Env, Object, Plan, Touched, View};
use testkit::notation;

/// The cluster size for which Drover is designed.
const NODES: u32 = 10_000;
/// The number of replicas created at once.
const REPLICAS: u64 = 100_000;
/// The number of tasks in a large cluster.
const TASKS: u32 = 1_000_000;
/// The number of tasks per service.
const TASKS_PER_SERVICE: u32 = 1000;
/// The number of measurements, of which the median is printed.
const ROUNDS: usize = 9;

fn main() {
    create();
    let empty = nodes();
    let before = resident_bytes();
    let view = running(&empty);
    let bytes = resident_bytes().saturating_sub(before);
    println!("{TASKS} running tasks: {} bytes each", bytes / u64::from(TASKS));
    replace(&view, TASKS, TASKS_PER_SERVICE);
    drop(view);
    replace(&one_service(&empty), TASKS / 10, TASKS / 10);
}

/// Measures the time from a new service in the store to its assigned tasks in the store.
fn create() {
    let mut empty = nodes();
    let service = Service { spec: replicated("web", REPLICAS).spec, ..notation::empty_service("web") };
    let objects = [Object::from(notation::spec_at(&service, service.spec_version)), service.into()];
    objects.into_iter().for_each(|object| empty.apply_unchecked(&Change::Put(object)));
    let mut planned = Vec::new();
    let stored = median(|| {
        let mut view = empty.clone();
        let start = Instant::now();
        let plan = plan(&view, &Touched::Everything, notation::NOW);
        planned.push(start.elapsed());
        view.apply(2, notation::NOW, plan.changes).expect("the plan was made on this view");
        let time = start.elapsed();
        let assigned = view.tasks().filter(|task| task.status.state == TaskState::Assigned);
        assert_eq!(assigned.count() as u64, REPLICAS);
        time
    });
    planned.sort();
    println!(
        "service create --replicas {REPLICAS} on {NODES} nodes: planned in {:?}, in the store after {stored:?}: {:.0} placements/s",
        planned[planned.len() / 2],
        REPLICAS as f64 / stored.as_secs_f64()
    );
}

/// Measures the time to plan the replacement of a failed task, and to plan its start after the restart delay.
fn replace(view: &View, tasks: u32, of_service: u32) {
    let mut failed = (**view.tasks().nth(tasks as usize / 2).expect("there are as many")).clone();
    failed.status.state = TaskState::Failed;
    failed.status.at = notation::NOW;
    let mut after = view.clone();
    after.apply(3, notation::NOW, [Change::Put(failed.into())]).expect("the task was just read");
    let mut replacement = Plan::default();
    let replaced = median(|| {
        let start = Instant::now();
        replacement = plan(&after, &Touched::between(view, &after), notation::NOW);
        let time = start.elapsed();
        assert_eq!(replacement.changes.len(), 2, "the failed task and its replacement");
        time
    });
    after.apply(4, notation::NOW, replacement.changes).expect("the plan was made on this view");
    let due = replacement.wakeups.next_at().expect("the new task waits for its delay");
    let restarted = median(|| {
        let start = Instant::now();
        let plan = plan(&after, &replacement.wakeups.due(due), due);
        let time = start.elapsed();
        assert_eq!(plan.changes.len(), 1, "the new task is to run");
        time
    });
    println!(
        "one failed task of {tasks}, {of_service} in each service: replaced in {replaced:?}, run after its delay in {restarted:?}"
    );
}

fn plan(view: &View, touched: &Touched, now: Timestamp) -> Plan {
    let mut next = 0u128;
    // Spread like random ids, but reproducible.
    let mut next_id = || {
        next += 1;
        spread_bits(next, 9)
    };
    black_box(leader::plan(view, touched, &mut Env::new(now, &mut next_id)))
}

fn median(mut round: impl FnMut() -> Duration) -> Duration {
    let mut times: Vec<Duration> = (0..ROUNDS).map(|_| round()).collect();
    times.sort();
    times[ROUNDS / 2]
}

fn replicated(name: &str, replicas: u64) -> Service {
    let mut service = notation::empty_service(name);
    service.spec.mode = Mode::Replicated { replicas };
    service.endpoint.spec = Some(service.spec.endpoint.clone());
    service
}

fn nodes() -> View {
    let mut view = notation::parse("node a");
    let node = view.nodes().next().cloned().expect("the notation has a node");
    view.apply_unchecked(&Change::Delete(node.id.into(), node.meta.version));
    for number in 0..NODES {
        let node = model::Node { id: node_id(number), number: Some(number + 1), ..(*node).clone() };
        view.apply_unchecked(&Change::Put(node.into()));
    }
    view
}

fn running(empty: &View) -> View {
    let services = (0..TASKS / TASKS_PER_SERVICE).flat_map(|number| {
        let mut service = replicated(&format!("s{number}"), TASKS_PER_SERVICE.into());
        service.id = service_id(number);
        let spec = notation::spec_at(&service, service.spec_version);
        let template = template(service.id);
        let tasks = (0..TASKS_PER_SERVICE)
            .map(move |slot| running_task(&template, number * TASKS_PER_SERVICE + slot, slot + 1));
        [Object::from(spec), Object::from(service)].into_iter().chain(tasks)
    });
    View::restore(1, empty.objects().chain(services)).expect("ids and names differ")
}

fn one_service(empty: &View) -> View {
    let count = TASKS / 10;
    let mut service = replicated("web", count.into());
    service.id = service_id(0);
    let spec = notation::spec_at(&service, service.spec_version);
    let template = template(service.id);
    let tasks = (0..count).map(|number| running_task(&template, number, number + 1));
    let objects = [Object::from(spec), Object::from(service)].into_iter().chain(tasks);
    View::restore(1, empty.objects().chain(objects)).expect("ids and names differ")
}

fn template(service: ServiceId) -> Task {
    let view = notation::parse("web : 1 running");
    Task { service, ..(**view.tasks().next().expect("the notation has a task")).clone() }
}

/// Returns a task as it is after its agent has reported it as running.
fn running_task(template: &Task, number: u32, slot: u32) -> Object {
    let mut task = template.clone();
    task.id = TaskId::from_bits(spread_bits(number.into(), 3));
    task.slot = slot;
    task.node = Some(node_id(number % NODES));
    task.status.message = "started".into();
    task.status.container = Some(ContainerStatus { pid: number, exit_code: 0 });
    task.into()
}

fn node_id(number: u32) -> NodeId {
    NodeId::from_bits(spread_bits(number.into(), 1))
}

fn service_id(number: u32) -> ServiceId {
    ServiceId::from_bits(spread_bits(number.into(), 2))
}

/// Returns bits that are spread like random ones and unique for each number and kind.
fn spread_bits(number: u128, kind: u128) -> u128 {
    let mixed = (number + 1).wrapping_mul(0x9E37_79B9_7F4A_7C15_F39C_C060_5CED_C835);
    (mixed & !0x00FF_FFFF_FFFF) | number << 8 | kind
}

fn resident_bytes() -> u64 {
    let status = std::fs::read_to_string("/proc/self/status").expect("the kernel has /proc/self/status");
    let line = status.lines().find_map(|line| line.strip_prefix("VmRSS:")).expect("VmRSS is always there");
    let kib: u64 = line.trim().trim_end_matches(" kB").parse().expect("VmRSS is a number of kB");
    kib << 10
}
