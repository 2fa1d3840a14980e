//! The host of a manager is gone, and a worker takes its place.

use super::runbook::Runbook;
use crate::support::{Lab, eventually};

#[test]
fn cluster_tolerates_another_failure_after_a_manager_is_replaced() {
    let lab = Lab::start_for_faults("lost-manager", 3, 1);
    let mut page = Runbook::open(&lab, "repair/lost-manager");
    lab.run_lab("kill", &["m2"]).success();

    page.follow("Replace the manager");
    page.follow("Remove the node");

    lab.run_lab("kill", &["m3"]).success();
    eventually("m1 and w1 are a majority", || {
        lab.drover("w1", "node update --label-add a=b w1").into_result()
    });
    assert!(!lab.nodes("w1").unwrap().contains_key("m2"));
}
