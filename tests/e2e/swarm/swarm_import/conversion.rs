//! `plan` and `prepare`, and what a switched stack has in common with its original.

use std::fs;

use serde_json::Value;

use super::Swarm;
use crate::support::{eventually, eventually_prints};

const STACK: &str = r#"
version: "3.9"
services:
  app:
    image: busybox
    command: [sh, -c, "test -f /data/first || cat /proc/sys/kernel/random/uuid > /data/first; exec sleep 3600"]
    init: true
    environment: {PASSWORD: hunter2, SLOT: "{{.Task.Slot}}"}
    extra_hosts: ["other:192.0.2.1"]
    cap_drop: [NET_RAW]
    ulimits: {nofile: {soft: 1000, hard: 2000}}
    stop_grace_period: 1s
    healthcheck: {test: "true", interval: 1s}
    logging: {driver: json-file, options: {max-size: 1m}}
    ports: [{target: 80, published: 8080, mode: host}]
    volumes: ["data:/data"]
    secrets: [{source: key, uid: "7", mode: 0400}]
    configs: [settings]
    deploy:
      endpoint_mode: dnsrr
      labels: {team: shop}
      update_config: {parallelism: 0, delay: 1s}
      restart_policy: {condition: on-failure, max_attempts: 3}
      resources: {reservations: {memory: 8M}}
      placement: {constraints: ["node.labels.disk == ssd"]}
  idle:
    image: busybox
    ports: ["80"]
    deploy: {replicas: 0}
volumes: {data: {}}
secrets: {key: {file: key}}
configs: {settings: {file: key}}
"#;
const READ_FILES: &str = "md5sum /run/secrets/key /settings /data/first";
const LIST_OBJECTS: &str = "for kind in network secret config volume; do drover $kind ls -q | sort; done";

