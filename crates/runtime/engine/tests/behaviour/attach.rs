//! Tests of attach, logs and stats.

use engine::{AttachOptions, LogsOptions, WaitCondition};
use serde_json::json;

use crate::host::{Client, TestHost};

fn attach<'a>(host: &'a TestHost, name: &str, options: &AttachOptions) -> Client<'a> {
    let session = host.block_on(host.engine().attach(name, options)).unwrap();
    host.attach_client(session)
}

fn output() -> AttachOptions {
    AttachOptions { stream: true, stdout: true, stderr: true, ..AttachOptions::default() }
}

fn all_streams() -> AttachOptions {
    AttachOptions { stdin: true, ..output() }
}

pub fn client_attached_before_start_receives_all_output(host: &TestHost) {
    host.create("box", "echo first; echo second >&2", json!({}));
    let mut receiver = host.engine().events().subscribe(None);

    let client = attach(host, "box", &output());
    let exit = host.engine().wait("box", WaitCondition::NextExit).unwrap();
    host.start("box");

    assert_eq!(host.block_on(exit), 0);
    let text = client.read_to_end();
    assert!(text.contains("first\n") && text.contains("second\n"), "{text:?}");
    let actions: Vec<_> = std::iter::from_fn(|| receiver.try_next()).map(|event| event.action).collect();
    assert_eq!(actions, ["attach", "connect", "start", "disconnect", "die"]);
}

pub fn earlier_output_comes_first(host: &TestHost) {
    host.run("box", "echo before; while ! test -e /tmp/go; do sleep 0.05; done; echo after", json!({}));
    host.wait_until("it has said something", || host.logs("box") == "before\n");

    let logs_only = attach(host, "box", &AttachOptions { stream: false, logs: true, ..output() });
    assert_eq!(logs_only.read_to_end(), "before\n");
    let combined = attach(host, "box", &AttachOptions { logs: true, ..output() });
    let body = engine_json::decode(br#"{"Cmd": ["touch", "/tmp/go"]}"#).unwrap();
    let go = host.engine().exec_create("box", body).unwrap().id;
    let options =
        engine_json::container::ExecStart { detach: true, ..engine_json::container::ExecStart::default() };
    host.block_on(host.engine().exec_start(&go, options)).unwrap();

    assert_eq!(combined.read_to_end(), "before\nafter\n");
}

pub fn stdin_once_closes_stdin_with_its_client(host: &TestHost) {
    host.create("box", "cat; echo over", json!({ "OpenStdin": true, "StdinOnce": true }));

    let mut client = attach(host, "box", &all_streams());
    host.start("box");
    client.write_input("hello\n");
    client.wait_for_text("hello");
    client.close_input();

    assert_eq!(client.read_to_end(), "hello\nover\n");
}

pub fn detach_keys_detach_from_a_tty(host: &TestHost) {
    host.create("box", "exec sh", json!({ "OpenStdin": true, "Tty": true }));
    let mut receiver = host.engine().events().subscribe(None);
    let mut first = attach(host, "box", &all_streams());
    host.start("box");

    host.block_on(host.engine().resize("box", container::TerminalSize { rows: 21, columns: 43 })).unwrap();
    first.write_input("stty size\n");
    first.wait_for_text("21 43\r\n");
    first.write_input("\u{10}\u{11}");
    first.read_to_end();
    let mut second = attach(host, "box", &all_streams());
    second.write_input("echo $((40 + 2))\n");
    second.wait_for_text("42\r\n");

    assert_eq!(host.inspect("box").state.status, "running");
    let actions: Vec<_> = std::iter::from_fn(|| receiver.try_next()).map(|event| event.action).collect();
    assert_eq!(actions, ["attach", "connect", "start", "resize", "detach", "attach"]);
}

pub fn logs_respect_the_request_options(host: &TestHost) {
    let config = json!({
        "Labels": { "tier": "front" },
        "HostConfig": { "LogConfig": { "Type": "json-file", "Config": { "labels": "tier" } } },
    });
    host.run("box", "echo 1; echo 2; echo x >&2; echo 3", config);
    host.block_on(host.engine().wait("box", WaitCondition::NotRunning).unwrap());
    let read = |options: LogsOptions| {
        let mut bytes = Vec::new();
        host.block_on(async {
            let mut logs = host.engine().logs("box", &options).unwrap();
            while let Some(chunk) = logs.next().await {
                bytes.extend(chunk);
            }
        });
        crate::host::texts(&bytes)
    };
    let both_streams = LogsOptions { stdout: true, stderr: true, ..LogsOptions::default() };

    let all = read(LogsOptions { follow: true, ..both_streams.clone() });
    let last = read(LogsOptions { tail: Some(1), stderr: false, ..both_streams.clone() });
    let details = read(LogsOptions { details: true, tail: Some(1), stderr: false, ..both_streams.clone() });
    let timed = read(LogsOptions { timestamps: true, ..both_streams.clone() });
    let error = host.engine().logs("box", &LogsOptions::default()).err().unwrap();

    assert_eq!(all.len(), "1\n2\nx\n3\n".len());
    assert_eq!((last.as_str(), details.as_str()), ("3\n", "tier=front 3\n"));
    assert!(timed.lines().all(|line| line.len() == "2006-01-02T15:04:05.000000000Z 1".len()), "{timed}");
    assert_eq!(error.message(), "Bad parameters: you must choose at least one stream");
}

pub fn stats_match_the_kernel_counters(host: &TestHost) {
    let config = json!({ "HostConfig": { "Memory": 64 << 20, "PidsLimit": 50 } });
    let id = host.run("box", "dd if=/dev/zero of=/dev/null bs=1M count=200; exec sleep 1000", config);
    let stats = || host.block_on(host.engine().stats("box")).unwrap();
    host.wait_until("it uses the processor", || stats().cpu_stats.cpu_usage.total_usage > 1_000_000);

    let running = stats();
    host.stop("box");
    let ended = stats();

    assert_eq!((running.name.as_str(), running.id.as_str()), ("/box", id.as_str()));
    assert_eq!((running.memory_stats.limit, running.pids_stats.limit), (64 << 20, 50));
    assert!(running.memory_stats.usage > 0 && running.pids_stats.current > 0);
    assert!(running.cpu_stats.system_cpu_usage > running.cpu_stats.cpu_usage.total_usage);
    let inactive =
        ["total_inactive_file", "inactive_file"].map(|name| running.memory_stats.stats.contains_key(name));
    assert!(inactive.contains(&true), "clients take the files in memory off");
    assert_eq!((ended.name.as_str(), ended.cpu_stats.cpu_usage.total_usage), ("/box", 0));
}
