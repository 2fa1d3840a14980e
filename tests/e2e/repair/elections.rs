//! Failure detection while the leader keeps changing.

use std::thread::sleep;
use std::time::Duration;

use crate::support::{Lab, eventually_within};

/// Limits the number of elections. Among many, one term might by chance be long enough to detect a dead node.
const DETECTION_SECONDS_MAX: u64 = 90;

#[test]
fn repeated_elections_do_not_prevent_the_detection_of_a_dead_node() {
    // A freeze causes an election, and the next one comes before any timeout of the new leader.
    const FREEZE: Duration = Duration::from_millis(2200);
    const TERM: Duration = Duration::from_secs(4);
    let lab = Lab::start_for_faults("elections", 3, 2);

    lab.run_lab("kill", &["w1"]).success();

    eventually_within(DETECTION_SECONDS_MAX, "w1 is down", || {
        let leader = lab.leader("m1")?;
        lab.run_lab("pause", &[&leader]).success();
        sleep(FREEZE);
        lab.run_lab("resume", &[&leader]).success();
        sleep(TERM);
        let nodes = lab.nodes("m1")?;
        assert_eq!(nodes["w2"].0, "Ready");
        if nodes["w1"].0 == "Down" { Ok(()) } else { Err(format!("{nodes:?}")) }
    });
}
