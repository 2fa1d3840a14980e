//! The client, the golden output and the SDK tests of the previous release, with daemons of this build.

use std::fs;
use std::path::Path;

use super::PreviousRelease;
use crate::api::golden_output::Transcripts;
use crate::api::python_sdk::run_with_sdk;
use crate::operate::upgrade::{hosts_running, start_lab};
use crate::support::{Client, drover, tests_dir};

#[test]
fn previous_client_prints_its_golden_output() {
    let release = PreviousRelease::from_environment();
    let directory = release.binary.parent().unwrap().display();
    let path = format!("PATH={directory}:{}", std::env::var("PATH").unwrap());

    // New clusters are encrypted, and that client prints the tunnel of a node before its platform.
    let changed = "docker node inspect --pretty w1 | sed '/^Platform/,$d'";

    check_transcripts(&release, "previous", "drover", &[&path], &[changed]);
}

#[test]
fn current_client_prints_the_previous_golden_output() {
    // It names the port of encryption, where the previous one has recommended encryption.
    let init = "docker swarm init";
    // It waits without a terminal too, and then adds the outcome.
    let deploy = "docker stack deploy --resolve-image never -c compose.yaml shop";
    // Its `--update-monitor` leaves the other settings to the managers.
    let inspect = "docker service inspect --pretty web";

    check_transcripts(
        &PreviousRelease::from_environment(),
        "current",
        "drover",
        &[],
        &[init, deploy, inspect],
    );
}

#[test]
fn docker_prints_the_previous_golden_output() {
    check_transcripts(&PreviousRelease::from_environment(), "docker", "docker", &[], &[]);
}

#[test]
fn previous_sdk_tests_pass_and_responses_match_the_previous_openapi_document() {
    let release = PreviousRelease::from_environment();
    let lab = start_lab("previous-sdk", 1, 1, &release.binary);
    // The tests fetch the document from the daemon, so only that of the previous release can provide its own.
    let (document, socket) = (lab.host_dir("m1").join("openapi.json"), lab.socket("m1"));
    let curl = format!("curl -fsS --unix-socket {} -o {}", socket.display(), document.display());
    lab.sh("m1", &format!("{curl} http://localhost/drover/openapi.json")).success();
    let client = Client { lab: &lab, host: "m1", program: release.binary.to_str().unwrap() };
    client.run(&format!("upgrade {} --allow-quorum-loss", drover().display())).success();
    assert_eq!(hosts_running(&lab, &drover()), ["m1", "w1"]);
    let runner = tests_dir().join("e2e/previous_release/sdk.py");

    let output = run_with_sdk(&lab, &[&runner, &release.tests_dir.join("sdk"), &document]);

    output.success();
}

fn check_transcripts(
    release: &PreviousRelease,
    lab_prefix: &str,
    program: &str,
    variables: &[&str],
    changed_commands: &[&str],
) {
    let transcripts = Transcripts { lab_prefix, tests_dir: &release.tests_dir, changed_commands };
    let names = transcript_names(&release.tests_dir.join("golden"));
    assert!(!names.is_empty(), "{} has no transcripts", release.tests_dir.display());
    // The output of a release is never updated.
    let environment = [&["--unset=UPDATE_GOLDEN"], variables].concat();
    for name in names {
        transcripts.check(&name, program, &environment);
    }
}

fn transcript_names(directory: &Path) -> Vec<String> {
    let files = fs::read_dir(directory).unwrap().map(|entry| entry.unwrap().file_name());
    files.filter_map(|file| Some(file.to_str()?.strip_suffix(".txt")?.to_owned())).collect()
}
