//! The jobs that are due.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use model::{NodeId, NodeState, Standby, StandbyId};
use store::View;

use crate::group::{Group, Members, has_cutover, is_busy};
use crate::observation::Observations;

/// The number of nodes that are swept at a time.
const SWEEPS_MAX: usize = 16;

/// Calls to nodes that run beside the controller.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Job {
    FilesRound(StandbyId),
    LogRound(StandbyId),
    Measurement(Members),
    Placement(Members),
    /// Deletes the standbys of a node that have no record.
    Sweep(NodeId),
}

/// The standbys that get rounds.
pub(crate) type Followers<'a> = BTreeMap<StandbyId, &'a Arc<Standby>>;

pub(crate) fn followers<'a>(view: &'a View, groups: &[Group], observed: &Observations) -> Followers<'a> {
    let can_send = |group: &&Group| {
        group.is_available(view)
            && !observed.is_too_large(group)
            && !group.members.keys().any(|name| has_cutover(view, name))
    };
    let current = groups.iter().filter(can_send).filter_map(|group| observed.current(view, group));
    current.map(|standby| (standby.id, standby)).collect()
}

/// Returns the rounds to start. A node sends one round of files at a time, and receives one.
pub(crate) fn rounds(
    followers: &Followers<'_>,
    observed: &Observations,
    running: &BTreeSet<Job>,
) -> Vec<Job> {
    let (mut jobs, mut waiting) = (Vec::new(), Vec::new());
    let (mut sources, mut targets) = (BTreeSet::new(), BTreeSet::new());
    for (id, standby) in followers {
        let Some(progress) = observed.standbys.get(id).filter(|it| !it.is_diverged) else { continue };
        if progress.has_log
            && progress.log.next.due_at <= observed.now
            && !running.contains(&Job::LogRound(*id))
        {
            jobs.push(Job::LogRound(*id));
        }
        if running.contains(&Job::FilesRound(*id)) {
            sources.insert(standby.source);
            targets.insert(standby.node);
        } else if progress.files.next.due_at <= observed.now {
            waiting.push((progress.files.next.due_at, standby));
        }
    }
    // A new leader learns from these rounds which standbys follow a log, so a first round must not delay them.
    waiting.sort_by_key(|(due_at, standby)| (*due_at, standby.completed_at.is_none()));
    for (_, standby) in waiting {
        if !sources.contains(&standby.source) && targets.insert(standby.node) {
            sources.insert(standby.source);
            jobs.push(Job::FilesRound(standby.id));
        }
    }
    jobs
}

/// Returns the next measurement and placement. Placements run in turn, so that each counts the earlier ones.
pub(crate) fn preparations(
    view: &View,
    groups: &[Group],
    observed: &Observations,
    running: &BTreeSet<Job>,
) -> Vec<Job> {
    let mut can_measure = !running.iter().any(|job| matches!(job, Job::Measurement(_)));
    let mut can_place = !running.iter().any(|job| matches!(job, Job::Placement(_)));
    let mut jobs = Vec::new();
    for group in groups.iter().filter(|group| group.is_available(view)) {
        let Some(history) = observed.groups.get(&group.members) else { continue };
        if can_measure && history.measurement.due_at <= observed.now {
            can_measure = false;
            jobs.push(Job::Measurement(group.members.clone()));
        } else if can_place
            && history.size.is_some()
            && history.placement.due_at <= observed.now
            && needs_standby(view, group, observed)
        {
            can_place = false;
            jobs.push(Job::Placement(group.members.clone()));
        }
    }
    jobs
}

pub(crate) fn needs_standby(view: &View, group: &Group, observed: &Observations) -> bool {
    observed.current(view, group).is_none()
        && !observed.is_too_large(group)
        && !group.members.keys().any(|name| is_busy(view, name))
}

