//! Scheduled jobs that are due every second, while the leader is killed again and again.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use model::{Run, RunState, Service, TaskId, Timestamp};
use rand::Rng;

use crate::cluster::Cluster;
use crate::convergence::require;
use crate::host::Crash;
use crate::{clock, faults, history};

/// The jobs are named after their overlap policies.
const JOBS: [&str; 3] = ["skip", "queue", "replace"];
const PERIOD: Duration = Duration::from_secs(1);
const LIMIT: Duration = Duration::from_secs(120);

thread_local! {
    /// The task of each container that a host has started.
    static STARTS: RefCell<Vec<TaskId>> = RefCell::default();
}

pub fn observe_start(task: TaskId) {
    STARTS.with_borrow_mut(|starts| starts.push(task));
}

/// Runs each job for this number of due times, and returns the time from the last fault until all have a result.
pub fn run(cluster: &mut Cluster, due_count: u32) -> Duration {
    create_jobs(cluster);
    let end = clock::now() + PERIOD * due_count;
    while clock::now() < end {
        let pause = cluster.millis(0..12_000);
        cluster.run_for(pause);
        kill_leader(cluster);
    }
    faults::heal(cluster);
    let healed_at = clock::now();
    let last_due = |job: &Service| first_due(job).plus(PERIOD * due_count.saturating_sub(1));
    cluster.run_until(LIMIT, |_| {
        for job in history::with(|history| history.latest_view()).services() {
            let is_later = |run: &Run| run.state == RunState::Completed && run.due_at > last_due(job);
            require!(job.runs().iter().any(is_later), "{} completes no further run", job.spec.name);
        }
        Ok(())
    });
    for job in history::with(|history| history.latest_view()).services() {
        println!("{}: {due_count} due times: {:?}", job.spec.name, check_due_times(job, due_count));
    }
    clock::now() - healed_at
}

fn create_jobs(cluster: &mut Cluster) {
    cluster.on_manager(|control| async move {
        for name in JOBS {
            let mut spec = testkit::notation::service(&format!("{name} job")).spec;
            spec.labels.insert(label::SCHEDULE.name.into(), "* * * * * *".into());
            spec.labels.insert(label::SCHEDULE_OVERLAP.name.into(), name.into());
            control.create_service(spec).await.expect("a job can be created");
        }
    });
    cluster.run_for(PERIOD);
    assert_eq!(history::with(|history| history.latest_view()).services().count(), JOBS.len());
}

/// Kills the leader at once, or during one of its next writes, which are those of runs.
fn kill_leader(cluster: &mut Cluster) {
    let Some((id, _)) = cluster.leader() else { return };
    let crash = if cluster.rng.random() { Crash::Process } else { Crash::PowerLoss };
    if cluster.rng.random() {
        let downtime = cluster.millis(10..6000);
        cluster.crash(id, crash, downtime);
    } else {
        let operations = cluster.rng.random_range(0..6);
        cluster.host(id).pending_crash = crash;
        cluster.host(id).disk.crash_after(operations);
    }
}

fn first_due(job: &Service) -> Timestamp {
    Timestamp::from_seconds(job.meta.created_at.0 / 1_000_000_000 + 1)
}

/// Compares the result of each due time with the containers that hosts have started, and counts the results.
fn check_due_times(job: &Service, due_count: u32) -> BTreeMap<String, u32> {
    let (name, record) = (&job.spec.name, Record::of(job));
    let mut counts = BTreeMap::new();
    for index in 0..due_count {
        let due = first_due(job).plus(PERIOD * index);
        let Some(state) = record.results.get(&due) else {
            panic!("due time {index} of {name} is not listed")
        };
        let tasks = record.tasks.get(&due).cloned().unwrap_or_default();
        let starts = STARTS.with_borrow(|starts| starts.iter().filter(|task| tasks.contains(task)).count());
        let expected = match state {
            RunState::Completed => 1..=1,
            // The host has lost power, or the run was replaced, before or after the start.
            RunState::Failed | RunState::Stopped(_) => 0..=1,
            RunState::Skipped(_) | RunState::Queued | RunState::Running | RunState::Stopping(_) => 0..=0,
        };
        assert!(
            expected.contains(&starts),
            "due time {index} of {name} is {state:?}, and ran {starts} times"
        );
        *counts.entry(format!("{state:?}, ran {starts}")).or_default() += 1;
    }
    counts
}

/// What the managers have ever listed for the due times of a job.
#[derive(Default)]
struct Record {
    results: BTreeMap<Timestamp, RunState>,
    tasks: BTreeMap<Timestamp, BTreeSet<TaskId>>,
}

impl Record {
    fn of(job: &Service) -> Self {
        let mut record = Self::default();
        history::with(|history| {
            let mut version = None;
            for view in history.views.values() {
                let Some(job) = view.service(job.id) else { continue };
                if version.replace(job.meta.version) != Some(job.meta.version) {
                    job.runs()
                        .iter()
                        .filter(|run| run.state.is_finished())
                        .for_each(|run| record.add_result(run));
                }
                for task in view.tasks_of_service(job.id).filter(|task| task.is_live()) {
                    let run = job.active_run().filter(|run| task.run == Some(run.number));
                    let due_at = run.expect("a live task belongs to the active run").due_at;
                    record.tasks.entry(due_at).or_default().insert(task.id);
                }
            }
        });
        record
    }

    fn add_result(&mut self, run: &Run) {
        assert_eq!(run.last_due_at.duration_since(run.due_at).as_secs() + 1, run.count, "{run:?}");
        for index in 0..run.count {
            let due = run.due_at.plus(Duration::from_secs(index));
            assert_eq!(
                *self.results.entry(due).or_insert(run.state),
                run.state,
                "a due time has two results"
            );
        }
    }
}
