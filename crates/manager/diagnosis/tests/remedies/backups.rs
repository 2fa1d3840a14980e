//! What backups cover, and their problems.

use model::{
    BackupRecord, BackupSecret, BackupSubject, BackupTarget, SavedBackup, TargetAccess, TargetLocation,
};
use store::{Coverage, Key};

use super::*;

fn with_target(text: &str, access: TargetAccess) -> View {
    let mut view = with_tasks(text, |_| ());
    let target = BackupTarget::new(TargetLocation::Directory("/b".into()), BackupSecret("secret".into()));
    let cluster = Cluster {
        backup_target: Some(BackupTarget { access, ..target }),
        ..Cluster::clone(view.cluster().unwrap())
    };
    put(&mut view, cluster);
    view
}

fn saved(subject: BackupSubject, age_hours: i64) -> BackupRecord {
    let instant = Timestamp(NOW.0 - Timestamp::from_seconds(age_hours * 3600).0);
    let newest = Some(SavedBackup { id: "abc".into(), instant, size_bytes: 1 });
    BackupRecord { newest, attempted_at: Some(NOW), ..BackupRecord::new(subject) }
}

fn data() -> BackupSubject {
    BackupSubject::Volume { name: "data".into(), node: node("a").id }
}

fn coverage(view: &View) -> String {
    let Coverage { groups, uncovered } = Coverage::of(view);
    let groups = groups.iter().map(|group| {
        Vec::from_iter(group.copies.iter().map(|it| format!("{}:{}", it.name, it.policy.mode.as_str())))
            .join("+")
    });
    Vec::from_iter(groups.chain(uncovered.iter().map(|it| format!("{}!{}", it.name, it.reason.as_str()))))
        .join(" ")
}

#[test]
fn bound_copies_are_covered_in_groups_and_other_data_is_named() {
    for (text, expected) in [
        ("bound p a:x=db.1 | bound q a:y=web.1 | bound r a:z=db.1+web.1", "p:freeze+q:freeze+r:freeze"),
        ("db x2 volume=p | bound p a:x=db.1 b:y=db.2", "p:freeze p:freeze"),
        ("db volume=p | bound p a:x=db.1 | bound q a:y=db.1", "p:freeze q:freeze"),
        ("db volume=p drover.backup.enabled=false | bound p a:x=db.1", "p!disabled"),
        ("db volume=p | web volume-ro=p drover.backup.enabled=false | bound p a:x=db.1+web.1", "p:freeze"),
        ("db volume=p | web volume-ro=p drover.backup.mode=live | bound p a:x=db.1+web.1", "p:freeze"),
        ("db volume=p | web volume-ro=p drover.backups.p.mode=live | bound p a:x=db.1+web.1", "p:live"),
        ("db volume=p drover.backup.command=dump | bound p a:x=db.1", "p:command"),
        ("db x0 volume=p drover.backup.command=dump | bound p a:x=db.1", "p:freeze"),
        (
            "db drover.anonymous_volumes=slot drover.backup.mode=live | bound db.1.anonymous a:x=db.1",
            "db.1.anonymous:live",
        ),
        ("db volume=p | bound p a=db.1", "p!not-created"),
        ("db per-node volume=p bind=/srv", "/srv!bind-mount p!per-node"),
        ("node c volume=p mounted=q empty=r", "p!unbound q!mounted"),
    ] {
        assert_eq!(coverage(&parse(&format!("node a | node b | {text}"))), expected, "{text}");
    }
}

#[test]
fn unsaved_data_is_a_problem_until_it_is_excluded() {
    for (service, is_problem) in [
        ("db bind=/srv/data", true),
        ("db per-node volume=p", true),
        ("db bind=/srv/data drover.backups./srv/data.enabled=false", false),
        ("db per-node volume=p drover.backup.enabled=false", false),
        ("db bind=/var/run/docker.sock", false),
        ("db bind=/srv/data drover.host_directories=/srv/data", false),
    ] {
        let view = with_target(&format!("node a | {service}"), TargetAccess::ReadWrite);

        assert_eq!(find(&view, Kind::BackupIncomplete).is_some(), is_problem, "{service}");
    }
}

#[test]
fn policy_outlives_its_service() {
    let mut view = with_target(
        "node a | db volume=data drover.backup.keep=9y | bound data a:x=db.1",
        TargetAccess::ReadWrite,
    );
    for change in store::reconcile_backup_records(&view) {
        view.apply_unchecked(&change);
    }

    let db = service(&view, "db");
    view.apply_unchecked(&Change::Delete(Key::Service(db.id), db.meta.version));

    assert_eq!(Coverage::of(&view).groups[0].keep().to_string(), "9y");
    assert!(store::reconcile_backup_records(&view).is_empty());
}

