//! Stale standbys, and the command that takes over.

use model::{Standby, StandbyCopy, StandbyFailure, StandbyId, VolumeId};
use testkit::notation::id_bits;

use super::*;

/// Returns a complete standby on `b` for the copy `data:x` on `a`.
fn standby() -> Standby {
    let copy = StandbyCopy { source_id: VolumeId::from_bits(id_bits("x")), id: VolumeId::from_bits(1) };
    Standby {
        id: StandbyId::from_bits(1),
        meta: Meta::default(),
        source: node("a").id,
        node: node("b").id,
        volumes: [("data".to_owned(), copy)].into(),
        completed_at: Some(NOW),
        is_diverged: false,
        failure: None,
    }
}

#[test]
fn standby_is_stale_if_it_cannot_follow_a_running_primary() {
    for (nodes, failure, expected) in [
        ("node a | node b", None, None),
        ("node a | node b", Some("full"), Some("its standby on b is not updated: full")),
        ("node a | node b down", None, Some("its standby is on b, which is down")),
        ("node a | node b down", Some("full"), Some("its standby is on b, which is down")),
        ("node a down | node b", Some("full"), None),
        ("node a down | node b down", None, None),
        ("node b", Some("full"), None),
    ] {
        let mut view = parse(&format!("{nodes} | bound data a:x=db.1"));
        let failure = failure.map(|message| StandbyFailure { since: NOW, message: message.to_owned() });
        put(&mut view, Standby { failure, ..standby() });

        let mut found = diagnosis::problems(&view, &Reports::new(), NOW);
        found.retain(|it| it.problem.is(Kind::StandbyStale));

        assert!(found.iter().all(|it| it.delay.as_secs() == 60 && it.problem.severity == Severity::Warning));
        assert_eq!(found.pop().map(|it| audit::checked(it).cause).as_deref(), expected, "{nodes}");
    }
}

#[test]
fn volume_is_unprotected_once_it_has_lost_its_standby_and_gets_no_other() {
    for (was_protected, reason, copy, expected) in [
        (true, Some("it is too large"), "a:x", false),
        // The standby is that of the copy before a move.
        (true, Some("it is too large"), "b:y", true),
        (true, None, "b:y", false),
        (false, Some("it is too large"), "b:y", false),
    ] {
        let mut view = parse(&format!("node a | node b | bound data {copy}=db.1"));
        let binding = model::VolumeBinding::clone(view.volume_binding("data").unwrap());
        let no_standby_reason = reason.map(str::to_owned);
        put(&mut view, model::VolumeBinding { was_protected, no_standby_reason, ..binding });
        put(&mut view, standby());

        let problem = find(&view, Kind::VolumeUnprotected);

        assert_eq!(problem.is_some_and(|it| it.cause.ends_with("because it is too large")), expected);
    }
}

#[test]
fn takeover_is_the_command_if_the_copy_is_out_of_reach_and_its_standby_is_usable() {
    for (nodes, completed_at, expected) in [
        ("node a down volume=data:x | node b", Some(NOW), true),
        ("node a | node b", Some(NOW), true),
        ("node b", Some(NOW), true),
        ("node a drain volume=data:x | node b", Some(NOW), false),
        ("node a down volume=data:x | node b down", Some(NOW), false),
        ("node a down volume=data:x | node b", None, false),
    ] {
        let text = format!("{nodes} | bound data a:x=db.1 | db volume=data : 1 pending err=no");
        let mut view = with_tasks(&text, |_| ());
        put(&mut view, Standby { completed_at, ..standby() });

        let remedy = find(&view, Kind::VolumeUnavailable).unwrap().remedy;

        assert_eq!(remedy.command.as_deref() == Some("drover volume restore data"), expected, "{nodes}");
        assert_eq!(remedy.text.contains("its standby on b"), expected, "{nodes}");
    }
}
