use serde_json::{Value, json};

use super::until_interrupted;
use crate::fake;

const PROGRESS: &str = "GET /drover/services/web/progress";
const PROBE: &str = "GET /drover/stacks/-/progress";
const CREATE: &str = "service create --no-resolve-image nginx";

fn report(phase: &str, message: &str) -> Value {
    json!({"Name": "web", "Phase": phase, "Baseline": "2024-01-01T00:00:00Z", "Done": 2, "Wanted": 2,
        "Message": message})
}

/// Returns a cluster whose reports are these, of which the last one stays.
fn cluster(reports: &[Value]) -> fake::Responses {
    let spec = json!({"Name": "web", "Mode": {"Replicated": {"Replicas": 2}},
        "TaskTemplate": {"ContainerSpec": {"Image": "nginx"}}});
    let mut all = fake::responses([
        ("GET /services/web", json!({"ID": "abc", "Spec": spec})),
        (PROBE, json!([])),
        ("POST /services/abc/update", json!({})),
        ("POST /services/create", json!({"ID": "web"})),
    ]);
    for (index, report) in reports.iter().enumerate() {
        all.insert(format!("{PROGRESS} #{}", index + 1), (200, report.clone()));
        all.insert(PROGRESS.to_owned(), (200, report.clone()));
    }
    all
}

#[tokio::test]
async fn command_prints_the_reports_until_a_success() {
    let mut starting = report("starting", "");
    starting["Done"] = json!(1);
    starting["Tasks"] = json!([{"Label": "2/2", "State": "pending", "Error": "no node"}]);
    let mut succeeded = report("succeeded", "converged");
    succeeded["Notes"] = json!(["a note"]);

    let outcome = fake::run(CREATE, cluster(&[starting, report("verifying", ""), succeeded])).await;

    assert_eq!((outcome.code, outcome.err.as_str()), (0, "WARNING: web: a note\n"));
    assert_eq!(
        outcome.out,
        "web\noverall progress: 1 out of 2 tasks\n2/2: no node\noverall progress: 2 out of 2 tasks\n\
         verify: Waiting 1 seconds to verify that tasks are stable...\nverify: Service web converged\n"
    );
}

#[tokio::test]
async fn command_names_its_operation_and_the_baseline_before_its_write() {
    for (command, operation) in [
        ("update --force web", "update"),
        ("update web", "retry"),
        ("restart web", "update"),
        ("scale web=3", "scale"),
        ("rollback web", "rollback"),
        ("update --rollback web", "rollback"),
    ] {
        let reports = [report("failed", "earlier"), report("succeeded", "converged")];

        let outcome = fake::run(&format!("service {command} -q"), cluster(&reports)).await;

        let routes = outcome.requests.iter().map(|(route, _)| route);
        let routes = Vec::from_iter(routes.filter(|it| it.starts_with(PROGRESS) || it.starts_with("POST")));
        let expected = format!("{PROGRESS}?operation={operation}&since=2024-01-01T00");
        assert_eq!((outcome.code, routes.len(), outcome.out.lines().count()), (0, 3, 1), "{}", outcome.err);
        assert!(routes[1].starts_with("POST") && routes[2].starts_with(&expected), "{routes:?}");
    }
}

#[tokio::test]
async fn failure_is_an_error_with_its_task_and_its_consequences() {
    let mut failed = report("failed", "service rolled back");
    failed["Reason"] = json!("rollback completed");
    (failed["FailedTask"], failed["Notes"]) = (json!("t1"), json!(["revision 1 of web serves"]));
    let mut all = cluster(&[failed]);
    all.extend(fake::responses([
        ("GET /tasks/t1", json!({"ServiceID": "abc", "Status": {"State": "rejected", "Err": "no path"}})),
        ("GET /services/abc", json!({"Spec": {"Name": "web"}, "UpdateStatus": {}})),
    ]));

    let outcome = fake::run("service update --force web", all).await;

    assert_eq!(outcome.code, 1);
    assert_eq!(
        outcome.err,
        "a task of web has failed: no path\n\
         service rolled back: rollback completed; see `drover service why web`\nrevision 1 of web serves\n"
    );
}

#[tokio::test]
async fn daemon_without_reports_gets_only_a_detached_write() {
    for command in ["create --no-resolve-image FLAG nginx", "scale FLAG web=3", "update --force FLAG web"] {
        for (flag, is_written) in [("", false), ("--detach", true)] {
            let mut all = cluster(&[]);
            all.remove(PROBE);

            let outcome = fake::run(&format!("service {}", command.replace("FLAG", flag)), all).await;

            let has_posted = outcome.requests.iter().any(|(route, _)| route.starts_with("POST"));
            assert_eq!((outcome.code == 0, has_posted), (is_written, is_written), "{command} {flag}");
            assert_eq!(outcome.err.contains("pass --detach"), !is_written, "{}", outcome.err);
        }
    }
}

#[tokio::test]
async fn service_removal_ends_the_wait() {
    let outcome = fake::run(CREATE, cluster(&[])).await;

    assert_eq!((outcome.code, outcome.err.as_str()), (1, "Error response from daemon: page not found\n"));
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

#[tokio::test]
async fn waiting_continues_after_an_election() {
    let mut all = cluster(&[report("succeeded", "converged")]);
    all.insert(format!("{PROGRESS} #1"), (503, json!({"message": "no leader"})));

    let outcome = fake::run(CREATE, all).await;

    assert_eq!((outcome.code, outcome.err.as_str()), (0, ""));
}

#[tokio::test]
async fn scaling_to_the_present_number_does_not_resume_a_paused_update() {
    for (count, is_sent) in [(3, true), (2, false)] {
        let mut all = cluster(&[report("succeeded", "converged")]);
        all.get_mut("GET /services/web").unwrap().1["UpdateStatus"] = json!({"State": "paused"});

        let outcome = fake::run(&format!("service scale web={count}"), all).await;

        assert_eq!(outcome.code, 0, "{}", outcome.err);
        assert_eq!(outcome.requests.iter().any(|(route, _)| route.starts_with("POST")), is_sent);
    }
}

#[tokio::test]
async fn command_waits_for_the_copies_of_its_image_or_warns() {
    let why = |copies: Value| (200, json!({"Name": "web", "MissingCopies": copies}));
    for (last, warning) in [(json!([]), ""), (json!([{"Reason": "no space"}]), "WARNING: web: no space\n")] {
        let mut all = cluster(&[report("succeeded", "converged")]);
        all.insert("GET /drover/services/web/why #1".to_owned(), why(json!([{"InProgress": true}])));
        all.insert("GET /drover/services/web/why".to_owned(), why(last));

        let outcome = fake::run(CREATE, all).await;

        assert_eq!((outcome.code, outcome.err.as_str()), (0, warning));
    }
}

#[test]
fn state_is_not_repeated_in_its_reason() {
    let text = super::with_reason("service update paused", "update paused due to a failure");

    assert_eq!(text, "service update paused due to a failure");
}
