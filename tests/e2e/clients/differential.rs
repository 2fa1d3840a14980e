//! The short run of the differential test.

use crate::swarm::differential::compare_with_swarm;

#[test]
fn few_sequences_have_the_results_of_swarm() {
    compare_with_swarm("diff-few", &["--seeds=3", "--task-seeds=1"]);
}
