//! `docker compose` with services that are built, and with the examples of the manual.

use std::fs;
use std::process::Command;

use super::project::{Project, find_program};
use crate::deploy::pipelines::compose_examples::{complete, examples};
use crate::support::{CommandOutput, tests_dir};

const SERVICES: &str = "\
services:
  base:
    build: {context: ., target: first}
  web:
    build:
      context: .
      additional_contexts: {base: 'service:base'}
      secrets: [token]
  watched:
    build: {context: ., target: first}
    develop:
      watch: [{path: word, action: rebuild}]
secrets:
  token: {file: ../token}
";

const DOCKERFILE: &str = "\
FROM busybox AS first
COPY word /
STOPSIGNAL SIGKILL
CMD sleep 1000
FROM base
RUN --mount=type=secret,id=token wc -c < /run/secrets/token >> word
";

#[test]
fn services_are_built_started_and_rebuilt_after_a_change() {
    let project = Project::start("compose-build");
    for (name, text) in
        [("compose.yaml", SERVICES), ("Dockerfile", DOCKERFILE), ("word", "old"), ("../token", "12345")]
    {
        project.write(name, text);
    }

    project.sh("docker compose up --build --wait").success();

    assert_eq!(project.sh("docker compose exec -T web cat word").success(), "old5");
    let _watch = project.spawn("docker compose watch --no-up watched");
    project.wait_until("grep 'Watch enabled' ../log");
    project.write("word", "new");
    project.wait_until("docker exec app-watched-1 grep new word");
}

#[test]
fn compose_accepts_every_example() {
    let (root, project) = (tests_dir().join(".."), tempfile::tempdir().unwrap());
    let read = |name: &str| fs::read_to_string(root.join("examples").join(name)).unwrap();
    let of_manual = examples(&root.join("docs")).into_iter().map(|example| complete(&example));
    let files = ["notes/compose.yaml", "shop/compose.yaml"].map(read);
    let preview = vec![read("notes/compose.yaml"), read("ci/compose.preview.yaml")];
    let mut failures = Vec::new();

    for files in of_manual.chain(files).map(|file| vec![file]).chain([preview]) {
        let mut compose = Command::new(find_program("docker-compose"));
        for (name, file) in ["compose.yaml", "override.yaml"].into_iter().zip(&files) {
            fs::write(project.path().join(name), file).unwrap();
            compose.args(["-f", name]);
        }
        let file = files.concat();
        compose.current_dir(project.path()).args([
            "-p",
            "example",
            "config",
            "--quiet",
            "--no-consistency",
            "--no-env-resolution",
        ]);
        let variables = file.split("${").skip(1).filter_map(|rest| rest.split([':', '}', '?']).next());
        let output = CommandOutput::run(compose.envs(variables.map(|name| (name, "1"))));
        failures.extend((!output.is_success()).then(|| format!("{file}{}", output.stderr)));
    }

    assert!(failures.is_empty(), "{}", failures.join("\n\n"));
}
