//! Tests of volumes and other mounts.

use std::fs;
use std::os::unix::fs::{MetadataExt, PermissionsExt};

use engine::{DiskUsageQuery, ErrorKind, RemoveOptions};
use serde_json::json;

use crate::host::TestHost;

fn binds(binds: &[&str]) -> serde_json::Value {
    json!({ "HostConfig": { "Binds": binds } })
}

fn wait_for_logs(host: &TestHost, name: &str) -> String {
    host.wait_until("it ends", || host.inspect(name).state.status == "exited");
    host.logs(name)
}

pub fn new_volumes_are_populated_from_the_image(host: &TestHost) {
    host.run("first", "cat /store/seed; echo more > /store/own", binds(&["data:/store"]));
    assert_eq!(wait_for_logs(host, "first"), "seed\n");
    host.remove("first");

    let config = binds(&["data:/store:ro", "empty:/nowhere"]);
    host.run("second", "cat /store/own; touch /store/x || echo read-only; ls /nowhere", config);

    let logs = wait_for_logs(host, "second");
    assert!(logs.contains("more") && logs.contains("read-only"), "{logs}");
    let volume = host.block_on(host.engine().volume_service().inspect("data")).unwrap();
    let meta = fs::metadata(&volume.mountpoint).unwrap();
    assert_eq!((meta.uid(), meta.gid(), meta.permissions().mode() & 0o7777), (33, 34, 0o750));
    let inspect = host.inspect("second");
    let mount = inspect.mounts.iter().find(|mount| mount.destination == "/store").unwrap();
    assert_eq!((mount.kind.as_str(), mount.name.as_str(), mount.rw), ("volume", "data", false));
    assert_eq!(mount.source, volume.mountpoint);
}

pub fn nocopy_and_subpath_are_respected(host: &TestHost) {
    host.run("bare", "ls /store", binds(&["data:/store:nocopy"]));
    assert_eq!(wait_for_logs(host, "bare"), "");
    host.run("maker", "mkdir /store/sub; echo deep > /store/sub/file", binds(&["data:/store"]));
    wait_for_logs(host, "maker");
    let mount =
        json!({ "Type": "volume", "Source": "data", "Target": "/x", "VolumeOptions": { "Subpath": "sub" } });

    host.run("deep", "ls /x; cat /x/file", json!({ "HostConfig": { "Mounts": [mount] } }));

    assert_eq!(wait_for_logs(host, "deep"), "file\ndeep\n");
}

pub fn anonymous_volumes_are_removed_with_their_container(host: &TestHost) {
    let count = || host.block_on(host.engine().volume_service().list(DiskUsageQuery::Skip)).unwrap().len();
    let config = json!({ "Volumes": { "/store": {} }, "HostConfig": { "Binds": ["named:/named"] } });
    host.create("one", "true", config.clone());
    host.create("two", "true", config.clone());
    assert_eq!(count(), 3);

    host.block_on(host.engine().remove("one", RemoveOptions::default())).unwrap();
    assert_eq!(count(), 3);
    host.remove("two");
    assert_eq!(count(), 2);

    let mut config = config;
    config["HostConfig"]["AutoRemove"] = true.into();
    host.run("three", "cat /store/seed", config);
    host.wait_until("it is removed", || host.engine().logs("three", &Default::default()).is_err());
    host.wait_until("its volume is removed", || count() == 2);
    let pruned = host.block_on(host.engine().volume_service().prune(Default::default())).unwrap();
    assert_eq!((pruned.volumes_deleted.len(), pruned.space_reclaimed), (1, 5));
    assert_eq!(count(), 1);
}

pub fn volumes_in_use_are_not_removed(host: &TestHost) {
    let id = host.create("box", "true", binds(&["data:/x"]));

    let error = host.block_on(host.engine().volume_service().remove("data", false)).unwrap_err();

    assert_eq!(
        (error.kind(), error.message()),
        (ErrorKind::Conflict, &*format!("remove data: volume is in use - [{id}]"))
    );
    host.remove("box");
    host.block_on(host.engine().volume_service().remove("data", false)).unwrap();
    let error = host.block_on(host.engine().volume_service().remove("data", false)).unwrap_err();
    assert_eq!((error.kind(), error.message()), (ErrorKind::NotFound, "get data: no such volume"));
    host.block_on(host.engine().volume_service().remove("data", true)).unwrap();
}

