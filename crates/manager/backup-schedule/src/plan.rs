//! The decision which jobs start; pure.

use std::collections::BTreeMap;
use std::time::Duration;

use backup::time_until_due;
use engine_json::Time;
use model::{BackupRecord, BackupSchedule, BackupSubject, BackupTarget, NodeId, Timestamp};
use store::{BackupGroup, Change, CoveredCopy, View};
use timing::Backoff;

use crate::records::inherit;

/// The shortest pause between two files, also after a backup that took longer than the interval.
const PAUSE_MIN: Duration = Duration::from_secs(1);
/// The longest time between two plans, or listings of the directory. The wall clock may jump, and files may be removed.
const PAUSE_MAX: Duration = Duration::from_secs(60);
pub(crate) const HOUR: Duration = Duration::from_secs(3600);
pub(crate) const WEEK: Duration = HOUR.saturating_mul(7 * 24);

const FILE_BACKOFF: Backoff = Backoff { min: Duration::from_secs(2), max: Duration::from_secs(5 * 60) };
/// Each attempt may copy a volume and pause its service.
const TARGET_BACKOFF: Backoff = Backoff { min: Duration::from_secs(10), max: HOUR };
const VERIFICATION_BACKOFF: Backoff = Backoff { min: HOUR, max: WEEK };

/// The number of nodes on which recent jobs run, one on each. Each job needs a process on the leader.
const RECENT_JOBS_MAX: usize = 4;
/// The time for which a job is recent. After it, a slow group delays no other.
const RECENT: Duration = Duration::from_secs(30);
/// The time for which a running job delays the state that ends a scheduled run.
const STATE_DELAY_MAX: Duration = Duration::from_secs(10 * 60);

/// Work on the target.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Work {
    Group(BackupGroup),
    State,
    Verification,
}

/// Work that is due.
#[derive(Debug)]
pub(crate) struct Job {
    pub work: Work,
    /// Its subjects, each with the request that it answers.
    pub subjects: BTreeMap<BackupSubject, Option<Timestamp>>,
    /// The time of the request for its run, unless it is a state that only a schedule asks for.
    pub run_requested_at: Option<Timestamp>,
}

/// What only this manager knows.
#[derive(Default)]
pub(crate) struct Local {
    pub is_leader: bool,
    /// The subjects of its jobs, with their start.
    pub running: BTreeMap<BackupSubject, Timestamp>,
    /// The time until its next file, unless it writes none, or is writing one.
    pub file_due_in: Option<Duration>,
}

pub(crate) struct Plan {
    pub is_file_due: bool,
    /// The records that begin a run of the groups which are due. Like the request of a user, it survives the leader.
    pub requests: Vec<Change>,
    pub jobs: Vec<Job>,
    /// The time after which there may be more to do, if nothing changes.
    pub pause: Duration,
}

impl Plan {
    fn new() -> Self {
        Self { is_file_due: false, requests: Vec::new(), jobs: Vec::new(), pause: PAUSE_MAX }
    }

    /// Returns `true` if a time has come, and otherwise ends the pause by then.
    fn has_come(&mut self, time: Timestamp, now: Timestamp) -> bool {
        if time > now {
            self.pause = self.pause.min(time.duration_since(now));
        }
        time <= now
    }
}

/// Returns the target, if the cluster may write to it.
pub(crate) fn writable_target(view: &View) -> Option<&BackupTarget> {
    view.backup_target().filter(|target| !target.is_read_only())
}

/// Returns what a manager starts now, for all destinations.
pub(crate) fn plan(view: &View, local: &Local, now: Timestamp) -> Plan {
    let mut plan = Plan::new();
    plan.is_file_due = local.file_due_in.is_some_and(|pause| plan.has_come(now.plus(pause), now));
    if let Some(target) = writable_target(view).filter(|_| local.is_leader) {
        let groups = BackupGroup::all(view);
        let planner = Planner { view, target, groups: &groups, running: &local.running, now };
        planner.add_requests(&mut plan);
        planner.add_groups(&mut plan);
        // The state belongs to the run that is about to begin.
        if plan.requests.is_empty() {
            planner.add_state(&mut plan);
        }
        planner.add_verification(&mut plan);
    }
    plan
}

