//! The changes to the records of standbys. There are none while rounds succeed.

use std::time::Duration;

use model::{Standby, StandbyFailure};
use store::{Change, Key, View};

use crate::group::{Group, is_busy, is_copy_available};
use crate::observation::{Observations, Progress, Rounds};

/// The time for which rounds fail before that is stored, and before another text replaces the stored one.
const FAILURE_DELAY: Duration = Duration::from_secs(30);

/// Returns the removals, and the outcomes of rounds that are not stored yet.
pub(crate) fn changes(view: &View, groups: &[Group], observed: &Observations) -> Vec<Change> {
    let mut changes = Vec::new();
    for standby in view.standbys() {
        if standby.volumes.keys().any(|name| is_busy(view, name)) {
            continue;
        }
        let updated = with_progress(standby, observed);
        if updated != **standby {
            changes.push(Change::Put(updated.into()));
        } else if !may_be_needed(view, standby) && is_obsolete(view, groups, observed, standby) {
            changes.push(Change::Delete(Key::Standby(standby.id), standby.meta.version));
        }
    }
    changes
}

/// Returns `true` if a standby may be the only remaining copy of a volume.
fn may_be_needed(view: &View, standby: &Standby) -> bool {
    let mut bindings = standby.volumes.keys().filter_map(|name| view.volume_binding(name));
    standby.completed_at.is_some()
        && bindings.any(|binding| {
            binding.copies.iter().any(|(node, copy)| !is_copy_available(view, &binding.name, *node, copy))
        })
}

fn is_obsolete(view: &View, groups: &[Group], observed: &Observations, standby: &Standby) -> bool {
    let covers = |group: &&Group| standby.volumes.keys().any(|name| group.members.contains_key(name));
    let mut covered = groups.iter().filter(covers).filter(|group| !observed.is_too_large(group));
    observed.is_evicting(view, standby.node)
        || covered.all(|group| match observed.current(view, group) {
            Some(current) if current.id == standby.id => false,
            current => standby.completed_at.is_none() || current.is_some_and(|it| it.completed_at.is_some()),
        })
}

fn with_progress(standby: &Standby, observed: &Observations) -> Standby {
    let Some(progress) = observed.standbys.get(&standby.id) else { return standby.clone() };
    let is_recent = observed.now.duration_since(standby.meta.updated_at) < FAILURE_DELAY;
    let failure = match (&standby.failure, lasting_failure(progress)) {
        (None, failure) => failure.cloned(),
        (Some(stored), Some(failure)) if !is_recent => {
            Some(StandbyFailure { since: stored.since, message: failure.message.clone() })
        }
        (Some(_), None) if has_succeeded(progress) => None,
        (Some(stored), _) => Some(stored.clone()),
    };
    Standby {
        completed_at: standby.completed_at.or(progress.is_complete.then_some(observed.now)),
        is_diverged: standby.is_diverged || progress.is_diverged,
        failure,
        ..standby.clone()
    }
}

fn lasting_failure(progress: &Progress) -> Option<&StandbyFailure> {
    [&progress.log, &progress.files].into_iter().find_map(|rounds| {
        let (failure, ended_at) = (rounds.failure.as_ref()?, rounds.ended_at?);
        (ended_at.duration_since(failure.since) >= FAILURE_DELAY).then_some(failure)
    })
}

fn has_succeeded(progress: &Progress) -> bool {
    let is_healthy = |rounds: &Rounds| rounds.ended_at.is_some() && rounds.failure.is_none();
    is_healthy(&progress.files) && (!progress.has_log || is_healthy(&progress.log))
}

#[cfg(test)]
mod tests {
    use engine_json::standby::{LogPosition, RoundKind, StandbyStatus};
    use model::{Cutover, CutoverPhase, VolumeBinding, VolumeId};
    use testkit::notation::{NOW, name_from_id_bits};

    use super::*;
    use crate::group::wanted;
    use crate::observation::{Measurement, RoundOutcome};
    use crate::samples::{cluster, observe, standby};

    const PRESSURE: &str = "node b plugin=Condition:disk-pressure";

    fn remaining(mut view: View, observed: &Observations) -> String {
        for change in changes(&view, &wanted(&view), observed) {
            view.apply_unchecked(&change);
        }
        Vec::from_iter(view.standbys().map(|it| name_from_id_bits(it.id.bits()))).join(" ")
    }

