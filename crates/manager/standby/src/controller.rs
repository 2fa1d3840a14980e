//! The loop of the leader, which stores the changes to records and starts the jobs that are due.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use consensus::{Proposer, UpdateError};
use engine_json::standby::RoundKind;
use model::{Meta, NodeId, Standby, StandbyCopy, StandbyId, Timestamp, VolumeId};
use node_client::{NodeClient, VolumeClient};
use store::{Change, View};
use tokio::task::{AbortHandle, JoinSet};
use tokio::time::{Instant, sleep};

use crate::absence::{self, NoStandbyReason};
use crate::group::{self, Eligibility, Group, Members};
use crate::observation::{BACKOFF, Measurement, Observations, Retry, RoundOutcome};
use crate::schedule::{self, Job};
use crate::{calls, placement, records};

/// The pause between two passes.
const INTERVAL: Duration = Duration::from_millis(500);

/// Keeps the standbys while this manager is the leader.
pub async fn run(proposer: Proposer, client: NodeClient) {
    let (nodes, mut statuses) = (Arc::new(VolumeClient(client)), proposer.statuses());
    loop {
        let Ok(term) = statuses.wait_for(|it| it.is_leader()).await.map(|it| it.term) else { return };
        let controller = Controller {
            proposer: proposer.clone(),
            nodes: nodes.clone(),
            start: (proposer.now(), Instant::now()),
            observed: Observations::default(),
            tasks: JoinSet::new(),
            running: BTreeMap::new(),
        };
        tokio::select! {
            biased;
            _ = statuses.wait_for(|it| !it.is_leader() || it.term != term) => {}
            () = controller.run() => return,
        }
    }
}

/// The result of a job.
enum Report {
    Round { id: StandbyId, kind: RoundKind, began: Timestamp, outcome: Box<RoundOutcome> },
    Measurement(Members, Option<Measurement>),
    Placement(Members, Option<NodeId>),
    Sweep(NodeId, Result<BTreeSet<StandbyId>, calls::SweepError>),
}

/// The state of one term. Dropping it aborts all jobs.
struct Controller {
    proposer: Proposer,
    nodes: Arc<VolumeClient>,
    start: (Timestamp, Instant),
    observed: Observations,
    tasks: JoinSet<Report>,
    running: BTreeMap<Job, AbortHandle>,
}

impl Controller {
    async fn run(mut self) {
        let mut views = self.proposer.views();
        let (mut eligibility, mut eligibility_index) = (Eligibility::default(), None);
        loop {
            let view = views.borrow_and_update().clone();
            if eligibility_index.replace(view.index()) != Some(view.index()) {
                eligibility = Eligibility::of(&view);
            }
            let has_removals = self.observed.nodes.values().any(|history| !history.removed.is_empty());
            let has_records = view.standbys().next().is_some() || !self.observed.standbys.is_empty();
            let has_work =
                !eligibility.groups.is_empty() || has_records || has_removals || !self.tasks.is_empty();
            if !has_work && changes(&view, &eligibility, &self.observed).is_empty() {
                self.observed = Observations::default();
                drop(view);
                if views.changed().await.is_err() {
                    return;
                }
            } else {
                self.pass(view, &eligibility).await;
            }
            sleep(INTERVAL).await;
            while let Some(ended) = self.tasks.try_join_next_with_id() {
                let task = ended.as_ref().map_or_else(|error| error.id(), |(task, _)| *task);
                self.running.retain(|_, handle| handle.id() != task);
                if let Ok((_, report)) = ended {
                    self.finish(report).await;
                }
            }
        }
    }

    /// Returns a time that does not jump, so that a correction of the clock delays no round.
    fn now(&self) -> Timestamp {
        self.start.0.plus(self.start.1.elapsed())
    }

    async fn pass(&mut self, view: View, eligibility: &Eligibility) {
        let groups = &eligibility.groups;
        self.observed.update(&view, groups, self.now());
        let followers = schedule::followers(&view, groups, &self.observed);
        self.running.retain(|job, handle| {
            let is_obsolete =
                matches!(job, Job::FilesRound(id) | Job::LogRound(id) if !followers.contains_key(id));
            if is_obsolete {
                handle.abort();
            }
            !is_obsolete
        });
        let running = BTreeSet::from_iter(self.running.keys().cloned());
        let mut jobs = schedule::rounds(&followers, &self.observed, &running);
        jobs.extend(schedule::preparations(&view, groups, &self.observed, &running));
        jobs.extend(schedule::sweeps(&view, &self.observed, &running));
        for job in jobs {
            if let Some(handle) = self.spawn(&view, groups, &job) {
                self.running.insert(job, handle);
            }
        }
        if !changes(&view, eligibility, &self.observed).is_empty() {
            self.store(|view| changes(view, &Eligibility::of(view), &self.observed)).await;
        }
    }

