//! Disks, backups, tags and certificates of nodes.

use std::time::Duration;

use engine_json::Time;
use model::{Node, NodeState, Role, Timestamp};
use problem::node_report::Reports;
use problem::node_report::host::{Backups, LowDisk};
use problem::{Command, Detected, Kind, Object, Remedy, Severity};
use store::View;

/// The time that a backup may take.
const BACKUP_DURATION_MAX: Duration = Duration::from_secs(600);
/// The time that a node that was off has to renew its certificate.
const RENEWAL_DELAY: Duration = Duration::from_secs(10);

pub(crate) fn problems(view: &View, reports: &Reports, now: Timestamp) -> Vec<Detected> {
    let mut problems = Vec::new();
    for node in view.nodes().filter(|node| node.status.state != NodeState::Down) {
        let host = reports.get(&node.id).map(|report| &report.host);
        let found = [
            disk(node, host.and_then(|host| host.low_disk.as_ref())),
            host.and_then(|host| unpublished_tags(node, &host.unpublished_tags)),
            host.and_then(|host| backups(node, host.backups.as_ref()?, now)),
            host.and_then(|host| Some(certificate(node, time(host.certificate_expiry?)))),
        ];
        problems
            .extend(found.into_iter().flatten().map(|detected| detected.reported_by(host.map(|_| node.id))));
    }
    problems
}

fn disk(node: &Node, disk: Option<&LowDisk>) -> Option<Detected> {
    let (kind, severity, cause) = match node.has_disk_pressure() || disk?.has_pressure {
        true => (
            Kind::DiskFull,
            Severity::Critical,
            "its disk is full: it gets no new tasks, and log lines may be lost",
        ),
        false => (Kind::DiskLow, Severity::Warning, "its disk is almost full"),
    };
    let remedy = Remedy::new(
        "free disk space, or enlarge the file system. The command shows what takes it; a prune deletes what is unused (docs/repair/full-disk.md)",
        "pruning deletes stopped containers with their files and logs",
    );
    let remedy = remedy.command(Command::DiskUsage).on_node(node.name());
    let usage =
        disk.map(|LowDisk { data_root, total_bytes, used_percent, used_inodes_percent, has_pressure: _ }| {
            let size = format::size::binary(i64::try_from(*total_bytes).unwrap_or(i64::MAX));
            format!(
                "{data_root}: {used_percent} % of {size} and {used_inodes_percent} % of the inodes are used"
            )
        });
    Some(Detected::new(kind, severity, Object::node(node), cause, remedy).evidence(usage))
}

fn unpublished_tags(node: &Node, tags: &[String]) -> Option<Detected> {
    tags.first()?;
    let cause = "tags were assigned without a leader, after a restored backup or above the limit, and services do not get their images";
    let remedy = Remedy::new(
        "assign each tag to its image again with `tag`, or remove it with `rmi`",
        "the tag then means the image of this node, even if another node has built a later one",
    );
    let remedy = remedy.on_node(node.name());
    let detected = Detected::new(Kind::TagUnpublished, Severity::Warning, Object::node(node), cause, remedy);
    Some(detected.evidence(tags.iter().cloned()))
}

fn backups(node: &Node, backups: &Backups, now: Timestamp) -> Option<Detected> {
    let newest = backups.newest.map(time);
    let age_max = Duration::from_secs(backups.interval_seconds).saturating_add(BACKUP_DURATION_MAX);
    let cause = match &backups.error {
        _ if node.role != Role::Manager => return None,
        Some(error) => format!("scheduled backups fail: {error}"),
        None if Time::from(now).since(newest?) > age_max => "a scheduled backup is overdue".to_owned(),
        None => return None,
    };
    let text =
        "repair the backup directory or the passphrase file on this manager; it tries again within 5 minutes";
    let fact = newest
        .map_or("no earlier backup is known".to_owned(), |time| format!("the newest backup is of {time}"));
    Some(
        Detected::new(
            Kind::BackupFailing,
            Severity::Warning,
            Object::node(node),
            cause,
            Remedy::advice(text),
        )
        .evidence([fact]),
    )
}

fn certificate(node: &Node, expiry: Time) -> Detected {
    let text = "check the clock and the disk of the node. Its log says why the renewal fails";
    let remedy = Remedy::advice(text).command(Command::DaemonLog).on_node(node.name());
    Detected::new(
        Kind::NodeCertificateExpiring,
        Severity::Warning,
        Object::node(node),
        "it has not renewed its certificate in time",
        remedy,
    )
    .evidence([format!("the certificate is valid until {expiry}")])
    .delay(RENEWAL_DELAY)
}

/// Converts a time of a report, to whole seconds.
fn time(milliseconds: i64) -> Time {
    Time::from_nanoseconds((milliseconds.max(0) / 1000).saturating_mul(1_000_000_000))
}

/// Returns the warning of `info` about the nodes that get no tasks for a lack of space.
pub fn disk_pressure_warning(view: &View) -> Option<String> {
    let nodes = view.nodes().filter(|node| node.status.state != NodeState::Down && node.has_disk_pressure());
    let mut names: Vec<String> = nodes.map(|node| node.name()).collect();
    names.sort();
    (!names.is_empty()).then(|| {
        format!(
            "WARNING: These nodes get no new tasks until disk space is freed on them: {}",
            names.join(", ")
        )
    })
}
