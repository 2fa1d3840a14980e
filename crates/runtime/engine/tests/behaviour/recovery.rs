//! Tests of recovery after a restart or a crash of the daemon.

use std::fs;
use std::path::PathBuf;

use engine::{DiskUsageQuery, ErrorKind};
use serde_json::{Value, json};

use crate::host::TestHost;

fn record(host: &TestHost, id: &str) -> PathBuf {
    host.dir.path().join("records").join(id).with_extension("json")
}

/// Changes the stage in a record, as if the daemon had crashed at that stage.
fn set_stage(host: &TestHost, id: &str, stage: Value) {
    let path = record(host, id);
    let mut json: Value = serde_json::from_slice(&fs::read(&path).unwrap()).unwrap();
    json["stage"] = stage;
    fs::write(path, json.to_string()).unwrap();
}

pub fn partially_created_and_partially_removed_containers_are_cleaned_up(host: &TestHost) {
    let with_volume = json!({ "Volumes": { "/store": {} } });
    let making = host.create("making", "true", with_volume.clone());
    let going = host.run("going", "exec sleep 1000", with_volume.clone());
    let keeping = host.create("keeping", "true", with_volume.clone());
    let lost = host.create("lost", "true", json!({}));
    let unknown = host.create("unknown", "true", json!({}));
    let complete = host.create("whole", "true", with_volume);
    host.kill_daemon();
    set_stage(host, &making, "Making".into());
    set_stage(host, &going, json!({ "Going": { "with_volumes": true } }));
    set_stage(host, &keeping, json!({ "Going": { "with_volumes": false } }));
    fs::remove_dir_all(host.dir.path().join("containers").join(lost)).unwrap();
    fs::remove_file(record(host, &unknown)).unwrap();
    fs::write(record(host, "half").with_extension("tmp"), "{").unwrap();

    host.start_daemon();

    let list = host.block_on(host.engine().list(DiskUsageQuery::Skip));
    assert_eq!(list.iter().map(|summary| summary.id.as_str()).collect::<Vec<_>>(), [complete.as_str()]);
    assert_eq!(host.dependencies().containers.list().len(), 1);
    let volumes = host.block_on(host.engine().volume_service().list(DiskUsageQuery::Skip)).unwrap();
    assert_eq!(volumes.len(), 2, "those of `whole` and `keeping`: {volumes:?}");
    for name in ["making", "going", "lost"] {
        host.create(name, "true", json!({}));
    }
}

pub fn interrupted_auto_removal_is_completed(host: &TestHost) {
    let ids = ["exited", "deleted"].map(|name| host.run(name, "true", json!({})));
    host.wait_until("both have exited", || ids.iter().all(|id| host.inspect(id).state.status == "exited"));
    host.block_on(host.dependencies().containers.remove(&ids[1], container::Removal::Lazy)).unwrap();
    host.kill_daemon();
    for path in ids.iter().map(|id| record(host, id)) {
        let mut json: Value = serde_json::from_slice(&fs::read(&path).unwrap()).unwrap();
        json["host_config"]["AutoRemove"] = true.into();
        fs::write(path, json.to_string()).unwrap();
    }

    host.start_daemon();

    host.wait_until("the records are removed", || ids.iter().all(|id| !record(host, id).exists()));
    assert!(host.block_on(host.engine().list(DiskUsageQuery::Skip)).is_empty());
    assert!(host.dependencies().containers.list().is_empty());
}

pub fn shared_volumes_of_a_partially_removed_container_are_kept(host: &TestHost) {
    // Records are read in any order: of several pairs, some have the removed container first.
    let pairs: Vec<_> = (0..6)
        .map(|number| {
            let (owner, sharer) = (format!("owner{number}"), format!("sharer{number}"));
            let removed = host.create(&owner, "true", json!({ "Volumes": { "/store": {} } }));
            (removed, host.create(&sharer, "true", json!({ "HostConfig": { "VolumesFrom": [owner] } })))
        })
        .collect();
    host.kill_daemon();
    for (removed, _) in &pairs {
        set_stage(host, removed, json!({ "Going": { "with_volumes": true } }));
    }
    // Containers without a readable record come last.
    set_stage(host, &pairs[0].1, "Unheard".into());

    host.start_daemon();

    let list = host.block_on(host.engine().list(DiskUsageQuery::Skip));
    assert_eq!(list.len(), pairs.len());
    let volumes = host.block_on(host.engine().volume_service().list(DiskUsageQuery::Skip)).unwrap();
    assert_eq!(volumes.len(), pairs.len(), "{volumes:?}");
}