struct Planner<'a> {
    view: &'a View,
    target: &'a BackupTarget,
    groups: &'a [BackupGroup],
    running: &'a BTreeMap<BackupSubject, Timestamp>,
    now: Timestamp,
}

impl Planner<'_> {
    fn record(&self, copy: &CoveredCopy) -> BackupRecord {
        inherit(self.view, self.view.backup_record_or_new(&copy.subject()))
    }

    fn add_groups(&self, plan: &mut Plan) {
        let mut busy: Vec<NodeId> = Vec::new();
        for (subject, start) in self.running {
            if let BackupSubject::Volume { node, .. } = subject
                && !plan.has_come(start.plus(RECENT), self.now)
                && !busy.contains(node)
            {
                busy.push(*node);
            }
        }
        let idle = self.groups.iter().filter(|group| self.is_idle(group));
        let mut requested: Vec<_> =
            idle.filter_map(|group| Some((self.requested_at(group)?, group))).collect();
        requested.sort_by_key(|(time, _)| *time);
        for (time, group) in requested {
            if busy.len() < RECENT_JOBS_MAX && !busy.contains(&group.node) {
                busy.push(group.node);
                plan.pause = plan.pause.min(RECENT);
                let subjects =
                    group.copies.iter().map(|copy| (copy.subject(), self.record(copy).requested_at));
                let work = Work::Group(group.clone());
                plan.jobs.push(Job { work, subjects: subjects.collect(), run_requested_at: Some(time) });
            }
        }
    }

    fn add_requests(&self, plan: &mut Plan) {
        for group in self.groups.iter().filter(|it| self.is_idle(it) && self.requested_at(it).is_none()) {
            if self.group_due_at(group).is_some_and(|time| plan.has_come(time, self.now)) {
                let request = |copy| BackupRecord { requested_at: Some(self.now), ..self.record(copy) };
                plan.requests.extend(group.copies.iter().map(|copy| Change::Put(request(copy).into())));
            }
        }
    }

    /// Returns `true` if no backup, move or restore of a group is in progress.
    fn is_idle(&self, group: &BackupGroup) -> bool {
        group.copies.iter().all(|copy| {
            let binding = self.view.volume_binding(&copy.name);
            !self.running.contains_key(&copy.subject())
                && binding.is_none_or(|it| it.cutover.is_none())
                && !copy.stacks.iter().any(|stack| self.view.is_stack_being_restored(stack))
        })
    }

    fn requested_at(&self, group: &BackupGroup) -> Option<Timestamp> {
        group.copies.iter().filter_map(|copy| self.record(copy).requested_at).max()
    }

    fn group_due_at(&self, group: &BackupGroup) -> Option<Timestamp> {
        let mut times = Vec::new();
        for copy in &group.copies {
            let binding = self.view.volume_binding(&copy.name);
            // A volume that is newer than the target waits for its schedule: its service may still initialize it.
            let created_at = binding.map(|it| it.meta.created_at).filter(|time| *time > self.target.set_at);
            times.extend(due_at(&self.record(copy), &copy.policy.schedule, created_at, self.now));
        }
        times.into_iter().min()
    }

    fn add_state(&self, plan: &mut Plan) {
        let mut state = self.view.backup_record_or_new(&BackupSubject::State);
        let copies: Vec<_> =
            self.groups.iter().flat_map(|group| &group.copies).map(|copy| self.record(copy)).collect();
        // A requested run ends with the state. The volumes of other requests do not delay it.
        if copies.iter().any(|copy| copy.requested_at == state.requested_at) {
            state.requested_at = None;
        }
        // So does a scheduled one: a recovery needs the services and images that have written the data.
        let is_later = |copy: &BackupRecord| {
            copy.failures == 0
                && copy.attempted_at > state.attempted_at
                && copy.attempted_at <= Some(self.now)
        };
        let is_idle = plan.jobs.is_empty()
            && self.running.values().all(|start| plan.has_come(start.plus(STATE_DELAY_MAX), self.now));
        let is_outdated = is_idle && state.failures == 0 && copies.iter().any(is_later);
        let is_due = due_at(&state, &self.target.schedule, None, self.now)
            .is_some_and(|time| plan.has_come(time, self.now));
        if (is_due || is_outdated) && !self.running.contains_key(&BackupSubject::State) {
            plan.jobs.push(Job {
                work: Work::State,
                subjects: [(BackupSubject::State, state.requested_at)].into(),
                run_requested_at: state.requested_at.or(copies.iter().filter_map(|it| it.requested_at).max()),
            });
        }
    }

    fn add_verification(&self, plan: &mut Plan) {
        let record = self.view.backup_record_or_new(&BackupSubject::Verification);
        let pause = if record.failures == 0 { WEEK } else { VERIFICATION_BACKOFF.after(record.failures) };
        let time = record.attempted_at.unwrap_or(self.target.set_at).plus(pause);
        if plan.has_come(time, self.now) && !self.running.contains_key(&record.subject) {
            let subjects = [(record.subject, None)].into();
            plan.jobs.push(Job { work: Work::Verification, subjects, run_requested_at: None });
        }
    }
}

