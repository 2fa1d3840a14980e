use serde_json::{Value, json};

use super::until_interrupted;
use crate::fake;

fn service(status: Value) -> Value {
    json!({"ID": "abc", "Version": {"Index": 7}, "UpdateStatus": status,
        "Spec": {"Name": "web", "Mode": {"Replicated": {"Replicas": 2}}, "UpdateConfig": {"Monitor": 1_000_000},
            "TaskTemplate": {"ContainerSpec": {"Image": "nginx"}}}})
}

fn task(slot: u32) -> Value {
    json!({"ID": format!("t{slot}"), "ServiceID": "abc", "Slot": slot, "NodeID": "n1", "DesiredState": "running",
        "Status": {"State": "running"}})
}

fn cluster(status: Value) -> fake::Responses {
    fake::responses([
        ("GET /services/web", service(status.clone())),
        ("GET /services/abc", service(status)),
        ("POST /services/abc/update", json!({})),
        ("POST /services/create", json!({"ID": "abc"})),
        ("GET /tasks", json!([task(1), task(2)])),
        ("GET /nodes", json!([{"ID": "n1", "Status": {"State": "ready"}}])),
    ])
}

#[tokio::test]
async fn command_waits_until_all_tasks_run_and_are_stable() {
    let outcome = fake::run("service create --no-resolve-image --name web nginx", cluster(Value::Null)).await;

    assert_eq!(outcome.err, "");
    assert_eq!(
        outcome.out,
        "abc\noverall progress: 2 out of 2 tasks\n\
         verify: Waiting 1 seconds to verify that tasks are stable...\nverify: Service abc converged\n"
    );
    let tasks = outcome.requests.iter().find(|(route, _)| route.starts_with("GET /tasks")).unwrap();
    assert_eq!(
        tasks.0,
        "GET /tasks?filters=%7B%22_up-to-date%22%3A%7B%22true%22%3Atrue%7D%2C%22service%22%3A%7B%22abc%22%3Atrue%7D%7D"
    );
}

#[tokio::test]
async fn quiet_waits_without_printing_progress() {
    let outcome = fake::run("service scale -q web=2", cluster(Value::Null)).await;

    assert_eq!((outcome.out.as_str(), outcome.err.as_str()), ("web scaled to 2\n", ""));
    assert!(outcome.requests.iter().any(|(route, _)| route.starts_with("GET /tasks")));
}

#[tokio::test]
async fn update_that_stops_is_an_error() {
    for (state, expected_error) in [
        ("paused", "service update paused: too many failures"),
        ("rollback_paused", "service rollback paused: too many failures"),
        ("rollback_completed", "service rolled back: too many failures"),
    ] {
        let status = json!({"State": state, "Message": "too many failures"});

        let outcome = fake::run("service update --force web", cluster(status)).await;

        assert_eq!(outcome.err, format!("{expected_error}; see `drover service why web`\n"));
    }
}

#[tokio::test]
async fn requested_rollback_that_completes_is_a_success() {
    for command in ["service rollback web", "service update --rollback web"] {
        let status = json!({"State": "rollback_completed", "Message": "rollback completed"});

        let outcome = fake::run(command, cluster(status)).await;

        assert_eq!((outcome.code, outcome.err.as_str()), (0, ""), "{command}");
    }
}

#[tokio::test]
async fn update_that_is_rolled_back_is_an_error_even_if_the_old_tasks_are_stable() {
    let mut fake_responses = cluster(json!({"State": "rollback_started"}));
    let completed = service(json!({"State": "rollback_completed", "Message": "rollback completed"}));
    fake_responses.insert("GET /services/web #4".to_owned(), (200, completed));

    let outcome = fake::run("service update --force web", fake_responses).await;

    assert_eq!(
        (outcome.code, outcome.err.as_str()),
        (1, "service rolled back: rollback completed; see `drover service why web`\n")
    );
}

#[tokio::test]
async fn waiting_for_a_global_service_ends_if_no_node_is_eligible() {
    let finding =
        json!({"Tasks": [], "State": "no eligible node", "Since": "2020-01-01T00:00:00Z", "Nodes": []});
    for (mode, job_status, code) in [("Global", Value::Null, 0), ("GlobalJob", json!({}), 1)] {
        let mut service = service(Value::Null);
        (service["Spec"]["Mode"], service["JobStatus"]) = (json!({mode: {}}), job_status);
        let mut fake_responses = cluster(Value::Null);
        fake_responses.extend(fake::responses([
            ("GET /services/abc", service),
            ("GET /tasks", json!([])),
            ("GET /drover/services/abc/why", json!({"ID": "abc", "Name": "web", "Findings": [finding]})),
        ]));

        let outcome = fake::run("service create --no-resolve-image nginx", fake_responses).await;

        assert_eq!(outcome.code, code, "{}", outcome.err);
        assert!((outcome.out + &outcome.err).contains("eligible"), "{mode}");
    }
}

