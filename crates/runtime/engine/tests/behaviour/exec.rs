//! Tests of exec processes.

use container::TerminalSize;
use engine::ErrorKind;
use engine_json::container::{ExecBody, ExecInspect, ExecStart};
use serde_json::{Value, json};

use crate::host::{Client, TestHost};

const FOREVER: &str = "exec sleep 1000";

fn body(fields: Value) -> ExecBody {
    let mut body = json!({ "AttachStdout": true, "AttachStderr": true });
    body.as_object_mut().unwrap().extend(fields.as_object().unwrap().clone());
    engine_json::decode(body.to_string().as_bytes()).unwrap()
}

fn shell(script: &str) -> ExecBody {
    body(json!({ "Cmd": ["sh", "-c", script] }))
}

/// Creates and starts an exec process; returns its ID and an attached client.
fn start_exec<'a>(host: &'a TestHost, name: &str, body: ExecBody) -> (String, Client<'a>) {
    let id = host.engine().exec_create(name, body).unwrap().id;
    let session = host.block_on(host.engine().exec_start(&id, ExecStart::default())).unwrap().unwrap();
    (id, host.attach_client(session))
}

fn inspect(host: &TestHost, id: &str) -> ExecInspect {
    host.block_on(host.engine().exec_inspect(id)).unwrap()
}

/// Waits until an exec process exits, and returns its exit code.
fn wait_for_exit_code(host: &TestHost, id: &str) -> i64 {
    host.wait_until("the command ends", || inspect(host, id).exit_code.is_some());
    inspect(host, id).exit_code.unwrap()
}

pub fn exec_reports_output_and_exit_code(host: &TestHost) {
    host.run("box", FOREVER, json!({}));

    let (id, client) = start_exec(host, "box", shell("echo out; echo err >&2; exit 7"));
    let output = client.read_to_end();

    assert_eq!(wait_for_exit_code(host, &id), 7);
    assert!(output.contains("out\n") && output.contains("err\n"), "{output:?}");
    let exec = inspect(host, &id);
    assert_eq!((exec.running, exec.pid), (false, 0));
    assert_eq!(exec.container_id, host.inspect("box").id);
    assert_eq!(exec.process_config.entrypoint, "sh");
    let again = host.block_on(host.engine().exec_start(&id, ExecStart::default())).unwrap().unwrap();
    assert_eq!(
        host.attach_client(again).read_to_end(),
        format!("Error: Exec command {id} has already run\r\n")
    );
    assert_eq!(inspect(host, &id).exit_code, Some(7));
    let detached = ExecStart { detach: true, ..ExecStart::default() };
    let error = host.block_on(host.engine().exec_start(&id, detached)).err().unwrap();
    assert_eq!(error.message(), format!("Error: Exec command {id} has already run"));
    assert_eq!(host.inspect("box").state.status, "running");
}

pub fn execs_emit_events(host: &TestHost) {
    host.run("box", FOREVER, json!({}));
    let mut receiver = host.engine().events().subscribe(None);

    let (id, client) = start_exec(host, "box", shell("exit 3"));
    client.read_to_end();
    wait_for_exit_code(host, &id);

    let mut events = Vec::new();
    host.wait_until("the end is told", || {
        events.extend(std::iter::from_fn(|| receiver.try_next()));
        events.iter().any(|event| event.action == "exec_die")
    });
    let actions: Vec<&str> = events.iter().map(|event| event.action.as_str()).collect();
    assert_eq!(actions, ["exec_create: sh -c exit 3", "exec_start: sh -c exit 3", "exec_die"]);
    assert!(events.iter().all(|event| event.actor.attributes["execID"] == id));
    assert_eq!(
        (&*events[2].actor.attributes["exitCode"], &*events[2].actor.attributes["name"]),
        ("3", "box")
    );
}

pub fn exec_start_failure_is_reported(host: &TestHost) {
    host.run("box", FOREVER, json!({}));

    let (id, client) = start_exec(host, "box", body(json!({ "Cmd": ["nosuch"] })));
    let output = client.read_to_end();
    let detached = host.engine().exec_create("box", body(json!({ "Cmd": ["/etc"] }))).unwrap().id;
    let options = ExecStart { detach: true, ..ExecStart::default() };
    let error = host.block_on(host.engine().exec_start(&detached, options)).err().unwrap();

    let expected_prefix =
        "OCI runtime exec failed: exec failed: unable to start container process: exec: \"nosuch\"";
    assert!(output.starts_with(expected_prefix) && output.ends_with("\r\n"), "{output:?}");
    assert_eq!((wait_for_exit_code(host, &id), wait_for_exit_code(host, &detached)), (127, 126));
    assert!(error.message().contains("exec: \"/etc\": is a directory"), "{error}");
}

