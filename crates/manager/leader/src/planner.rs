//! The planning loop of the leader.

use std::time::{Duration, Instant};

use consensus::{Proposer, UpdateError};
use model::{NodeId, Timestamp};
use prometheus_text::DurationHistogram;
use store::{Change, Env, Object, PathOwners, Plan, Touched, View, Wakeups};
use tokio::runtime::{Handle, RuntimeFlavor};

use crate::stages;

/// The pause after a proposal that Raft rejected.
const RETRY_BACKOFF: Duration = Duration::from_millis(100);
/// The minimum interval between warnings about rejected proposals, whose cause may be a full disk.
const WARNING_INTERVAL: Duration = Duration::from_secs(10);
/// The number of consecutive conflicts after which retries are delayed. A plan that conflicts every time is
/// inconsistent in itself, and must not fill the log with rejected entries.
const IMMEDIATE_RETRIES_MAX: u32 = 8;
/// The minimum pause between passes, so that a wakeup in the past does not cause a busy loop.
const PAUSE_MIN: Duration = Duration::from_millis(10);
/// The interval between complete passes, which ignore change tracking. They limit the effect of errors in it.
const FULL_PASS_PERIOD: Duration = Duration::from_secs(60);

/// The number of tasks from which a pass over many services would delay the messages of Raft on the same thread.
const LARGE_TASK_COUNT: usize = 10_000;

/// The duration of planning passes, without their proposals.
pub static PLANNING_DURATION: DurationHistogram = DurationHistogram::new();

/// Runs the planning stages while this manager is the leader, until Raft has stopped. The functions are those of [`Env`].
pub async fn run(
    proposer: Proposer,
    silent_since: impl Fn(NodeId) -> Option<Timestamp>,
    find_path: impl Fn(&str) -> Option<PathOwners>,
) {
    let plan = |view: &View, touched: &Touched, env: &mut Env<'_>| {
        stages::plan(
            view,
            touched,
            &mut Env {
                now: env.now,
                next_id: env.next_id,
                silent_since: &silent_since,
                find_path: &find_path,
            },
        )
    };
    PlanningLoop { proposer, plan }.run().await;
}

/// The planning loop, generic over the planner for tests.
struct PlanningLoop<P> {
    proposer: Proposer,
    plan: P,
}

/// The result of a pass.
enum PassResult {
    /// The plan was committed, or was empty.
    Done { wakeups: Wakeups },
    /// An object of the plan was written concurrently.
    Conflict,
    /// Raft rejected the proposal.
    Rejected(UpdateError),
}

