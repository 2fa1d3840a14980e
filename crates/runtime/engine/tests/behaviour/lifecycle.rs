//! Tests of container operations and their errors.

use engine::{DiskUsageQuery, Error, ErrorKind, LogsOptions, RemoveOptions, StopOptions};
use serde_json::json;

use crate::host::TestHost;

fn error_of(result: Result<(), Error>) -> (ErrorKind, String) {
    let error = result.unwrap_err();
    (error.kind(), error.message().to_owned())
}

fn conflict(text: String) -> (ErrorKind, String) {
    (ErrorKind::Conflict, text)
}

pub fn invalid_lifecycle_operations_are_refused(host: &TestHost) {
    let engine = host.engine();
    let id = host.create("box", "exec sleep 1000", json!({}));
    let run_verb = |verb: &str| match verb {
        "start" => host.block_on(engine.start("box")),
        "stop" => host.block_on(engine.stop("box", StopOptions { timeout: Some(0), signal: None })),
        "kill" => host.block_on(engine.kill("box", Some("TERM"))),
        "pause" => host.block_on(engine.pause("box")),
        "unpause" => host.block_on(engine.unpause("box")),
        _ => host.block_on(engine.remove("box", RemoveOptions::default())),
    };

    assert_eq!(error_of(run_verb("stop")).0, ErrorKind::NotModified);
    let not_running = format!("container {id} is not running");
    assert_eq!(error_of(run_verb("kill")), conflict(format!("cannot kill container: box: {not_running}")));
    assert_eq!(error_of(run_verb("pause")), conflict(not_running));
    assert_eq!(error_of(run_verb("unpause")), conflict(format!("Container {id} is not paused")));
    run_verb("start").unwrap();
    assert_eq!(error_of(run_verb("start")).0, ErrorKind::NotModified);
    let reason = "container is running: stop the container before removing or force remove";
    assert_eq!(error_of(run_verb("rm")), conflict(format!("cannot remove container \"/box\": {reason}")));
    run_verb("pause").unwrap();
    assert_eq!(host.inspect("box").state.status, "paused");
    assert_eq!(error_of(run_verb("pause")), conflict(format!("container {id} is already paused")));
    let reason = "container is paused and must be unpaused first";
    assert_eq!(error_of(run_verb("rm")), conflict(format!("cannot remove container \"/box\": {reason}")));
    run_verb("unpause").unwrap();
    run_verb("stop").unwrap();
    let state = host.inspect("box").state;
    assert_eq!((state.status.as_str(), state.exit_code, state.pid), ("exited", 137, 0));
    run_verb("rm").unwrap();
    assert_eq!(error_of(run_verb("start")), (ErrorKind::NotFound, "No such container: box".to_owned()));
}

pub fn containers_are_stopped_by_signals_and_restarted(host: &TestHost) {
    let engine = host.engine();
    let script = "trap 'echo asked; exit 7' USR1; echo ready; while :; do sleep 0.05; done";
    host.run("box", script, json!({ "StopSignal": "SIGUSR1" }));
    host.wait_until("it is ready", || host.logs("box").contains("ready"));

    host.block_on(engine.stop("box", StopOptions::default())).unwrap();
    assert_eq!(host.inspect("box").state.exit_code, 7);
    host.start("box");
    host.wait_until("it is ready again", || host.logs("box").matches("ready").count() == 2);
    host.block_on(engine.restart("box", StopOptions::default())).unwrap();
    host.wait_until("it is ready once more", || host.logs("box").matches("ready").count() == 3);
    host.block_on(engine.kill("box", None)).unwrap();

    assert_eq!(host.inspect("box").state.exit_code, 137);
    assert_eq!(host.logs("box").matches("asked").count(), 2);
    // The writable layer is kept between runs.
    host.run("keeps", "test -e /tmp/x && echo again; touch /tmp/x", json!({}));
    host.wait_until("it ends", || host.inspect("keeps").state.status == "exited");
    host.start("keeps");
    host.wait_until("it ends again", || host.logs("keeps").contains("again"));
}

