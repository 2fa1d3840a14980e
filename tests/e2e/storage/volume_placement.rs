//! Services with volumes: replicas run where their data is, and only commands change that.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;

use crate::support::{BackgroundProcess, Client, Lab, Service, eventually, eventually_prints};

/// The flags of a service on a worker with the volume `data`, which stops at once.
const DATABASE: &str = "--constraint node.role==worker --stop-signal KILL --restart-delay 100ms \
                        --mount type=volume,source=data,target=/data,volume-label=keep=me busybox sleep 1000";

fn start(name: &str) -> Lab {
    prepare(Lab::start(name, 1, 2))
}

fn prepare(lab: Lab) -> Lab {
    Client { lab: &lab, host: "m1", program: "drover" }.load("busybox");
    lab
}

/// Returns the node of the only task.
fn node_of(service: &Service<'_>) -> String {
    service.wait_until_running(1).0.first().unwrap().node.clone()
}

fn other_worker(node: &str) -> &'static str {
    if node == "w1" { "w2" } else { "w1" }
}

fn set_availability(lab: &Lab, node: &str, availability: &str) {
    lab.drover("m1", &format!("node update --availability {availability} {node}")).success();
}

#[test]
fn tasks_follow_their_volume() {
    let lab = start("volume-move");
    let service = Service::create(&lab, "m1", "db", DATABASE);
    let backup = Service::create(&lab, "m1", "backup", DATABASE);
    let first = node_of(&service);
    lab.docker("m1", "exec db.1 sh -c 'echo kept > /data/file'").success();
    assert_eq!(node_of(&backup), first, "services that share a volume share a node");
    backup.remove();

    set_availability(&lab, &first, "drain");
    service.wait_for_error("missing volume on 1 node");
    eventually_prints(&[&format!("the data of volume data is on {first}, which is drained")], || {
        lab.drover("m1", "service why db")
    });
    set_availability(&lab, &first, "active");
    assert_eq!(node_of(&service), first);

    let second = other_worker(&first);
    move_volume(&lab, &service, &first, second);
    killed_move_is_repeated(&lab, &service, second, &first);
    task_is_placed_on_the_node_of_an_imported_volume(&lab, second);
    service.remove();
    for (host, volume) in [(first.as_str(), "data"), (second, "imported")] {
        let remove = format!("volume rm {volume}");
        eventually("the containers are gone", || lab.docker(host, &remove).into_result());
    }
    lab.wait_until_clean();
}

fn move_volume(lab: &Lab, service: &Service<'_>, from: &str, to: &str) {
    let command = format!("volume move data {to}");
    lab.drover("m1", "volume move data m1").fails_with(&["service db cannot run on node m1"]);
    lab.drover("m1", "volume move nothing w1").fails_with(&["nothing: no such volume"]);
    lab.docker("m1", "volume create --opt type=tmpfs --opt device=tmpfs mounted").success();
    lab.drover("m1", "volume move mounted w1 --from m1").fails_with(&["has mount options"]);
    lab.docker("m1", "volume rm mounted").success();

    lab.docker(to, "volume create data").success();
    lab.drover("m1", &command).fails_with(&["already has a volume data"]);
    lab.docker(to, "volume rm data").success();
    lab.docker("m1", "exec db.1 sh -c 'echo earlier > /proc/1/fd/1'").success();
    lab.drover("m1", &command).prints(&["data"]);
    let tasks = "service ps --filter desired-state=running --format {{.Node}}:{{.CurrentState}} db";
    lab.drover("m1", tasks).prints(&[&format!("{to}:Running")]);
    for flags in ["--raw", "--raw --since 1h"] {
        let logs = lab.drover("m1", &format!("service logs {flags} db"));
        assert!(!logs.stderr.contains("no such container"), "{}", logs.stderr);
        assert_eq!(logs.success(), "earlier");
    }
    lab.drover("m1", &command).prints(&["data"]);

    assert_moved(lab, service, from, to);
}