#[tokio::test]
async fn service_removal_ends_the_wait_for_convergence() {
    let mut fake_responses = cluster(Value::Null);
    fake_responses.remove("GET /services/abc");

    let outcome = fake::run("service create --no-resolve-image nginx", fake_responses).await;

    assert_eq!(
        (outcome.out.as_str(), outcome.err.as_str()),
        ("abc\n", "Error response from daemon: page not found\n")
    );
}

#[tokio::test]
async fn interrupt_ends_the_waiting_even_if_the_daemon_does_not_respond() {
    let dir = tempfile::tempdir().unwrap();

    let outcome = client::fake::run(dir.path(), fake::responses([]), "", async |context| {
        let interrupt = std::future::ready(Ok(()));
        until_interrupted(context, "drover service ps web", interrupt, async |_| std::future::pending().await)
            .await
    })
    .await;

    assert_eq!(
        (outcome.code, outcome.err.as_str()),
        (130, "\nOperation continuing in background.\nUse `drover service ps web` to check progress.\n")
    );
}

fn status_with_start(state: &str) -> Value {
    json!({"State": state, "StartedAt": "2024-01-01T00:00:00Z"})
}

#[tokio::test]
async fn update_that_only_scales_reports_that_an_earlier_one_stays_paused() {
    let outcome = fake::run("service update --replicas 3 web", cluster(status_with_start("paused"))).await;

    assert_eq!(outcome.code, 1);
    assert!(outcome.err.contains("The change is applied"), "{}", outcome.err);
}

#[tokio::test]
async fn status_of_a_scaling_ignores_the_replicas_of_an_unfinished_update() {
    for (state, count, is_sent) in [("paused", 3, true), ("updating", 3, true), ("paused", 2, false)] {
        let mut fake_responses = cluster(status_with_start(state));
        let mut failed = task(1);
        failed["Status"]["State"] = "failed".into();
        fake_responses.extend(fake::responses([("GET /tasks", json!([failed, task(2)]))]));

        let outcome = fake::run(&format!("service scale web={count}"), fake_responses).await;

        assert_eq!(outcome.code, 0, "{}", outcome.err);
        assert!(outcome.err.starts_with("WARNING: web: "), "{}", outcome.err);
        assert_eq!(outcome.requests.iter().any(|(route, _)| route.starts_with("POST")), is_sent, "{state}");
    }
}

#[tokio::test]
async fn scaling_during_a_rollback_succeeds_when_the_rollback_completes() {
    let mut fake_responses = cluster(status_with_start("rollback_started"));
    fake_responses
        .insert("GET /services/web #4".to_owned(), (200, service(status_with_start("rollback_completed"))));

    let outcome = fake::run("service scale web=3", fake_responses).await;

    assert_eq!((outcome.code, outcome.err.as_str()), (0, ""));
}

#[tokio::test]
async fn waiting_continues_after_an_election() {
    let mut fake_responses = cluster(Value::Null);
    fake_responses.insert("GET /tasks #1".to_owned(), (503, json!({"message": "no leader"})));

    let outcome = fake::run("service scale web=2", fake_responses).await;

    assert_eq!((outcome.code, outcome.err.as_str()), (0, ""));
}

#[tokio::test]
async fn stable_tasks_are_no_success_until_the_managers_have_completed_the_update() {
    let mut fake_responses = cluster(json!({"State": "updating"}));
    fake_responses.insert("GET /services/web #7".to_owned(), (200, service(json!({"State": "paused"}))));

    let outcome = fake::run("service update --force web", fake_responses).await;

    assert!(outcome.err.starts_with("service update paused"), "{}", outcome.err);
}

#[tokio::test]
async fn paused_rollback_reports_a_later_failure_if_its_task_has_left_the_history() {
    let mut fake_responses = cluster(json!({"State": "rollback_paused", "Message": "task deleted"}));
    let rejected = json!([{"ID": "t9", "Status": {"State": "rejected", "Err": "no such path"}}]);
    fake_responses.insert("GET /tasks".to_owned(), (200, rejected));

    let outcome = fake::run("service rollback web", fake_responses).await;

    assert!(outcome.err.contains("has failed: no such path"), "{}", outcome.err);
}

#[tokio::test]
async fn completed_update_with_waiting_replicas_is_not_called_converged() {
    for (command, state) in
        [("service update --force web", "completed"), ("service rollback web", "rollback_completed")]
    {
        let mut waiting = task(2);
        (waiting["NodeID"], waiting["Status"]) =
            (json!(""), json!({"State": "pending", "Err": "no suitable node"}));
        let mut fake_responses = cluster(json!({"State": state}));
        fake_responses.insert("GET /tasks".to_owned(), (200, json!([task(1), waiting])));

        let outcome = fake::run(command, fake_responses).await;

        assert_eq!(outcome.code, 0, "{}", outcome.err);
        assert!(outcome.out.ends_with("Service web updated, with waiting replicas\n"), "{}", outcome.out);
        assert!(
            outcome.err.contains("1 of 2 replicas run, and the rest wait: no suitable node"),
            "{}",
            outcome.err
        );
    }
}

