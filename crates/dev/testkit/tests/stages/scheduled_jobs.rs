//! Scheduled jobs with all stages, on a leader that plans only after changes and at its wakeups.

use std::sync::Arc;
use std::time::Duration;

use model::*;
use store::{Touched, View, Wakeups};
use testkit::{TestCluster, notation};

const HOUR: i64 = 3600;
const DAY: i64 = 24 * HOUR;
/// 2030-01-01 in UTC.
const START: i64 = 1_893_456_000;

/// A cluster with the job `dump`, whose nodes prepare and start tasks at once.
struct Job {
    cluster: TestCluster,
    planned: View,
    wakeups: Wakeups,
}

fn time(seconds: i64) -> Timestamp {
    Timestamp::from_seconds(START + seconds)
}

impl Job {
    /// Creates an hourly job. In the words of the notation, ` .` stands for the prefix of the schedule's options.
    fn new(words: &str) -> Self {
        let words = format!(" {words}").replace(" .", " drover.schedule.");
        let mut cluster = TestCluster::parse(&format!(
            "cluster history=0 | node a | node b | dump job drover.schedule=@hourly {words}"
        ));
        cluster.now = time(0);
        let mut job = Self { cluster, planned: View::default(), wakeups: Wakeups::default() };
        job.update(|_| {});
        job
    }

    fn service(&self) -> Service {
        Service::clone(self.cluster.view.service_by_name("dump").expect("the job exists"))
    }

    fn status(&self) -> ScheduleStatus {
        *self.service().schedule_status.expect("the job is planned")
    }

    /// Writes a new version, as `control` does.
    fn update(&mut self, change: impl FnOnce(&mut Service)) {
        let mut service = self.service();
        let template =
            TaskTemplate::clone(self.cluster.view.template(service.template_id()).expect("it is kept"));
        change(&mut service);
        service.spec_version.0 += 1;
        self.cluster.edit(|draft| {
            draft.put(TaskTemplate {
                id: service.template_id(),
                task: service.spec.task.clone(),
                ..template
            });
            draft.put(service);
        });
        self.settle();
    }

    fn set(&mut self, option: &str, text: &str) {
        self.update(|service| {
            drop(service.spec.labels.insert(format!("drover.schedule{option}"), text.into()))
        });
    }

    /// Returns `true` if the pass has changed something.
    fn plan(&mut self) -> bool {
        let mut touched = Touched::between(&self.planned, &self.cluster.view);
        touched.merge(self.wakeups.due(self.cluster.now));
        let stages = [&[scheduler::reconcile_bindings as testkit::Stage], super::STAGES].concat();
        let plan = self.cluster.plan_stages(&stages, &touched);
        self.planned = self.cluster.view.clone();
        self.cluster.apply(&plan);
        self.wakeups.advance(self.cluster.now, plan.wakeups);
        !plan.changes.is_empty()
    }

    fn settle(&mut self) {
        for _ in 0..20 {
            let target = |task: &Task| match task.desired_state.is_stop() {
                true => TaskState::Shutdown,
                false => task.desired_state.min(TaskState::Running),
            };
            self.cluster.change_tasks(
                |task| (TaskState::Assigned..TaskState::Running).contains(&task.status.state),
                |task| task.status.state = target(task),
            );
            if !self.plan() {
                return;
            }
        }
        panic!("planning does not end");
    }

    fn run_until(&mut self, seconds: i64) {
        while let Some(next) = self.wakeups.next_at().filter(|next| *next <= time(seconds)) {
            self.cluster.now = next;
            self.settle();
        }
        self.cluster.now = time(seconds);
    }

    /// Continues with a new leader whose clock has this time.
    fn jump_to(&mut self, seconds: i64) {
        (self.cluster.now, self.planned, self.wakeups) = (time(seconds), View::default(), Wakeups::default());
        self.settle();
    }

    /// Ends all running containers.
    fn exit(&mut self, exit_code: i32) {
        let now = self.cluster.now;
        self.cluster.change_tasks(
            |task| task.status.state == TaskState::Running,
            |task| {
                let state = match exit_code {
                    0 => TaskState::Complete,
                    _ if task.desired_state.is_stop() => TaskState::Shutdown,
                    _ => TaskState::Failed,
                };
                task.status = TaskStatus::new(state, now, "exited");
                task.status.container = Some(ContainerStatus { pid: 0, exit_code });
            },
        );
        self.settle();
    }

