//! The life cycle of a container.

use std::time::{Duration, Instant};

use container::{Error, Phase, Removal, Signal, Spec};
use nix::sys::signal::{Signal as Kernel, kill};
use nix::unistd::Pid;

use crate::host::{TestHost, wait_until};

pub fn exit_code_and_signals_are_reported(host: &TestHost) {
    assert_eq!(host.output(&host.script("seven", "exit 7")).0.code, 7);

    host.run(&host.script("killed", "sleep 100"));
    host.runtime.block_on(host.handle().signal("killed", Signal::KILL)).unwrap();

    assert_eq!(host.wait("killed").code, 137);
}

pub fn stop_sends_sigkill_after_the_grace_period(host: &TestHost) {
    host.run(
        &host.script("polite", "trap 'echo bye; exit 3' TERM; echo ready; while :; do sleep 0.05; done"),
    );
    host.run(&host.script("deaf", "trap '' TERM; echo ready; while :; do sleep 1; done"));
    host.wait_for_log("polite", "ready");
    host.wait_for_log("deaf", "ready");
    let stop = |id, grace| {
        let started = Instant::now();
        let exit = host.runtime.block_on(host.handle().stop(id, None, grace)).unwrap();
        (exit.code, started.elapsed())
    };

    let (code, _) = stop("polite", Duration::from_secs(20));
    assert_eq!((code, host.log_text("polite").as_str()), (3, "ready\nbye\n"));

    let grace = Duration::from_millis(300);
    let (code, duration) = stop("deaf", grace);
    assert_eq!(code, 137);
    assert!(duration >= grace, "{duration:?}");
}

pub fn only_a_process_1_with_the_default_action_lacks_a_stop_handler(host: &TestHost) {
    for (id, trap) in [("handles", "trap 'exit 3' TERM"), ("ignores", "trap '' TERM"), ("default", "true")] {
        host.run(&host.script(id, &format!("{trap}; echo ready; while :; do sleep 100; done")));
        host.wait_for_log(id, "ready");
    }

    // The answer is uncertain while the process is runnable.
    wait_until(|| host.handle().lacks_stop_handler("default"));

    assert!(!host.handle().lacks_stop_handler("handles"));
    assert!(!host.handle().lacks_stop_handler("ignores"));
}

pub fn container_outlives_its_handle(host: &TestHost) {
    let mut spec = host.script("lasting", "trap 'exit 5' TERM; echo begin; while :; do sleep 0.05; done");
    spec.labels.insert("who".into(), "me".into());
    host.run(&spec);
    let before = host.handle().status("lasting").unwrap();

    host.reopen();

    let after = host.handle().status("lasting").unwrap();
    assert_eq!(after, before);
    assert_eq!(after.labels["who"], "me");
    host.wait_for_log("lasting", "begin");
    let exit = host.runtime.block_on(host.handle().stop("lasting", None, Duration::from_secs(20))).unwrap();
    assert_eq!(exit.code, 5);
}

pub fn killing_the_shim_kills_its_container(host: &TestHost) {
    host.run(&host.script("orphan", "sleep 1000"));
    let (pid, shim) = (host.pid("orphan"), host.shim_of("orphan"));

    kill(Pid::from_raw(shim), Kernel::SIGKILL).unwrap();

    let exit = host.wait("orphan");
    assert_eq!(exit.code, 137);
    assert!(exit.error.unwrap().contains("shim was killed"));
    wait_until(|| kill(Pid::from_raw(pid), None).is_err());
}

pub fn shim_killed_while_no_daemon_runs_is_noticed(host: &TestHost) {
    host.run(&host.script("orphan", "sleep 1000"));
    let (pid, shim) = (host.pid("orphan"), host.shim_of("orphan"));
    // The old handle must not notice the exit first: the shim is stopped, and the handle replaced without being used.
    kill(Pid::from_raw(shim), Kernel::SIGSTOP).unwrap();
    kill(Pid::from_raw(shim), Kernel::SIGKILL).unwrap();

    host.reopen();

    assert!(matches!(host.handle().status("orphan").unwrap().phase, Phase::Exited(exit) if exit.code == 137));
    wait_until(|| kill(Pid::from_raw(pid), None).is_err());
}

pub fn exit_while_no_daemon_runs_is_recorded(host: &TestHost) {
    host.run(&host.script("brief", "sleep 0.2; exit 9"));
    host.reopen();

    assert_eq!(host.wait("brief").code, 9);
    host.reopen();
    assert_eq!(host.wait("brief").code, 9);
}

