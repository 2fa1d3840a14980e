//! The state of one node, and its reactions to the messages of a manager.

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use anyhow::{Result, ensure};
use model::{KeeperState, ServiceId, Timestamp};
use wire::assignment::{Assignment, AssignmentItem, AssignmentItems, ItemKey, KeeperReport};
use wire::framing::decode;
use wire::pb;
use wire::pb::agent_message::Kind as AgentKind;
use wire::pb::manager_message::Kind as ManagerKind;

use crate::scan::{self, Scan};
use crate::tasks::Tasks;

/// A node that its session updates and commands read.
#[derive(Clone, Default)]
pub struct SharedNode(Arc<Mutex<Node>>);

#[derive(Default)]
pub struct Node {
    pub id: String,
    pub tasks: Tasks,
    pub watched_service: Option<ServiceId>,
    /// The serving endpoints of the watched service.
    pub watched_endpoints: BTreeSet<ItemKey>,
    /// All assignments, if this node decodes them.
    pub items: Option<AssignmentItems>,
    /// Absent until the manager has welcomed the node.
    pub heartbeat_period: Option<Duration>,
    pub counters: Counters,
    next_sequence: u64,
    /// The log index that has to be acknowledged.
    applied: Option<u64>,
    applied_by_all: u64,
    /// The unsent reports on images, which this node has as soon as they are assigned.
    keeper_reports: Vec<KeeperReport>,
}

#[derive(Default)]
pub struct Counters {
    pub bytes: usize,
    pub assignments: usize,
    pub items: usize,
    /// Failed joins, and sessions that have ended or could not be opened.
    pub retries: usize,
    pub invalid_messages: usize,
    pub unanswered_calls: usize,
    /// Shows whether the simulator itself was overloaded.
    pub heartbeat_delay_max: Duration,
}

impl Counters {
    pub fn add(&mut self, other: &Self) {
        self.bytes += other.bytes;
        self.assignments += other.assignments;
        self.items += other.items;
        self.retries += other.retries;
        self.invalid_messages += other.invalid_messages;
        self.unanswered_calls += other.unanswered_calls;
        self.heartbeat_delay_max = self.heartbeat_delay_max.max(other.heartbeat_delay_max);
    }
}

impl SharedNode {
    pub fn lock(&self) -> MutexGuard<'_, Node> {
        self.0.lock().expect("no holder panics")
    }
}

impl Node {
    /// Returns `true` if the current session has delivered the complete assignments.
    pub fn is_connected(&self) -> bool {
        self.next_sequence > 0
    }

    pub fn end_session(&mut self) {
        (self.heartbeat_period, self.next_sequence, self.applied) = (None, 0, None);
        self.counters.retries += 1;
        self.tasks.resend();
    }

    /// Handles an encoded `ManagerMessage`.
    pub fn receive(&mut self, message: &[u8], now: Timestamp) -> Result<()> {
        self.counters.bytes += message.len();
        if let Some(assignment) = scan::find_assignment(message) {
            return self.receive_assignment(assignment, now);
        }
        match decode::<pb::ManagerMessage>(message)?.kind {
            Some(ManagerKind::Welcome(welcome)) => {
                self.id = welcome.node_id;
                self.heartbeat_period = Some(Duration::from_millis(welcome.heartbeat_period_ms.max(10)));
            }
            Some(ManagerKind::Stored(stored)) => self.tasks.acknowledge(stored.sequence),
            Some(ManagerKind::AppliedByAll(applied)) => {
                self.applied_by_all = self.applied_by_all.max(applied.log_index);
            }
            Some(ManagerKind::Connection(_) | ManagerKind::Logs(_)) => {
                self.counters.unanswered_calls += 1;
            }
            Some(ManagerKind::Assignment(_) | ManagerKind::LogsEnd(_) | ManagerKind::LeaseGrant(_))
            | None => {}
        }
        Ok(())
    }

    fn receive_assignment(&mut self, encoded: &[u8], now: Timestamp) -> Result<()> {
        let Scan { relevant, items, affects_networks } = scan::scan(encoded, self.watched_service)?;
        let (sequence, expected) = (relevant.sequence, self.next_sequence);
        ensure!(sequence == 0 || sequence == expected, "assignment {sequence} arrived instead of {expected}");
        self.next_sequence = sequence + 1;
        self.counters.assignments += 1;
        self.counters.items += items;
        if affects_networks {
            self.applied = Some(relevant.log_index);
        }
        if let Some(items) = &mut self.items {
            Assignment::try_from(decode::<pb::Assignment>(encoded)?)?.apply(items);
        }
        self.apply(&relevant, now);
        Ok(())
    }

    fn apply(&mut self, Assignment { sequence, log_index, put, removed }: &Assignment, now: Timestamp) {
        if *sequence == 0 || !removed.is_empty() {
            let is_kept = |key: &ItemKey| match sequence {
                0 => put.iter().any(|item| item.key() == *key),
                _ => !removed.contains(key),
            };
            self.tasks.retain(|id| is_kept(&ItemKey::Task(id)));
            self.watched_endpoints.retain(is_kept);
        }
        for item in put {
            if let AssignmentItem::Task(task) = item {
                self.tasks.put(task, *log_index, now);
            } else if let AssignmentItem::Image(image) = item {
                let report = KeeperReport {
                    image: image.id,
                    requested_at: image.requested_at,
                    state: KeeperState::Held,
                    is_in_registry: true,
                    is_foreign: false,
                };
                self.keeper_reports.extend((image.state != KeeperState::Held).then_some(report));
            } else if matches!(item, AssignmentItem::Endpoint(it) if it.serving && !it.is_waiting) {
                self.watched_endpoints.insert(item.key());
            } else {
                self.watched_endpoints.remove(&item.key());
            }
        }
    }

    /// Returns the next message for the manager. As with an agent, the first status of a task is sent at once, and the
    /// later ones accumulate until it is stored.
    pub fn next_message(&mut self, now: Timestamp) -> Option<AgentKind> {
        if let Some(log_index) = self.applied.take() {
            return Some(AgentKind::Applied(pb::Applied { log_index }));
        }
        if let Some(report) = self.keeper_reports.pop() {
            return Some(AgentKind::Keeper((&report).into()));
        }
        loop {
            let has_moved = self.tasks.advance(self.applied_by_all, now);
            let batch = self.tasks.next_batch();
            if batch.is_some() || !has_moved {
                return batch.map(AgentKind::Statuses);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use wire::framing::{PREFIX_BYTES, assignment_header};

    use super::*;

    #[test]
    fn assignments_out_of_sequence_are_refused() {
        let mut node = Node::default();

        let accepted = [1, 0, 1, 1, 3, 2, 0].map(|sequence| {
            node.receive(&assignment_header(sequence, 9, &[])[PREFIX_BYTES..], Timestamp(0)).is_ok()
        });

        assert_eq!(accepted, [false, true, true, false, false, true, true]);
    }
}
