//! The stop of running jobs. Only a user asks for it, since an interrupted migration can be half applied.

use model::{Release, Service, StopCause, Task, TaskState};
use orchestrator::revision;
use store::{Change, Conflict};

use crate::{Transaction, Validator, queue};

/// What a new release does about the jobs that delay it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RunningJobs {
    Await,
    /// It also supersedes all earlier releases, which would otherwise start their own jobs or rollbacks.
    Stop,
}

impl<V: Validator> Transaction<V> {
    /// Stops the running jobs of a stack that have no schedule, and returns their names.
    pub fn stop_jobs(&mut self, stack: &str) -> Result<Vec<String>, Conflict> {
        let jobs = queue::active_jobs(&self.view, stack, self.now);
        jobs.iter().try_for_each(|job| self.stop_job(job))?;
        Ok(jobs.iter().map(|job| job.spec.name.clone()).collect())
    }

    /// Ends all that a new release could wait for: the earlier releases, the migrations, and the jobs that it changes.
    pub(crate) fn preempt(&mut self, release: &Release) -> Result<(), Conflict> {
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

    fn stop_job(&mut self, job: &Service) -> Result<(), Conflict> {
        let mut changes = revision::cancel(&self.view, revision::requested(&self.view, job), self.now);
        for task in self.view.tasks_of_service(job.id).filter(|task| task.is_live()) {
            let mut task = Task::clone(task);
            task.request_stop(TaskState::Shutdown, StopCause::User);
            changes.push(Change::Put(task.into()));
        }
        self.apply(changes)
    }
}
