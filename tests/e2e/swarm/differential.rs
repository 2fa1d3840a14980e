//! The differential test of `tests/differential`, with Drover on `m1` and dockerd 28 on `w1`.

use crate::support::{CommandOutput, Lab, PYTHON, image_archive, tests_dir};

#[test]
fn many_sequences_have_the_results_of_swarm() {
    compare_with_swarm("diff-many", &["--seeds=40", "--task-seeds=5"]);
}

/// Starts two clusters of one node, and runs the comparison with these flags.
pub fn compare_with_swarm(test: &str, flags: &[&str]) {
    let programs =
        std::env::var("DROVER_CURRENT_DOCKERD").expect("tests/scripts/current-dockerd.sh runs this test");
    let lab = Lab::start_with(test, 1, 1, &["--no-init"]);
    lab.prepare_for_dockerd("w1");
    let script = tests_dir().join("e2e/swarm/swarm_import/dockerd.sh");
    lab.sh("w1", &format!("PATH={programs}:$PATH {}", script.display())).success();
    for (host, client) in [("m1", "drover"), ("w1", "docker -H unix:///run/docker.sock")] {
        // With this heartbeat period, no node goes down on a loaded machine.
        let init = format!("swarm init --advertise-addr {} --dispatcher-heartbeat 60s", lab.address(host));
        let load = format!("load -i {}", image_archive("busybox").display());
        for command in [init.as_str(), load.as_str(), "tag busybox localhost:5000/differential:1"] {
            lab.sh(host, &format!("{client} {command}")).success();
        }
    }
    let (program, socket) = (tests_dir().join("differential"), lab.socket("m1"));
    let mut argv = vec!["timeout", "--kill-after=5", "1800", PYTHON, "-B", program.to_str().unwrap()];
    argv.extend(["/run/docker.sock", socket.to_str().unwrap()]);
    argv.extend_from_slice(flags);

    let output = CommandOutput::run(&mut lab.command_on("w1", &argv));

    output.success();
}
