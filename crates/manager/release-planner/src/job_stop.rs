//! The stop of running jobs. Only a user asks for it, since an interrupted migration can be half applied.

use model::{Release, Service, StopCause, Task, TaskState};
use orchestrator::revision;
use store::Change;

use super::queue;
use super::transaction::Transaction;
use crate::{Control, Error};

impl Control {
    /// Stops the running jobs of a stack that have no schedule, and returns their names.
    pub async fn stop_jobs(&self, stack: &str) -> Result<Vec<String>, Error> {
        let mut jobs = Vec::new();
        let mut decide = |transaction: &mut Transaction| -> Result<(), Error> {
            self.authorize_release(&transaction.view, stack)?;
            jobs = queue::active_jobs(&transaction.view, stack, transaction.now);
            jobs.iter().try_for_each(|job| transaction.stop_job(job))
        };
        self.commit_transaction(&mut decide).await?;
        Ok(jobs.iter().map(|job| job.spec.name.clone()).collect())
    }
}

impl Transaction {
    /// Ends all that a new release could wait for: the earlier releases, the migrations, and the jobs that it changes.
    pub(super) fn preempt(&mut self, release: &Release) -> Result<(), Error> {
        let view = self.view.clone();
        for earlier in view.releases_of_stack(&release.stack) {
            if !earlier.state.has_ended() {
                self.supersede_release(&view, earlier, release)?;
            }
        }
        for job in queue::active_jobs(&view, &release.stack, self.now) {
            if queue::is_obstacle(&view, release, &job) {
                self.stop_job(&job)?;
            }
        }
        Ok(())
    }

    fn stop_job(&mut self, job: &Service) -> Result<(), Error> {
        let mut changes = revision::cancel(&self.view, revision::requested(&self.view, job), self.now);
        for task in self.view.tasks_of_service(job.id).filter(|task| task.is_live()) {
            let mut task = Task::clone(task);
            task.request_stop(TaskState::Shutdown, StopCause::User);
            changes.push(Change::Put(task.into()));
        }
        self.apply(changes)
    }
}
