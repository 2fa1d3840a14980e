//! The invariants of volumes. They follow the writes on the hosts, and a violation is a panic.

use std::time::Duration;

use model::{NodeId, TaskId, TaskState};
use store::View;
use wire::assignment::{AssignmentItem, AssignmentItems};

use super::Volumes;
use super::copies::{User, Write};
use super::workload::{SHARED_FILE_SYSTEM, SPREAD_VOLUME, STOP_GRACE_PERIOD};
use crate::clock;
use crate::host::HostId;

/// The time in which a daemon that runs again must have stopped a task whose lease has expired.
const FENCING_RECOVERY: Duration = STOP_GRACE_PERIOD.saturating_add(Duration::from_secs(1));

/// A sequence of writes, each of which builds on the one before: all those to a volume, or those of one replica if each
/// may have a copy of its own.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct WriteHistory {
    volume: String,
    slot: Option<u32>,
}

/// The numbers of the assignments that first told an agent to run and to stop a task.
pub struct AssignmentInterval {
    host: HostId,
    run: u64,
    stop: Option<u64>,
}

impl Volumes {
    /// Records what the assignments of a host tell it to run. Any other task is to stop, or gone.
    pub fn observe_assignments(&mut self, host: HostId, items: &AssignmentItems) {
        self.assignment_count += 1;
        let number = self.assignment_count;
        for interval in self.assignment_intervals.values_mut().filter(|interval| interval.host == host) {
            interval.stop.get_or_insert(number);
        }
        for item in items.values() {
            // Tasks sort first.
            let AssignmentItem::Task(task) = item else { break };
            if task.desired_state >= TaskState::Running && !task.desired_state.is_stop() {
                let run = self.assignment_intervals.get(&task.id).map_or(number, |interval| interval.run);
                self.assignment_intervals.insert(task.id, AssignmentInterval { host, run, stop: None });
            }
        }
    }

    /// Records `node rm --force`, whose outcome may remain unknown.
    pub fn observe_forced_removal(&mut self, node: NodeId) {
        self.forced_removals.insert(node);
    }

    /// Records the nodes that a forced removal has taken out of the latest view. It discards none of their data.
    pub fn observe_view(&mut self, view: &View) {
        let removed = self.forced_removals.extract_if(.., |node| view.node(*node).is_none());
        self.removed_nodes.extend(removed);
        self.host_directories.observe_view(view);
    }

    /// Records that the daemon of a host does nothing until a time.
    pub fn observe_stall(&mut self, host: HostId, until: Duration) {
        let known = self.stalled_until.entry(host).or_default();
        *known = until.max(*known);
    }

    /// Forgets the write histories whose latest write is or was in these volumes of a host, because a command gives
    /// them up.
    pub(super) fn discard(&mut self, host: HostId, is_affected: impl Fn(&str) -> bool) {
        let copies = self.hosts.entry(host).or_default();
        self.latest_writes.retain(|WriteHistory { volume, .. }, write| {
            !(is_affected(volume) && copies.has_or_lost_write(volume, *write))
        });
    }

    /// Forgets the write histories of a volume whose latest write a fault has destroyed, or has left in an unbound
    /// copy.
    pub(super) fn discard_damaged(&mut self, name: &str, bound_hosts: &[HostId]) {
        let hosts = &self.hosts;
        let is_kept = |write| bound_hosts.iter().any(|host| hosts[host].has_write(name, write));
        self.latest_writes.retain(|history, write| history.volume != name || is_kept(*write));
    }

    /// Returns `true` if a replica has data in the volume that no command has discarded.
    pub(super) fn has_history(&self, name: &str) -> bool {
        self.latest_writes.keys().any(|history| history.volume == name)
    }

