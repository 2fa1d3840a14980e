//! Host directories that no label lists: a replica stays with the files that it has written there.

use crate::support::{Client, Lab, Service, eventually, eventually_prints};

#[test]
fn replica_stays_with_its_written_directory_and_waits_for_its_disk() {
    // A path below /tmp binds nothing.
    let private = tempfile::tempdir_in("/var/tmp").unwrap();
    let parent = private.path().to_str().unwrap();
    let lab = &Lab::start_with("host-directories", 1, 1, &["--private-dir", parent]);
    Client { lab, host: "m1", program: "drover" }.load("busybox");
    let (disk, path) = (format!("{parent}/disk"), format!("{parent}/uploads"));
    for host in ["m1", "w1"] {
        lab.sh(host, &format!("mkdir {disk} {path} && mount --bind {disk} {path}")).success();
    }
    let flags =
        format!("--stop-signal KILL --restart-delay 100ms --mount type=bind,source={path},target=/uploads");
    let service = Service::create(lab, "m1", "web", &format!("{flags} busybox sleep 1000"));
    let node = service.wait_until_running(1).0.first().unwrap().node.clone();
    lab.docker("m1", "exec web.1 touch /uploads/photo").success();
    eventually_prints(&[&path, "bound"], || lab.drover("m1", "volume ls --all-nodes"));
    let wait_without_disk = || {
        lab.sh(&node, &format!("umount {path}")).success();
        lab.drover("m1", "service scale web=0").success();
        lab.drover("m1", "service scale --detach web=1").success();
        eventually_prints(&["lacks the data that the replica had there"], || {
            lab.drover("m1", "service why web")
        });
    };

    lab.drover("m1", &format!("node update --availability drain {node}")).success();
    eventually_prints(&[&format!("directory {path} is on {node}, which is drained")], || {
        lab.drover("m1", "service why web")
    });
    lab.drover("m1", &format!("node update --availability active {node}")).success();
    assert_eq!(service.wait_until_running(1).0.first().unwrap().node, node);

    wait_without_disk();
    lab.sh(&node, &format!("mount --bind {disk} {path}")).success();
    eventually("the upload is back", || lab.docker("m1", "exec web.1 ls /uploads/photo").into_result());

    wait_without_disk();
    lab.drover("m1", &format!("volume bind {path} {node}")).fails_with(&["needs --force"]);
    lab.drover("m1", &format!("volume bind {path} {node} --force")).success();
    service.wait_until_running(1);
    assert_eq!(lab.docker("m1", "exec web.1 ls /uploads").success().trim(), "");
}

#[test]
fn new_service_waits_for_a_disk_that_a_removed_one_has_used() {
    let private = tempfile::tempdir_in("/var/tmp").unwrap();
    let parent = private.path().to_str().unwrap();
    let lab = &Lab::start_with("late-disk", 1, 0, &["--private-dir", parent]);
    Client { lab, host: "m1", program: "drover" }.load("busybox");
    let (disk, path) = (format!("{parent}/disk"), format!("{parent}/media"));
    let mount_disk = || lab.sh("m1", &format!("mount -o loop {disk} {path}")).success();
    lab.sh("m1", &format!("mkdir {path} && truncate -s 8M {disk} && mkfs.ext4 -q {disk}")).success();
    mount_disk();
    lab.sh("m1", &format!("touch {path}/film")).success();
    let create = format!(
        "service create --detach --name web --label drover.volumes=per-node --stop-signal KILL \
         --mount type=bind,source={path},target=/media,readonly busybox sleep 1000"
    );
    let wait_for_film = || {
        eventually("the replica has the file", || lab.docker("m1", "exec web.1 ls /media/film").into_result())
    };
    lab.docker("m1", &create).success();
    wait_for_film();
    lab.docker("m1", "service rm web").success();
    lab.sh("m1", &format!("umount --lazy {path}")).success();

    lab.docker("m1", &create).success();

    eventually_prints(&["lacks the data"], || lab.drover("m1", "service why web"));
    mount_disk();
    wait_for_film();
}

#[test]
fn reader_starts_on_no_empty_directory_of_another_node() {
    let private = tempfile::tempdir_in("/var/tmp").unwrap();
    let parent = private.path().to_str().unwrap();
    let lab = &Lab::start_for_faults_with("read-directories", 1, 1, &["--private-dir", parent]);
    Client { lab, host: "m1", program: "drover" }.load("busybox");
    let path = format!("{parent}/media");
    for host in ["m1", "w1"] {
        lab.sh(host, &format!("mkdir {path}")).success();
    }
    lab.sh("w1", &format!("touch {path}/film")).success();
    let flags = format!(
        "--stop-signal KILL --restart-delay 100ms --mount type=bind,source={path},target=/media,readonly"
    );
    for name in ["web", "a", "b"] {
        let service = Service::create(lab, "m1", name, &format!("{flags} busybox sleep 1000"));
        assert_eq!(service.wait_until_running(1).0.first().unwrap().node, "w1");
    }

    lab.drover("m1", "node update --availability drain w1").success();
    eventually_prints(&["has files only on w1"], || lab.drover("m1", "service why web"));
    lab.run_lab("kill", &["w1"]).success();
    eventually_prints(&["is empty, and had files on another node"], || lab.drover("m1", "service why web"));

    lab.sh("m1", &format!("touch {path}/film")).success();
    eventually("the replica runs with a copy of the files", || {
        lab.docker("m1", "exec web.1 ls /media/film").into_result()
    });
}
