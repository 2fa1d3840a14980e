//! The calls of `docker buildx` with the driver `docker-container`, which runs BuildKit in a privileged container and
//! talks to it through `exec`. BusyBox stands for BuildKit here.

use serde_json::{Value, json};

use crate::support::{Client, Lab, eventually};

const NAME: &str = "buildx_buildkit_builder0";

#[test]
fn buildkit_runs_in_a_container_and_is_reached_by_exec() {
    let lab = Lab::start("buildx", 1, 0);
    Client { lab: &lab, host: "m1", program: "docker" }.load("busybox");
    let sh = |script: &str| lab.sh("m1", script);
    let post = |path: &str, body: &Value| {
        let curl = "curl -sS --unix-socket ${DOCKER_HOST#unix://} -H 'Content-Type: application/json'";
        sh(&format!("{curl} -d '{body}' http://localhost/v1.47{path}")).success()
    };
    let info = sh("docker info --format '{{.CgroupDriver}} {{.SecurityOptions}}'").success();
    assert!(info.starts_with("cgroupfs") && !info.contains("userns"), "{info}");

    let volume =
        json!({ "Type": "volume", "Source": format!("{NAME}_state"), "Target": "/var/lib/buildkit" });
    let created = post(
        &format!("/containers/create?name={NAME}"),
        &json!({
            "Image": "busybox",
            "Env": null,
            "Cmd": ["sh", "-c", "cat /etc/buildkit/buildkitd.toml; exec sleep 1000"],
            "HostConfig": {
                "Privileged": true,
                "RestartPolicy": { "Name": "unless-stopped", "MaximumRetryCount": 0 },
                "Init": true,
                "Mounts": [volume],
                "CgroupParent": "/docker/buildx",
            },
            "NetworkingConfig": { "EndpointsConfig": null },
        }),
    );
    assert!(created.contains("\"Id\""), "{created}");
    let copy = format!("tar -C $dir -c buildkit | docker cp - {NAME}:/etc");
    sh(&format!(
        "dir=$(mktemp -d); mkdir $dir/buildkit; echo debug = true > $dir/buildkit/buildkitd.toml; {copy}"
    ))
    .success();
    sh(&format!("docker start {NAME}")).success();

    eventually("the configuration is read", || match sh(&format!("docker logs {NAME}")).success() {
        text if text == "debug = true" => Ok(()),
        text => Err(text),
    });
    let cgroup =
        sh(&format!("cat /proc/$(docker inspect --format '{{{{.State.Pid}}}}' {NAME})/cgroup")).success();
    assert!(cgroup.contains(":/docker/buildx/"), "{cgroup}");
    // The connection of the client: both directions are used at once, until the client closes its side.
    sh(&format!("head -c 20000000 /dev/urandom > /tmp/{NAME}; docker exec -i {NAME} cat < /tmp/{NAME} | cmp - /tmp/{NAME}; \
                 status=$?; rm /tmp/{NAME}; exit $status"))
    .success();
    sh(&format!("docker exec {NAME} sh -c 'exit 3'")).fails_with(&[]);

    sh(&format!("docker stop --time 1 {NAME}")).success();
    sh(&format!("docker rm --force --volumes {NAME}")).success();
    sh(&format!("docker volume rm {NAME}_state")).success();
}