#[test]
fn overdue_follows_the_newest_backup_and_not_the_attempts() {
    for (label, age_hours, error, expected) in [
        ("", 3, None, None),
        ("", 3, Some("full"), Some("fails: full")),
        ("", 26, None, Some("overdue")),
        ("drover.backup.schedule=@hourly", 3, None, Some("overdue")),
        ("drover.backup.enabled=false", 26, Some("full"), None),
    ] {
        let text = format!("node a | db volume=data {label} | bound data a:x=db.1");
        let mut view = with_target(&text, TargetAccess::ReadWrite);
        put(&mut view, saved(BackupSubject::State, 0));
        put(&mut view, BackupRecord { error: error.map(Into::into), ..saved(data(), age_hours) });

        let cause = find(&view, Kind::BackupFailing).map(|it| it.cause);

        assert_eq!(cause.is_some(), expected.is_some(), "{text}");
        assert!(cause.unwrap_or_default().contains(expected.unwrap_or_default()), "{text}");
    }
}

#[test]
fn read_only_and_damaged_targets_are_problems() {
    for access in [TargetAccess::Restored, TargetAccess::Foreign] {
        let mut view = with_target("node a", access);
        put(
            &mut view,
            BackupRecord { damaged: ["cluster".to_owned()].into(), ..saved(BackupSubject::Verification, 1) },
        );

        assert!(find(&view, Kind::BackupSuspended).unwrap().remedy.text.contains("`backup resume`"));
        let damage = find(&view, Kind::BackupVerificationFailed).unwrap();
        assert_eq!(damage.severity, Severity::Critical);
        assert!(damage.remedy.text.starts_with("run `backup run`"));
        assert!(find(&view, Kind::BackupFailing).is_none());
    }
}

#[test]
fn rehearsal_without_a_target_is_a_problem() {
    let mut view = with_tasks("node a", |_| ());
    let cluster = Cluster { restored_at: Some(NOW), ..Cluster::clone(view.cluster().unwrap()) };
    put(&mut view, cluster);

    let problem = find(&view, Kind::BackupSuspended).unwrap();

    assert!(
        problem.cause.contains("reach nothing outside") && problem.remedy.text.contains("`backup resume`")
    );
}

#[test]
fn lost_node_or_copy_gets_its_backup_with_the_age() {
    for words in ["down volume=data:x", ""] {
        let text =
            format!("node a {words} | node b | bound data a:x=db.1 | db volume=data : 1 pending err=no");
        let mut view = with_target(&text, TargetAccess::ReadWrite);
        put(&mut view, saved(data(), 3));

        let remedy = find(&view, Kind::VolumeUnavailable).unwrap().remedy;

        assert!(
            remedy.text.contains("`volume restore` can restore its backup abc of 3 hours ago"),
            "{remedy:?}"
        );
    }
}

#[test]
fn removed_node_gets_the_remedies_that_restore_and_discard_its_data() {
    for service in ["db", "renamed"] {
        let text = format!("node b | bound data a:x=db.1 | {service} volume=data : 1 pending err=no");
        let mut view = with_target(&text, TargetAccess::ReadWrite);
        put(&mut view, saved(data(), 3));

        let problem = find(&view, Kind::VolumeUnavailable).unwrap();

        assert!(problem.cause.ends_with("which was removed"), "{problem:?}");
        assert_eq!(problem.remedy.command.as_deref(), Some("drover volume restore data"));
        for remedy in ["join again", "`volume restore`", "`volume rm data`"] {
            assert!(problem.remedy.text.contains(remedy), "{problem:?}");
        }
    }
}

#[test]
fn copy_of_a_removed_node_fails_backups_only_while_a_service_uses_it() {
    for (service, group_count) in [("db volume=data", 1), ("other", 0)] {
        let view = with_target(&format!("node b | bound data a:x=db.1 | {service}"), TargetAccess::ReadWrite);

        assert_eq!(Coverage::of(&view).groups.len(), group_count, "{service}");
    }
}

#[test]
fn node_from_before_a_restore_is_not_to_be_started() {
    let mut view = with_target("node a down | node b", TargetAccess::Restored);
    let mut cluster = Cluster::clone(view.cluster().unwrap());
    cluster.removed_nodes.insert(node("a").id, NOW);
    put(&mut view, cluster);

    let remedy = find(&view, Kind::NodeDown).unwrap().remedy;

    assert!(remedy.command.is_none() && remedy.text.contains("restore all volumes"));
}

#[test]
fn shorter_retention_is_advised_only_if_there_is_one() {
    for (keep, expected) in [("1", false), ("2", true), ("1 7d", true)] {
        let mut view = with_target("node a", TargetAccess::ReadWrite);
        let mut cluster = Cluster::clone(view.cluster().unwrap());
        cluster.backup_target.as_mut().unwrap().keep = keep.parse().unwrap();
        put(&mut view, cluster);
        put(&mut view, BackupRecord { error: Some("full".into()), ..saved(BackupSubject::State, 0) });

        let text = find(&view, Kind::BackupFailing).unwrap().remedy.text;

        assert!(text.contains("`backup rm`"), "{text}");
        assert_eq!(text.contains("--keep"), expected, "{text}");
    }
}

#[test]
fn failing_dump_points_to_its_service() {
    let text = "node a | db volume=data drover.backup.command=dump | bound data a:x=db.1";
    let mut view = with_target(text, TargetAccess::ReadWrite);
    put(&mut view, saved(BackupSubject::State, 0));
    put(&mut view, BackupRecord { error: Some("no task".into()), ..saved(data(), 3) });

    assert!(find(&view, Kind::BackupFailing).unwrap().remedy.text.starts_with("check that the service runs"));
}