    fn spawn(&mut self, view: &View, groups: &[Group], job: &Job) -> Option<AbortHandle> {
        let (nodes, now) = (self.nodes.clone(), self.observed.now);
        let find = |members: &Members| groups.iter().find(|group| group.members == *members);
        Some(match job {
            Job::FilesRound(id) | Job::LogRound(id) => {
                let kind = if matches!(job, Job::LogRound(_)) { RoundKind::Log } else { RoundKind::Files };
                let (standby, view) = (view.standby(*id)?.clone(), view.clone());
                self.tasks.spawn(async move {
                    let outcome = calls::round(&nodes, view, &standby, kind).await;
                    Report::Round { id: standby.id, kind, began: now, outcome: Box::new(outcome) }
                })
            }
            Job::Measurement(members) => {
                let group = find(members)?.clone();
                self.tasks.spawn(async move {
                    let size = calls::measure(&nodes, &group).await;
                    Report::Measurement(group.members, size)
                })
            }
            Job::Placement(members) => {
                let candidates = placement::candidates(view, find(members)?, now);
                let history = self.observed.groups.get_mut(members)?;
                // No node is called, so a node that joins need not wait for the backoff.
                if candidates.is_empty() {
                    (history.placement.due_at, history.placement_failure) =
                        (now.plus(BACKOFF.min), Some(NoStandbyReason::NoNode));
                    return None;
                }
                let (members, size) = (members.clone(), history.size?);
                self.tasks.spawn(async move {
                    Report::Placement(members, calls::find_room(&nodes, candidates, size).await)
                })
            }
            Job::Sweep(node) => {
                let (node, proposer) = (*node, self.proposer.clone());
                let removed = self.observed.nodes.get(&node)?.removed.clone();
                self.tasks.spawn(async move {
                    let result = calls::sweep(&proposer, &nodes.0, node, removed.clone()).await;
                    Report::Sweep(node, result.map(|()| removed))
                })
            }
        })
    }

    async fn finish(&mut self, report: Report) {
        let now = self.now();
        match report {
            Report::Round { id, kind, began, outcome } => {
                let Some(progress) = self.observed.standbys.get_mut(&id) else { return };
                progress.record(kind, *outcome, began, now);
            }
            Report::Measurement(members, size) => {
                let Some(history) = self.observed.groups.get_mut(&members) else { return };
                history.record_size(size, now);
            }
            Report::Placement(members, node) => {
                let Some(history) = self.observed.groups.get_mut(&members) else { return };
                history.placement.back_off(BACKOFF, now);
                history.placement_failure = node.is_none().then_some(NoStandbyReason::NoRoom);
                if let Some(node) = node {
                    self.create(&members, node).await;
                }
            }
            Report::Sweep(node, result) => {
                let Some(history) = self.observed.nodes.get_mut(&node) else { return };
                match result {
                    Ok(deleted) => {
                        history.removed.retain(|id| !deleted.contains(id));
                        (history.is_swept, history.sweep) = (true, Retry::default());
                    }
                    Err(error) => {
                        tracing::debug!(%error, %node, "cannot delete the former standbys of a node yet");
                        history.sweep.back_off(BACKOFF, now);
                    }
                }
            }
        }
    }

    async fn create(&self, members: &Members, node: NodeId) {
        self.store(|view| {
            let group = group::wanted(view).into_iter().find(|group| group.members == *members);
            let group = group.filter(|group| {
                schedule::needs_standby(view, group, &self.observed)
                    && placement::candidates(view, group, self.observed.now).contains(&node)
            });
            Vec::from_iter(group.map(|group| Change::Put(new_standby(group, node).into())))
        })
        .await;
    }

    /// Commits the changes that `decide` returns for a current view. A later pass repeats them after an error.
    async fn store(&self, decide: impl Fn(&View) -> Vec<Change>) {
        if let Err(error) = self.proposer.update(|view| Ok::<_, UpdateError>(decide(view))).await {
            tracing::debug!(%error, "cannot update the records of standbys yet");
        }
    }
}

fn changes(view: &View, eligibility: &Eligibility, observed: &Observations) -> Vec<Change> {
    let mut changes = records::changes(view, &eligibility.groups, observed);
    changes.extend(absence::changes(view, eligibility, observed));
    changes
}

fn new_standby(group: Group, node: NodeId) -> Standby {
    let copy = |source_id| StandbyCopy { source_id, id: VolumeId::from_bits(rand::random()) };
    Standby {
        id: StandbyId::from_bits(rand::random()),
        meta: Meta::default(),
        source: group.source,
        node,
        volumes: group.members.into_iter().map(|(name, id)| (name, copy(id))).collect(),
        completed_at: None,
        is_diverged: false,
        failure: None,
    }
}
