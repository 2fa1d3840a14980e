//! `docker compose` with services that are built.

use super::project::Project;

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
