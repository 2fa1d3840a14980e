//! Images spread from the node that has them to all others.

use std::fs;

use crate::support::{Client, DockerRegistry, Lab, Service, box_archive, eventually};

#[test]
fn image_of_one_node_runs_on_every_node() {
    let lab = Lab::start_for_faults("spread", 1, 2);
    let docker = |host| Client { lab: &lab, host, program: "docker" };
    docker("w1").load("busybox");
    build(docker("w1"), "shop:1");

    let service = create(docker("m1"), "shop", "--replicas 3 --replicas-max-per-node 1 shop:1 sleep 1000");
    service.wait_until_running(3);
    for host in lab.hosts() {
        assert_eq!(docker(host).run("run --rm shop:1 cat /origin").success(), "shop:1", "{host}");
    }

    build(docker("w1"), "shop:2");
    docker("m1").run("service update --detach --image shop:2 shop").success();
    service.wait_until("all tasks have the new image", |tasks| {
        tasks.iter().filter(|task| task.is_running() && task.image.starts_with("shop:2")).count() == 3
    });
    service.remove();
    lone_image_survives_its_node(&lab);
    worker_refuses_a_removed_node(&lab);
}

#[test]
fn task_waits_for_the_restarting_daemon_that_has_its_image() {
    let lab = Lab::start("spread-restart", 1, 1);
    let docker = |host| Client { lab: &lab, host, program: "docker" };
    docker("w1").load("busybox");
    build(docker("w1"), "shop:1");
    lab.run_lab("kill", &["--daemon", "w1"]).success();

    let flags = "--constraint node.role==manager --restart-condition none";
    let service = create(docker("m1"), "shop", &format!("{flags} shop:1 sleep 1000"));
    docker("m1").wait_for_output("service ps --format {{.CurrentState}} shop", "Preparing");
    lab.run_lab("start", &["w1"]).success();

    service.wait_until_running(1);
}

/// `w1` is off. Its certificate asks `w2` for content that no node has.
fn worker_refuses_a_removed_node(lab: &Lab) {
    let request = lab.host_dir("m1").join("read-request");
    fs::write(&request, [[0, 0, 0, 0, 34, 10, 32].as_slice(), &[0; 32]].concat()).unwrap();
    let curl = format!(
        "curl -ski -m 20 --noproxy '*' --http2 --cert {} -H content-type:application/grpc --data-binary @{} \
         https://{}:7946/drover.v1.ContentStore/Read",
        lab.host_dir("w1").join("data/swarm/identity.pem").display(),
        request.display(),
        lab.address("w2")
    );
    let wait_for = |text: &str| {
        eventually(text, || {
            let response = lab.sh("m1", &curl).stdout;
            if response.contains(text) { Ok(()) } else { Err(response) }
        })
    };
    wait_for("does%20not%20have");

    lab.drover("m1", "node rm --force w1").success();

    wait_for("was%20removed");
    lab.run_lab("kill", &["--daemon", "m1"]).success();
    lab.run_lab("kill", &["--daemon", "w2"]).success();
    lab.run_lab("start", &["w2"]).success();
    wait_for("was%20removed");
}

/// A service runs only on the node that built its image. Another node has a copy.
fn lone_image_survives_its_node(lab: &Lab) {
    let docker = |host| Client { lab, host, program: "docker" };
    build(docker("w1"), "lone:1");
    let id = docker("w1").run("image inspect --format {{.Id}} lone:1").success();
    let service = create(docker("m1"), "lone", "--constraint node.hostname!=w2 lone:1 sleep 1000");
    service.wait_until_running(1);
    eventually("two nodes have the image", || {
        let holders = lab
            .hosts()
            .into_iter()
            .filter(|host| docker(host).run(&format!("image inspect {id}")).is_success());
        let holders: Vec<_> = holders.collect();
        if holders.len() >= 2 { Ok(()) } else { Err(format!("{holders:?}")) }
    });

    lab.run_lab("kill", &["w1"]).success();

    let (origin, _) =
        eventually("the name is known", || docker("w2").run("run --rm lone:1 cat /origin").into_result());
    assert_eq!(origin, "lone:1");
}

#[test]
fn second_copy_is_made_after_a_rebuild_a_removal_and_an_election() {
    let lab = Lab::start("copies", 1, 1);
    let [manager, worker] = ["m1", "w1"].map(|host| Client { lab: &lab, host, program: "drover" });
    let commit = |version| worker.run(&format!("commit --message {version} source m1:1/shop")).success();
    worker.run("create --name source drover/whoami").success();
    let first = commit("first");
    create(manager, "shop", "--replicas 0 --no-resolve-image m1:1/shop");
    wait_for_copy(manager, &first);

    let second = commit("second");
    wait_for_copy(manager, &second);

    manager.run(&format!("rmi {second}")).prints(&["Deleted"]);
    wait_for_copy(manager, &second);

    // The next leader never sees the first image with a tag.
    manager.run(&format!("rmi {first}")).prints(&["Deleted"]);
    lab.run_lab("kill", &["--daemon", "m1"]).success();
    lab.run_lab("start", &["m1"]).success();
    eventually("there is a leader", || lab.leader("m1"));
    create(manager, "pinned", &format!("--replicas 0 --no-resolve-image m1:1/shop@{first}"));
    wait_for_copy(manager, &first);
}

