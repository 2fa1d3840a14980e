//! The transfer of images and volumes between the two daemons of a host.

use super::Swarm;
use crate::support::{CommandOutput, DockerRegistry, eventually, eventually_prints, image_archive};

const REGISTRY: &str = "127.0.0.1:5001";
const ON_WORKER: &str = "-d --no-resolve-image --stop-grace-period 0s --constraint node.role==worker";

#[test]
fn images_keep_their_digests_and_volumes_are_used_by_one_daemon() {
    let swarm = Swarm::start("transfer", 1, 1);

    let image = pinned_service_starts_on_any_node_without_its_registry(&swarm);
    volume_moves_only_while_unused(&swarm, &image);
    special_volumes_are_recreated_or_refused(&swarm);
    plan_sees_old_options_and_exited_tasks(&swarm, &image);
    aborted_overlap_leaves_the_service_in_swarm(&swarm, &image);
    copy_that_would_fail_stops_nothing(&swarm, &image);
}

/// Returns the image, which is in dockerd on `w1`.
fn pinned_service_starts_on_any_node_without_its_registry(swarm: &Swarm) -> String {
    let (lab, dir) = (&swarm.lab, tempfile::tempdir().unwrap());
    let (registry, tag) =
        (DockerRegistry::start(lab, "w1", REGISTRY, dir.path()), format!("{REGISTRY}/box:1"));
    let copy = "skopeo --insecure-policy copy -q --dest-tls-verify=false --digestfile /run/digest";
    let push = format!(
        "{copy} docker-archive:{} docker://{tag} && cat /run/digest",
        image_archive("busybox").display()
    );
    let image = format!("{tag}@{}", lab.sh("w1", &push).success().trim());
    swarm.docker("w1", &format!("pull {image}")).success();
    swarm.docker("m1", &format!("service create --name box {ON_WORKER} {image} sleep 1000")).success();
    swarm.wait_until_running("box", 1);
    drop(registry);

    swarm.kill_at("prepare 2>&1", "Preparing image");
    lab.drover("m1", "swarm import switch box").success();

    wait_for_task(swarm, "box", &format!("w1 {image} Running"));
    let constraints = "--constraint-rm node.role==worker --constraint-add node.role==manager";
    lab.drover("m1", &format!("service update -d {constraints} box")).success();
    wait_for_task(swarm, "box", &format!("m1 {image} Running"));
    post(swarm, &format!("images/import?name={REGISTRY}/absent:1")).prints(&["404", "has no image"]);
    post(swarm, &format!("images/import?name={image}")).prints(&["Done"]);
    image
}

fn volume_moves_only_while_unused(swarm: &Swarm, image: &str) {
    let lab = &swarm.lab;
    let run = |flags: &str, line: &str| {
        swarm.docker("w1", &format!("run {flags} --network none -v data:/data {image} sh -c '{line}'"))
    };
    swarm.docker("w1", "volume create --label tier=gold data").success();
    let inode = run("--rm", "echo docker > /data/log; ls -i /data").success();
    run("-d --name writer", "sleep 1000").success();
    post(swarm, "volumes/data/import").prints(&["409", "containers of dockerd: writer"]);
    swarm.docker("w1", "rm -f writer").success();

    for _ in 0..2 {
        post(swarm, "volumes/data/import").prints(&["Done"]);
        post(swarm, "volumes/data/bind?replicas=db.1").prints(&["204"]);
    }

    run("--rm", "true").fails_with(&["no such file or directory"]);
    // Neither pruning nor a volume of the same name on another node has an effect.
    swarm.docker("w1", "volume rm data").success();
    lab.drover("m1", &format!("run --rm -v data:/data {image} touch /data/stale")).success();
    let flags = "-d --no-resolve-image --stop-grace-period 1s --mount source=data,target=/data";
    let command = "sh -c 'echo drover >> /data/log; sleep 1000'";
    lab.drover("m1", &format!("service create --name db {flags} {image} {command}")).success();
    wait_for_task(swarm, "db", &format!("w1 {image} Running"));
    eventually("the task has written", || lab.drover("m1", "exec db.1 grep drover /data/log").into_result());
    lab.drover("m1", "service rm db").success();

    for _ in 0..2 {
        post(swarm, "volumes/data/revert").prints(&["Done"]);
    }

    run("--rm", "cat /data/log; ls -i /data").prints(&["docker\ndrover", inode.trim()]);
    swarm.docker("w1", "volume inspect -f {{.Labels}} data").prints(&["map[tier:gold]"]);
    eventually("the binding is released", || {
        let copies = lab.drover("m1", "volume ls --all-nodes").into_result()?;
        if copies.contains("w1") { Err(copies) } else { Ok(()) }
    });
}

