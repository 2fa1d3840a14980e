//! The time to schedule the tasks of a whole cluster at once, and a single failed task in a large cluster.

use std::sync::Arc;

use divan::Bencher;
use model::{NodeId, ServiceId, SpecVersion, Task, TaskId, TaskState};
use store::{Change, Draft, Env, Object, Touched, View};
use testkit::notation;

fn main() {
    divan::main();
}

/// Returns a cluster with services of a thousand tasks each. If `placed` is set, each task has a node.
fn cluster(nodes: u32, tasks: u32, is_assigned: bool) -> View {
    let mut view = notation::parse("node a | web : 1 pending");
    let node = Arc::clone(view.nodes().next().expect("the notation has a node"));
    let task = Arc::clone(view.tasks().next().expect("the notation has a task"));
    view.apply_unchecked(&Change::Delete(node.id.into(), node.meta.version));
    view.apply_unchecked(&Change::Delete(task.id.into(), task.meta.version));
    let node_id = |number: u32| NodeId::from_bits(spread_bits(number, 1));
    for number in 0..nodes {
        let node = model::Node { id: node_id(number), ..(*node).clone() };
        view.apply_unchecked(&Change::Put(node.into()));
    }
    for number in 0..tasks {
        let mut service = notation::empty_service("web");
        service.id = ServiceId::from_bits(spread_bits(number / 1000, 2));
        if number % 1000 == 0 {
            view.apply_unchecked(&Change::Put(notation::spec_at(&service, SpecVersion(1)).into()));
        }
        let mut task = Task { service: service.id, slot: number % 1000 + 1, ..(*task).clone() };
        task.id = TaskId::from_bits(spread_bits(number, 3));
        if is_assigned {
            task.node = Some(node_id(number % nodes));
            task.status.state = TaskState::Running;
        }
        view.apply_unchecked(&Change::Put(Object::from(task)));
    }
    view
}

/// Returns bits that are spread like random ones and unique for each number and kind.
fn spread_bits(number: u32, kind: u128) -> u128 {
    let mixed = (u128::from(number) + 1).wrapping_mul(0x9E37_79B9_7F4A_7C15_F39C_C060_5CED_C835);
    (mixed & !0x00FF_FFFF_FFFF) | u128::from(number) << 8 | kind
}

fn plan(view: &View) -> store::Plan {
    let mut next_id = || 0;
    let env = &mut Env::new(notation::NOW, &mut next_id);
    let mut draft = Draft::new(view.clone());
    scheduler::plan(&mut draft, &Touched::Everything, env);
    draft.into_plan()
}

#[divan::bench(sample_count = 10)]
fn place_100k_tasks_on_10k_nodes(bencher: Bencher<'_, '_>) {
    let view = cluster(10_000, 100_000, false);
    assert_eq!(plan(&view).changes.len(), 100_000);
    bencher.counter(divan::counter::ItemsCount::new(100_000u32)).bench(|| plan(&view));
}

#[divan::bench(sample_count = 10)]
fn replace_one_task_of_1m_on_10k_nodes(bencher: Bencher<'_, '_>) {
    let mut view = cluster(10_000, 1_000_000, true);
    let mut failed = (**view.tasks().nth(500_000).expect("there are a million")).clone();
    let replacement = Task { id: TaskId::from_bits(1), node: None, ..failed.clone() };
    let mut replacement = replacement;
    replacement.status.state = TaskState::Pending;
    failed.status.state = TaskState::Failed;
    failed.desired_state = TaskState::Shutdown;
    view.apply_unchecked(&Change::Put(failed.into()));
    view.apply_unchecked(&Change::Put(replacement.into()));
    assert_eq!(plan(&view).changes.len(), 1);
    bencher.bench(|| plan(&view));
}