pub fn exec_reads_stdin_until_eof(host: &TestHost) {
    host.run("box", FOREVER, json!({}));

    let (id, mut client) = start_exec(host, "box", body(json!({ "Cmd": ["cat"], "AttachStdin": true })));
    client.write_input("one\n");
    client.wait_for_text("one");
    client.write_input("two\n");
    client.close_input();

    assert_eq!(client.read_to_end(), "one\ntwo\n");
    assert_eq!(wait_for_exit_code(host, &id), 0);
}

pub fn exec_runs_with_the_configured_settings(host: &TestHost) {
    host.run("box", FOREVER, json!({ "Env": ["OWN=1", "BOTH=own"], "WorkingDir": "/tmp" }));

    let script = "echo $OWN $BOTH $MORE; pwd; id -u; id -g";
    let config = json!({
        "Cmd": ["sh", "-c", script], "Env": ["BOTH=asked", "MORE=2"], "User": "web", "WorkingDir": "/srv",
    });
    let (_, overridden) = start_exec(host, "box", body(config));
    let (_, inherited) = start_exec(host, "box", shell(script));

    assert_eq!(overridden.read_to_end(), "1 asked 2\n/srv\n33\n34\n");
    assert_eq!(inherited.read_to_end(), "1 own\n/tmp\n0\n0\n");
}

pub fn exec_tty_is_resized_and_detached(host: &TestHost) {
    host.run("box", FOREVER, json!({}));
    let mut receiver = host.engine().events().subscribe(None);
    let config = json!({
        "Cmd": ["sh"], "AttachStdin": true, "Tty": true, "DetachKeys": "ctrl-x,x", "ConsoleSize": [33, 77],
    });

    let (id, mut client) = start_exec(host, "box", body(config));
    client.write_input("stty size; echo $TERM\n");
    client.wait_for_text("33 77\r\n");
    client.wait_for_text("xterm\r\n");
    host.block_on(host.engine().exec_resize(&id, TerminalSize { rows: 20, columns: 50 })).unwrap();
    client.write_input("stty size\n");
    client.wait_for_text("20 50\r\n");
    client.write_input("\u{18}x");
    client.read_to_end();

    assert!(inspect(host, &id).running);
    assert_eq!(host.inspect("box").exec_ids, [id]);
    let actions: Vec<_> = std::iter::from_fn(|| receiver.try_next()).map(|event| event.action).collect();
    assert_eq!(actions.last().unwrap(), "exec_detach");
}

pub fn exec_needs_a_running_container(host: &TestHost) {
    let id = host.create("box", FOREVER, json!({}));
    let error_for = |fields| host.engine().exec_create("box", body(fields)).err().unwrap();

    let created = error_for(json!({ "Cmd": ["true"] }));
    host.start("box");
    let empty = error_for(json!({ "Cmd": [] }));
    let keys = error_for(json!({ "Cmd": ["true"], "DetachKeys": "ctrl-xx" }));
    host.block_on(host.engine().pause("box")).unwrap();
    let paused = error_for(json!({ "Cmd": ["true"] }));
    host.block_on(host.engine().unpause("box")).unwrap();
    let unknown = host.block_on(host.engine().exec_inspect("nosuch")).err().unwrap();

    assert_eq!(
        (created.kind(), created.message()),
        (ErrorKind::Conflict, &*format!("container {id} is not running"))
    );
    assert_eq!((empty.kind(), empty.message()), (ErrorKind::Invalid, "No exec command specified"));
    assert_eq!(keys.message(), "Invalid detach keys (ctrl-xx) provided");
    assert_eq!(paused.message(), "container box is paused, unpause the container before exec");
    assert_eq!((unknown.kind(), unknown.message()), (ErrorKind::NotFound, "No such exec instance: nosuch"));
}

pub fn commands_outlive_the_daemon(host: &TestHost) {
    host.run("box", FOREVER, json!({}));
    let (exited, client) = start_exec(host, "box", shell("exit 5"));
    client.read_to_end();
    wait_for_exit_code(host, &exited);
    let (running, client) =
        start_exec(host, "box", shell("echo begun; while ! test -e /tmp/go; do sleep 0.05; done; exit 6"));
    drop(client);

    host.restart_daemon();
    let recovered = inspect(host, &running);
    let (_, go) = start_exec(host, "box", shell("touch /tmp/go"));
    go.read_to_end();

    assert!(recovered.running && recovered.pid > 0);
    assert_eq!(wait_for_exit_code(host, &running), 6);
    assert_eq!(wait_for_exit_code(host, &exited), 5);
}
