//! The commits of releases, and the controller that continues them. `release_planner` makes their decisions.

mod deployment;
mod request;
mod validator;

use std::sync::Arc;
use std::time::Duration;

use authorization::Operation;
use model::{Release, ReleaseId, ReleaseKind};
use orchestrator::revision::Rollback;
use release_planner::RunningJobs;
use store::View;

use crate::{Control, Error};
pub use request::ReleaseRequest;
pub(crate) use request::rollback_step;
use validator::ReleaseValidator;

type Transaction<'a> = release_planner::Transaction<ReleaseValidator<'a>>;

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
    /// Commits the rollback of a stack as a release. The caller holds the lock of routes.
    pub(crate) async fn release_rollback(
        &self,
        stack: &str,
        rollback: &Rollback,
    ) -> Result<Arc<Release>, Error> {
        let id = ReleaseId::from_bits(rand::random());
        let mut submitted = None;
        let mut decide = |transaction: &mut Transaction<'_>| -> Result<(), Error> {
            let view = &transaction.view;
            self.authorize_release(view, stack)?;
            let release = Release {
                kind: ReleaseKind::Rollback { to: rollback.to },
                services: release_planner::unfinished_services(view, rollback, transaction.now),
                ..self.new_release(view, &ReleaseRequest::for_rollback(view, id, stack, rollback))
            };
            submitted = Some(transaction.submit(release, RunningJobs::Await)?);
            Ok(())
        };
        let view = self.commit_transaction(&mut decide).await?;
        Ok(stored(&view, submitted))
    }

    /// Refuses a client that may not change a stack.
    pub fn authorize_release(&self, view: &View, stack: &str) -> Result<(), Error> {
        let release =
            self.new_release(view, &ReleaseRequest::new(ReleaseId::from_bits(0), stack, Vec::new()));
        Ok(self.proposer.authorize(view, Operation::Edit(&release.into()))?)
    }

    /// Ends a release without a rollback, so that nothing further of it starts. One that has ended keeps its outcome.
    pub async fn cancel_release(&self, stack: &str, id: ReleaseId) -> Result<Arc<Release>, Error> {
        let mut decide = |transaction: &mut Transaction<'_>| -> Result<(), Error> {
            self.authorize_release(&transaction.view, stack)?;
            find_release(&transaction.view, stack, id)?;
            Ok(transaction.cancel_release(id)?)
        };
        find_release(&self.commit_transaction(&mut decide).await?, stack, id)
    }

    /// Stops the running jobs of a stack that have no schedule, and returns their names.
    pub async fn stop_jobs(&self, stack: &str) -> Result<Vec<String>, Error> {
        let mut names = Vec::new();
        let mut decide = |transaction: &mut Transaction<'_>| -> Result<(), Error> {
            self.authorize_release(&transaction.view, stack)?;
            names = transaction.stop_jobs(stack)?;
            Ok(())
        };
        self.commit_transaction(&mut decide).await?;
        Ok(names)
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
            let mut decide = |transaction: &mut Transaction<'_>| -> Result<(), Error> {
                Ok(transaction.continue_releases(stack)?)
            };
            // Most rounds change nothing, and need no linearizable read.
            let mut trial = self.transaction(&view, None);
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
            let mut transaction = self.transaction(view, None);
            decide(&mut transaction)?;
            Ok(transaction.into_changes())
        });
        updated.await
    }

    fn transaction<'a>(&'a self, view: &View, request: Option<&'a ReleaseRequest>) -> Transaction<'a> {
        let validator = ReleaseValidator { control: self, request };
        Transaction::new(validator, view, self.proposer.now(), rand::random::<u128>)
    }
}

/// Returns a submitted release as the log has it, if it was stored.
fn stored(view: &View, submitted: Option<Release>) -> Arc<Release> {
    let release = submitted.expect("a transaction is decided before its commit");
    view.release(release.id).cloned().unwrap_or_else(|| Arc::new(release))
}

type Decision<'a> = dyn FnMut(&mut Transaction<'_>) -> Result<(), Error> + Send + 'a;
