//! Builds and loads of the role `deploy`, on a builder node.

use std::fs;

use crate::support::{Client, CommandOutput, Lab};

const COMPOSE_FILE: &str = r#"
services:
  job:
    image: localhost:5000/shared:1
    build: .
    command: grep -x 1000 /score
    deploy: {mode: replicated-job, placement: {constraints: [node.role == manager]}}
"#;
/// Fails with the cache mount of another build.
const DOCKERFILE: &str = "FROM busybox
RUN --mount=type=cache,target=/cache mkdir /cache/used && cat /proc/self/oom_score_adj > /score
";

#[test]
fn deploy_role_builds_and_loads_within_its_stacks() {
    let dir = tempfile::tempdir().unwrap();
    let lab = Lab::start_hiding("build-role", 1, 1, &[dir.path()]);
    let [[manager, _], [worker, _]] = ["m1", "w1"].map(|host| Client::both(&lab, host));
    manager.load("busybox");
    worker.load("busybox");
    let write = |name: &str, text: &str| fs::write(dir.path().join(name), text).unwrap();
    write("compose.yaml", COMPOSE_FILE);
    write("Dockerfile", DOCKERFILE);
    let admin = |command: &str| lab.workstation("m1", dir.path(), &format!("drover {command}"));
    let variables =
        format!("DROVER_HOST=tcp://{}:2376 DOCKER_TLS_VERIFY=1 DOCKER_CERT_PATH=ci", lab.address("m1"));
    let ci = |command: &str| lab.workstation("m1", dir.path(), &format!("{variables} drover {command}"));
    admin("user create ci --role deploy --stack shop --stack blog --output ci").success();
    admin("node update --label-add drover.builder=true w1").success();
    let shared = admin("build -q --node w1 -t localhost:5000/shared:1 .").success();

    ci("stack deploy --build --detach=false -c compose.yaml shop").success();

    ci("stack deploy --no-build -c compose.yaml shop").fails_with(&["shop_job needs --build"]);
    ci("stack plan --no-build -c compose.yaml shop 2>&1").prints(&["shop_job needs --build"]);
    let deployed = ci("build -q --stack shop -t localhost:5000/stacks/shop/job:1 .").success();
    admin("service inspect shop_job").prints(&[&format!("localhost:5000/shared@{deployed}")]);
    assert!(!ci("build --stack blog .").success().contains("Using cache"));
    let id =
        |name: &str| manager.run(&format!("image inspect -f '{{{{.Id}}}}' localhost:5000/{name}")).success();
    worker.run("image inspect localhost:5000/stacks/shop/job:1").fails_with(&["No such image"]);
    worker.run(&format!("tag {shared} localhost:5000/shared:1")).success();
    assert_eq!([id("shared:1"), id("stacks/shop/job:1")], [shared, deployed]);
    let limits = format!(
        "cd /sys/fs/cgroup; cat cpu/drover-{0}-w1/builds/cpu.shares drover-{0}-w1/builds/cpu.weight",
        lab.name()
    );
    let weight = lab.sh("w1", &limits).stdout;
    assert!(["64", "3"].contains(&weight.trim()), "{weight}");

    for (flags, step, expected) in [
        ("--stack shop/x", "", "invalid stack name"),
        ("--stack bank", "", "concerns the stack bank"),
        ("--stack shop -t localhost:5000/shared:1", "", "assigns the tag"),
        ("--stack shop --allow network.host", "RUN --network=host true", "in the network host"),
        ("--stack shop", "ADD http://localhost:5000/v2/ /file", "fetch a URL"),
        ("--stack shop --node m1", "ADD http://localhost:5000/a.git /a", "fetch a URL"),
        ("--stack shop --memory 16m", "RUN dd if=/dev/zero of=/dev/null bs=64M count=1", "lack of memory"),
    ] {
        write("Dockerfile", &format!("FROM busybox\n{step}\n"));
        ci(&format!("build {flags} .")).fails_with(&[expected]);
    }

    admin("tag busybox localhost:5000/stacks/shop/base:1").success();
    admin("save -o images.tar busybox localhost:5000/stacks/shop/base:1").success();
    ci("load -i images.tar")
        .prints(&["busybox:latest is not assigned", "image: localhost:5000/stacks/shop/base:1"]);
    check_later_tags(admin, ci, write);
    check_image_commands(admin, write);
    check_moved_base(admin, |command| worker.run(command), write);
}

