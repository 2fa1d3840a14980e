//! Three hosts are drained and rebooted in turn, under load.

use super::runbook::Runbook;
use crate::operate::node_drain::{BALANCER_DELAY, Workload, reboot};
use crate::support::Lab;

#[test]
fn three_hosts_are_patched_without_a_failed_request() {
    let lab = Lab::start_for_faults("patching", 3, 0);
    let mut page = Runbook::open(&lab, "operate/patching-hosts");
    let workload = Workload::start(&lab);
    page.set("DELAY", BALANCER_DELAY);

    for host in lab.hosts() {
        page.set("NODE", host);
        workload.with_job_on(host, || {
            page.follow("Check");
            page.follow("Drain");
        });
        reboot(&lab, host);
        page.follow("Activate");
    }
    page.follow("After the last host");

    workload.finish();
}
