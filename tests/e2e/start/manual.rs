//! `docs/start/tutorial.md` and the README: runs the `console` blocks of each page in their order, and compares the output.
//!
//! The `sh` blocks install Drover and start two labs with access to public registries. The test starts the same labs without
//! that access, and gives images of `tests/images` the names of the public ones. Only the client has the files of the example.

use std::fs;
use std::path::{Path, PathBuf};

use crate::support::transcript::{self, Step};
use crate::support::{Client, Lab, eventually, tests_dir};

const LAB_UP: &str = "drover lab up --managers 1 --workers 2 --egress --private-dir ~/notes";
const SPARE_UP: &str =
    "drover lab up --name spare --managers 1 --workers 0 --no-init --egress --private-dir ~/notes";
/// The name of the second lab, and the prompt of its only host.
const SPARE: &str = "spare";
const FIRST_BACKUP_STEP: &str = "m1$ mkdir ~/notes-backups";
pub const IMAGES: [(&str, &str); 2] = [("python", "python:3.13-slim"), ("postgres", "postgres:17")];
/// The words of commands that show a state which the cluster reaches in the background.
const QUERIES: [&str; 7] = ["history", "ls", "ps", "services", "inspect", "why", "logs"];
/// The last line of output of a command that fails.
const FAILURE: &str = "[exit 1]";

/// Ends before the backup, which has more than 500 MB of images here.
#[test]
fn commands_of_the_tutorial_print_what_it_shows() {
    assert!(code_blocks("sh").contains(LAB_UP));
    let dir = copy_example();
    let lab = Lab::start_for_faults_with("tutorial", 1, 2, &["--private-dir", dir.path().to_str().unwrap()]);
    prepare_cluster(&lab);
    let blocks = code_blocks("console");

    for step in transcript::steps(blocks.split_once(FIRST_BACKUP_STEP).unwrap().0) {
        follow(&lab, dir.path(), &step);
    }
}

#[test]
fn whole_tutorial_ends_with_a_restore_on_a_new_address() {
    assert!(code_blocks("sh").contains(SPARE_UP));
    let (dir, home) = (copy_example(), tempfile::tempdir().unwrap());
    let lab =
        Lab::start_for_faults_with("tutorial-lost", 1, 2, &["--private-dir", dir.path().to_str().unwrap()]);
    let flags = ["--no-init", "--private-dir", dir.path().to_str().unwrap()];
    let spare = Lab::start_with("tutorial-spare", 1, 0, &flags);
    assert_ne!(lab.address("m1"), spare.address("m1"));
    prepare_cluster(&lab);
    let blocks = code_blocks("console").replace("~/", &format!("{}/", home.path().display()));

    for step in transcript::steps(&blocks) {
        let is_spare = step.host == SPARE || step.command.ends_with("--name spare");
        assert!(!is_spare || !lab.host_dir("m1").exists(), "the first lab is removed before the restore");
        follow(if is_spare { &spare } else { &lab }, dir.path(), &step);
    }

    assert!(!spare.host_dir("m1").exists(), "the last step removes the lab");
}

#[test]
fn tutorial_shows_the_files_of_the_example() {
    for (language, file) in [("dockerfile", "Dockerfile"), ("yaml", "compose.yaml")] {
        assert_eq!(code_blocks(language), fs::read_to_string(example_dir().join(file)).unwrap());
    }
}

#[test]
fn first_screen_of_the_readme_prints_what_it_shows() {
    let dir = tempfile::tempdir().unwrap();
    fs::write(dir.path().join("compose.yaml"), code_blocks_of("README.md", "yaml")).unwrap();
    let lab = Lab::start_with("readme", 1, 1, &["--private-dir", dir.path().to_str().unwrap()]);

    for step in transcript::steps(&code_blocks_of("README.md", "console").replace("$ ", "m1$ ")) {
        follow(&lab, dir.path(), &step);
    }

    assert!(
        lab.sh("w1", "curl -sS --noproxy '*' http://shop.localhost").success().contains("service: shop_web")
    );
}

/// Loads the images of the example on `m1`, and returns a copy of its files.
pub fn prepare_example(lab: &Lab) -> tempfile::TempDir {
    prepare_cluster(lab);
    copy_example()
}

pub fn prepare_cluster(lab: &Lab) {
    let [drover, _] = Client::both(lab, "m1");
    for (image, public_name) in IMAGES {
        drover.load(image);
        drover.run(&format!("tag {image} {public_name}")).success();
    }
    // On a busy machine, a node that unpacks an image can miss heartbeats of a second.
    drover.run("swarm update --dispatcher-heartbeat 3s").success();
}

pub fn copy_example() -> tempfile::TempDir {
    let dir = tempfile::tempdir().unwrap();
    for file in fs::read_dir(example_dir()).unwrap().map(Result::unwrap) {
        fs::copy(file.path(), dir.path().join(file.file_name())).unwrap();
    }
    dir
}

pub fn example_dir() -> PathBuf {
    tests_dir().join("../examples/notes")
}

fn code_blocks(language: &str) -> String {
    code_blocks_of("docs/start/tutorial.md", language)
}

/// Returns the lines of all code blocks of a page in one language.
fn code_blocks_of(page: &str, language: &str) -> String {
    let page = fs::read_to_string(tests_dir().join("..").join(page)).unwrap();
    let blocks = page.split("```").skip(1).step_by(2);
    blocks.filter_map(|block| block.strip_prefix(language)?.strip_prefix('\n')).collect()
}

/// Runs a step. Only queries are repeated, and the request after the restore, which does not wait for the replicas.
fn follow(lab: &Lab, dir: &Path, step: &Step) {
    if step.command.split(' ').any(|word| QUERIES.contains(&word) || (step.host == SPARE && word == "curl")) {
        eventually(&step.command, || run(lab, dir, step));
    } else if let Err(error) = run(lab, dir, step) {
        panic!("{}: {error}", step.command);
    }
}

fn run(lab: &Lab, dir: &Path, step: &Step) -> Result<(), String> {
    let result = match step.command.split(' ').collect::<Vec<_>>().as_slice() {
        ["drover", "lab", verb, "--name", "spare"] => lab.run_lab(verb, &[]),
        ["drover", "lab", verb, args @ ..] => lab.run_lab(verb, args),
        _ if step.host == SPARE => lab.sh("m1", &step.command),
        _ => lab.workstation(&step.host, dir, &step.command),
    };
    let output = format!("{}\n{}", result.stdout, result.stderr);
    let (code, lines) = match step.output.split_last() {
        Some((last, lines)) if last == FAILURE => (1, lines),
        _ => (0, step.output.as_slice()),
    };
    if result.code != Some(code) {
        return Err(format!("exit code {:?}:\n{output}", result.code));
    }
    match lines.iter().find(|line| !transcript::occurs_in(line, &output)) {
        Some(missing) => Err(format!("{missing:?} is not in:\n{output}")),
        None => Ok(()),
    }
}