    #[test]
    fn standby_stays_until_it_is_replaced_or_not_wanted() {
        for (text, standbys, seconds, expected) in [
            ("", "s b", 0, "s"),
            ("", "s b copying", 0, "s"),
            ("db volume=data", "s b", 0, ""),
            ("db volume=data", "s b copying", 0, ""),
            ("", "s b diverged copying", 0, ""),
            ("", "s b diverged, t c copying", 0, "s t"),
            ("", "s b diverged, t c", 0, "t"),
            ("", "s b restored", 0, "s"),
            ("", "s b restored, t c", 0, "t"),
            ("", "s b discarded", 0, ""),
            ("", "s removed", 0, ""),
            (PRESSURE, "s b", 119, "s"),
            (PRESSURE, "s b", 120, ""),
            ("node b down", "s b, t c copying", 599, "s"),
            ("node b down", "s b, t c copying", 600, "s t"),
            ("node b down", "s b, t c", 600, "t"),
            // The bound copy is down, lost, on a removed node, or not reported yet.
            (format!("node a volume=data:x down | {PRESSURE}").as_str(), "s b", 120, "s"),
            ("node a | db volume=data", "s b", 0, "s"),
            ("node a | db volume=data", "s b copying", 0, ""),
            ("bound data removed:x=db.1 | db volume=data", "s b", 0, "s"),
            ("bound data c:?=db.1", "s b", 0, "s"),
        ] {
            let view = cluster(text, standbys);

            let observed = observe(&view, seconds);

            assert_eq!(remaining(view, &observed), expected, "{text}: {standbys}");
        }
    }

    #[test]
    fn group_that_has_grown_too_large_loses_its_standby() {
        for (size_bytes, expected) in [(50_000_000_000, "s"), (50_000_000_001, "")] {
            let view = cluster("", "s b");
            let mut observed = observe(&view, 0);

            let history = observed.groups.values_mut().next().unwrap();
            history.record_size(Some(Measurement { size_bytes, is_encrypted: false }), NOW);

            assert_eq!(remaining(view, &observed), expected);
        }
    }

    #[test]
    fn standby_stays_during_a_cutover() {
        let mut view = cluster("db volume=data", "s b");
        let (id, node) = (VolumeId::from_bits(1), standby("s b").source);
        let cutover = Some(Cutover { id, node, deadline: NOW, phase: CutoverPhase::Stopping });
        let binding = VolumeBinding { cutover, ..VolumeBinding::clone(view.volume_binding("data").unwrap()) };
        view.apply_unchecked(&Change::Put(binding.into()));

        let observed = observe(&view, 0);

        assert_eq!(remaining(view, &observed), "s");
    }

    #[test]
    fn standby_whose_rounds_do_not_reach_the_end_of_the_log_is_failing() {
        for (step, expected) in [(2, false), (0, true)] {
            let (view, id) = (cluster("", "s b"), standby("s b").id);
            let mut observed = observe(&view, 0);

            for round in 0..20 {
                let now = NOW.plus(Duration::from_secs(2 * round));
                let instant = NOW.plus(Duration::from_secs(step * round)).into();
                let log = Some(LogPosition { instant, ..LogPosition::default() });
                let status = StandbyStatus { log, ..StandbyStatus::default() };
                let outcome = RoundOutcome::Applied { status, image_error: None };
                observed.standbys.get_mut(&id).unwrap().record(RoundKind::Log, outcome, now, now);
            }

            assert_eq!(with_progress(&standby("s b"), &observed).failure.is_some(), expected, "{step}");
        }
    }

    #[test]
    fn only_the_beginning_and_the_end_of_a_lasting_failure_are_stored() {
        let (mut view, id) = (cluster("", "s b"), standby("s b").id);
        let mut observed = observe(&view, 0);
        for (seconds, fails, change_count, is_failing) in [
            (0, false, 0, false),
            (45, true, 0, false),
            (74, true, 0, false),
            (75, true, 1, true),
            (200, true, 0, true),
            (230, false, 1, false),
            (275, false, 0, false),
        ] {
            observed.now = NOW.plus(Duration::from_secs(seconds));
            let applied = RoundOutcome::Applied { status: StandbyStatus::default(), image_error: None };
            let outcome = if fails { RoundOutcome::Failed("no space".into()) } else { applied };
            observed.standbys.get_mut(&id).unwrap().record(
                RoundKind::Files,
                outcome,
                observed.now,
                observed.now,
            );

            let changes = changes(&view, &wanted(&view), &observed);
            for change in &changes {
                view.apply_unchecked(change);
            }

            let failure = &view.standby(id).unwrap().failure;
            assert_eq!((changes.len(), failure.is_some()), (change_count, is_failing), "{seconds}");
        }
    }
}
