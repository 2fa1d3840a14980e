//! The output of both clients, compared with the transcripts in `tests/golden`.

use crate::support::{Client, Lab, PYTHON, tests_dir};

fn check(transcript: &str, workers: u8) {
    let dir = tests_dir().join("golden");
    // An update records the output of the first.
    for program in ["drover", "docker"] {
        // Names of labs are short.
        let lab = Lab::start(&format!("golden-{transcript:.8}"), 1, workers);
        Client { lab: &lab, host: "m1", program: "drover" }.load("busybox");
        let (runner, file) = (dir.join("run.py"), dir.join(format!("{transcript}.txt")));

        let output = lab.run("m1", &[PYTHON, runner.to_str().unwrap(), program, file.to_str().unwrap()]);

        output.success();
    }
}

#[test]
fn commands_on_containers() {
    check("containers", 0);
}

#[test]
fn commands_on_images() {
    check("images", 0);
}

#[test]
fn commands_on_networks_and_volumes() {
    check("networks-volumes", 0);
}

#[test]
fn commands_on_services_and_stacks() {
    check("services", 0);
}

#[test]
fn commands_on_nodes_secrets_and_the_cluster() {
    check("swarm", 1);
}