impl<P: Fn(&View, &Touched, &mut Env<'_>) -> Plan> PlanningLoop<P> {
    async fn run(&self) {
        let mut statuses = self.proposer.statuses();
        loop {
            if statuses.wait_for(|status| status.is_leader() || status.stopped.is_some()).await.is_err() {
                return;
            }
            let status = statuses.borrow_and_update().clone();
            if status.stopped.is_some() {
                return;
            }
            tracing::info!(term = status.term, "leading");
            let leadership_lost =
                statuses.wait_for(|now| !now.is_leader() || now.term != status.term || now.stopped.is_some());
            tokio::select! {
                // A proposal in progress does no harm: it is checked against the versions that it was based on,
                // whoever is the leader by then.
                _either_way = leadership_lost => {}
                () = self.lead() => return,
            }
            tracing::info!(term = status.term, "no longer leading");
        }
    }

    /// Plans until the stream of views ends.
    async fn lead(&self) {
        let mut views = self.proposer.views();
        if views.wait_for(|view| !view.awaits_migration()).await.is_err() {
            return;
        }
        let mut last_view: Option<View> = None;
        let mut schedule = Schedule::default();
        let mut conflicts = 0;
        let mut warned_at: Option<Timestamp> = None;
        loop {
            let view = views.borrow_and_update().clone();
            let now = self.proposer.now();
            let touched = schedule.touched(last_view.as_ref(), &view, now);
            match self.pass(&view, &touched, now).await {
                PassResult::Done { wakeups } => {
                    last_view = Some(view);
                    conflicts = 0;
                    schedule.update(now, &touched, wakeups);
                    tokio::select! {
                        changed = views.changed() => if changed.is_err() { return },
                        () = tokio::time::sleep(schedule.time_to_next(self.proposer.now())) => {}
                    }
                }
                // The plan was based on an outdated view; the newer one is available now.
                PassResult::Conflict if conflicts < IMMEDIATE_RETRIES_MAX => conflicts += 1,
                PassResult::Conflict => tokio::time::sleep(RETRY_BACKOFF).await,
                PassResult::Rejected(error) => {
                    if warned_at.is_none_or(|at| now.duration_since(at) >= WARNING_INTERVAL) {
                        tracing::warn!(%error, "could not propose the plan, retrying");
                        warned_at = Some(now);
                    }
                    tokio::time::sleep(RETRY_BACKOFF).await;
                }
            }
        }
    }

    async fn pass(&self, view: &View, touched: &Touched, now: Timestamp) -> PassResult {
        let mut next_id = rand::random::<u128>;
        let started_at = Instant::now();
        let mut compute = || (self.plan)(view, touched, &mut Env::new(now, &mut next_id));
        let is_long =
            view.task_count() >= LARGE_TASK_COUNT && (touched.has_cluster() || touched.has_any_node());
        let plan = match is_long && Handle::current().runtime_flavor() == RuntimeFlavor::MultiThread {
            true => tokio::task::block_in_place(compute),
            false => compute(),
        };
        PLANNING_DURATION.observe(started_at.elapsed());
        if plan.changes.is_empty() {
            return PassResult::Done { wakeups: plan.wakeups };
        }
        match self.propose(plan.changes).await {
            Ok(_) => PassResult::Done { wakeups: plan.wakeups },
            Err(UpdateError::Conflict(conflict)) => {
                tracing::debug!(%conflict, "the plan conflicts with a concurrent write, planning again");
                PassResult::Conflict
            }
            Err(error) => PassResult::Rejected(error),
        }
    }

    /// Proposes a plan, and leaves the numbers of nodes that were written meanwhile to the next pass. While nodes keep
    /// joining, each new plan would conflict with the first report of another one.
    async fn propose(&self, mut changes: Vec<Change>) -> Result<u64, UpdateError> {
        while changes.iter().any(|change| matches!(change, Change::Put(Object::Node(_)))) {
            let result = self.proposer.propose_in_parts(changes.clone()).await;
            let Err(UpdateError::Conflict(_)) = result else { return result };
            let (view, count) = (self.proposer.view(), changes.len());
            changes.retain(|change| !is_outdated_numbering(&view, change));
            if changes.len() == count {
                return result;
            }
        }
        self.proposer.propose_in_parts(changes).await
    }
}

/// Returns `true` if a change numbers a node that was written since and still has no number. A number from another
/// leader must remain a conflict, since this plan may give the same one to another node.
fn is_outdated_numbering(view: &View, change: &Change) -> bool {
    let Change::Put(Object::Node(planned)) = change else { return false };
    planned.number.is_some()
        && view
            .node(planned.id)
            .is_some_and(|node| node.number.is_none() && node.meta.version > planned.meta.version)
}

/// The schedule of passes that are due although nothing changed.
#[derive(Default)]
struct Schedule {
    wakeups: Wakeups,
    full_pass_at: Timestamp,
}

impl Schedule {
    /// Returns the objects to plan: those written since the last pass, and those whose wakeups are due.
    fn touched(&self, last_view: Option<&View>, view: &View, now: Timestamp) -> Touched {
        // After a wrong date was corrected, all wakeups are far in the future.
        let is_in_period = now < self.full_pass_at && self.full_pass_at <= now.plus(FULL_PASS_PERIOD);
        let Some(last_view) = last_view.filter(|_| is_in_period) else {
            return Touched::Everything;
        };
        let mut touched = Touched::between(last_view, view);
        touched.merge(self.wakeups.due(now));
        touched
    }

    /// Updates the schedule after a pass.
    fn update(&mut self, now: Timestamp, touched: &Touched, wakeups: Wakeups) {
        self.wakeups.advance(now, wakeups);
        if matches!(touched, Touched::Everything) {
            self.full_pass_at = now.plus(FULL_PASS_PERIOD);
        }
    }

    fn time_to_next(&self, now: Timestamp) -> Duration {
        let next = self.wakeups.next_at().map_or(self.full_pass_at, |at| at.min(self.full_pass_at));
        next.duration_since(now).clamp(PAUSE_MIN, FULL_PASS_PERIOD)
    }
}

#[cfg(test)]
mod tests;