/// Returns the time of the next attempt. The first one follows `created_at`, and is due at once without it.
fn due_at(
    record: &BackupRecord,
    schedule: &BackupSchedule,
    created_at: Option<Timestamp>,
    now: Timestamp,
) -> Option<Timestamp> {
    if record.requested_at.is_some() {
        return Some(Timestamp::default());
    }
    // A time from a clock that was far ahead must not suspend the backups.
    let Some(last) = record.attempted_at.or(created_at).filter(|time| *time <= now.plus(PAUSE_MAX)) else {
        return Some(Timestamp::default());
    };
    let retry = (record.failures > 0).then(|| last.plus(TARGET_BACKOFF.after(record.failures)));
    schedule.next_after(last).into_iter().chain(retry).min()
}

/// Returns the time until the next attempt to write a file, after this number of failures in a row.
pub(crate) fn file_pause(interval: Duration, newest: Option<Time>, failures: u32, now: Time) -> Duration {
    match failures {
        0 => time_until_due(newest, interval, now).clamp(PAUSE_MIN, PAUSE_MAX),
        _ => FILE_BACKOFF.after(failures).min(interval),
    }
}

#[cfg(test)]
mod tests {
    use model::{BackupSecret, TargetLocation};

    use super::*;
    use crate::samples::{copy, time};

    #[test]
    fn pause_lasts_until_a_backup_is_due_and_grows_with_failures() {
        let (newest, now) = (Time::from_nanoseconds(1_000_000_000), Time::from_nanoseconds(11_000_000_000));

        for (interval, failures, expected) in
            [(30, 0, 20), (5, 0, 1), (3600, 0, 60), (3600, 1, 2), (3600, 3, 8), (3600, 99, 300), (5, 99, 5)]
        {
            let pause = file_pause(Duration::from_secs(interval), Some(newest), failures, now);

            assert_eq!(pause.as_secs(), expected, "{interval} {failures}");
        }
    }

    #[test]
    fn attempt_follows_the_schedule_or_the_backoff() {
        let now = time("03-05T22").into();

        for (attempted_at, failures, expected) in [
            (None, 0, 0),
            (Some("03-05T00"), 0, 7200),
            (Some("03-01T00"), 0, 0),
            (Some("09-01T00"), 0, 0),
            (Some("03-05T22"), 1, 10),
            (Some("03-05T22"), 3, 40),
            (Some("03-05T22"), 99, 3600),
        ] {
            let attempted_at = attempted_at.map(|text| time(text).into());
            let record = BackupRecord { attempted_at, failures, ..BackupRecord::new(BackupSubject::State) };

            let due = due_at(&record, &BackupSchedule::default(), None, now).unwrap();

            assert_eq!(due.duration_since(now).as_secs(), expected, "{record:?}");
        }
    }