pub fn unknown_command_is_refused_with_dockers_error_message(host: &TestHost) {
    let start_error = |args: &[&str]| {
        let spec = Spec { args: args.iter().map(|a| a.to_string()).collect(), ..host.script("no", "") };
        let containers = host.handle();
        let error = host.runtime.block_on(async {
            containers.create(&spec).await?;
            containers.start("no").await
        });
        if containers.status("no").is_ok() {
            host.wait("no");
            host.remove("no");
        }
        match error.unwrap_err() {
            Error::Command { message, code, .. } => (message, code),
            other => panic!("{other}"),
        }
    };

    assert_eq!(start_error(&["foo"]), ("exec: \"foo\": executable file not found in $PATH".into(), 127));
    assert_eq!(start_error(&["/foo"]), ("exec: \"/foo\": stat /foo: no such file or directory".into(), 127));
    assert_eq!(start_error(&["/etc/passwd"]), ("exec: \"/etc/passwd\": permission denied".into(), 126));
    assert_eq!(start_error(&["/bin/broken"]), ("exec /bin/broken: exec format error".into(), 126));
}

pub fn verified_program_is_refused_at_creation_or_runs_as_init(host: &TestHost) {
    let verified = |id, script| Spec { verifies_program: true, ..host.script(id, script) };
    let broken = Spec { args: vec!["/bin/broken".into()], ..verified("broken", "") };

    let error = host.runtime.block_on(host.handle().create(&broken)).unwrap_err();
    let (_, output) = host.output(&verified("once", "echo $$"));

    assert!(error.to_string().contains("exec /bin/broken: exec format error"), "{error}");
    assert_eq!(output.trim(), "1");
}

pub fn exited_container_starts_again_with_its_files(host: &TestHost) {
    let (_, output) = host.output(&host.script("again", "cat /kept; echo saved > /kept"));
    assert!(output.contains("No such file"), "{output}");

    host.runtime.block_on(host.handle().start("again")).unwrap();
    host.wait("again");

    assert!(host.log_text("again").ends_with("saved\n"));
}

pub fn created_container_can_be_removed(host: &TestHost) {
    let containers = host.handle();
    host.runtime.block_on(containers.create(&host.script("parked", "true"))).unwrap();
    assert_eq!(containers.status("parked").unwrap().phase, Phase::Created);
    let result = host.runtime.block_on(containers.create(&host.script("parked", "true")));
    assert!(matches!(result, Err(Error::Exists { .. })), "{result:?}");

    host.reopen();
    assert_eq!(host.handle().status("parked").unwrap().phase, Phase::Created);

    host.runtime.block_on(host.handle().remove("parked", Removal::OnlyStopped)).unwrap();
    host.assert_clean();
}

pub fn invalid_specs_leave_nothing_behind(host: &TestHost) {
    let valid_spec = host.script("bad", "true");
    let cases = [
        (Spec { id: "../x".into(), ..valid_spec.clone() }, "id"),
        (Spec { args: vec![], ..valid_spec.clone() }, "no command"),
        (Spec { layers: vec!["/nowhere/at/all".into()], ..valid_spec.clone() }, "/nowhere/at/all"),
        (
            Spec { user: "nobody-here".into(), ..valid_spec.clone() },
            "unable to find user nobody-here: no matching entries in passwd file",
        ),
        (Spec { capabilities_add: vec!["FLY".into()], ..valid_spec.clone() }, "FLY"),
        (
            Spec { network_namespace: Some("/nowhere/net".into()), ..valid_spec.clone() },
            "could not be created",
        ),
    ];
    for (spec, expected) in cases {
        let error = host.runtime.block_on(host.handle().create(&spec)).unwrap_err().to_string();
        assert!(error.contains(expected), "{error}");
        host.assert_clean();
    }
    let result = host.runtime.block_on(host.handle().start("nothing"));
    assert!(matches!(result, Err(Error::NotFound { .. })));
}

pub fn containers_can_be_started_concurrently(host: &TestHost) {
    let containers = host.handle();
    host.runtime.block_on(async {
        let mut tasks = tokio::task::JoinSet::new();
        for number in 0..20 {
            let (containers, spec) = (containers.clone(), host.script(&format!("c{number}"), "sleep 100"));
            tasks.spawn(async move {
                containers.create(&spec).await.unwrap();
                containers.start(&spec.id).await.unwrap();
            });
        }
        tasks.join_all().await;
    });

    let running = host.handle().list().into_iter().filter(|s| matches!(s.phase, Phase::Running(_))).count();
    assert_eq!(running, 20);
}
