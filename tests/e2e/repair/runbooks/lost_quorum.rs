//! Two of three managers are down: for a while, and for good.

use super::runbook::Runbook;
use super::stop_daemons;
use crate::support::{Lab, Service, eventually, fetch};

#[test]
fn cluster_recovers_from_a_lost_quorum() {
    let lab = Lab::start_for_faults("quorum", 3, 1);
    let mut page = Runbook::open(&lab, "repair/lost-quorum");
    let flags = "--constraint node.role==worker --publish 8080:8080 drover/whoami";
    Service::create(&lab, "m1", "web", flags).wait_until_running(1);
    eventually("the service answers", || fetch(lab.address("m1"), 8080));

    stop_daemons(&lab, &["m2", "m3"]);
    page.follow("Symptom");
    fetch(lab.address("m1"), 8080).unwrap();
    page.follow("The managers can be started again");
    eventually("a write with two managers", || lab.write("m1", "before"));

    stop_daemons(&lab, &["m2"]);
    page.follow("The managers are lost for good");
    eventually("w1 answers as a manager", || lab.leader("w1"));
    lab.drover("w1", "service ls").prints(&["web", "before"]);
    lab.write("w1", "after").unwrap();

    page.follow("A former manager comes back");
    eventually("it has the new data", || lab.drover("m2", "service inspect after").into_result());
}
