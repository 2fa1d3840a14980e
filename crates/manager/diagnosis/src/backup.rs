//! Backups to the target that fail, are overdue or omit data, failed verifications, and a target that is read-only.

use engine_json::Time;
use model::{
    BackupMode, BackupSchedule, BackupSubject, BackupTarget, HostDirectories, NodeId, Retention, Timestamp,
};
use problem::{Detected, Kind, Object, ObjectKind, Remedy, Severity, name_some};
use store::{BackupGroup, Coverage, Uncovered, UncoveredReason, View};

pub(crate) fn problems(view: &View, now: Timestamp) -> Vec<Detected> {
    let Some(target) = view.backup_target() else { return Vec::from_iter(suspended(view)) };
    let mut found = Vec::from_iter(verification(view));
    if let Some(suspended) = suspended(view) {
        found.push(suspended);
        return found;
    }
    found.extend(failing(view, &BackupSubject::State, &target.schedule, Object::cluster(), now));
    found.extend(Coverage::unsaved(view).into_iter().filter_map(|mount| incomplete(view, mount)));
    // The copies of a group fail together.
    for group in BackupGroup::all(view) {
        let first = group.copies.iter().find_map(|copy| {
            let stack = copy.stacks.first().cloned().unwrap_or_default();
            let object = Object { stack, ..Object::new(ObjectKind::Volume, &copy.name, &copy.name) };
            failing(view, &copy.subject(), &copy.policy.schedule, object, now)
        });
        let Some(mut detected) = first else { continue };
        if group.copies.iter().any(|copy| matches!(copy.policy.mode, BackupMode::Command { .. })) {
            detected
                .problem
                .remedy
                .text
                .insert_str(0, "check that the service runs, and that its dump command succeeds. Otherwise ");
        }
        let names = name_some(group.copies.iter().map(|copy| &copy.name));
        let place =
            view.node(group.node).map(|node| format!("it is the backup of {names} on {}", node.name()));
        found.push(detected.key(group.node).evidence(place));
    }
    found
}

fn incomplete(view: &View, Uncovered { name, service, reason, .. }: Uncovered) -> Option<Detected> {
    let service = view.service_by_name(&service?)?;
    let binding = if reason == UncoveredReason::BindMount {
        // The label of a compose file replaces the one that the deployment has derived.
        let listed = service.spec.labels.extensions().host_directories.paths();
        let paths = HostDirectories::label_text(listed.iter().chain([&name]).map(String::as_str));
        format!(", or bind the replica to its node with the label drover.host_directories={paths}")
    } else {
        String::new()
    };
    let object = Object::service(service);
    let remedy = Remedy::advice(format!(
        "keep the data in a named volume{binding}. If it is saved in another way, or needs no backup, give the service \
         the label drover.backups.{name}.enabled=false"
    ));
    let cause = format!("backups leave out {name}, which is {reason}");
    Some(Detected::new(Kind::BackupIncomplete, Severity::Warning, object, cause, remedy).key(name))
}

fn failing(
    view: &View,
    subject: &BackupSubject,
    schedule: &BackupSchedule,
    object: Object,
    now: Timestamp,
) -> Option<Detected> {
    let record = view.backup_record(subject);
    let due = view.backup_overdue_since(subject, schedule, now);
    let cause = match record.and_then(|record| record.error.as_ref()) {
        Some(error) => format!("its backup fails: {error}"),
        None => format!("its backup is overdue since {}", Time::from(due?)),
    };
    let newest = match record.and_then(|record| record.newest.as_ref()) {
        Some(newest) => format!("the newest backup is of {}", Time::from(newest.instant)),
        None => "no earlier backup is known".to_owned(),
    };
    let keeps_one = view.backup_target().is_some_and(|target| {
        let Retention { last, hourly, daily, weekly, monthly, yearly } = target.keep;
        [last, hourly, daily, weekly, monthly, yearly].into_iter().all(|count| count <= 1)
    });
    let lower = if keeps_one { "" } else { ", lower `--keep` of `backup target set`," };
    let remedy = Remedy::advice(format!(
        "check that the managers and the nodes with data reach the target, and that it and their disks have free space; \
         for a full target, enlarge it{lower} or delete the backups of removed volumes with `backup rm`; \
         if the pause is too short, raise `max_pause`; `backup run` tries again at once"
    ));
    Some(Detected::new(Kind::BackupFailing, Severity::Warning, object, cause, remedy).evidence([newest]))
}

fn verification(view: &View) -> Option<Detected> {
    let record = view.backup_record(&BackupSubject::Verification)?;
    let (severity, cause, text) = if record.damaged.is_empty() {
        (
            Severity::Warning,
            format!("its backups could not be verified: {}", record.error.as_ref()?),
            "check that the managers reach the target, then run `backup verify`",
        )
    } else {
        (
            Severity::Critical,
            format!("its backups are damaged in {}", name_some(&record.damaged)),
            "run `backup run`, which repairs the repositories and saves the data again, and then `backup verify`. `drover backup ls --all` marks the backups that stay damaged",
        )
    };
    let detected = Detected::new(
        Kind::BackupVerificationFailed,
        severity,
        Object::cluster(),
        cause,
        Remedy::advice(text),
    );
    Some(detected.evidence(record.error.as_ref().filter(|_| !record.damaged.is_empty())))
}

fn suspended(view: &View) -> Option<Detected> {
    let (cause, text) = if view.is_rehearsal() {
        (
            "it was restored and not resumed: its tasks reach nothing outside the cluster, it makes no backups, and \
             it starts no scheduled job, unfinished job or writer of a shared file system",
            "if the hosts of its volumes are lost, restore all volumes (docs/operate/backup-and-recovery.md). Unless this is a rehearsal, then run \
             `backup resume`",
        )
    } else if view.backup_target().is_some_and(BackupTarget::is_read_only) {
        (
            "it makes no backups, because its target belongs to another cluster",
            "choose another target with `backup target set`, or take this one over with `backup resume`",
        )
    } else {
        return None;
    };
    let risk = "once resumed, this cluster acts as production, and adds and deletes backups in its target: the former \
                cluster must be gone";
    Some(Detected::new(
        Kind::BackupSuspended,
        Severity::Warning,
        Object::cluster(),
        cause,
        Remedy::new(text, risk),
    ))
}

/// Names the newest backup of a copy, with its age.
pub(crate) fn restore_advice(view: &View, volume: &str, node: NodeId, now: Timestamp) -> Option<String> {
    let newest = view.newest_backup(volume, node)?;
    // The newest backup of the name may be that of another replica.
    let age = format::duration::human(now.duration_since(newest.instant)).to_lowercase();
    Some(format!("`volume restore` can restore its backup {} of {age} ago", newest.id))
}
