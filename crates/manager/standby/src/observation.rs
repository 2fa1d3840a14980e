//! What the leader has observed in its term. A new leader starts without it, and asks the nodes again.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use control::Transfer;
use engine_json::Time;
use engine_json::standby::{RoundKind, StandbyStatus};
use model::{NodeId, NodeState, Standby, StandbyFailure, StandbyId, Timestamp};
use store::View;
use timing::Backoff;

use crate::absence::NoStandbyReason;
use crate::group::{Group, Members};

const LOG_INTERVAL: Duration = Duration::from_secs(2);
const FILES_INTERVAL: Duration = Duration::from_secs(45);
/// The pause after the source has postponed a round of files.
const POSTPONED_INTERVAL: Duration = Duration::from_secs(10);
const MEASUREMENT_INTERVAL: Duration = Duration::from_secs(60 * 60);
const ROUND_BACKOFF: Backoff = Backoff { min: Duration::from_secs(2), max: Duration::from_secs(30) };
pub(crate) const BACKOFF: Backoff =
    Backoff { min: Duration::from_secs(5), max: Duration::from_secs(10 * 60) };
/// The time for which the node of a standby may be down before another one is chosen.
const DOWN_TIME_MAX: Duration = Duration::from_secs(10 * 60);
/// The time in which a node can end its disk pressure by deleting what can be rebuilt.
const PRESSURE_TIME_MAX: Duration = Duration::from_secs(2 * 60);
const SIZE_BYTES_MAX: u64 = 50_000_000_000;
const BEHIND: &str = "PostgreSQL writes its log faster than the standby receives and replays it";

#[derive(Debug, Default)]
pub(crate) struct Observations {
    pub now: Timestamp,
    pub nodes: BTreeMap<NodeId, NodeHistory>,
    pub groups: BTreeMap<Members, GroupHistory>,
    pub standbys: BTreeMap<StandbyId, Progress>,
}

/// When a job runs next.
#[derive(Debug, Default, Clone, Copy)]
pub(crate) struct Retry {
    pub due_at: Timestamp,
    pub attempts: u32,
}

impl Retry {
    pub(crate) fn at(due_at: Timestamp) -> Self {
        Self { due_at, attempts: 0 }
    }

    pub(crate) fn back_off(&mut self, backoff: Backoff, now: Timestamp) {
        self.attempts = self.attempts.saturating_add(1);
        self.due_at = now.plus(backoff.after(self.attempts));
    }
}

#[derive(Debug, Default)]
pub(crate) struct NodeHistory {
    pub down_since: Option<Timestamp>,
    pub pressure_since: Option<Timestamp>,
    /// Set if its standbys were compared with the records since it became ready.
    pub is_swept: bool,
    /// The removed standbys of which it was an end. It lists neither incomplete ones nor those that it sends.
    pub removed: BTreeSet<StandbyId>,
    pub sweep: Retry,
}

#[derive(Debug, Default)]
pub(crate) struct GroupHistory {
    pub size: Option<Measurement>,
    pub measurement: Retry,
    pub placement: Retry,
    /// Why the last placement has found no node.
    pub placement_failure: Option<NoStandbyReason>,
}

impl GroupHistory {
    pub(crate) fn record_size(&mut self, size: Option<Measurement>, now: Timestamp) {
        match size {
            Some(_) => (self.size, self.measurement) = (size, Retry::at(now.plus(MEASUREMENT_INTERVAL))),
            None => self.measurement.back_off(BACKOFF, now),
        }
    }
}

/// The size of a group, and the kind of its disk.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Measurement {
    pub size_bytes: u64,
    pub is_encrypted: bool,
}

/// The rounds of a standby.
#[derive(Debug)]
pub(crate) struct Progress {
    route: Transfer,
    pub files: Rounds,
    pub log: Rounds,
    /// Set once its node has listed it.
    pub is_complete: bool,
    pub has_log: bool,
    /// The time of which it had the log after the last round of that.
    log_instant: Option<Time>,
    pub is_diverged: bool,
}

/// The rounds of one kind.
#[derive(Debug, Default)]
pub(crate) struct Rounds {
    pub next: Retry,
    /// The end of the last one.
    pub ended_at: Option<Timestamp>,
    pub failure: Option<StandbyFailure>,
}

/// The end of a round.
#[derive(Debug)]
pub(crate) enum RoundOutcome {
    Applied { status: StandbyStatus, image_error: Option<String> },
    Postponed(Option<StandbyStatus>),
    Diverged,
    Failed(String),
}

