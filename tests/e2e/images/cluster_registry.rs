//! The registry of the cluster, which every host serves on port 5000 of localhost.

use std::fs;
use std::path::Path;

use crate::support::{Client, DockerRegistry, Lab, Service, eventually};

#[test]
fn image_pushed_on_one_node_runs_on_every_node() {
    let lab = Lab::start("push", 1, 2);
    let docker = |host| Client { lab: &lab, host, program: "docker" };
    docker("w1").load("busybox");
    for (tag, client) in [("1", docker("w1")), ("2", Client { program: "drover", ..docker("w1") })] {
        client.run(&format!("run --name build busybox sh -c 'echo {tag} > /version'")).success();
        client.run(&format!("commit build localhost:5000/team/shop:{tag}")).success();
        client.run("rm build").success();
        client.run(&format!("push localhost:5000/team/shop:{tag}")).prints(&["digest: sha256:"]);
    }

    for host in lab.hosts() {
        let list = |path: &str| lab.sh(host, &format!("curl -sSf http://localhost:5000/v2/{path}")).success();
        assert_eq!(list("_catalog"), r#"{"repositories":["team/shop"]}"#, "{host}");
        assert_eq!(list("team/shop/tags/list"), r#"{"name":"team/shop","tags":["1","2"]}"#, "{host}");
    }
    let flags = "--detach --name shop --replicas 3 --replicas-max-per-node 1 --stop-grace-period 1s \
         localhost:5000/team/shop:1 sleep 1000";
    docker("m1").run(&format!("service create {flags}")).success();
    let service = Service::named(&lab, "m1", "shop");
    let (tasks, _) = service.wait_until_running(3);
    assert!(tasks.iter().all(|task| task.image.starts_with("localhost:5000/team/shop:1")), "{tasks:?}");
    assert_eq!(docker("w2").run("run --rm localhost:5000/team/shop:2 cat /version").success(), "2");
    service.remove();

    let dir = tempfile::tempdir().unwrap();
    other_clients_pull_from_any_node(&lab, dir.path());
    index_selects_the_image_of_the_platform(&lab, dir.path());
    deleted_images_are_gone_on_every_node(&lab);
    other_programs_can_use_the_port(&lab, dir.path());
    lab.wait_until_clean();
}

fn other_clients_pull_from_any_node(lab: &Lab, dir: &Path) {
    let copy = |host, from: &str, to: &str| {
        let flags = "--src-tls-verify=false --dest-tls-verify=false";
        lab.sh(host, &format!("skopeo --insecure-policy copy {flags} {from} {to}")).success();
    };
    let copied = format!("dir:{}", dir.join("copied").display());

    copy("w2", "docker://localhost:5000/team/shop:2", &copied);
    copy("m1", &copied, "docker://localhost:5000/copied:2");

    assert_eq!(lab.docker("w1", "run --rm localhost:5000/copied:2 cat /version").success(), "2");
}

/// Pushes an index with version 1 for x86-64 and version 2 for arm64.
fn index_selects_the_image_of_the_platform(lab: &Lab, dir: &Path) {
    const MANIFEST: &str = "application/vnd.docker.distribution.manifest.v2+json";
    let manifests = [("1", "amd64"), ("2", "arm64")].map(|(tag, architecture)| {
        let url = format!("http://localhost:5000/v2/team/shop/manifests/{tag}");
        let size = lab.sh("w2", &format!("curl -sSf {url} | wc -c")).success();
        let digest = lab.sh("w2", &format!("curl -sSf {url} | sha256sum | cut -c 1-64")).success();
        format!(
            r#"{{"mediaType":"{MANIFEST}","size":{size},"digest":"sha256:{digest}","platform":{{"os":"linux","architecture":"{architecture}"}}}}"#
        )
    });
    let index_type = "application/vnd.oci.image.index.v1+json";
    let index =
        format!(r#"{{"schemaVersion":2,"mediaType":"{index_type}","manifests":[{}]}}"#, manifests.join(","));
    let file = dir.join("index.json");
    fs::write(&file, index).unwrap();
    let put = format!("curl -sSf -X PUT -H 'Content-Type: {index_type}' --data-binary @{}", file.display());
    lab.sh("w2", &format!("{put} http://localhost:5000/v2/team/shop/manifests/any")).success();

    let image = "localhost:5000/team/shop:any";
    assert_eq!(lab.docker("m1", &format!("run --rm {image} cat /version")).success(), "1");
    lab.docker("m1", &format!("pull --platform linux/arm64 {image}")).success();
    assert_eq!(lab.docker("m1", &format!("run --rm {image} cat /version")).success(), "2");
}

fn deleted_images_are_gone_on_every_node(lab: &Lab) {
    let delete = "curl -sSf -X DELETE http://localhost:5000/v2/copied/manifests/2";
    let as_user = |groups: &str| {
        let ids = format!("--reuid 4241 --regid 4241 {groups}");
        lab.sh(
            "w1",
            &format!("setpriv {ids} curl -sS -X DELETE http://localhost:5000/v2/copied/manifests/absent"),
        )
    };
    lab.sh("w1", &format!("chgrp 4242 {}", lab.socket("w1").display())).success();
    as_user("--clear-groups").prints(&["DENIED", "user 4241", "the group of that socket"]);
    as_user("--groups 4242").prints(&["MANIFEST_UNKNOWN"]);
    lab.sh("w1", delete).success();
    lab.sh("w2", "curl -sS http://localhost:5000/v2/copied/manifests/2").prints(&["MANIFEST_UNKNOWN"]);
    lab.drover("w1", "audit").prints(&["registry push", "team/shop:1", "registry remove", "copied:2"]);
}

/// Many users run a registry of their own on this port. It gets the repositories that the cluster does not have.
fn other_programs_can_use_the_port(lab: &Lab, dir: &Path) {
    let catalog = |expected: &str| {
        eventually("the catalog is the expected one", || {
            let catalog = lab.sh("w2", "curl -sSf http://localhost:5000/v2/_catalog").into_result()?;
            if catalog.contains(expected) { Ok(()) } else { Err(catalog) }
        })
    };

    let other = DockerRegistry::start(lab, "w2", "127.0.0.1:5000", dir);
    catalog(r#""repositories":[]"#);
    lab.docker("w2", "pull localhost:5000/team/shop:1").prints(&["Digest: sha256:"]);
    lab.docker("w2", "tag localhost:5000/team/shop:1 localhost:5000/own:1").success();
    lab.docker("w2", "push localhost:5000/own:1").success();
    catalog(r#""repositories":["own"]"#);
    lab.docker("w2", "tag localhost:5000/team/shop:1 localhost:5000/team/shop:3").success();
    lab.docker("w2", "push localhost:5000/team/shop:3").success();
    catalog(r#""repositories":["own"]"#);
    lab.sh("m1", "curl -sSf http://localhost:5000/v2/team/shop/tags/list").prints(&[r#""3""#]);
    drop(other);
    catalog("team/shop");
}

#[test]
fn images_pushed_before_a_cluster_exists_are_shared_with_it() {
    let lab = Lab::start_with("early", 1, 1, &["--no-init"]);
    let [_, docker] = Client::both(&lab, "m1");
    docker.load("busybox");
    docker.run("tag busybox localhost:5000/early:1").success();
    docker.run("push localhost:5000/early:1").success();

    docker.run(&format!("swarm init --advertise-addr {}", lab.address("m1"))).success();
    lab.slow_down_failure_detection();
    let token = docker.run("swarm join-token -q worker").success();
    lab.docker("w1", &format!("swarm join --token {token} {}:2377", lab.address("m1"))).success();

    eventually("the other node finds the image", || {
        lab.docker("w1", "run --rm localhost:5000/early:1 true").into_result()
    });
}