    /// Returns the history that a container continues. A removed node no longer takes part in any.
    pub(super) fn history_of(&self, user: &User) -> Option<WriteHistory> {
        let slot = (user.volume == SPREAD_VOLUME).then_some(user.slot);
        let has_history = user.volume != SHARED_FILE_SYSTEM && user.volume != super::restores::TABLES;
        (has_history && !self.removed_nodes.contains(&user.node))
            .then(|| WriteHistory { volume: user.volume.clone(), slot })
    }

    pub(super) fn check_start(&self, host: HostId, task: TaskId, user: &User) {
        let User { container, volume, .. } = user;
        if let Some(write) = self.history_of(user).and_then(|history| self.latest_writes.get(&history)) {
            let has_data = self.hosts[&host].has_write(volume, *write);
            assert!(has_data, "{container} starts on {host} without the latest write to volume {volume}");
        }
        // An agent cannot consider an assignment to stop that arrives while it starts a container.
        let run = self.assignment_intervals[&task].run;
        let writers = self.hosts[&host].users_of(volume).filter(|(_, user)| user.is_running);
        for (other, writer) in writers.filter(|(_, writer)| writer.is_exclusive()) {
            assert!(
                !(user.is_server && writer.is_server),
                "{container} starts on {host} beside {}, the server of the database in volume {volume}",
                writer.container
            );
            assert!(
                self.assignment_intervals[&other].stop.is_none_or(|stop| stop > run),
                "{container} starts on {host} while {}, which is to stop, writes to volume {volume}",
                writer.container
            );
        }
        if volume == SHARED_FILE_SYSTEM && !self.has_clock_stepped {
            self.check_fencing(host, user);
        }
    }

    /// Checks that no host runs the replica, other than one whose daemon could not stop it.
    fn check_fencing(&self, host: HostId, user: &User) {
        let has_stalled =
            |host| self.stalled_until.get(host).is_some_and(|until| clock::now() < *until + FENCING_RECOVERY);
        for (other_host, copies) in self.hosts.iter().filter(|(host, _)| !has_stalled(host)) {
            for (_, other) in copies.users_of(&user.volume) {
                assert!(
                    !(other.is_running && other.service == user.service && other.slot == user.slot),
                    "the fenced {} starts on {host} while {} runs on {other_host}",
                    user.container,
                    other.container
                );
            }
        }
    }

    pub(super) fn check_import(&self, host: HostId, name: &str, writes: &[Write]) {
        assert!(self.archives.contains(writes), "volume {name} appears on {host} with a part of an archive");
    }

    /// Checks that a move removes the latest write of a history only after its replicas are bound to another copy of
    /// it.
    pub(super) fn check_removal(&self, view: &View, host: HostId, name: &str) {
        if self.damaged.contains(name) {
            return;
        }
        for (_, write) in self.latest_writes.iter().filter(|(history, _)| history.volume == name) {
            let has_write = |other: &HostId| self.hosts[other].has_write(name, *write);
            let is_kept = self.bound_hosts(view, name).iter().any(|other| *other != host && has_write(other));
            assert!(
                is_kept || !has_write(&host),
                "a move removes volume {name} on {host}, and no other bound copy has its latest write"
            );
        }
    }

    /// Checks that the latest write of each history is in a bound copy, also of replicas that do not run.
    pub fn check_bindings(&self, view: &View) -> Result<(), String> {
        for (WriteHistory { volume, .. }, write) in &self.latest_writes {
            if !self.bound_hosts(view, volume).iter().any(|host| self.hosts[host].has_write(volume, *write)) {
                return Err(format!("no bound copy of volume {volume} has its latest write"));
            }
        }
        Ok(())
    }

    /// Returns the hosts of the bound copies, also those whose nodes have been removed.
    pub(super) fn bound_hosts(&self, view: &View, name: &str) -> Vec<HostId> {
        let nodes = view.volume_binding(name).into_iter().flat_map(|binding| binding.copies.keys());
        nodes.filter_map(|node| self.node_hosts.get(node).copied()).collect()
    }
}