#[test]
fn switched_stack_differs_only_as_planned_and_its_file_keeps_its_objects() {
    let swarm = Swarm::start("import-plan", 1, 0);
    let sh = |line: &str| swarm.sh("m1", &format!("set -e; {line}"));
    let file = swarm.lab.host_dir("m1").join("shop.yaml");
    fs::write(&file, STACK).unwrap();
    fs::write(file.with_file_name("key"), b"hunter2\0\xff\n").unwrap();
    let deploy = format!("stack deploy --resolve-image never -c {} shop", file.display());
    swarm.load("busybox");
    // Only a cluster without encryption refuses the network `private`.
    sh("drover swarm update --data-path-encryption=false").success();
    sh(&format!("docker node update --label-add disk=ssd m1; docker {deploy}")).success();
    // Swarm writes the service again when it allocates the addresses, and would refuse an update that overlaps with that.
    eventually_prints(&["2"], || sh("docker service inspect -f '{{len .Endpoint.VirtualIPs}}' shop_idle"));
    sh("docker service update -d --constraint-add \"node.id == $(docker node ls -q)\" shop_idle
        docker network create -d overlay -o encrypted private
        docker network create -d overlay --subnet 10.77.0.0/24 spare
        echo old | docker config create rotated -
        docker service create -d --no-resolve-image --name vault --replicas 0 --network private busybox
        docker service create -d --no-resolve-image --name clash --replicas 0 -p 2378:80 busybox")
    .success();
    swarm.wait_until_running("shop_app", 1);
    let read_files =
        |client: &str| sh(&format!("{client} exec $({client} ps -q -f name=shop_app) {READ_FILES}"));
    let inspect = |client: &str| json(&sh(&format!("{client} service inspect shop_app shop_idle")).success());
    let subnet =
        |client: &str| sh(&format!("{client} network inspect -f '{{{{json .IPAM.Config}}}}' shop_default"));
    let (files, original, empty) =
        (read_files("docker").success(), inspect("docker"), sh(LIST_OBJECTS).success());

    let text = sh("drover swarm import plan").prints(&[
        "Group shop: ready",
        "shop_data on m1, for shop_app.1",
        "Group vault: refused",
        "network private: --opt encrypted",
        "refused  service clash: ",
    ]);
    let plan = json(&sh("drover swarm import plan --format json").success());

    assert!(!format!("{text}{plan}").contains("hunter2") && !format!("{text}{plan}").contains("aHVudGVy"));
    assert_eq!(sh(LIST_OBJECTS).success(), empty);
    prepare_follows_the_swarm(&swarm);
    sh("! drover swarm import switch vault 2>&1").prints(&["--opt encrypted"]);

    sh("drover swarm import switch shop").success();

    assert_eq!(eventually("the task runs", || read_files("drover").into_result()).0, files);
    assert_eq!(json(&subnet("drover").success()), json(&subnet("docker").success()));
    assert_differs_as_planned(&original, &inspect("drover"), &plan);

    let objects = sh(LIST_OBJECTS).success();
    sh(&format!("drover {deploy} --prune --detach=false")).success();

    assert_eq!(sh(LIST_OBJECTS).success(), objects);
    assert_eq!(eventually("the task runs", || read_files("drover").into_result()).0, files);
    assert_eq!(inspect("drover")[1]["Endpoint"]["Ports"], original[1]["Endpoint"]["Ports"]);
    sh("drover swarm import plan").prints(&["Group shop: switched", "keep     secret shop_key"]);
    risks_block_a_switch_until_each_is_accepted(&swarm);
}

fn risks_block_a_switch_until_each_is_accepted(swarm: &Swarm) {
    let import = |arguments: &str| swarm.sh("m1", &format!("drover swarm import {arguments}"));
    let docker = |arguments: &str| swarm.docker("m1", arguments).success();
    let create = "service create -d --no-resolve-image --init -l com.docker.stack.namespace=blog";
    docker(&format!("{create} --name cache --mount dst=/data busybox sleep 3600"));
    docker(&format!("{create} --name seed --restart-condition on-failure busybox true"));
    swarm.wait_until_running("cache", 1);
    eventually("the seed has completed", || {
        swarm.sh("m1", "docker service ps seed | grep Complete").into_result()
    });
    let specs = || docker("service inspect -f '{{json .Spec}}' cache seed");
    let (original, flag) = (specs(), "--accept-risk anonymous-volume,rerun");

    import("plan").prints(&["Group blog: blocked", flag]);
    import("switch blog").fails_with(&["[anonymous-volume] service cache", "[rerun] service seed", flag]);
    import("switch blog --overlap --accept-risk rerun").fails_with(&["[anonymous-volume]"]);

    assert_eq!(specs(), original);
    import(&format!("switch blog {flag}")).success();
    import("plan").prints(&["Group blog: switched"]);
}

fn prepare_follows_the_swarm(swarm: &Swarm) {
    let sh = |line: &str| swarm.sh("m1", &format!("set -e; {line}"));
    sh("echo other | drover secret create shop_key -; ! drover swarm import prepare 2>&1")
        .prints(&["secret shop_key has another content", "Created network shop_default"]);
    sh("drover secret rm shop_key; docker config rm rotated; echo new | docker config create rotated -
        docker network rm spare; docker network create -d overlay --subnet 10.77.0.0/24 renamed
        drover swarm import prepare")
    .prints(&["Created secret shop_key", "Removed outdated network spare", "Created network renamed"]);
    sh("drover config inspect rotated").prints(&["bmV3Cg=="]);
    let again = sh("drover swarm import prepare").prints(&["Group shop is ready"]);
    assert!(!again.contains("Created") && !again.contains("Updated"), "{again}");
}

fn assert_differs_as_planned(original: &Value, imported: &Value, plan: &Value) {
    let group = plan["Groups"].as_array().unwrap().iter().find(|group| group["Name"] == "shop").unwrap();
    let findings = group["Findings"].as_array().unwrap().iter();
    let mut planned: Vec<String> = findings
        .map(|it| (it["Object"].as_str().unwrap(), it["Message"].as_str().unwrap()))
        .map(|(object, message)| format!("{object}.{}", message.split(':').next().unwrap()))
        .collect();
    planned.sort();
    let mut actual = Vec::new();
    for (index, name) in ["service shop_app", "service shop_idle"].into_iter().enumerate() {
        let (old, new) = (without_ids(&original[index]["Spec"]), without_ids(&imported[index]["Spec"]));
        differences(name, &old, &new, &mut actual);
    }
    // Where the specs have no configuration, each daemon shows its own defaults.
    actual.retain(|path| !path.contains(".RollbackConfig.") && !path.contains("shop_idle.UpdateConfig."));
    assert_eq!(actual, planned, "{original}\n{imported}");
}

/// Removes ids, the labels of the import, and the zero values that only one of the daemons writes.
fn without_ids(value: &Value) -> Value {
    let is_id = |name: &str| {
        name == "SecretID"
            || name == "ConfigID"
            || name.starts_with("drover.import.")
            || name == "drover.accept_risks"
    };
    match value {
        Value::Object(fields) => fields
            .iter()
            .filter(|(name, _)| !(is_id(name) || *name == "Target" && fields.contains_key("Aliases")))
            .map(|(name, value)| (name.clone(), without_ids(value)))
            .filter(|(_, value)| !["null", "false", "{}"].contains(&value.to_string().as_str()))
            .collect(),
        Value::Array(items) => items.iter().map(without_ids).collect(),
        other => other.clone(),
    }
}

fn differences(path: &str, old: &Value, new: &Value, found: &mut Vec<String>) {
    if let (Value::Object(a), Value::Object(b)) = (old, new) {
        for name in a.keys().chain(b.keys()).collect::<std::collections::BTreeSet<_>>() {
            differences(&format!("{path}.{name}"), &old[name], &new[name], found);
        }
    } else if old != new {
        found.push(path.into());
    }
}

fn json(text: &str) -> Value {
    serde_json::from_str(text).unwrap()
}