    fn change_node(&mut self, name: &str, change: impl FnOnce(&mut Node)) {
        let id = NodeId::from_bits(notation::id_bits(name));
        let mut node = Node::clone(self.cluster.view.node(id).expect("the node exists"));
        change(&mut node);
        self.cluster.edit(|draft| draft.put(node));
        self.settle();
    }

    fn set_node(&mut self, name: &str, state: NodeState) {
        self.change_node(name, |node| node.status.state = state);
    }

    fn live(&self) -> Vec<Arc<Task>> {
        self.cluster.view.tasks().filter(|task| task.is_live()).cloned().collect()
    }

    /// Returns the node of the first live task.
    fn node(&self) -> String {
        notation::name_from_id_bits(self.live()[0].node.expect("it is assigned").bits())
    }

    /// Checks the listed runs, each with the hours at which it was due.
    #[track_caller]
    fn expect(&self, expected: &str) {
        let hour = |due: Timestamp| (due.0 / 1_000_000_000 - START) / HOUR;
        let describe = |run: &Run| match run.count {
            1 => format!("{} {:?}", hour(run.due_at), run.state),
            count => format!("{}..{} x{count} {:?}", hour(run.due_at), hour(run.last_due_at), run.state),
        };
        assert_eq!(self.status().runs.iter().map(describe).collect::<Vec<_>>().join(", "), expected);
    }
}

#[test]
fn nightly_job_runs_once_on_each_day_of_a_year_with_both_clock_changes() {
    let mut job = Job::new(".timezone=Europe/Berlin");
    job.set("", "30 2 * * *");

    for day in 0..365 {
        // 02:30 does not exist on 31 March, and comes twice on 27 October.
        let utc_minutes = match day {
            89 => 60,
            90..=299 => 30,
            _ => 90,
        };
        let due = day * DAY + utc_minutes * 60;
        job.run_until(due + 5);
        assert_eq!(
            Vec::from_iter(job.live().iter().map(|task| task.meta.created_at)),
            [time(due)],
            "day {day}"
        );
        job.exit(0);
        job.jump_to(due + 45 * 60);
    }

    let status = job.status();
    assert_eq!(status.totals, RunTotals { completed: 365, ..RunTotals::default() });
    assert_eq!((status.runs.len(), job.cluster.view.tasks().count()), (10, 10));
    assert_eq!(status.last_success_at, Some(status.runs[9].due_at.plus(Duration::from_secs(5))));
}

#[test]
fn second_plan_for_a_due_time_is_rejected() {
    let mut job = Job::new("");
    job.cluster.now = time(HOUR);
    let former_leader = job.cluster.plan_stages(super::STAGES, &Touched::Everything);
    job.cluster.edit(|_| {});

    job.settle();

    let view = &mut job.cluster.view;
    assert!(view.apply(view.index() + 1, time(HOUR), former_leader.changes).is_err());
    assert_eq!(view.tasks().count(), 1);
}

#[test]
fn overlapping_runs_are_skipped_and_displace_no_results() {
    let mut job = Job::new("");

    job.run_until(30 * HOUR);
    job.expect("1 Running, 2..30 x29 Skipped(Overlap)");
    for hour in (32..60).step_by(2) {
        job.exit(0);
        job.run_until(hour * HOUR);
    }

    assert_eq!((job.status().runs.len(), job.cluster.view.tasks().count()), (21, 11));
    assert_eq!(job.status().totals, RunTotals { completed: 14, skipped: 43, ..RunTotals::default() });
}

#[test]
fn queue_is_bounded_and_keeps_its_order() {
    let mut job = Job::new(".overlap=queue");

    job.run_until(14 * HOUR);
    job.exit(0);
    job.set(".paused", "true");

    job.expect("1 Completed, 2 Running, 3..11 x9 Skipped(Paused), 12..14 x3 Skipped(QueueFull)");
}

