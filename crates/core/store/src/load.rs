//! The number of active tasks per node, and the nodes ordered by it.

use model::{NodeId, Task, TaskState};

use crate::table::{Map, Set};

/// The number of active tasks per node. It allows the scheduler to place a few tasks without visiting all others.
#[derive(Debug, Clone, Default, PartialEq)]
pub(crate) struct Loads {
    /// Only nodes with tasks, including removed nodes.
    counts: Map<NodeId, u32>,
    /// Existing nodes, least loaded first.
    lightest_first: Set<(u32, NodeId)>,
}

/// Returns `true` if the task counts towards the load of its node: it should run or complete and has not ended.
pub(crate) fn is_counted(task: &Task) -> bool {
    task.node.is_some() && task.desired_state <= TaskState::Complete && !task.status.state.is_terminal()
}

impl Loads {
    /// Adds `delta` to the number of a node's tasks.
    pub(crate) fn add(&mut self, node: NodeId, delta: i32) {
        if delta == 0 {
            return;
        }
        let from = self.of(node);
        let to = from.saturating_add_signed(delta);
        if to == 0 {
            self.counts.remove(&node);
        } else {
            self.counts.insert(node, to);
        }
        if self.lightest_first.remove(&(from, node)) {
            self.lightest_first.insert((to, node));
        }
    }

    /// Adds a node to the order.
    pub(crate) fn add_node(&mut self, node: NodeId) {
        self.lightest_first.insert((self.of(node), node));
    }

    /// Removes a node from the order.
    pub(crate) fn remove_node(&mut self, node: NodeId) {
        self.lightest_first.remove(&(self.of(node), node));
    }

    pub(crate) fn of(&self, node: NodeId) -> u32 {
        self.counts.get(&node).copied().unwrap_or(0)
    }

    pub(crate) fn lightest_from(&self, first: (u32, NodeId)) -> impl Iterator<Item = (u32, NodeId)> {
        self.lightest_first.starting_at(first).copied()
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::View;
    use crate::samples::{node, task};
    use crate::{Change, Key};

    fn put_task(view: &mut View, id: u128, on: Option<u128>, state: TaskState, desired: TaskState) {
        let mut task = task(id, 1);
        task.node = on.map(NodeId::from_bits);
        task.status.state = state;
        task.desired_state = desired;
        view.apply_unchecked(&Change::Put(task.into()));
    }

    fn loads(view: &View) -> Vec<(u32, u128)> {
        view.nodes_by_load_from((0, NodeId::from_bits(0))).map(|(load, node)| (load, node.bits())).collect()
    }

    #[test]
    fn nodes_are_ordered_by_load_then_by_id() {
        let mut view = View::default();
        for id in [3, 1, 2] {
            view.apply_unchecked(&Change::Put(node(id).into()));
        }

        put_task(&mut view, 10, Some(1), TaskState::Running, TaskState::Running);

        assert_eq!(loads(&view), [(0, 2), (0, 3), (1, 1)]);
        assert_eq!(view.load_of(NodeId::from_bits(1)), 1);
    }

    #[test]
    fn terminal_and_stopping_tasks_do_not_count() {
        let mut view = View::default();
        view.apply_unchecked(&Change::Put(node(1).into()));

        put_task(&mut view, 10, Some(1), TaskState::Failed, TaskState::Running);
        put_task(&mut view, 11, Some(1), TaskState::Running, TaskState::Shutdown);
        put_task(&mut view, 12, Some(1), TaskState::Running, TaskState::Complete);

        assert_eq!(loads(&view), [(1, 1)]);
    }

    proptest! {
        #[test]
        fn load_counts_match_the_tasks(
            steps in prop::collection::vec((0u128..6, prop::option::of(0u128..4), any::<bool>(), 0u8..4), 0..60)
        ) {
            let mut view = View::default();
            for (id, on, is_live, kind) in steps {
                let state = if is_live { TaskState::Running } else { TaskState::Failed };
                match kind {
                    0 => view.apply_unchecked(&Change::Put(node(id).into())),
                    1 => view.apply_unchecked(&Change::Delete(Key::Node(NodeId::from_bits(id)), model::Version(0))),
                    2 => view.apply_unchecked(&Change::Delete(Key::Task(model::TaskId::from_bits(id)), model::Version(0))),
                    _ => put_task(&mut view, id, on, state, TaskState::Running),
                }
            }

            let count = |id| {
                let tasks = view.tasks_on_node(id);
                tasks.filter(|task| !task.status.state.is_terminal()).count() as u32
            };
            let mut expected: Vec<_> = view.nodes().map(|node| (count(node.id), node.id.bits())).collect();
            expected.sort();
            prop_assert_eq!(loads(&view), expected);
            let service = model::ServiceId::from_bits(1);
            let of_service: Vec<_> = view.nodes_of_service(service).map(|(node, _)| node).collect();
            let has_any = |id: &NodeId| view.tasks_on_node(*id).any(|task| !task.status.state.is_terminal());
            let nodes = (0..4).map(NodeId::from_bits).filter(has_any);
            prop_assert_eq!(of_service, nodes.collect::<Vec<_>>());
            let spec = model::TaskTemplateId { service, version: model::SpecVersion(1) };
            let failed = |task: &&std::sync::Arc<Task>| task.status.state == TaskState::Failed && task.node.is_some();
            let failures = view.failures(spec, model::Timestamp(0)).count();
            prop_assert_eq!(failures, view.tasks().filter(failed).count());
        }
    }
}
