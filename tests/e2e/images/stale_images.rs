//! No command succeeds with an outdated image without saying so.

use std::fs;

use crate::support::{Client, CommandOutput, DockerRegistry, Lab, Service, eventually};

const IMAGE: &str = "m1:5055/shop:1";

fn build(client: Client<'_>, flags: &str, dockerfile: &str) -> CommandOutput {
    let dir = tempfile::tempdir().unwrap();
    fs::write(dir.path().join("Dockerfile"), dockerfile).unwrap();
    let line = format!("DOCKER_BUILDKIT=0 {} build {flags} {}", client.program, dir.path().display());
    client.lab.sh(client.host, &line)
}

/// Builds an image that prints its release, and returns its short id.
fn build_release(client: Client<'_>, name: &str, release: u32) -> String {
    let dockerfile = format!("FROM busybox\nSTOPSIGNAL KILL\nCMD echo release {release}; sleep 1000\n");
    build(client, &format!("-t {name}"), &dockerfile).success();
    client.run(&format!("images -q {name}")).success()
}

fn wait_for_release(client: Client<'_>, service: &str, release: u32) {
    eventually("the release runs", || {
        let log = client.run(&format!("logs {service}.1")).into_result()?;
        if log == format!("release {release}") { Ok(()) } else { Err(log) }
    });
}

#[test]
fn registry_that_fails_is_an_error_or_a_warning() {
    let lab = Lab::start_with("stale", 1, 1, &["--insecure-registry", "m1:5055"]);
    let dir = tempfile::tempdir().unwrap();
    let registry = DockerRegistry::start(&lab, "m1", "0.0.0.0:5055", dir.path());
    let ([manager, _], [worker, _]) = (Client::both(&lab, "m1"), Client::both(&lab, "w1"));
    worker.load("busybox");
    build_release(worker, IMAGE, 1);
    worker.run(&format!("push {IMAGE}")).success();
    Service::create(
        &lab,
        "m1",
        "web",
        &format!("--no-resolve-image --constraint node.role==manager {IMAGE}"),
    );
    wait_for_release(manager, "web", 1);
    let id = build_release(worker, IMAGE, 2);
    for client in Client::both(&lab, "m1") {
        let create = format!("service create --detach --replicas 0 --name unpushed {IMAGE}");
        assert_warns(client.run(&create), "built on w1, not pushed");
        client.run("service rm unpushed").success();
    }
    worker.run(&format!("push {IMAGE}")).success();
    manager.run("service update --detach --force web").success();
    wait_for_release(manager, "web", 2);

    drop(registry);

    for client in Client::both(&lab, "m1") {
        let from = format!("FROM {IMAGE}");
        let commands: [&dyn Fn() -> CommandOutput; 3] = [
            &|| client.run(&format!("pull {IMAGE}")),
            &|| client.run(&format!("run --rm --pull always {IMAGE} true")),
            &|| build(client, "--pull", &from),
        ];
        for command in commands {
            command().fails_with(&["cannot reach registry m1:5055"]);
            client.run(&format!("rmi --force {IMAGE}")).success();
            assert_warns(command(), &format!("Warning: using the image {id} of a node"));
        }
        let create = format!("service create --detach --replicas 0 {IMAGE}");
        assert_warns(client.run(&create), "could not be accessed");
    }
    manager.run("service update --detach --force web").success();
    eventually("the node warns", || {
        let log = fs::read_to_string(lab.host_dir("m1").join("daemon.log")).unwrap();
        let is_warning = |line: &str| line.contains("a task gets an earlier image") && line.contains(&id);
        if log.lines().any(is_warning) { Ok(()) } else { Err(log) }
    });
}

fn assert_warns(output: CommandOutput, warning: &str) {
    let text = output.stderr.clone() + &output.success();
    assert!(text.contains(warning), "{text}");
}

#[test]
fn deployment_takes_the_image_that_another_node_has_built_last() {
    let lab = Lab::start("rebuilt", 1, 1);
    let ([manager, docker], [worker, _]) = (Client::both(&lab, "m1"), Client::both(&lab, "w1"));
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("compose.yaml");
    fs::write(&file, format!("services: {{web: {{image: '{IMAGE}'}}}}")).unwrap();
    manager.load("busybox");
    worker.load("busybox");

    for (release, builder, client) in [(1, manager, manager), (2, worker, manager), (3, worker, docker)] {
        build_release(builder, IMAGE, release);
        client.run(&format!("stack deploy --detach=true -c {} shop", file.display())).success();

        wait_for_release(manager, "shop_web", release);
    }

    let id = build_release(worker, IMAGE, 4);
    docker.run(&format!("service update --detach --image {IMAGE} shop_web")).success();
    wait_for_release(manager, "shop_web", 4);
    let list = format!("image ls --cluster {IMAGE}");
    eventually("both nodes hold the image", || {
        let tags = manager.run(&list).into_result()?;
        if tags.contains(&id) && tags.contains("m1,w1") { Ok(()) } else { Err(tags) }
    });

    // Without the cluster's tag, the name would mean the manager's own, which is the first release.
    manager.run(&format!("image rm --cluster {IMAGE}")).fails_with(&["needs the tag"]);
    docker.run("service update --detach --force shop_web").success();
    manager.run("service inspect -f {{.Spec.TaskTemplate.ContainerSpec.Image}} shop_web").prints(&[&id]);
    worker.run(&format!("tag {IMAGE} unused")).success();
    manager.run("image rm --cluster unused").prints(&["Untagged"]);
    assert!(!manager.run("image ls --cluster unused").success().contains(&id));

    // The task runs on the node that lacks the image. The client pins an ID as it does a tag.
    for (release, builder, flags) in [
        (5, worker, "--no-resolve-image --constraint-add node.role==manager"),
        (6, manager, "--constraint-rm node.role==manager --constraint-add node.role==worker"),
    ] {
        build_release(builder, IMAGE, release);
        let id = builder.run(&format!("images -q --no-trunc {IMAGE}")).success();
        manager.run(&format!("service update --detach --image {id} {flags} shop_web")).success();
        wait_for_release(manager, "shop_web", release);
    }
}
