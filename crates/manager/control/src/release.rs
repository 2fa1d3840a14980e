//! Releases of stacks: their creation and cancellation, and the controller that continues them.
//!
//! All three decide with the same functions on a [`Transaction`], without I/O. A release that has to wait for nothing
//! therefore writes its services in the entry that creates it.

mod automatic_rollback;
mod edit;
mod job_stop;
mod later_write;
mod order;
mod outcome;
mod progress;
mod queue;
mod remedy;
mod replacement;
mod request;
mod restriction;
mod step;
mod transaction;
mod tuning;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use authorization::Operation;
use model::{DeploymentRecord, Release, ReleaseId, ReleaseKind, ReleaseState};
use orchestrator::revision::Rollback;
use store::View;

use crate::stack_record::record_deployment;
use crate::{Control, Error, RiskFacts};
pub(crate) use later_write::adjusted_releases;
pub use queue::release_wait_reason;
pub use remedy::{blocking_job, release_remedy};
pub(crate) use request::rollback_step;
pub use request::{ReleaseRequest, RunningJobs};
use transaction::Transaction;

/// The longest time between two rounds, which limits the delay of timeouts and of a new leader.
const INTERVAL_MAX: Duration = Duration::from_secs(1);
/// The shortest one, since every status of a task changes the view.
const INTERVAL_MIN: Duration = Duration::from_millis(20);

/// Returns a release of a stack.
pub fn find_release(view: &View, stack: &str, id: ReleaseId) -> Result<Arc<Release>, Error> {
    let release = view.release(id).filter(|release| release.stack == stack);
    release.cloned().ok_or_else(|| Error::not_found("release", &id.to_string()))
}

impl Control {
    /// Commits a release, unless its id exists. One that follows a success, and neither changes nor awaits a service, is
    /// not stored.
    pub async fn create_release(&self, mut request: ReleaseRequest) -> Result<Arc<Release>, Error> {
        request.validate()?;
        let facts = std::mem::take(&mut request.risk_facts);
        let _routes = self.route_lock.lock().await;
        let release = |view: &View| self.new_release(view, &request);
        self.submit_release(&facts, request.running_jobs, &request.record, &release).await
    }

    /// Commits the rollback of a stack as a release. The caller holds the lock of routes.
    pub(crate) async fn release_rollback(
        &self,
        stack: &str,
        rollback: &Rollback,
    ) -> Result<Arc<Release>, Error> {
        let id = ReleaseId::from_bits(rand::random());
        let release = |view: &View| {
            let request = ReleaseRequest::for_rollback(view, id, stack, rollback);
            Release {
                kind: ReleaseKind::Rollback { to: rollback.to },
                services: request::unfinished_services(view, rollback, self.proposer.now()),
                ..self.new_release(view, &request)
            }
        };
        self.submit_release(&BTreeMap::new(), RunningJobs::Await, &DeploymentRecord::default(), &release)
            .await
    }

    /// Refuses a client that may not change a stack.
    pub fn authorize_release(&self, view: &View, stack: &str) -> Result<(), Error> {
        let release =
            self.new_release(view, &ReleaseRequest::new(ReleaseId::from_bits(0), stack, Vec::new()));
        Ok(self.proposer.authorize(view, Operation::Edit(&release.into()))?)
    }

    async fn submit_release(
        &self,
        facts: &BTreeMap<String, RiskFacts>,
        running_jobs: RunningJobs,
        record: &DeploymentRecord,
        release: &(dyn Fn(&View) -> Release + Sync),
    ) -> Result<Arc<Release>, Error> {
        let mut submitted = None;
        let mut decide = |transaction: &mut Transaction| -> Result<(), Error> {
            let release = release(&transaction.view);
            self.authorize_release(&transaction.view, &release.stack)?;
            let release = transaction.submit(release, facts, running_jobs)?;
            let changes = record_deployment(&transaction.view, &release.stack, record, transaction.now);
            transaction.apply(changes)?;
            submitted = Some(release);
            Ok(())
        };
        let view = self.commit_transaction(&mut decide).await?;
        let release = submitted.expect("a transaction is decided before its commit");
        Ok(view.release(release.id).cloned().unwrap_or_else(|| Arc::new(release)))
    }

    /// Ends a release without a rollback, so that nothing further of it starts. One that has ended keeps its outcome.
    pub async fn cancel_release(&self, stack: &str, id: ReleaseId) -> Result<Arc<Release>, Error> {
        let mut decide = |transaction: &mut Transaction| -> Result<(), Error> {
            self.authorize_release(&transaction.view, stack)?;
            let mut release = Arc::unwrap_or_clone(find_release(&transaction.view, stack, id)?);
            if release.state.has_ended() {
                return Ok(());
            }
            transaction.cancel_revisions(&release)?;
            outcome::end(&mut release, ReleaseState::Cancelled, None);
            transaction.put(release)
        };
        find_release(&self.commit_transaction(&mut decide).await?, stack, id)
    }

    /// Continues releases while this manager is the leader.
    pub async fn run_releases(self) {
        let mut views = self.proposer.views();
        let mut last_error: Option<Error> = None;
        loop {
            let status = self.proposer.status();
            if status.stopped.is_some() {
                return;
            }
            views.mark_unchanged();
            let error = if status.is_leader() { self.advance_releases().await.err() } else { None };
            // Each round tries again, so a lasting error is logged once.
            if error != last_error
                && let Some(error) = &error
            {
                tracing::warn!(%error, "could not continue a release, retrying");
            }
            last_error = error;
            if !status.is_leader() || last_error.is_some() {
                tokio::time::sleep(INTERVAL_MAX).await;
                continue;
            }
            tokio::time::sleep(INTERVAL_MIN).await;
            let has_work = || self.view().unfinished_releases().next().is_some();
            let changed = async { while views.changed().await.is_ok() && !has_work() {} };
            let _ = tokio::time::timeout(INTERVAL_MAX, changed).await;
        }
    }

    /// Makes the changes that are due in all stacks, and returns the first error.
    pub async fn advance_releases(&self) -> Result<(), Error> {
        let view = self.view();
        let stacks: Vec<&str> = view.stacks_with_releases().collect();
        let mut result = Ok(());
        for stack in stacks {
            let mut decide = |transaction: &mut Transaction| {
                if queue::is_being_removed(&transaction.view, stack, transaction.now) {
                    return Ok(());
                }
                transaction.advance(stack)
            };
            // Most rounds change nothing, and need no linearizable read.
            let mut trial = Transaction::new(self, &view);
            if decide(&mut trial).is_ok() && trial.into_changes().is_empty() {
                continue;
            }
            let _routes = self.route_lock.lock().await;
            if let Err(error) = self.commit_transaction(&mut decide).await {
                result = result.and(Err(Error::new(error.kind, format!("stack {stack}: {error}"))));
            }
        }
        result
    }

    /// Commits a decision, whose steps are authorized for the users of their releases.
    async fn commit_transaction(&self, decide: &mut Decision<'_>) -> Result<View, Error> {
        let updated = self.proposer().update(|view| {
            let mut transaction = Transaction::new(self, view);
            decide(&mut transaction)?;
            Ok(transaction.into_changes())
        });
        updated.await
    }
}

type Decision<'a> = dyn FnMut(&mut Transaction) -> Result<(), Error> + Send + 'a;