pub fn running_containers_are_recovered_with_their_resources(host: &TestHost) {
    let ports = json!({ "80/tcp": [{ "HostPort": "18090" }] });
    host.run(
        "box",
        "exec sleep 1000",
        json!({ "HostConfig": {
        "NetworkMode": "bridge", "PortBindings": ports, "Binds": ["data:/x"] } }),
    );
    host.run("short", "exit 9", json!({}));
    let before = host.inspect("box");

    host.restart_daemon();

    let after = host.inspect("box");
    assert_eq!(before.state.pid, after.state.pid);
    assert_eq!(before.network_settings, after.network_settings);
    assert_eq!((before.created, before.state.started_at), (after.created, after.state.started_at));
    host.wait_until("its exit code is kept", || host.inspect("short").state.exit_code == 9);
    let error = host.block_on(host.engine().volume_service().remove("data", false)).unwrap_err();
    assert_eq!(error.kind(), ErrorKind::Conflict);
    host.stop("box");
    assert!(host.dependencies().network.attached().is_empty());
}

pub fn containers_that_cannot_be_read_are_shown_and_kept(host: &TestHost) {
    let with_volume = json!({ "HostConfig": { "Binds": ["data:/x"] } });
    let record_lost = host.create("record-lost", "true", with_volume);
    let root_lost = host.create("root-lost", "true", json!({}));
    let emptied = host.create("emptied", "true", json!({ "Volumes": { "/store": {} } }));
    let unrecorded = host.create("unrecorded", "true", json!({}));
    let container_dir = |id: &str| host.dir.path().join("containers").join(id);
    host.kill_daemon();
    let text = fs::read_to_string(record(host, &record_lost)).unwrap();
    fs::write(record(host, &record_lost), text.replace("\"Whole\"", "\"Unheard\"")).unwrap();
    fs::write(container_dir(&root_lost).join("container.json"), "").unwrap();
    fs::write(record(host, &emptied), "").unwrap();
    fs::remove_file(record(host, &unrecorded)).unwrap();
    fs::write(container_dir(&unrecorded).join("upper/file"), "words").unwrap();

    host.start_daemon();

    for (name, reason) in [
        ("record-lost", record_lost.as_str()),
        ("root-lost", "container.json"),
        (emptied.as_str(), emptied.as_str()),
        (unrecorded.as_str(), "its record is missing"),
    ] {
        let state = host.inspect(name).state;
        assert_eq!((state.status.as_str(), state.dead, state.running), ("dead", true, false), "{name}");
        assert!(state.error.contains(reason), "{}", state.error);
        let error = host.block_on(host.engine().start(name)).unwrap_err();
        assert_eq!(error.kind(), ErrorKind::Conflict);
    }
    assert!(container_dir(&unrecorded).join("upper/file").exists());
    assert!(host.block_on(host.engine().prune(Default::default())).unwrap().containers_deleted.is_empty());
    let error = host.block_on(host.engine().volume_service().remove("data", false)).unwrap_err();
    assert_eq!(error.kind(), ErrorKind::Conflict);
    let all = engine_json::Filters::parse(r#"{"all":["1"]}"#).unwrap();
    let pruned = host.block_on(host.engine().volume_service().prune(all)).unwrap();
    assert!(pruned.volumes_deleted.is_empty(), "{pruned:?}");

    fs::write(record(host, &record_lost), text).unwrap();
    host.restart_daemon();

    assert_eq!(host.inspect("record-lost").state.status, "created");
    let remove = |name: &str| host.block_on(host.engine().remove(name, engine::RemoveOptions::default()));
    for id in [&root_lost, &emptied, &unrecorded] {
        remove(id).unwrap();
        assert!(!container_dir(id).exists() && !record(host, id).exists());
    }
}