#[test]
fn replacing_run_waits_until_the_previous_one_has_stopped() {
    let mut job = Job::new(".overlap=replace");

    job.run_until(3 * HOUR);
    job.expect("1 Stopping(Replaced), 2 Skipped(Superseded), 3 Queued");
    assert_eq!(job.live(), []);
    job.exit(143);

    job.expect("1 Stopped(Replaced), 2 Skipped(Superseded), 3 Running");
}

#[test]
fn time_limit_stops_a_run_without_another_attempt() {
    for (exit_code, result) in [(137, "1 Stopped(TimeLimit)"), (0, "1 Completed")] {
        let mut job = Job::new(".timeout=1m attempts=3");

        job.run_until(HOUR + 59);
        job.expect("1 Running");
        job.run_until(HOUR + 60);
        assert_eq!(job.live(), []);
        job.exit(exit_code);

        job.expect(result);
        assert_eq!(job.status().runs[0].exit_code, Some(exit_code));
    }
}

#[test]
fn failed_task_is_retried_only_up_to_a_stated_maximum() {
    for (policy, attempts) in
        [("", 1), ("restart=failure", 1), ("restart=none attempts=2", 1), ("attempts=2 window=1s", 3)]
    {
        let mut job = Job::new(policy);

        for minute in (60..65).chain(120..125) {
            job.run_until(minute * 60);
            job.exit(3);
            assert!(
                job.live().iter().all(|task| task.desired_state == TaskState::Ready),
                "an attempt waits for its delay"
            );
        }

        job.expect("1 Failed, 2 Failed");
        assert_eq!(
            (job.cluster.view.tasks().count(), job.status().runs[0].exit_code),
            (2 * attempts, Some(3))
        );
    }
}

#[test]
fn only_the_latest_due_times_run_after_an_outage() {
    let cases = [
        ("", 24, "1..23 x23 Skipped(Missed), 24 Running"),
        ("", 900_000, "1..899999 x1000 Skipped(Missed), 900000 Running"),
        (".missed_fires=skip", 24, "1..24 x24 Skipped(Missed)"),
        (".overlap=queue .missed_fires=one", 24, "1..23 x23 Skipped(Missed), 24 Running"),
        (".deadline=5m", 2, "1 Skipped(Missed), 2 Skipped(Deadline)"),
        (
            ".overlap=queue .deadline=2h",
            24,
            "1..14 x14 Skipped(Missed), 15..22 x8 Skipped(Deadline), 23 Running, 24 Queued",
        ),
    ];
    for (options, hours, expected) in cases {
        let mut job = Job::new(options);

        job.jump_to(hours * HOUR + 600);

        job.expect(expected);
    }
}

#[test]
fn clock_that_is_set_back_repeats_no_run() {
    for wrong_time in [HOUR - 600, -400 * DAY] {
        let mut job = Job::new("");
        job.run_until(HOUR);
        job.exit(0);

        job.jump_to(wrong_time);
        job.jump_to(HOUR + 60);

        assert_eq!(job.live(), []);
    }
}

#[test]
fn date_in_the_future_does_not_suspend_the_job() {
    let mut job = Job::new("");
    job.jump_to(100 * HOUR);
    job.exit(0);

    job.jump_to(60);
    job.run_until(HOUR);

    job.expect("1..99 x99 Skipped(Missed), 100 Completed, 1 Running");
}

#[test]
fn update_neither_starts_nor_stops_a_run() {
    let mut job = Job::new("");
    job.expect("");
    job.run_until(HOUR + 600);
    let tasks = job.live();

    job.update(|service| service.spec.task.container.image = "next".into());
    job.set("", "5 * * * *");

    job.expect("1 Running");
    assert_eq!((job.live(), job.service().next_due_at()), (tasks, Some(time(2 * HOUR + 300))));
    job.exit(0);
    job.run_until(2 * HOUR + 300);
    assert_eq!(job.live()[0].spec_version, job.service().spec_version);
}

#[test]
fn paused_job_runs_only_on_request_and_does_not_catch_up() {
    let mut job = Job::new(".paused=true .deadline=1m");
    job.run_until(5 * HOUR + 1);

    job.update(|service| service.schedule_status.get_or_insert_default().push(time(0)).is_manual = true);
    job.exit(0);
    job.set(".paused", "false");
    job.run_until(6 * HOUR);

    job.expect("0 Completed, 6 Running");
}