/// Returns the sweeps to start. A cluster without standbys only finishes its removals.
pub(crate) fn sweeps(view: &View, observed: &Observations, running: &BTreeSet<Job>) -> Vec<Job> {
    let is_used = !observed.groups.is_empty() || !observed.standbys.is_empty();
    let due = observed.nodes.iter().filter(|(id, history)| {
        ((is_used && !history.is_swept) || !history.removed.is_empty())
            && history.sweep.due_at <= observed.now
            && view.node(**id).is_some_and(|node| node.status.state == NodeState::Ready)
    });
    let free = SWEEPS_MAX.saturating_sub(running.iter().filter(|job| matches!(job, Job::Sweep(_))).count());
    due.map(|(id, _)| Job::Sweep(*id)).filter(|job| !running.contains(job)).take(free).collect()
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use engine_json::standby::{LogPosition, RoundKind, StandbyStatus};
    use testkit::notation::NOW;

    use super::*;
    use crate::group::wanted;
    use crate::observation::{Measurement, RoundOutcome};
    use crate::samples::{cluster, observe, standby};

    #[test]
    fn rounds_are_due_at_their_intervals() {
        let (view, id) = (cluster("", "s b"), standby("s b").id);
        let status = StandbyStatus { log: Some(LogPosition::default()), ..StandbyStatus::default() };
        let applied = || RoundOutcome::Applied { status: status.clone(), image_error: None };
        let (files, log) = (Job::FilesRound(id), Job::LogRound(id));
        for (outcome, seconds, expected) in [
            (applied(), 44, vec![log.clone()]),
            (applied(), 45, vec![log.clone(), files.clone()]),
            (RoundOutcome::Postponed(Some(status.clone())), 9, vec![log.clone()]),
            (RoundOutcome::Postponed(None), 2, vec![files.clone()]),
            (RoundOutcome::Failed(String::new()), 1, vec![]),
            (RoundOutcome::Failed(String::new()), 2, vec![files.clone()]),
            (RoundOutcome::Diverged, 45, vec![]),
        ] {
            let mut observed = observe(&view, 0);
            observed.standbys.get_mut(&id).unwrap().record(RoundKind::Files, outcome, NOW, NOW);
            observed.now = NOW.plus(Duration::from_secs(seconds));

            let followers = followers(&view, &wanted(&view), &observed);

            assert_eq!(rounds(&followers, &observed, &BTreeSet::new()), expected, "{seconds}");
        }
    }

    #[test]
    fn source_sends_one_round_of_files_at_a_time() {
        let view = cluster("", "s b, t c");
        let (observed, followers) = (observe(&view, 0), view.standbys().map(|it| (it.id, it)).collect());

        let started = BTreeSet::from_iter(rounds(&followers, &observed, &BTreeSet::new()));

        assert_eq!(started.len(), 1);
        assert_eq!(rounds(&followers, &observed, &started), []);
    }

    #[test]
    fn group_without_a_following_standby_gets_one() {
        for (text, standbys, seconds, expected) in [
            ("", "", 0, true),
            ("", "s b copying", 0, false),
            ("", "s b diverged", 0, true),
            ("", "s b restored", 0, true),
            ("node b down", "s b", 599, false),
            ("node b down", "s b", 600, true),
            ("node a volume=data:x down", "", 0, false),
        ] {
            let view = cluster(text, standbys);
            let mut observed = observe(&view, seconds);
            let history = observed.groups.values_mut().next().unwrap();
            history.record_size(Some(Measurement { size_bytes: 1, is_encrypted: false }), NOW);

            let jobs = preparations(&view, &wanted(&view), &observed, &BTreeSet::new());

            assert_eq!(matches!(jobs[..], [Job::Placement(_)]), expected, "{text}: {standbys}");
        }
    }

    #[test]
    fn cluster_without_standbys_sweeps_only_the_ends_of_removed_ones() {
        let view = cluster("db volume=data", "");
        for (former, expected) in [("", 0), ("s b", 2)] {
            let mut observed = observe(&cluster("db volume=data", former), 0);

            observed.update(&view, &[], NOW);

            assert_eq!(sweeps(&view, &observed, &BTreeSet::new()).len(), expected);
        }
    }
}