#[test]
fn second_copy_of_a_pushed_image_is_made_after_its_removal() {
    let lab = Lab::start("pushed-copy", 1, 1);
    let [manager, worker] = ["m1", "w1"].map(|host| Client { lab: &lab, host, program: "drover" });
    worker.load("busybox");
    let id = worker.run("image inspect --format {{.Id}} busybox").success();
    worker.run("tag busybox localhost:5000/shop").success();
    eventually("the image is pushed", || worker.run("push localhost:5000/shop").into_result());
    create(manager, "shop", "--replicas 0 localhost:5000/shop");
    wait_for_copy(manager, &id);
    // The lookup of a new tag ends after the leader has learned of the copy.
    manager.run("tag drover/whoami other").success();

    manager.run(&format!("rmi {id}")).prints(&["Deleted"]);

    wait_for_copy(manager, &id);
}

#[test]
fn rollback_needs_no_node_that_has_built_the_image() {
    let lab = Lab::start_for_faults("kept-rollback", 1, 1);
    let [manager, worker] = ["m1", "w1"].map(|host| Client { lab: &lab, host, program: "drover" });
    worker.load("busybox");
    worker.run("create --name source busybox true").success();
    let [first, _] =
        [1, 2].map(|tag| worker.run(&format!("commit --message {tag} source m1:1/shop:{tag}")).success());
    let flags = "--replicas 0 --constraint node.role==manager --no-resolve-image";
    let service = create(manager, "shop", &format!("{flags} m1:1/shop:1@{first} sleep 1000"));
    manager.run("service update --detach --image m1:1/shop:2 shop").success();
    eventually("the first copy is removed", || manager.run(&format!("rmi {first}")).into_result());
    wait_for_copy(manager, &first);

    lab.run_lab("kill", &["w1"]).success();
    manager.run("service rollback --detach shop").success();
    manager.run("service scale --detach shop=1").success();

    service.wait_until("the first image runs", |tasks| {
        tasks.iter().any(|task| task.is_running() && task.image.starts_with("m1:1/shop:1"))
    });
}

#[track_caller]
fn wait_for_copy(client: Client<'_>, id: &str) {
    eventually("the node has a copy", || client.run(&format!("image inspect {id}")).into_result());
}

fn build(client: Client<'_>, name: &str) {
    client.run(&format!("run --name build busybox sh -c 'echo {name} > /origin'")).success();
    client.run(&format!("commit build {name}")).success();
    client.run("rm build").success();
}

fn create<'a>(client: Client<'a>, name: &'a str, args: &str) -> Service<'a> {
    client.run(&format!("service create --detach --stop-grace-period 1s --name {name} {args}")).success();
    Service::named(client.lab, client.host, name)
}

#[test]
fn registry_is_read_once_and_then_not_needed() {
    let lab = Lab::start_with("once", 1, 4, &["--insecure-registry", "m1:5000"]);
    let dir = tempfile::tempdir().unwrap();
    let archive = box_archive(dir.path());
    let registry = DockerRegistry::start(&lab, "m1", "0.0.0.0:5000", dir.path());
    let push = format!(
        "skopeo --insecure-policy copy --dest-tls-verify=false docker-archive:{} docker://m1:5000/box:1",
        archive.display()
    );
    lab.sh("m1", &push).success();
    let uploaded = fs::read_to_string(&registry.log).unwrap().len();

    let flags =
        "--constraint node.role==worker --replicas 3 --replicas-max-per-node 1 m1:5000/box:1 sleep 1000";
    let service = Service::create_with_quick_stop(&lab, "m1", "box", flags);
    service.wait_until_running(3);
    let requests = fs::read_to_string(&registry.log).unwrap().split_off(uploaded);
    drop(registry);
    lab.drover("m1", "service scale --detach box=4").success();
    service.wait_until_running(4);

    let layers = layer_digests(&lab);
    assert!(!layers.is_empty());
    for layer in layers {
        let is_download = |line: &&str| line.contains("\"GET /v2/box/blobs/") && line.contains(&layer);
        let downloads: Vec<_> = requests.lines().filter(is_download).collect();
        assert_eq!(downloads.len(), 1, "{layer}: {downloads:#?}");
    }
    service.remove();
    lab.wait_until_clean();
}

/// Returns the digests of the compressed layers. Only the node that has downloaded one records it.
fn layer_digests(lab: &Lab) -> Vec<String> {
    let records_of = |host: &str| {
        let script = format!("cat {}/data/images/layers/*/layer.json", lab.host_dir(host).display());
        lab.sh(host, &script).success()
    };
    // The manager runs no task, but may download a layer as a keeper of the image.
    let records = ["m1", "w1", "w2", "w3", "w4"].map(records_of).concat();
    let blobs = records.split("\"packed\":[{\"digest\":\"").skip(1);
    blobs.filter_map(|rest| rest.split('"').next()).map(str::to_owned).collect()
}