#[test]
fn rehearsal_starts_no_run_and_does_not_catch_up() {
    let mut job = Job::new(".overlap=queue");
    let target =
        BackupTarget::new(TargetLocation::Directory("/backups".into()), BackupSecret("secret".into()));

    for (access, end, tasks) in [
        (TargetAccess::Restored, 5 * HOUR + 1, 0),
        (TargetAccess::ReadWrite, 6 * HOUR - 1, 0),
        (TargetAccess::ReadWrite, 6 * HOUR, 1),
    ] {
        let mut cluster = Cluster::clone(job.cluster.view.cluster().unwrap());
        cluster.backup_target = Some(BackupTarget { access, ..target.clone() });
        job.cluster.edit(|draft| draft.put(cluster));
        job.run_until(end);

        assert_eq!(job.cluster.view.tasks().count(), tasks, "{end}");
    }
}

#[test]
fn restored_global_job_waits_for_the_end_of_a_rehearsal() {
    // The job is two hours old.
    for (age, tasks) in [("60s", 0), ("9000s", 1)] {
        let mut cluster = TestCluster::parse(&format!("cluster restored={age} | node a | sweep global-job"));
        cluster.run_stage(orchestrator::plan);
        let rehearsal = cluster.view.clone();
        let mut resumed = Cluster::clone(rehearsal.cluster().unwrap());
        resumed.backup_target.as_mut().unwrap().access = TargetAccess::ReadWrite;

        cluster.edit(|draft| draft.put(resumed));
        let plan = cluster.plan_incremental(orchestrator::plan, &Touched::between(&rehearsal, &cluster.view));
        cluster.apply(&plan);

        assert_eq!((rehearsal.tasks().count(), cluster.view.tasks().count()), (tasks, 1), "{age}");
    }
}

#[test]
fn run_without_a_node_waits_for_its_deadline_or_a_correction() {
    let mut job = Job::new(".deadline=5m where=node.hostname==c");

    job.run_until(2 * HOUR);
    job.update(|service| service.spec.task.placement = None);
    job.run_until(2 * HOUR + 600);
    job.exit(0);

    job.expect("1 Skipped(Deadline), 2 Completed");
    assert_eq!(job.cluster.view.tasks().count(), 1);
}

#[test]
fn task_that_has_not_started_moves_off_a_lost_node() {
    let mut job = Job::new("");
    job.cluster.now = time(HOUR);
    job.plan();
    let lost = job.node();

    job.set_node(&lost, NodeState::Down);

    assert_ne!(job.node(), lost);
    job.exit(0);
    job.expect("1 Completed");
}

#[test]
fn failed_preparation_is_an_attempt_but_a_lost_container_is_not() {
    let prepared = Some(ContainerStatus { pid: 0, exit_code: 0 });
    for (state, container, result) in
        [(TaskState::Rejected, None, "1 Failed"), (TaskState::Failed, prepared, "1 Running")]
    {
        let mut job = Job::new("");
        job.cluster.now = time(HOUR);
        job.plan();

        job.cluster
            .change_tasks(|_| true, |task| (task.status.state, task.status.container) = (state, container));
        job.settle();

        job.expect(result);
    }
}

#[test]
fn started_task_waits_a_minute_for_its_node_and_is_not_repeated() {
    let mut job = Job::new("");
    job.run_until(HOUR);
    let (tasks, node) = (job.live(), job.node());

    job.set_node(&node, NodeState::Down);
    job.run_until(HOUR + 59);
    assert_eq!(job.live(), tasks);
    job.run_until(HOUR + 60);
    job.set_node(&node, NodeState::Ready);
    job.run_until(2 * HOUR);
    job.expect("1 Failed, 2 Queued");
    job.exit(143);

    job.expect("1 Failed, 2 Running");
    assert_eq!(job.status().runs[0].error, format!("node {node} went down, and the result is unknown"));
}

#[test]
fn fencing_delays_the_run_after_one_on_a_lost_node() {
    let mut job = Job::new("fencing=120s .overlap=replace");
    job.run_until(2 * HOUR - 1);

    job.set_node(&job.node(), NodeState::Down);
    job.run_until(2 * HOUR + 119);
    assert_eq!(job.live()[0].node, None);
    job.run_until(2 * HOUR + 600);

    assert_eq!(job.live()[0].status.state, TaskState::Running);
}