fn assert_moved(lab: &Lab, service: &Service<'_>, from: &str, to: &str) {
    lab.drover("m1", "service scale --detach db=1").success();

    assert_eq!(node_of(service), to);
    assert_eq!(lab.docker("m1", "exec db.1 cat /data/file").success(), "kept");
    assert_eq!(lab.docker(to, "volume ls --quiet --filter label=keep=me").success(), "data");
    lab.docker(from, "volume inspect data").fails_with(&["no such volume"]);
}

/// Kills the daemons of the manager and of the target once the copy has begun.
fn killed_move_is_repeated(lab: &Lab, service: &Service<'_>, from: &str, to: &str) {
    let checksum = "exec db.1 md5sum /data/large";
    lab.docker("m1", "exec db.1 dd if=/dev/urandom of=/data/large bs=1M count=32").success();
    let expected = lab.docker("m1", checksum).success();
    lab.drover("m1", "service scale --detach db=0").success();
    service.wait_until_running(0);
    let entries = || fs::read_dir(lab.host_dir(to).join("data/volumes")).unwrap().count();
    let entries_before = entries();

    let command = BackgroundProcess::start(lab.command_on("m1", &["drover", "volume", "move", "data", to]));
    eventually("the copy has begun", || (entries() > entries_before).then_some(()).ok_or(String::new()));
    lab.run_lab("kill", &["--daemon", "m1", to]).success();
    command.wait();
    lab.run_lab("start", &["m1", to]).success();
    eventually("the move is repeated", || lab.drover("m1", &format!("volume move data {to}")).into_result());

    assert_moved(lab, service, from, to);
    assert_eq!(lab.docker("m1", checksum).success(), expected);
}

/// The volume is known to the scheduler once the command has ended.
fn task_is_placed_on_the_node_of_an_imported_volume(lab: &Lab, node: &str) {
    lab.sh("m1", &format!("tar -c -C /etc hostname | drover volume import --node {node} imported")).success();
    let mount = "--stop-signal KILL --mount type=volume,source=imported,target=/data";
    let service = Service::create(lab, "m1", "reader", &format!("{mount} busybox sleep 1000"));

    assert_eq!(node_of(&service), node);

    service.remove();
}

#[test]
fn replica_leaves_its_data_only_by_force() {
    let lab = prepare(Lab::start_for_faults("volume-bind", 1, 2));
    let service = Service::create(&lab, "m1", "db", DATABASE);
    let first = node_of(&service);
    let second = other_worker(&first);
    // The first request to a host after its restart may use a connection from before.
    let read =
        || eventually("exec succeeds", || lab.docker("m1", "exec db.1 cat /data/file").into_result()).0;
    lab.docker("m1", "exec db.1 sh -c 'echo kept > /data/file && sync'").success();
    lab.docker(second, "run --rm -v data:/data busybox sh -c 'echo namesake > /data/file'").success();
    let data = "volume data has the data of db.1, which would then wait";
    lab.docker("m1", &format!("node rm {first}")).fails_with(&["is not down", data]);
    lab.drover("m1", &format!("volume bind data {second} --force")).fails_with(&["is in use on node"]);

    lab.run_lab("kill", &[&first]).success();
    service.wait_for_error("missing volume");
    lab.docker("m1", &format!("node rm {first}")).fails_with(&[data, "return with the node", "--force"]);
    lab.run_lab("start", &[&first]).success();
    assert_eq!((node_of(&service), read()), (first.clone(), "kept".to_owned()));

    lab.drover("m1", "service scale db=0").success();
    let left_behind = format!("the data of db.1 in volume data on node {first} is left behind");
    lab.drover("m1", &format!("volume bind data {second}")).fails_with(&["needs --force", &left_behind]);
    let bound = lab.drover("m1", &format!("volume bind data {second} --force"));
    assert!(bound.is_success() && bound.stderr.contains(&left_behind), "{}", bound.stderr);
    lab.drover("m1", "service scale --detach db=1").success();
    assert_eq!((node_of(&service), read()), (second.to_owned(), "namesake".to_owned()));

    let removed = lab.drover("m1", &format!("node rm --force {second}"));
    let warning = format!("data is left behind on node {second}: {data}");
    assert!(removed.is_success() && removed.stderr.contains(&warning), "{}", removed.stderr);
    service.wait_for_error("the node of its volume data was removed");
    lab.drover("m1", "volume ls --all-nodes").prints(&["lost", "db.1"]);
    lab.drover("m1", &format!("volume bind data {first} --force")).success();
    assert_eq!((node_of(&service), read()), (first, "kept".to_owned()));

    lab.drover("m1", "service update --detach --replicas 0 --constraint-rm node.role==worker db").success();
    eventually("the task has to stop", || lab.drover("m1", "volume bind data m1 --force").into_result());
    lab.drover("m1", "service scale --detach db=1").success();
    assert_eq!(node_of(&service), "m1");
    assert_eq!(lab.docker("m1", "exec db.1 ls /data").success(), "");
}