/// The manager does not use its own image for a tag of a stack that another node has moved.
fn check_moved_base(
    admin: impl Fn(&str) -> CommandOutput,
    worker: impl Fn(&str) -> CommandOutput,
    write: impl Fn(&str, &str),
) {
    let name = "localhost:5000/stacks/shop/moved:1";
    admin(&format!("tag busybox {name}")).success();
    worker(&format!("tag localhost:5000/shared:1 {name}")).success();
    write("Dockerfile", &format!("FROM {name}\nRUN ls /score\n"));

    admin("build .").success();

    admin(&format!("tag {name} other")).fails_with(&["but not on this node"]);
}

/// Builds and deployments follow a tag that moves, and the role changes only its own.
fn check_later_tags(
    admin: impl Fn(&str) -> CommandOutput,
    ci: impl Fn(&str) -> CommandOutput,
    write: impl Fn(&str, &str),
) {
    let own = "localhost:5000/stacks/blog/job:1";
    write("Dockerfile", "FROM busybox\nLABEL owner=admin\n");
    let untagged = admin("build -q .").success();
    ci(&format!("tag {untagged} {own}")).success();
    for command in ["tag busybox localhost:5000/stacks/bank/a", "rmi busybox", &format!("rmi -f {own}")] {
        ci(command).fails_with(&["which others may use"]);
    }
    ci(&format!("rmi {own}")).success();
    admin(&format!("image inspect {untagged}")).success();

    // The builder has an earlier image of this tag.
    write("Dockerfile", "FROM busybox\nRUN touch /later\n");
    let later = admin("build -q -t localhost:5000/shared:1 .").success();
    write("Dockerfile", "FROM localhost:5000/shared:1\nRUN rm /later\n");
    ci("build --stack blog . 2>&1").prints(&["Building on w1"]);

    write(
        "compose.yaml",
        &COMPOSE_FILE.replace("    build: .\n", "").replace("grep -x 1000 /score", "ls /later"),
    );
    ci("stack deploy --detach=false -c compose.yaml shop").success();
    admin("service inspect shop_job").prints(&[&format!("shared:1@{later}")]);

    write(
        "compose.yaml",
        &format!("services: {{job: {{image: '{own}', build: ., deploy: {{replicas: 0}}}}}}"),
    );
    ci(&format!("tag {untagged} {own}")).success();
    ci("stack deploy --build -c compose.yaml blog").success();
    let rebuilt = ci(&format!("build -q --stack blog --label a=b -t {own} .")).success();
    ci(&format!("tag {own} {own}-prod")).success();
    ci(&format!("image inspect {own}-prod")).prints(&[&rebuilt]);
    ci(&format!("history {own}-prod")).success();
    ci(&format!("rmi {own}-prod")).success();
    ci(&format!("image inspect {own}-prod")).fails_with(&["No such image"]);
    ci("stack deploy --no-build -c compose.yaml blog").success();
    admin("service inspect blog_job").prints(&[&format!("{own}@{rebuilt}")]);
    ci(&format!("rmi {own}")).success();
    ci(&format!("tag {own} {own}-prod")).fails_with(&[own]);
    ci(&format!("image inspect {own}")).fails_with(&["No such image"]);
}

/// The result of the builder replaces an earlier image of the manager for all commands.
fn check_image_commands(admin: impl Fn(&str) -> CommandOutput, write: impl Fn(&str, &str)) {
    let name = "localhost:5000/pushed";
    admin(&format!("tag busybox {name}:1")).success();
    write("Dockerfile", "FROM busybox\nRUN echo rebuilt > /version\n");

    let built = admin(&format!("build -q --stack blog -t {name}:1 .")).success();

    admin(&format!("run --rm {name}:1 cat /version")).prints(&["rebuilt"]);
    admin(&format!("tag {name}:1 {name}:2")).success();
    admin(&format!("push -a {name}")).success();
    admin(&format!("rmi {name}:2")).success();
    admin(&format!("pull {name}:2")).success();
    admin(&format!("image inspect {name}:2")).prints(&[&built]);
}
