//! Tests of creating containers, and of rejected requests.

use engine::{DiskUsageQuery, ErrorKind};
use engine_json::container::CreateBody;
use serde_json::{Value, json};

use crate::host::TestHost;

/// Returns the kind and the message of the error for a request.
fn create_error(host: &TestHost, name: Option<&str>, body: Value) -> (ErrorKind, String) {
    let body: CreateBody = engine_json::decode(body.to_string().as_bytes()).unwrap();
    let error = host.block_on(host.engine().create(name, body)).unwrap_err();
    (error.kind(), error.message().to_owned())
}

pub fn containers_are_named_found_and_inspected(host: &TestHost) {
    let id = host.create("box", "exit 3", json!({ "Env": ["A=1"], "Labels": { "l": "v" } }));
    let other = host.block_on(host.engine().create(
        None,
        engine_json::decode(br#"{"Image": "busybox", "HostConfig": {"NetworkMode": "none"}}"#).unwrap(),
    ));

    let conflict = create_error(host, Some("/box"), json!({ "Image": "busybox" }));

    assert_eq!(conflict.0, ErrorKind::Conflict);
    assert!(conflict.1.starts_with("Conflict. The container name \"/box\" is already in use by container"));
    assert_eq!(host.inspect(&id[..12]).id, id);
    let inspect = host.inspect("/box");
    assert_eq!((inspect.name.as_str(), inspect.path.as_str()), ("/box", "sh"));
    assert_eq!(inspect.args, ["-c", "exit 3"]);
    assert_eq!((inspect.state.status.as_str(), inspect.config.hostname.as_str()), ("created", &id[..12]));
    assert_eq!((inspect.config.image.as_str(), inspect.config.env[0].as_str()), ("busybox", "A=1"));
    assert!(inspect.image.starts_with("sha256:"));
    assert_eq!(inspect.host_config.log_config.kind, "json-file");
    let list = host.block_on(host.engine().list(DiskUsageQuery::Compute));
    assert_eq!(list.len(), 2);
    assert!(list.iter().any(|summary| summary.id == other.as_ref().unwrap().id && summary.command == "sh"));
    let summary = list.iter().find(|summary| summary.id == id).unwrap();
    assert_eq!((summary.status.as_str(), summary.command.as_str()), ("Created", "sh -c 'exit 3'"));
    assert!(summary.size_root_fs > 0 && summary.labels["l"] == "v");
}

pub fn image_is_not_removed_from_under_a_new_container(host: &TestHost) {
    let (engine, images) = (host.engine(), host.dependencies().images);
    // A removal lists the containers first, and the creation ends before it continues.
    let in_use = engine.images_in_use();
    host.create("box", "true", json!({}));

    let refused = host.block_on(images.remove("busybox", image::Force::No, in_use));
    host.remove("box");
    let allowed = host.block_on(images.remove("busybox", image::Force::No, engine.images_in_use()));

    assert!(matches!(refused, Err(image::Error::Conflict(_))), "{refused:?}");
    assert!(allowed.is_ok(), "{allowed:?}");
}

pub fn failed_create_leaves_nothing_behind(host: &TestHost) {
    for (body, kind, message) in [
        (json!({ "Image": "nothing" }), ErrorKind::NotFound, "No such image: nothing:latest"),
        (
            json!({ "Image": "busybox", "HostConfig": { "Mounts": [
                { "Type": "bind", "Source": "/no/such/path", "Target": "/x" }] } }),
            ErrorKind::Invalid,
            "invalid mount config for type \"bind\": bind source path does not exist: /no/such/path",
        ),
        (
            json!({ "Image": "busybox", "HostConfig": { "Mounts": [
                { "Type": "image", "Source": "nobody", "Target": "/x" }] } }),
            ErrorKind::Invalid,
            "invalid mount config for type \"image\": No such image: nobody:latest: pull it first",
        ),
        (
            json!({ "Image": "busybox", "HostConfig": { "VolumesFrom": ["nobody"] } }),
            ErrorKind::Invalid,
            "No such container: nobody",
        ),
        (
            json!({ "Image": "busybox", "HostConfig": { "NetworkMode": "mine" } }),
            ErrorKind::Invalid,
            "network mine not found",
        ),
        (
            json!({ "Image": "busybox", "HostConfig": { "CapAdd": ["NO_SUCH"], "NetworkMode": "none",
                "Binds": ["fresh:/x", "/y"] } }),
            ErrorKind::Invalid,
            "",
        ),
    ] {
        let (actual_kind, text) = create_error(host, Some("box"), body.clone());
        assert_eq!(actual_kind, kind, "{body}: {text}");
        assert!(text.starts_with(message), "{text}");
    }

    // The name is available again, and no anonymous volume is left.
    host.create("box", "true", json!({}));
    let volumes = host.block_on(host.engine().volume_service().list(DiskUsageQuery::Skip)).unwrap();
    assert!(volumes.iter().all(|volume| volume.name == "fresh"), "{volumes:?}");
}

pub fn container_that_fails_to_start_stays_created_and_reports_the_error(host: &TestHost) {
    for (program, code) in [("nosuch", 127), ("/etc/passwd", 126)] {
        host.create(program.trim_start_matches("/etc/"), "", json!({ "Cmd": [program] }));
        let name = program.trim_start_matches("/etc/");

        let error = host.block_on(host.engine().start(name)).unwrap_err();

        assert_eq!(error.kind(), ErrorKind::Invalid, "{error}");
        let state = host.inspect(name).state;
        assert_eq!((state.status.as_str(), state.exit_code), ("created", code), "{error}");
        assert_eq!(state.error, error.message());
        assert!(host.dependencies().network.attached().is_empty());
    }
    host.create("gone", "", json!({ "Cmd": ["nosuch"], "HostConfig": { "AutoRemove": true } }));
    assert!(host.block_on(host.engine().start("gone")).is_err());
    assert_eq!(host.block_on(host.engine().start("gone")).unwrap_err().kind(), ErrorKind::NotFound);
}

pub fn process_runs_with_the_configured_settings(host: &TestHost) {
    let config = json!({
        "Env": ["GREETING=hello"], "WorkingDir": "/made/here", "User": "web", "Hostname": "known",
        "HostConfig": { "ReadonlyRootfs": true, "Tmpfs": { "/scratch": "size=64k" }, "ExtraHosts": ["db:192.0.2.7"],
            "NetworkMode": "bridge", "Dns": ["192.0.2.9"], "Ulimits": [{ "Name": "nofile", "Soft": 99, "Hard": 99 }] },
    });
    let script = "echo $GREETING; pwd; id -u; id -g; cat /etc/hostname; ulimit -n; touch /x || echo locked; \
                  touch /scratch/x && echo open; grep 192 /etc/hosts /etc/resolv.conf; exit 5";

    host.run("box", script, config);

    host.wait_until("it ends", || host.inspect("box").state.status == "exited");
    let logs = host.logs("box");
    let expected = ["hello", "/made/here", "33", "34", "known", "99", "locked", "open", "192.0.2.7\tdb"];
    for word in expected.into_iter().chain(["nameserver 192.0.2.9"]) {
        assert!(logs.contains(word), "{word} is not in {logs}");
    }
    assert_eq!(host.inspect("box").state.exit_code, 5);
}

pub fn only_shareable_ipc_namespaces_can_be_joined(host: &TestHost) {
    let ipc = |mode: &str| json!({ "HostConfig": { "IpcMode": mode } });
    host.run("private", "sleep 1000", json!({}));
    host.run("shareable", "sleep 1000", ipc("shareable"));
    host.create("intruder", "true", ipc("container:private"));

    host.run("guest", "true", ipc("container:shareable"));
    let error = host.block_on(host.engine().start("intruder")).unwrap_err();

    assert!(error.message().ends_with("create it with --ipc shareable"), "{error}");
}