#[test]
fn replica_is_bound_to_the_host_directory_that_it_has_used() {
    let lab = Lab::start("host-directory", 1, 1);
    Client { lab: &lab, host: "m1", program: "drover" }.load("busybox");
    // Each host has its own `/run`.
    lab.sh("w1", "mkdir /run/db").success();
    let flags = "--constraint node.role==manager --stop-signal KILL --restart-delay 200ms --user 999 \
                 --label drover.host_directories=/run/db --mount type=bind,source=/run/db,target=/db \
                 --mount source=logs,target=/logs,volume-subpath=db,volume-label=drover.project.source=empty";
    let service = Service::create(&lab, "m1", "db", &format!("{flags} busybox sleep 1000"));
    service.wait_for_error("bind source path does not exist");

    let update =
        "service update --detach --constraint-rm node.role==manager --constraint-add node.role==worker db";
    lab.drover("m1", update).success();
    assert_eq!(node_of(&service), "w1");
    lab.docker("m1", "exec db.1 chmod 700 /logs").success();

    lab.drover("m1", "volume bind /run/db m1 --force").fails_with(&["is in use on node w1"]);
    lab.drover("m1", "service scale db=0").success();
    eventually("the task has to stop", || lab.drover("m1", "volume bind /run/db m1 --force").into_result());
    lab.drover("m1", "service scale --detach db=1").success();
    service.wait_for_error("missing volume on 1 node");
    eventually_prints(&["lacks the data of directory /run/db, which is on m1"], || {
        lab.drover("m1", "service why --format json db")
    });
}

const STACK: &str = r#"
services:
  db:
    image: busybox
    command: sleep 1000
    stop_signal: KILL
    volumes: ["data:/data"]
    deploy: {replicas: 3, restart_policy: {delay: 100ms}}
volumes:
  data: {name: "data-{{.Task.Slot}}"}
"#;

#[test]
fn each_slot_keeps_its_volume_until_volumes_are_per_node() {
    let lab = start("volume-slots");
    let file = lab.host_dir("m1").join("stack.yaml");
    fs::write(&file, STACK).unwrap();
    let deploy =
        || lab.drover("m1", &format!("stack deploy --detach -c {} shop", file.display())).into_result();
    let service = Service::named(&lab, "m1", "shop_db");
    let nodes = || -> BTreeMap<String, String> {
        service.wait_until_running(3).0.into_iter().map(|task| (task.name, task.node)).collect()
    };
    deploy().unwrap();
    let before = nodes();
    let drained = &before["shop_db.1"];
    lab.docker("m1", "exec shop_db.1 sh -c 'echo kept > /data/file'").success();

    set_availability(&lab, drained, "drain");
    service.wait_for_error("missing volume");
    lab.drover("m1", "stack rm shop").success();
    eventually("the stack is deployed again", deploy);
    service.wait_for_error("missing volume");
    set_availability(&lab, drained, "active");

    assert_eq!(nodes(), before);
    assert_eq!(lab.docker("m1", "exec shop_db.1 cat /data/file").success(), "kept");

    set_availability(&lab, drained, "drain");
    service.wait_for_error("missing volume");
    let update = "service update --detach --label-add drover.volumes=per-node shop_db";
    lab.drover("m1", update).fails_with(&["risk abandoned-data"]);
    lab.drover("m1", &format!("{update} --accept-risk abandoned-data")).success();

    assert_ne!(&nodes()["shop_db.1"], drained);

    lab.docker("w1", "volume create --label com.docker.stack.namespace=shop shop_copy").success();
    lab.drover("m1", "stack rm shop").success();
    lab.drover("m1", "stack rm --volumes shop")
        .prints(&[&format!("Removed volume data-1 on node {drained}")]);

    assert_eq!(lab.drover("m1", "volume ls --all-nodes --quiet").success(), "shop_copy");
}