#[tokio::test]
async fn only_an_update_that_adds_no_replica_leaves_replicas_waiting() {
    for (command, replicas_before, result) in [
        ("update --label-add x=y web", 2, "updated, with waiting replicas"),
        ("update --replicas 2 web", 3, "updated, with waiting replicas"),
        ("update --replicas 2 web", 1, "converged"),
        ("scale web=2", 2, "converged"),
    ] {
        let (mut before, mut waiting) = (service(Value::Null), task(2));
        before["Spec"]["Mode"]["Replicated"]["Replicas"] = json!(replicas_before);
        waiting["Status"] = json!({"State": "pending", "Err": "no suitable node"});
        let mut fake_responses = cluster(Value::Null);
        fake_responses.insert("GET /services/web #1".to_owned(), (200, before));
        for poll in 1..=3 {
            fake_responses.insert(format!("GET /tasks #{poll}"), (200, json!([task(1), waiting])));
        }

        let outcome = fake::run(&format!("service {command}"), fake_responses).await;

        assert_eq!(outcome.code, 0, "{}", outcome.err);
        assert!(outcome.out.ends_with(&format!("Service web {result}\n")), "{command}: {}", outcome.out);
        assert_eq!(outcome.err.contains("1 of 2 replicas run"), result != "converged", "{command}");
    }
}

#[tokio::test]
async fn scaling_waits_for_the_port_of_a_new_replica_and_does_not_fail_over_it() {
    let (mut waiting, mut failed) = (task(2), task(2));
    waiting["Status"] = json!({"State": "running", "Message": "waits for port 80", "AwaitedPorts": [80]});
    failed["Status"] = json!({"State": "failed", "Err": "exit 1"});
    for (last_response, reason) in [
        ((200, json!([task(1), task(2)])), None),
        ((200, json!([task(1)])), None),
        ((200, json!([task(1), failed])), Some("exit 1")),
        ((403, json!({"message": "denied"})), Some("waits for port 80")),
    ] {
        let mut fake_responses = cluster(Value::Null);
        fake_responses.insert("GET /tasks".to_owned(), (200, json!([task(1), waiting])));
        fake_responses.insert("GET /tasks #4".to_owned(), last_response);

        let outcome = fake::run("service scale web=2", fake_responses).await;

        let warning = reason.map(|reason| {
            format!("WARNING: web: 1 new replica gets no traffic ({reason}); see `drover service why web`\n")
        });
        assert!(outcome.out.contains("verify: A new replica waits for port 80"), "{}", outcome.out);
        assert_eq!((outcome.code, outcome.err), (0, warning.unwrap_or_default()));
    }
}

#[tokio::test]
async fn command_waits_for_the_copies_of_its_image_or_warns() {
    let why = |copies: Value| (200, json!({"Name": "web", "MissingCopies": copies}));
    for (last, warning) in [(json!([]), ""), (json!([{"Reason": "no space"}]), "WARNING: web: no space\n")] {
        let mut fake_responses = cluster(Value::Null);
        fake_responses
            .insert("GET /drover/services/abc/why #1".to_owned(), why(json!([{"InProgress": true}])));
        fake_responses.insert("GET /drover/services/abc/why".to_owned(), why(last));

        let outcome = fake::run("service create -q --no-resolve-image nginx", fake_responses).await;

        assert_eq!((outcome.code, outcome.err.as_str()), (0, warning));
    }
}

#[tokio::test]
async fn update_that_completes_without_its_image_warns() {
    let mut fake_responses = cluster(json!({"State": "completed"}));
    let why = json!({"Name": "web", "Findings": [{"State": "update not applied", "Reason": "no image"}]});
    fake_responses.insert("GET /drover/services/web/why".to_owned(), (200, why));

    let outcome = fake::run("service update -q --force web", fake_responses).await;

    assert_eq!((outcome.code, outcome.err.as_str()), (0, "WARNING: web: no image\n"));
}

#[test]
fn state_is_not_repeated_in_its_reason() {
    let text = super::with_reason("service update paused", "update paused due to a failure");

    assert_eq!(text, "service update paused due to a failure");
}

#[tokio::test]
async fn paused_update_prints_the_advice_of_the_managers() {
    let finding = json!({"Tasks": [], "State": "update paused", "Since": "2020-01-01T00:00:00Z", "Nodes": [],
        "Help": "roll back"});
    let mut fake_responses = cluster(json!({"State": "paused"}));
    let explanation = json!({"ID": "abc", "Name": "web", "Findings": [finding]});
    fake_responses.extend(fake::responses([("GET /drover/services/abc/why", explanation)]));

    let outcome = fake::run("service update --force web", fake_responses).await;

    assert!(outcome.err.ends_with("\nroll back\n"), "{}", outcome.err);
}