    #[test]
    fn groups_that_are_due_form_one_run_with_the_state() {
        let mut view = testkit::notation::parse("cluster | node a manager");
        let target = BackupTarget::new(TargetLocation::Directory("/b".into()), BackupSecret("secret".into()));
        let groups = [1, 2].map(|number| {
            let node = NodeId::from_bits(number);
            BackupGroup { node, copies: vec![CoveredCopy { node, ..copy("data", 1) }] }
        });
        let (running, due) = (BTreeMap::new(), time("03-05T00").into());
        let mut first = Plan::new();
        Planner { view: &view, target: &target, groups: &groups, running: &running, now: due }
            .add_requests(&mut first);
        for change in &first.requests {
            view.apply_unchecked(change);
        }

        let mut plan = Plan::new();
        let planner =
            Planner { view: &view, target: &target, groups: &groups, running: &running, now: due.plus(HOUR) };
        planner.add_requests(&mut plan);
        planner.add_groups(&mut plan);
        planner.add_state(&mut plan);

        assert!(plan.requests.is_empty());
        assert_eq!(Vec::from_iter(plan.jobs.iter().map(|job| job.run_requested_at)), [Some(due); 3]);
    }

    #[test]
    fn slow_group_delays_the_others_of_its_node_only_briefly() {
        let mut view = testkit::notation::parse("cluster | node a manager");
        let target = BackupTarget::new(TargetLocation::Directory("/b".into()), BackupSecret("secret".into()));
        let groups = [copy("slow", 1), copy("other", 2)]
            .map(|copy| BackupGroup { node: copy.node, copies: vec![copy] });
        let start: Timestamp = time("03-05T00").into();
        let running = [(groups[0].copies[0].subject(), start)].into();
        let waiting =
            BackupRecord { requested_at: Some(start), ..BackupRecord::new(groups[1].copies[0].subject()) };
        view.apply_unchecked(&Change::Put(waiting.into()));

        for (elapsed, expected) in
            [(PAUSE_MIN, vec![Work::State]), (RECENT, vec![Work::Group(groups[1].clone()), Work::State])]
        {
            let mut plan = Plan::new();
            let planner = Planner {
                view: &view,
                target: &target,
                groups: &groups,
                running: &running,
                now: start.plus(elapsed),
            };

            planner.add_groups(&mut plan);
            planner.add_state(&mut plan);

            assert!(plan.pause <= RECENT);
            assert_eq!(plan.jobs.into_iter().map(|job| job.work).collect::<Vec<_>>(), expected);
        }
    }

    #[test]
    fn state_does_not_wait_for_a_hanging_job_of_another_request() {
        let target = BackupTarget::new(TargetLocation::Directory("/b".into()), BackupSecret("secret".into()));
        let groups = [copy("slow", 1), copy("saved", 2)]
            .map(|copy| BackupGroup { node: copy.node, copies: vec![copy] });
        let start: Timestamp = time("03-05T01").into();
        let later = start.plus(PAUSE_MIN);
        let running = [(groups[0].copies[0].subject(), start)].into();

        for (request, elapsed, expected) in [
            (Some(start), RECENT, 0),
            (Some(later), RECENT, 1),
            (None, RECENT, 0),
            (None, STATE_DELAY_MAX, 1),
        ] {
            let mut view = testkit::notation::parse("cluster | node a manager");
            for (subject, requested_at, attempted_at) in [
                (groups[0].copies[0].subject(), Some(start), None),
                (groups[1].copies[0].subject(), None, Some(later)),
                (BackupSubject::State, request, Some(start)),
            ] {
                let record = BackupRecord { requested_at, attempted_at, ..BackupRecord::new(subject) };
                view.apply_unchecked(&Change::Put(record.into()));
            }
            let mut plan = Plan::new();
            let now = start.plus(elapsed);

            Planner { view: &view, target: &target, groups: &groups, running: &running, now }
                .add_state(&mut plan);

            assert_eq!(plan.jobs.len(), expected, "{request:?} {elapsed:?}");
        }
    }
}
