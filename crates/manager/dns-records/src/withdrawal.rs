//! What the drain of a node waits for until no visitor finds its addresses. Pure.

use std::net::IpAddr;
use std::time::Duration;

use dns_provider::Address;
use engine_json::Time;
use model::{DnsName, DnsStatus, Node, Timestamp};
use store::View;

use crate::plan::{Targets, is_suspended};

/// The time for which a drain waits for a failing provider.
const FAILURE_TIMEOUT: Duration = Duration::from_secs(30);

/// The progress of the removal of a drained node's records.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Withdrawal {
    /// What has to happen before the host can be rebooted.
    pub waiting: Vec<String>,
    /// The records that stay.
    pub warnings: Vec<String>,
    /// The reason why further waiting is of no use.
    pub error: Option<String>,
}

/// Returns the progress of the removal of a node's records. It is complete for a node that serves.
pub fn withdrawal(view: &View, node: &Node, now: Timestamp) -> Withdrawal {
    let (targets, mut withdrawal) = (Targets::of(view), Withdrawal::default());
    for (name, entry) in view.dns_names().filter(|(_, entry)| !is_suspended(view, entry)) {
        for address in node.public_addresses().into_iter().filter(|address| !targets.is_serving(*address)) {
            let text = format!("the {} record of {name}", Address::record_type(address));
            match entry.records.get(&address).filter(|record| record.ttl_seconds.is_none()) {
                Some(absent) if now < absent.cached_until => {
                    let end = Time::from(Timestamp::from_seconds(absent.cached_until.0 / 1_000_000_000));
                    withdrawal
                        .waiting
                        .push(format!("{text} to expire in the caches of resolvers, until {end}"));
                }
                Some(_) => {}
                None if is_last(&targets, address) => withdrawal.warnings.push(format!(
                    "{text} stays, since no other node can take it: its visitors fail while the host is off"
                )),
                None => withdrawal.await_removal(&text, entry, node, now),
            }
        }
    }
    withdrawal
}

fn is_last(targets: &Targets, address: IpAddr) -> bool {
    targets.serving_like(address).next().is_none()
}

impl Withdrawal {
    fn await_removal(&mut self, record: &str, entry: &DnsName, node: &Node, now: Timestamp) {
        let DnsStatus::Failing { since, message } = &entry.status else {
            return self.waiting.push(format!("the removal of {record}"));
        };
        self.waiting.push(format!("the removal of {record}, which fails: {message}"));
        // The drain has written the node, and thereby caused a new attempt.
        if now >= node.meta.updated_at.max(*since).plus(FAILURE_TIMEOUT) {
            self.error = Some(format!(
                "{record} cannot be removed: {message}. Correct that, or take the name back with `drover route dns rm`, \
                 and repeat the command"
            ));
        }
    }
}

#[cfg(test)]
mod tests {
    use model::NodeId;
    use store::Change;
    use testkit::notation;

    use super::*;
    use crate::plan::tests::{Scenario, at, view};

    const DRAINED: &str = "a drain | b";

    fn of_a(mut view: View, name: &Scenario, status: DnsStatus, seconds: u64) -> Withdrawal {
        let mut cluster = (**view.cluster().unwrap()).clone();
        let entry = DnsName { status, records: name.stored.clone(), ..DnsName::default() };
        cluster.dns_names.insert("shop.test".into(), entry);
        view.apply_unchecked(&Change::Put(cluster.into()));
        withdrawal(&view, view.node(NodeId::from_bits(notation::id_bits("a"))).unwrap(), at(seconds))
    }

    fn waiting(name: &Scenario, seconds: u64) -> String {
        of_a(view(DRAINED), name, DnsStatus::Current, seconds).waiting.concat()
    }

    #[test]
    fn drain_waits_for_the_removal_and_then_for_the_ttl() {
        let mut name = Scenario::new("1 2", 60);
        assert_eq!(waiting(&name, 0), "the removal of the A record of shop.test", "before the first read");
        name.plan(DRAINED, 0);
        assert_eq!(waiting(&name, 1000), "the removal of the A record of shop.test");

        name.settle(DRAINED, 1000);
        // A new leader plans from the same state.
        name.settle(DRAINED, 1030);

        assert!(waiting(&name, 1064).contains("to expire in the caches"));
        assert_eq!(waiting(&name, 1065), "");
    }

    #[test]
    fn drain_waits_for_the_ttl_from_before_the_name_was_added() {
        let mut name = Scenario::new("1 2", 3600);

        name.settle("a | b", 0);
        name.settle(DRAINED, 10);

        assert_eq!([3604, 3605].map(|seconds| waiting(&name, seconds).is_empty()), [false, true]);
    }

    #[test]
    fn drain_waits_for_a_record_that_is_being_added() {
        let mut name = Scenario::new("", 60);

        name.plan("a | b", 0);

        assert!(waiting(&name, 0).starts_with("the removal"));
    }

    #[test]
    fn last_record_is_a_warning() {
        let mut name = Scenario::new("1", 60);
        name.settle("a drain | b down", 0);

        let Withdrawal { waiting, warnings, error } =
            of_a(view("a drain | b down"), &name, DnsStatus::Current, 0);

        assert!(waiting.is_empty() && error.is_none() && warnings.concat().contains("stays"), "{warnings:?}");
    }

    #[test]
    fn failing_provider_ends_the_wait_with_its_error() {
        let failing = DnsStatus::Failing { since: at(0), message: "refused".into() };

        let [early, late] =
            [29, 30].map(|it| of_a(view(DRAINED), &Scenario::new("1 2", 60), failing.clone(), it));

        assert!(early.error.is_none() && early.waiting.concat().contains("refused"), "{early:?}");
        assert!(late.error.unwrap().contains("cannot be removed: refused") && !late.waiting.is_empty());
    }

    #[test]
    fn restored_cluster_waits_for_nothing() {
        let withdrawal = of_a(view(DRAINED), &Scenario::new("1 2", 60), DnsStatus::Suspended, 0);

        assert_eq!(withdrawal, Withdrawal::default());
    }
}
