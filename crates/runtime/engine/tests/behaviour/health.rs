//! Tests of health checks.

use engine::HealthStatus;
use serde_json::{Value, json};

use crate::host::TestHost;

const MS: u64 = 1_000_000;

fn check(script: &str, fields: Value) -> Value {
    let mut check = json!({
        "Test": ["CMD-SHELL", script], "Interval": 50 * MS, "Timeout": 20_000 * MS, "Retries": 2,
    });
    check.as_object_mut().unwrap().extend(fields.as_object().unwrap().clone());
    json!({ "Healthcheck": check })
}

fn status(host: &TestHost, name: &str) -> String {
    host.inspect(name).state.health.map(|health| health.status).unwrap_or_default()
}

fn exec(host: &TestHost, name: &str, script: &str) {
    let body = json!({ "Cmd": ["sh", "-c", script], "AttachStdout": true });
    let body = engine_json::decode(body.to_string().as_bytes()).unwrap();
    let id = host.engine().exec_create(name, body).unwrap().id;
    let session = host.block_on(host.engine().exec_start(&id, engine_json::container::ExecStart::default()));
    host.attach_client(session.unwrap().unwrap()).read_to_end();
}

pub fn health_follows_the_check(host: &TestHost) {
    let mut receiver = host.engine().events().subscribe(None);
    // Failures count only after the first success, however late the test looks at the status.
    let start_period = json!({ "StartPeriod": 600_000 * MS, "StartInterval": 50 * MS });
    host.run("box", "exec sleep 1000", check("echo looked; test -e /tmp/well", start_period));
    let mut health_updates = host.engine().watch_health("box").unwrap();

    assert_eq!(status(host, "box"), "starting");
    exec(host, "box", "touch /tmp/well");
    host.block_on(health_updates.wait_for(|health| health.status == HealthStatus::Healthy)).unwrap();
    exec(host, "box", "rm /tmp/well");
    host.block_on(health_updates.wait_for(|health| health.status == HealthStatus::Unhealthy)).unwrap();

    let health = host.inspect("box").state.health.unwrap();
    assert!(health.failing_streak >= 2 && health.log.len() <= 5, "{health:?}");
    let last = health.log.last().unwrap();
    assert_eq!((last.exit_code, last.output.as_str()), (1, "looked\n"));
    let mut changes = String::new();
    host.wait_until("the changes are told", || {
        for event in std::iter::from_fn(|| receiver.try_next()) {
            changes.extend(event.action.strip_prefix("health_status: ").map(|status| format!("{status} ")));
        }
        changes.ends_with("healthy unhealthy ")
    });
    host.stop("box");
    assert_eq!(status(host, "box"), "unhealthy");
}

pub fn checks_that_hang_are_killed(host: &TestHost) {
    let config = check("echo begun; exec sleep 1000", json!({ "Timeout": 300 * MS, "Retries": 1 }));
    host.run("box", "exec sleep 500", config);

    host.wait_until("it is unhealthy", || status(host, "box") == "unhealthy");

    // On a loaded machine, a check may be killed before it has written anything.
    host.wait_until("a check is killed after it has begun", || {
        let log = host.inspect("box").state.health.unwrap().log;
        let expected = "Health check exceeded timeout (300ms): begun\n";
        log.iter().any(|check| check.exit_code == -1 && check.output == expected)
    });
    // Several processes start a check, and exit with or before it.
    let id = host.inspect("box").id;
    let pids = || host.block_on(host.dependencies().containers.pids(&id)).unwrap();
    host.wait_until("only the init process and a check are left", || pids().len() <= 2);
}

pub fn containers_without_a_check_have_no_health(host: &TestHost) {
    host.run("none", "exec sleep 1000", json!({ "Healthcheck": { "Test": ["NONE"] } }));
    host.run("open", "exec sleep 1000", json!({}));

    assert!(host.inspect("none").state.health.is_none() && host.inspect("open").state.health.is_none());
    assert_eq!(host.engine().watch_health("open").unwrap().borrow().status, HealthStatus::None);
}

pub fn health_checks_continue_after_a_daemon_restart(host: &TestHost) {
    host.run("box", "exec sleep 1000", check("true", json!({})));
    host.wait_until("it is well", || status(host, "box") == "healthy");

    host.restart_daemon();

    host.wait_until("it is well again", || status(host, "box") == "healthy");
    host.block_on(host.engine().pause("box")).unwrap();
    let last_result = host.inspect("box").state.health.unwrap().log.last().cloned();
    // Several intervals of the health check.
    host.sleep(300);
    let log = host.inspect("box").state.health.unwrap().log;
    host.block_on(host.engine().unpause("box")).unwrap();
    assert!(log.last().cloned() == last_result, "a frozen container is not checked");
}
