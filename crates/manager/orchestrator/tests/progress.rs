//! The progress of commands on one service.

use std::time::Duration;

use model::{FailureCause, Revision, RevisionId, RevisionState, Timestamp};
use orchestrator::revision::Operation::{Retry, Rollback, Scale, Update};
use orchestrator::revision::{Operation, Phase, baseline, latest, progress};
use store::Change;
use testkit::notation::{NOW, parse};

/// The commands began a minute ago.
const SINCE: Timestamp = Timestamp(NOW.0 - 60_000_000_000);

fn phase(operation: Operation, service: &str) -> Phase {
    let view = parse(&format!("node a | node b down | {service}"));
    progress(&view, view.service_by_name("web").expect("each case has this service"), operation, SINCE, NOW)
        .phase
}

fn cause(operation: Operation, service: &str) -> Option<FailureCause> {
    if let Phase::Failed(failure) = phase(operation, service) { Some(failure.cause) } else { None }
}

#[test]
fn new_replicas_run_and_pass_the_monitor_period() {
    for (tasks, expected) in [
        ("1→a running", Phase::Starting),
        ("1→a running, 2→a starting made=1s", Phase::Starting),
        ("1→a running, 2→b running made=20s", Phase::Starting),
        ("1→a running, 2→a running made=2s", Phase::Verifying(Duration::from_secs(3))),
        ("1→a running, 2→a running made=5s", Phase::Succeeded),
        ("1→a running, 2→a complete to-shutdown made=1s", Phase::Succeeded),
    ] {
        for operation in [Update, Rollback, Scale] {
            assert_eq!(phase(operation, &format!("web x2 monitor=5s : {tasks}")), expected, "{tasks}");
        }
    }
}

#[test]
fn update_has_no_outcome_before_the_managers_have_ended_it() {
    for (service, expected) in [
        ("web v2 : 1→a running v1", Phase::Starting),
        ("web status=updating/30s : 1→a running made=30s", Phase::Verifying(Duration::ZERO)),
        ("web status=rollback_started/30s : 1→a running", Phase::RollingBack),
        ("web status=completed/30s : 1→a running made=30s", Phase::Succeeded),
    ] {
        assert_eq!(phase(Update, service), expected, "{service}");
    }
}

#[test]
fn rollback_fails_only_the_update_that_it_follows() {
    for (operation, status, expected) in [
        (Update, "rollback_completed/30s", Some(FailureCause::RolledBack)),
        (Update, "rollback_completed/90s", None),
        (Rollback, "rollback_completed/30s", None),
        (Scale, "rollback_completed/30s", None),
        (Update, "paused/30s", Some(FailureCause::Paused)),
        (Rollback, "rollback_paused/30s", Some(FailureCause::Paused)),
        (Scale, "paused/30s", None),
        (Update, "paused/90s", None),
        (Retry, "paused/90s", Some(FailureCause::Paused)),
    ] {
        let service = format!("web status={status} : 1→a running");

        assert_eq!(cause(operation, &service), expected, "{operation:?} {status}");
    }
}

#[test]
fn update_fails_if_another_one_has_superseded_it() {
    let mut view = parse("node a | web : 1→a running made=20s");
    let web = view.service_by_name("web").unwrap().clone();
    let first = Revision::clone(&latest(&view, &web, NOW));
    for (number, state) in [(1, RevisionState::Superseded), (2, RevisionState::Succeeded)] {
        let revision =
            Revision { id: RevisionId { service: web.id, number }, at: SINCE, state, ..first.clone() };
        view.apply_unchecked(&Change::Put(revision.into()));
    }

    let Phase::Failed(failure) = progress(&view, &web, Update, SINCE, NOW).phase else {
        panic!("no failure")
    };

    assert_eq!(failure.message, "another command has changed the service");
}

#[test]
fn replica_fails_without_a_replacement_or_after_five_attempts() {
    let retried = |count: u32| {
        format!("web : 1→a failed to-shutdown made=9s, 1→a ready to-ready made=1s restarts={count}")
    };

    assert_eq!(cause(Update, &retried(4)), None);
    assert_eq!(cause(Update, &retried(5)), Some(FailureCause::Tasks));
    assert_eq!(cause(Update, "web restart=none : 1→a failed to-shutdown made=9s"), Some(FailureCause::Tasks));
}

#[test]
fn scaling_during_an_unfinished_update_concerns_only_the_added_replicas() {
    let service =
        |added: &str| format!("web x2 v2 status=paused : 1→a failed to-shutdown, 2→a {added} v1 made=9s");

    assert_eq!(phase(Scale, &service("starting")), Phase::Starting);
    assert_eq!(phase(Scale, &service("running")), Phase::Succeeded);
    assert_eq!(cause(Scale, &service("failed to-shutdown")), Some(FailureCause::Tasks));
}

#[test]
fn replica_without_room_is_awaited_by_the_command_that_asks_for_it() {
    for (operation, status, age, expected) in [
        (Scale, "", "90s", Phase::Starting),
        (Update, "", "9s", Phase::Starting),
        (Update, "", "90s", Phase::Succeeded),
        (Update, "status=completed/30s", "9s", Phase::Succeeded),
    ] {
        let service = format!("web x2 {status} : 1→a running, 2 pending err=no_node made={age}");

        assert_eq!(phase(operation, &service), expected, "{operation:?} {service}");
    }
}

#[test]
fn job_succeeds_once_each_slot_has_completed() {
    let job = |second: &str| format!("web job=2/2 : 0→a complete to-complete, 1→a {second} to-complete");

    assert_eq!(phase(Update, &job("running")), Phase::Starting);
    assert_eq!(phase(Update, &job("complete")), Phase::Succeeded);
}

#[test]
fn lack_of_an_eligible_node_fails_only_a_job() {
    assert_eq!(phase(Update, "web global where=node.labels.x==y"), Phase::Succeeded);
    assert_eq!(phase(Update, "web global"), Phase::Starting);
    assert_eq!(cause(Update, "web global-job where=node.labels.x==y"), Some(FailureCause::Tasks));
}

#[test]
fn baseline_follows_all_tasks_and_updates() {
    for service in ["web status=completed/60s : 1→a running", "web : 1→a running made=60s"] {
        let view = parse(&format!("node a | {service}"));

        assert_eq!(baseline(&view, view.service_by_name("web").unwrap()), Timestamp(SINCE.0 + 1));
    }
}
