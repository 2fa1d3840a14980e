//! Expiring certificates of users, and advice about the redundancy of managers.

use std::time::Duration;

use engine_json::Time;
use model::{Role, Timestamp, User};
use problem::{Detected, Kind, Object, Remedy, Severity};

use crate::Input;

const DAY: Duration = Duration::from_secs(24 * 3600);
/// The time in which a third manager joins, and a manager reports its backups.
const ADVICE_DELAY: Duration = Duration::from_secs(60);

pub(crate) fn problems(input: &Input<'_>) -> Vec<Detected> {
    let users = input.view.cluster().into_iter().flat_map(|cluster| &cluster.users);
    users.filter_map(|(name, user)| certificate(name, user, input.now)).chain(advice(input)).collect()
}

fn certificate(name: &str, user: &User, now: Timestamp) -> Option<Detected> {
    let end = user.expires_at;
    let notice = (end.duration_since(user.created_at) / 5).clamp(2 * DAY, 14 * DAY);
    if now.plus(notice) < end || now.duration_since(end) > notice {
        return None;
    }
    let cause =
        format!("the certificate of user {name} {}", if now < end { "expires soon" } else { "has expired" });
    let remedy = Remedy::new(
        "renew it with `user renew`, with --bundle for a CI variable, or remove the user",
        "its clients need the new certificate within a day",
    );
    let detected =
        Detected::new(Kind::UserCertificateExpiring, Severity::Warning, Object::cluster(), cause, remedy);
    Some(detected.key(name).evidence([format!("the certificate is valid until {}", Time::from(end))]))
}

fn advice(&Input { view, reports, now, .. }: &Input<'_>) -> Option<Detected> {
    let managers = Vec::from_iter(view.managers().filter(|node| node.role == Role::Manager));
    // A cluster that is only tried out needs no backup.
    let is_in_use =
        now.duration_since(view.cluster()?.meta.created_at) >= DAY && view.services().next().is_some();
    let (kind, cause, text) = match managers[..] {
        [_, _] => (
            Kind::TwoManagers,
            "it has two managers, and loses its quorum if either fails",
            "promote a third node, or demote one manager",
        ),
        _ if view.backup_target().is_some() => return None,
        [only] if is_in_use && reports.get(&only.id).is_none_or(|it| it.host.backups.is_none()) => (
            Kind::NoBackup,
            "its only manager has no scheduled backup of the services and secrets",
            "run `backup target set`, or set backup-dir in its daemon.json (docs/operate/backup-and-recovery.md)",
        ),
        _ => return None,
    };
    Some(
        Detected::new(kind, Severity::Warning, Object::cluster(), cause, Remedy::advice(text))
            .delay(ADVICE_DELAY),
    )
}