pub fn containers_share_the_volumes_of_another(host: &TestHost) {
    host.create("data", "true", json!({ "Volumes": { "/store": {} } }));
    let volumes_from = |mode: &str| json!({ "HostConfig": { "VolumesFrom": [format!("data{mode}")] } });
    host.run("writer", "echo shared > /store/file", volumes_from(""));
    wait_for_logs(host, "writer");

    host.run("reader", "cat /store/file /store/seed; touch /store/x || echo read-only", volumes_from(":ro"));

    let logs = wait_for_logs(host, "reader");
    assert!(logs.contains("shared\nseed\n") && logs.contains("read-only"), "{logs}");
    // The volume is removed with the last container that uses it.
    host.remove("data");
    host.remove("writer");
    assert_eq!(host.inspect("reader").mounts.len(), 1);
    host.remove("reader");
    assert!(host.block_on(host.engine().volume_service().list(DiskUsageQuery::Skip)).unwrap().is_empty());
}

pub fn host_directories_are_created_and_bind_mounted(host: &TestHost) {
    let dir = host.dir.path().join("bound/made");
    let source = dir.to_str().unwrap();

    host.run(
        "box",
        "echo in > /x/file; touch /y/file || echo read-only",
        json!({ "HostConfig": {
        "Binds": [format!("{source}:/x")],
        "Mounts": [{ "Type": "bind", "Source": host.dir.path(), "Target": "/y", "ReadOnly": true }],
    } }),
    );

    assert!(wait_for_logs(host, "box").contains("read-only"));
    assert_eq!(fs::read_to_string(dir.join("file")).unwrap(), "in\n");
    assert!(host.block_on(host.engine().volume_service().list(DiskUsageQuery::Skip)).unwrap().is_empty());
}

pub fn volumes_are_exported_and_imported(host: &TestHost) {
    let engine = host.engine();
    host.run("box", "echo kept > /x/file", binds(&["from:/x"]));
    wait_for_logs(host, "box");

    let archive = host.block_on(async {
        let mut chunks = engine.volume_service().export("from").await.unwrap();
        let mut archive = Vec::new();
        while let Some(chunk) = chunks.recv().await {
            archive.extend(chunk.unwrap());
        }
        archive
    });
    let options = volume::ImportOptions::default();
    host.block_on(engine.volume_service().import("to", options, std::io::Cursor::new(archive))).unwrap();

    let imported = host.block_on(engine.volume_service().inspect("to")).unwrap();
    assert_eq!(fs::read_to_string(format!("{}/file", imported.mountpoint)).unwrap(), "kept\n");
    let list = host.block_on(engine.volume_service().list(DiskUsageQuery::Compute)).unwrap();
    let usage: Vec<_> = list.iter().map(|volume| volume.usage_data.clone().unwrap()).collect();
    assert_eq!(usage.iter().map(|usage| (usage.ref_count, usage.size)).collect::<Vec<_>>(), [(1, 5), (0, 5)]);
}

pub fn image_mounts_are_read_only(host: &TestHost) {
    let mount = |source: &str, target: &str, subpath: &str| json!({ "Type": "image", "Source": source, "Target": target, "ImageOptions": { "Subpath": subpath } });
    let config = |mounts: &[serde_json::Value]| json!({ "HostConfig": { "Mounts": mounts } });
    let mounts = [
        mount("busybox", "/all", ""),
        mount("busybox", "/part", "store"),
        mount("busybox", "/one", "store/seed"),
        mount("busybox", "/part/new/file", "store/seed"),
        mount("busybox", "/part/dir", "store"),
    ];

    host.run(
        "box",
        "cat /all/store/seed /part/seed /one /part/new/file /part/dir/seed; touch /all/x || echo read-only",
        config(&mounts),
    );

    let logs = wait_for_logs(host, "box");
    assert!(logs.starts_with(&"seed\n".repeat(5)) && logs.contains("read-only"), "{logs}");
    let inspect = host.inspect("box");
    let mount_point = inspect.mounts.iter().find(|mount| mount.destination == "/part").unwrap();
    assert_eq!(
        (mount_point.kind.as_str(), mount_point.source.as_str(), mount_point.rw),
        ("image", "busybox", false)
    );
    assert_eq!(host.engine().images_in_use().len(), 1 + mounts.len());
}
