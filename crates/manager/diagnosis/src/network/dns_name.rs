//! DNS names whose records do not follow the nodes.

use std::time::Duration;

use model::{DnsName, DnsStatus};
use problem::{Detected, Kind, Object, Remedy, Severity};
use store::View;

/// The time for a few further attempts.
const DELAY: Duration = Duration::from_secs(10);

pub(crate) fn problems(view: &View) -> Vec<Detected> {
    let detect = |(name, entry): (&String, &DnsName)| {
        let message = match (&entry.status, entry.foreign.first()) {
            (DnsStatus::Failing { message, .. }, _) => message.clone(),
            (DnsStatus::Suspended, _) => {
                "the cluster was restored; if it replaces the original, add the name again".to_owned()
            }
            // A second cluster may write the name, as an original does that returns after its recovery.
            (DnsStatus::Current, Some(address)) => {
                format!(
                    "visitors also go to {address}, which no node has; remove its record, and stop any other \
                     cluster that has this name"
                )
            }
            (DnsStatus::Pending, _) | (DnsStatus::Current, None) => return None,
        };
        let cause = format!("the DNS records of {name} do not follow the nodes: {message}");
        let remedy = Remedy::advice(
            "correct the cause. `route dns add` tries again, also with another secret, and `route dns rm` leaves the \
             records to you",
        );
        let detected =
            Detected::new(Kind::DnsRecordsFailing, Severity::Warning, Object::cluster(), cause, remedy);
        // Silencing an intended record must not hide a failing provider.
        let key = if entry.status == DnsStatus::Current { format!("{name}/foreign") } else { name.clone() };
        Some(detected.key(&key).delay(DELAY))
    };
    view.dns_names().filter(|_| !view.is_rehearsal()).filter_map(detect).collect()
}