#[test]
fn volume_of_a_service_without_replicas_is_not_pruned() {
    let lab = start("volume-prune");
    let service = Service::create(&lab, "m1", "db", DATABASE);
    let node = node_of(&service);
    lab.docker("m1", "exec db.1 touch /data/file").success();
    lab.drover("m1", "service scale db=0").success();
    let wait_for = |command: &str, expected: &str| {
        eventually(command, || {
            let output = lab.docker(&node, command).into_result()?;
            if output == expected { Ok(()) } else { Err(output) }
        })
    };
    wait_for("ps -aq", "");

    lab.docker(&node, "volume prune --all --force").success();

    assert_eq!(lab.docker(&node, "volume ls -q -f dangling=false").success(), "data");
    assert_eq!(lab.docker(&node, "volume ls -q -f dangling=true").success(), "");
    service.remove();
    wait_for("volume ls -q -f dangling=true", "data");
    // This one has never had a task.
    let service = Service::create(&lab, "m1", "pg", &format!("--replicas 0 {DATABASE}"));
    wait_for("volume ls -q -f dangling=true", "");
    lab.docker(&node, "volume rm --force data").fails_with(&["in use by the service pg"]);
    lab.drover("m1", "volume rm data").fails_with(&["in use by the service pg"]);
    lab.docker("m1", "volume create data").success();
    lab.drover("m1", "volume rm data").fails_with(&[&format!("choose one of m1, {node} with --node")]);
    lab.drover("m1", "volume rm --discard --node m1 data").success();
    lab.drover("m1", "volume rm --discard data").success();
    lab.drover("m1", "service scale --detach pg=1").success();
    service.wait_until_running(1);
    assert_eq!(lab.docker("m1", "exec pg.1 ls /data").success(), "");
}

#[test]
fn backup_service_and_its_databases_get_one_node() {
    let lab = start("volume-backup");
    let service = |name: &str, volumes: &str| {
        format!(
            "  {name}: {{image: busybox, command: sleep 1000, stop_signal: KILL, volumes: [{volumes}]}}\n"
        )
    };
    let services = [("a", "a:/a"), ("b", "b:/b"), ("c", "c:/c"), ("z", "a:/a:ro, b:/b:ro, c:/c:ro")];
    let services: String = services.iter().map(|(name, volumes)| service(name, volumes)).collect();
    let path = lab.host_dir("m1").join("compose.yaml");
    fs::write(&path, format!("services:\n{services}volumes: {{a: , b: , c: }}\n")).unwrap();
    let options = format!("--resolve-image never --compose-file {} shop", path.display());

    let forecast = lab.drover("m1", &format!("stack plan --json {options}")).success();
    lab.drover("m1", &format!("stack deploy --detach=false {options}")).success();

    let nodes = lab.drover("m1", "stack ps --format {{.Node}} shop").success();
    assert_eq!(nodes.lines().collect::<BTreeSet<_>>().len(), 1, "{nodes}");
    let forecast: serde_json::Value = serde_json::from_str(&forecast).unwrap();
    let services = forecast["Steps"].as_array().unwrap().iter().filter(|step| step["Kind"] == "service");
    let forecast_nodes: BTreeSet<String> = services.map(|step| step["Nodes"].to_string()).collect();
    assert_eq!(forecast_nodes.len(), 1, "{forecast}");
}
