//! A registry on one host, from which all others pull.

use std::fs;

use serde_json::json;

use crate::support::{DockerRegistry, Lab, Service, box_archive, broken_archives, eventually};

#[test]
fn every_host_pulls_from_a_registry() {
    let flags = ["--insecure-registry", "m1:5000"];
    let lab = Lab::start_with("registry", 1, 2, &flags);
    let dir = tempfile::tempdir().unwrap();
    let archive = box_archive(dir.path());
    let _registry = DockerRegistry::start(&lab, "m1", "0.0.0.0:5000", dir.path());
    let push = format!(
        "skopeo --insecure-policy copy --dest-tls-verify=false docker-archive:{} docker://m1:5000/box:1",
        archive.display()
    );
    lab.sh("m1", &push).success();

    lab.drover("w1", "image pull m1:5000/box:1").prints(&["m1:5000/box:1"]);
    lab.docker("w1", "image pull m1:5000/box:1").prints(&["Image is up to date"]);
    let service = Service::create_with_quick_stop(
        &lab,
        "m1",
        "box",
        "--replicas 3 --replicas-max-per-node 1 m1:5000/box:1 sleep 1000",
    );
    let (tasks, _) = service.wait_until_running(3);
    assert!(tasks.iter().all(|task| task.image.starts_with("m1:5000/box:1")), "{tasks:?}");
    let spec = "{{.Spec.TaskTemplate.ContainerSpec.Image}}";
    lab.run("m1", &["drover", "service", "inspect", "box", "--format", spec])
        .prints(&["m1:5000/box:1@sha256:"]);
    service.remove();

    unknown_images_are_refused(&lab);
    // This counts the files of w2, which may get a copy of the next image in the background.
    broken_archives_are_refused(&lab, dir.path());
    images_with_the_same_name_are_distinguished(&lab, dir.path());
    lab.wait_until_clean();
}

#[test]
fn images_of_docker_hub_come_from_a_mirror_and_info_shows_the_settings() {
    let lab = Lab::start("mirror", 1, 0);
    let dir = tempfile::tempdir().unwrap();
    let mirror = format!("{}:5001", lab.address("m1"));
    let _registry = DockerRegistry::start(&lab, "m1", &mirror, dir.path());
    let source = format!("docker-archive:{}", box_archive(dir.path()).display());
    let push = format!(
        "skopeo --insecure-policy copy --dest-tls-verify=false {source} docker://{mirror}/library/box:1"
    );
    lab.sh("m1", &push).success();
    // Nothing listens at the proxy, so that only the exceptions can be reached.
    let proxy = "http://user:secret@127.0.0.1:9";
    let settings = json!({
        "registry-mirrors": [format!("http://{mirror}")],
        "insecure-registries": ["192.0.2.0/24", "registry.invalid:5000"],
        "proxies": { "http-proxy": proxy, "https-proxy": proxy, "no-proxy": mirror },
    });
    fs::write(lab.host_dir("m1").join("daemon.json"), settings.to_string()).unwrap();
    lab.run_lab("kill", &["--daemon", "m1"]).success();
    lab.run_lab("start", &["m1"]).success();
    eventually("the manager leads", || lab.leader("m1"));

    let service = Service::create_with_quick_stop(&lab, "m1", "box", "box:1 sleep 1000");

    service.wait_until_running(1);
    lab.drover("m1", "service inspect box").prints(&["box:1@sha256:"]);
    lab.docker("m1", "pull box:2").fails_with(&["through the proxy http://xxxxx:xxxxx@127.0.0.1:9"]);
    for client in ["docker", "drover"] {
        let info = lab.run_program("m1", client, "info").prints(&[
            "HTTPS Proxy: http://xxxxx:xxxxx@127.0.0.1:9\n",
            &format!("No Proxy: {mirror}\n"),
            "  registry.invalid:5000\n",
            "  192.0.2.0/24\n",
            &format!("Registry Mirrors:\n  http://{mirror}/\n"),
        ]);
        assert!(!info.contains("secret"), "{info}");
    }
    service.remove();
}

fn unknown_images_are_refused(lab: &Lab) {
    lab.drover("w1", "image pull m1:5000/nothing:1").fails_with(&["m1:5000/nothing"]);
    lab.drover("w1", "image pull m1:5000/box:none").fails_with(&["m1:5000/box:none"]);
    let unknown = Service::create(lab, "m1", "unknown", "--restart-delay 60s m1:5000/nothing:1");
    let task = unknown.wait_for_error("No such image: m1:5000/nothing:1");
    assert!(task.state.starts_with("Rejected"), "{task:?}");
    unknown.remove();
}

/// Images that were built on different hosts differ, although they have the same name. A service has that of the manager
/// on which it was created.
fn images_with_the_same_name_are_distinguished(lab: &Lab, dir: &std::path::Path) {
    let layer = dir.join("layer.tar");
    let ids = ["w1", "m1"].map(|host| {
        lab.drover(host, &format!("import --message {host} {} own:1", layer.display())).success();
        lab.drover(host, "inspect --format {{.Id}} own:1").success()
    });
    assert_ne!(ids[0], ids[1]);
    let service =
        Service::create_with_quick_stop(lab, "m1", "own", "--constraint node.hostname==w1 own:1 sleep 1000");
    service.wait_until_running(1);
    let container = lab.drover("w1", "ps -q --filter label=com.docker.swarm.service.name=own").success();
    lab.drover("w1", &format!("inspect --format {{{{.Image}}}} {container}")).prints(&[&ids[1]]);
    assert_eq!(
        lab.drover("w1", "inspect --format {{.Id}} own:1").success(),
        ids[0],
        "the name is still the user's"
    );
    service.remove();
}

fn broken_archives_are_refused(lab: &Lab, dir: &std::path::Path) {
    let images = lab.host_dir("w2").join("data/images");
    let count_files = || {
        let count = |name: &str| fs::read_dir(images.join(name)).map_or(0, Iterator::count);
        (count("blobs"), count("layers"), count("tmp"))
    };
    let (before, list) = (count_files(), lab.drover("w2", "image ls -q").success());
    for (defect, archive) in broken_archives(dir) {
        let text = lab.drover("w2", &format!("image load -i {}", archive.display())).fails_with(&[]);
        println!("an archive with {defect}: {text}");
        assert!(!text.is_empty(), "{defect}");
    }
    assert_eq!(
        (count_files(), lab.drover("w2", "image ls -q").success()),
        (before, list),
        "no partly loaded image remains"
    );
}