#[test]
fn drain_fails_a_run_and_the_next_one_waits_for_its_volume() {
    let mut job = Job::new("volume=dumps | node c volume=dumps:x");
    job.run_until(HOUR);

    job.change_node("c", |node| node.spec.availability = Availability::Drain);
    job.exit(143);
    job.run_until(2 * HOUR);
    assert_eq!(job.live()[0].node, None);
    job.change_node("c", |node| node.spec.availability = Availability::Active);

    assert_eq!((&*job.node(), &*job.status().runs[0].error), ("c", "node c was drained"));
}

#[test]
fn each_slot_runs_within_the_concurrency_limit() {
    let mut job = Job::new("job=2/5");
    job.run_until(HOUR);

    for (count, exit_code) in [(2, 0), (2, 1), (1, 0)] {
        assert_eq!(job.live().len(), count);
        job.exit(exit_code);
    }

    job.expect("1 Failed");
}

#[test]
fn global_job_runs_on_the_nodes_of_each_due_time() {
    let mut job = Job::new("global-job");
    job.set_node("b", NodeState::Unknown);
    job.run_until(HOUR + 1);
    job.cluster.edit(|draft| draft.put(notation::node("c")));
    job.set_node("b", NodeState::Ready);

    for (count, hour) in [(2, 1), (3, 2)] {
        job.run_until(hour * HOUR + 2);
        assert_eq!(job.live().len(), count);
        job.exit(0);
    }
    ["a", "b", "c"].iter().for_each(|node| job.set_node(node, NodeState::Down));
    job.run_until(3 * HOUR);

    job.expect("1 Completed, 2 Completed, 3 Failed");
}

#[test]
fn first_run_waits_for_dependencies_and_for_a_task_from_before_the_schedule() {
    for words in ["after=init:service_completed_successfully | init job", ": 0→a running to-complete"] {
        let mut job = Job::new(words);

        job.run_until(HOUR);
        job.expect("1 Queued");
        job.exit(0);

        job.expect("1 Running");
    }
}

#[test]
fn job_without_its_schedule_runs_once() {
    let mut job = Job::new("");
    job.run_until(HOUR);
    job.exit(0);

    job.update(|service| service.spec.labels = ServiceLabels::default());

    assert_eq!(job.service().schedule_status, None);
    assert_eq!(Vec::from_iter(job.cluster.view.tasks().map(|task| task.run)), [None]);
}

#[test]
fn unfinished_jobs_and_writers_of_network_volumes_wait_for_the_end_of_a_rehearsal() {
    // The services are two hours old.
    for (age, service, kind, waits) in [
        ("60s", "job=1/1", "", true),
        ("9000s", "job=1/1", "", false),
        ("60s", "x1 volume=data", "nfs", true),
        ("9000s", "x1 volume=data", "cifs", true),
        ("60s", "x1 volume-ro=data", "nfs", false),
        ("60s", "x1 volume=data", "tmpfs", false),
    ] {
        let mut cluster =
            TestCluster::parse(&format!("cluster restored={age} | node a | app {service} : 1 pending"));
        let task = |view: &View| Task::clone(view.tasks().next().unwrap());
        let mut spec = TaskTemplate::clone(cluster.view.template(task(&cluster.view).template_id()).unwrap());
        for mount in &mut spec.task.container.mounts {
            let driver = Some(("local".to_owned(), [("type".to_owned(), kind.to_owned())].into()));
            mount.kind = MountKind::Volume(VolumeOptions { driver, ..VolumeOptions::default() });
        }
        cluster.view.apply_unchecked(&store::Change::Put(spec.into()));

        cluster.run_stage(scheduler::plan);
        let before = task(&cluster.view);
        let mut resumed = Cluster::clone(cluster.view.cluster().unwrap());
        resumed.backup_target.as_mut().unwrap().access = TargetAccess::ReadWrite;
        cluster.edit(|draft| draft.put(resumed));
        cluster.run_stage(scheduler::plan);

        let found = (before.node.is_none(), before.status.err.contains("drover backup resume"));
        assert_eq!(found, (waits, waits), "{age} {service} {kind}");
        assert!(task(&cluster.view).node.is_some(), "{age} {service} {kind}");
    }
}
