//! DNS names whose records do not follow the nodes.

use std::time::Duration;

use model::{DnsName, DnsStatus};
use problem::{Detected, Kind, Object, Remedy, Severity};
use store::View;

/// The time for a few further attempts.
const DELAY: Duration = Duration::from_secs(10);

pub(crate) fn problems(view: &View) -> Vec<Detected> {
    let detect = |(name, entry): (&String, &DnsName)| {
        let message = match &entry.status {
            DnsStatus::Failing { message, .. } => message,
            DnsStatus::Suspended => {
                "the cluster was restored; if it replaces the original, add the name again"
            }
            DnsStatus::Pending | DnsStatus::Current => return None,
        };
        let cause = format!("the DNS records of {name} do not follow the nodes: {message}");
        let remedy = Remedy::advice(
            "correct the cause. `route dns add` tries again, also with another secret, and `route dns rm` leaves the \
             records to you",
        );
        let detected =
            Detected::new(Kind::DnsRecordsFailing, Severity::Warning, Object::cluster(), cause, remedy);
        Some(detected.key(name).delay(DELAY))
    };
    view.dns_names().filter(|_| !view.is_rehearsal()).filter_map(detect).collect()
}