fn special_volumes_are_recreated_or_refused(swarm: &Swarm) {
    swarm.docker("w1", "volume create -o type=tmpfs -o device=tmpfs memory").success();
    swarm.docker("w1", "volume create disk").success();
    let disk = swarm.data_root("w1").join("volumes/disk/_data");
    swarm.sh("w1", &format!("mount -t tmpfs tmpfs {}", disk.display())).success();

    post(swarm, "volumes/memory/import").prints(&["Done"]);
    post(swarm, "volumes/disk/import").prints(&["409", "is a mount point"]);
    post(swarm, "volumes/absent/import").prints(&["404", "has no volume"]);
    post(swarm, "volumes/data%2F_data/import").prints(&["400", "invalid characters"]);

    swarm.lab.drover("w1", "volume inspect -f {{.Options}} memory").prints(&["device:tmpfs"]);
    post(swarm, "volumes/memory/revert").prints(&["Done"]);
}

fn plan_sees_old_options_and_exited_tasks(swarm: &Swarm, image: &str) {
    let changed = "src=memory,dst=/memory,volume-opt=type=tmpfs,volume-opt=device=other";
    let flags = format!("{ON_WORKER} --restart-condition none --mount dst=/data --mount {changed}");
    swarm.docker("m1", &format!("service create --name once {flags} {image} touch /data/file")).success();
    eventually("the task has exited", || {
        swarm.sh("m1", "docker service ps once | grep Complete").into_result()
    });

    swarm
        .lab
        .drover("m1", "swarm import switch once")
        .fails_with(&["other options (device)", "exited containers on w1 (once.1."]);
}

fn aborted_overlap_leaves_the_service_in_swarm(swarm: &Swarm, image: &str) {
    let program = "sh -c 'test -z $DROVER_TASK_ID && sleep 1000'";
    swarm.docker("m1", &format!("service create --name crash {ON_WORKER} {image} {program}")).success();
    swarm.wait_until_running("crash", 1);

    swarm.kill_at("switch --overlap crash", "Creating crash");
    swarm
        .lab
        .drover("m1", "swarm import switch --overlap --timeout 0s crash")
        .fails_with(&["still runs in Swarm"]);

    swarm.lab.drover("m1", "swarm import revert crash").prints(&["crash runs in Swarm"]);
}

/// Gives the volumes of each daemon a small file system.
fn copy_that_would_fail_stops_nothing(swarm: &Swarm, image: &str) {
    let import = |arguments: &str| swarm.lab.drover("m1", &format!("swarm import {arguments}"));
    let on_worker = |line: &str| swarm.sh("w1", line).success();
    let drover = on_worker("dirname $(dirname $(drover volume inspect -f {{.Mountpoint}} memory))");
    let (docker, tag) = (swarm.data_root("w1").join("volumes"), format!("{REGISTRY}/copy:1"));
    let (drover, docker) = (drover.trim(), docker.display());
    on_worker(&format!(
        "mount -t tmpfs -o size=3m tmpfs {docker} && mount -t tmpfs -o size=1m tmpfs {drover}"
    ));
    on_worker(&format!("docker tag {image} {tag}"));
    let mounts = "--mount src=large,dst=/data --mount dst=/scratch";
    let program = "sh -c 'touch /scratch/file; sleep 1000'";
    swarm.docker("m1", &format!("service create --name copy {ON_WORKER} {mounts} {tag} {program}")).success();
    swarm.wait_until_running("copy", 1);
    on_worker(&format!("yes | head -c 2M >{docker}/large/_data/old"));
    let switch = "switch copy --accept-risk anonymous-volume";

    import(switch).fails_with(&["cannot copy large on w1", "has room for"]);
    on_worker(&format!("mount -o remount,size=8m {drover}"));
    import(switch).prints(&["Stopping copy in Swarm", "copy runs in Drover"]);

    wait_for_task(swarm, "copy", &format!("w1 {tag}@sha256:"));
    on_worker(&format!("cd {drover}/large/_data && mkdir disk && mount -t tmpfs tmpfs disk"));
    import("revert copy").fails_with(&["cannot move volume large on w1", "is a mount point"]);
    on_worker(&format!("umount {drover}/large/_data/disk"));
    swarm.request("w1", "GET", "?volumes=1").prints(&[r#""AnonymousMounts":[{"#, r#""NeedsCopy":true"#]);
    swarm.request("w1", "GET", "?measure=large").prints(&["RevertSpace"]);
    on_worker(&format!("yes | head -c 2M >{drover}/large/_data/new && docker rmi {tag}"));
    import("revert copy").fails_with(&["cannot copy large on w1", "has room for"]);
    on_worker(&format!("mount -o remount,size=5m {docker}"));
    import("revert copy").fails_with(&["--accept-risk missing-image", "--accept-risk anonymous-volume"]);
    on_worker(&format!("docker tag {image} {tag}"));
    import("revert copy --accept-risk anonymous-volume")
        .prints(&["Removing copy from Drover", "copy runs in Swarm"]);
    on_worker(&format!("cd {docker}/large/_data && cmp old new"));
}

fn wait_for_task(swarm: &Swarm, service: &str, expected: &str) {
    let list = "service ps --no-trunc --format '{{.Node}} {{.Image}} {{.CurrentState}} {{.Error}}'";
    eventually_prints(&[expected], || swarm.lab.drover("m1", &format!("{list} {service}")));
}

fn post(swarm: &Swarm, path: &str) -> CommandOutput {
    swarm.request("w1", "POST", &format!("/{path}"))
}