impl Progress {
    pub(crate) fn record(
        &mut self,
        kind: RoundKind,
        outcome: RoundOutcome,
        began: Timestamp,
        now: Timestamp,
    ) {
        let (rounds, interval, postponement) = match kind {
            RoundKind::Files => (&mut self.files, FILES_INTERVAL, POSTPONED_INTERVAL),
            RoundKind::Log => (&mut self.log, LOG_INTERVAL, LOG_INTERVAL),
        };
        let (status, error) = match outcome {
            RoundOutcome::Applied { status, image_error } => {
                rounds.next = Retry::at(began.plus(interval));
                match status.log.as_ref().map(|log| log.instant) {
                    // Only a round that reaches the end of the log advances its time. No two clocks are compared.
                    Some(instant) if kind == RoundKind::Log => {
                        let is_behind = self.log_instant.replace(instant) == Some(instant);
                        (Some(status), is_behind.then(|| BEHIND.to_owned()))
                    }
                    Some(_) | None => (Some(status), image_error),
                }
            }
            RoundOutcome::Postponed(status) => {
                rounds.next = Retry::at(now.plus(if status.is_some() { postponement } else { LOG_INTERVAL }));
                (status, None)
            }
            RoundOutcome::Diverged => {
                self.is_diverged = true;
                return;
            }
            RoundOutcome::Failed(message) => {
                rounds.next.back_off(ROUND_BACKOFF, now);
                (None, Some(message))
            }
        };
        if let Some(status) = &status {
            (self.is_complete, self.has_log) = (true, status.log.is_some());
        }
        // Rounds of the log see the end of this error first.
        let replay_error =
            status.map(|it| it.replay_error).filter(|it| kind == RoundKind::Log && !it.is_empty());
        let since = rounds.failure.as_ref().map_or(now, |failure| failure.since);
        rounds.failure = replay_error.or(error).map(|message| StandbyFailure { since, message });
        rounds.ended_at = Some(now);
    }
}

impl Observations {
    /// Follows the nodes, groups and standbys of a view.
    pub(crate) fn update(&mut self, view: &View, groups: &[Group], now: Timestamp) {
        self.now = now;
        self.nodes.retain(|id, _| view.node(*id).is_some());
        for node in view.nodes() {
            let history = self.nodes.entry(node.id).or_default();
            let is_down = node.status.state == NodeState::Down;
            history.down_since = history.down_since.or(Some(now)).filter(|_| is_down);
            history.pressure_since =
                history.pressure_since.or(Some(now)).filter(|_| !is_down && node.has_disk_pressure());
            if node.status.state != NodeState::Ready {
                (history.is_swept, history.sweep) = (false, Retry::default());
            }
        }
        let mut former = std::mem::take(&mut self.groups);
        for group in groups {
            let mut history = former.remove(&group.members).unwrap_or_default();
            // A standby that diverges again and again is replaced at increasing intervals.
            let completed_at = self.current(view, group).and_then(|standby| standby.completed_at);
            if completed_at.is_some_and(|time| now.duration_since(time) >= BACKOFF.max) {
                history.placement = Retry::default();
            }
            self.groups.insert(group.members.clone(), history);
        }
        self.update_standbys(view);
    }

    fn update_standbys(&mut self, view: &View) {
        for (id, progress) in self.standbys.extract_if(.., |id, _| view.standby(*id).is_none()) {
            for node in [progress.route.source, progress.route.target] {
                if let Some(history) = self.nodes.get_mut(&node) {
                    history.removed.insert(id);
                }
            }
        }
        for standby in view.standbys() {
            self.standbys.entry(standby.id).or_insert_with(|| Progress {
                route: Transfer { source: standby.source, target: standby.node },
                files: Rounds::default(),
                log: Rounds::default(),
                is_complete: false,
                has_log: false,
                log_instant: None,
                is_diverged: false,
            });
        }
    }

    /// Returns the standby that a group keeps up to date.
    pub(crate) fn current<'a>(&self, view: &'a View, group: &Group) -> Option<&'a Arc<Standby>> {
        let is_usable = |node: NodeId| {
            let down_since = self.nodes.get(&node).and_then(|history| history.down_since);
            !self.has_lasted(down_since, DOWN_TIME_MAX) && !self.is_evicting(view, node)
        };
        let followers = view.standbys().filter(|it| group.is_followed_by(it) && is_usable(it.node));
        followers.max_by_key(|standby| (standby.completed_at, standby.id))
    }

    /// Returns `true` if a node has been removed, or needs the space of its standbys.
    pub(crate) fn is_evicting(&self, view: &View, node: NodeId) -> bool {
        let pressure_since = self.nodes.get(&node).and_then(|history| history.pressure_since);
        view.node(node).is_none() || self.has_lasted(pressure_since, PRESSURE_TIME_MAX)
    }

    pub(crate) fn is_too_large(&self, group: &Group) -> bool {
        let size = self.groups.get(&group.members).and_then(|history| history.size);
        size.is_some_and(|size| size.size_bytes > SIZE_BYTES_MAX)
    }

    fn has_lasted(&self, since: Option<Timestamp>, duration: Duration) -> bool {
        since.is_some_and(|since| self.now.duration_since(since) >= duration)
    }
}