pub fn names_and_limits_change(host: &TestHost) {
    let engine = host.engine();
    host.run("box", "exec sleep 1000", json!({ "HostConfig": { "Memory": 64 << 20 } }));
    host.create("other", "true", json!({}));

    let name_error = error_of(host.block_on(engine.rename("box", "other")));
    host.block_on(engine.rename("box", "renamed")).unwrap();
    let limits = br#"{"Memory": 134217728, "MemorySwap": -1, "RestartPolicy": {"Name": "on-failure"}}"#;
    host.block_on(engine.update("renamed", engine_json::decode(limits).unwrap())).unwrap();
    let too_little = engine_json::decode(br#"{"Memory": 1}"#).unwrap();
    let error = host.block_on(engine.update("renamed", too_little)).unwrap_err();

    assert_eq!(name_error.0, ErrorKind::Conflict);
    let inspect = host.inspect("renamed");
    assert_eq!((inspect.name.as_str(), inspect.host_config.resources.memory), ("/renamed", 128 << 20));
    assert_eq!(inspect.host_config.restart_policy.name, "on-failure");
    assert!(error.message().ends_with("Minimum memory limit allowed is 6MB"), "{error}");
    host.create("box", "true", json!({}));
}

pub fn processes_are_listed_as_ps_does(host: &TestHost) {
    host.run("box", "sleep 1001 & exec sleep 1002", json!({}));
    let list_processes = |arguments: &str| host.block_on(host.engine().top("box", arguments)).unwrap();

    let commands = || {
        let top = list_processes("-eo pid,cmd");
        assert_eq!(top.titles, ["PID", "CMD"]);
        let mut commands: Vec<_> = top.processes.into_iter().map(|mut fields| fields.remove(1)).collect();
        commands.sort_unstable();
        commands
    };

    host.wait_until("both run", || commands() == ["sleep 1001", "sleep 1002"]);
    assert!(host.block_on(host.engine().top("box", "-eo cmd")).is_err());
}

pub fn unused_containers_are_pruned(host: &TestHost) {
    host.run("runs", "exec sleep 1000", json!({}));
    host.create("kept", "true", json!({ "Labels": { "keep": "" } }));
    host.create("goes", "true", json!({}));
    let filters = engine_json::Filters::parse(r#"{"label!":["keep"]}"#).unwrap();

    let pruned = host.block_on(host.engine().prune(filters)).unwrap();

    assert_eq!(pruned.containers_deleted.len(), 1);
    assert_eq!(
        (host.inspect("runs").state.status, host.inspect("kept").state.status),
        ("running".into(), "created".into())
    );
}

pub fn many_containers_are_created_and_removed_concurrently(host: &TestHost) {
    let operations = (0..20).map(|number| {
        let engine = host.engine();
        async move {
            let body = json!({ "Image": "busybox", "Cmd": ["true"], "Volumes": { "/store": {} },
                "HostConfig": { "NetworkMode": "bridge", "AutoRemove": number % 2 == 0 } });
            let body = engine_json::decode(body.to_string().as_bytes()).unwrap();
            let id = engine.create(None, body).await.unwrap().id;
            let exit = engine.wait(&id, engine::WaitCondition::NextExit).unwrap();
            engine.start(&id).await.unwrap();
            assert_eq!(exit.await, 0);
            match engine.remove(&id, RemoveOptions { force: true, volumes: true, link: false }).await {
                Err(error) if !matches!(error.kind(), ErrorKind::NotFound | ErrorKind::Conflict) => {
                    panic!("{error}")
                }
                Ok(()) | Err(_) => {}
            }
        }
    });
    host.block_on(async {
        let tasks: Vec<_> = operations.map(tokio::spawn).collect();
        for task in tasks {
            task.await.unwrap();
        }
    });

    host.wait_until("all are gone", || {
        host.block_on(host.engine().list(engine::DiskUsageQuery::Skip)).is_empty()
            && host
                .block_on(host.engine().volume_service().list(engine::DiskUsageQuery::Skip))
                .unwrap()
                .is_empty()
    });
}

pub fn containers_are_listed_newest_first(host: &TestHost) {
    let created: Vec<String> =
        (0..5).map(|number| host.create(&format!("c{number}"), "true", json!({}))).collect();

    let containers = host.block_on(host.engine().list(DiskUsageQuery::Skip));

    let ids: Vec<String> = containers.into_iter().rev().map(|summary| summary.id).collect();
    assert_eq!(ids, created);
}

pub fn files_of_a_container_are_found_on_the_host(host: &TestHost) {
    host.create("box", "echo said; exec sleep 1000", json!({ "Hostname": "inner" }));
    let before = host.inspect("box");
    host.start("box");
    host.wait_until("it has spoken", || host.logs("box").contains("said"));
    let read = |path: &str| std::fs::read_to_string(path).unwrap_or_else(|error| panic!("{path}: {error}"));

    let inspect = host.inspect("box");

    assert_eq!(before.hosts_path, "");
    assert_eq!(read(&inspect.hostname_path), "inner\n");
    assert!(read(&inspect.hosts_path).contains("localhost"));
    assert!(!inspect.resolv_conf_path.is_empty());
    read(&inspect.resolv_conf_path);
    assert!(read(&inspect.log_path).contains("said"));

    let config = json!({ "HostConfig": { "LogConfig": { "Type": "none" } } });
    host.run("silent", "exec sleep 1000", config);
    assert_eq!(host.inspect("silent").log_path, "");
    let options = LogsOptions { stdout: true, ..LogsOptions::default() };
    let error = host.engine().logs("silent", &options).err().unwrap();
    assert_eq!(error.kind(), ErrorKind::NotImplemented);
    assert_eq!(error.message(), "configured logging driver does not support reading");
}

pub fn unknown_users_are_refused_as_docker_does(host: &TestHost) {
    for (user, expected) in [
        ("nobody-here", "unable to find user nobody-here: no matching entries in passwd file"),
        ("0:no-group", "unable to find group no-group: no matching entries in group file"),
    ] {
        host.create("box", "true", json!({ "User": user }));
        let result = host.block_on(host.engine().start("box"));
        assert_eq!(error_of(result), (ErrorKind::Internal, expected.to_owned()));
        host.remove("box");
    }
}
