//! The commands on a cluster that stores releases.

use client::fake::{Responses, responses};
use serde_json::{Value, json};

use super::{CREATE, DEPLOY, DETACHED, LIST, PLAN, SHOP, deployed, manager, run, write_requests};

const PROGRESS: &str = "GET /drover/stacks/shop/progress";

fn release(state: &str) -> Value {
    json!({"ID": "r1", "Stack": "shop", "State": state, "Services": [{"Name": "shop_web", "Action": "create"}]})
}

fn manager_with(release: &Value) -> Responses {
    let mut all = manager();
    all.extend(responses([
        (CREATE, json!({"Release": release})),
        (LIST, json!([release])),
        ("GET /drover/stacks/shop/releases/r1", release.clone()),
        ("GET /nodes", json!([])),
    ]));
    all
}

#[tokio::test]
async fn services_are_written_by_one_request() {
    let file = format!("{SHOP}\nx-drover-release: {{failure_action: rollback}}");
    for (flags, action) in [("", "rollback"), ("--failure-action pause", "pause")] {
        let outcome =
            run(&format!("{DETACHED} -m hello {flags}"), &file, manager_with(&release("running"))).await;

        let [(CREATE, body)] = write_requests(&outcome)[..] else { panic!("{}", outcome.err) };
        assert_eq!(
            (&body["Release"]["Message"], &body["Release"]["FailureAction"]),
            (&json!("hello"), &json!(action))
        );
        assert!(outcome.out.ends_with("Creating service shop_web\n"), "{}", outcome.out);
    }
}

#[tokio::test]
async fn deployment_repeats_no_request() {
    let outcome = run(DETACHED, SHOP, manager_with(&release("running"))).await;

    let mut routes = Vec::from_iter(outcome.requests.iter().map(|(route, _)| route));
    routes.sort();
    assert_eq!(outcome.code, 0, "{}", outcome.err);
    assert!(routes.windows(2).all(|pair| pair[0] != pair[1]), "{routes:?}");
}

#[tokio::test]
async fn unchanged_stack_is_read_again_unless_it_was_settled_at_its_release() {
    let kept = |state: &str| {
        let mut kept = release(state);
        kept["Services"][0]["Action"] = json!("keep");
        kept
    };
    for (state, missing_replicas, expected) in [("succeeded", 0, 1), ("succeeded", 1, 3), ("running", 0, 2)] {
        let mut all = manager_with(&kept("succeeded"));
        all.extend(deployed());
        all.insert(PLAN.into(), (200, json!({"Steps": [{"Action": "keep", "Name": "shop_web"}]})));
        all.insert(CREATE.into(), (200, json!({"Release": kept(state)})));
        all.insert(PROGRESS.into(), (200, json!([{"Name": "shop_web", "Wanted": missing_replicas}])));

        let outcome = run(DEPLOY, SHOP, all).await;

        let reads = outcome.requests.iter().filter(|(route, _)| route.starts_with(PROGRESS)).count();
        assert_eq!((outcome.code, reads), (0, expected), "{state} {missing_replicas}: {}", outcome.err);
        assert_eq!(outcome.out.contains("with waiting replicas"), missing_replicas > 0, "{}", outcome.out);
    }
}

#[tokio::test]
async fn exit_status_is_the_stored_outcome() {
    for (state, code) in [("succeeded", 0), ("failed", 1), ("cancelled", 1), ("superseded", 1)] {
        for line in [DEPLOY, "stack wait shop"] {
            let outcome = run(line, SHOP, manager_with(&release(state))).await;

            assert_eq!(outcome.code, code, "{line}: {}", outcome.err);
            assert!(code == 0 || outcome.err.contains(state), "{}", outcome.err);
        }
    }
}

#[tokio::test]
async fn revision_of_another_command_is_named_with_its_reason() {
    let mut succeeded = release("succeeded");
    succeeded["Revision"] = json!(1);
    let mut all = manager_with(&succeeded);
    let revision = json!({"ServiceID": "s", "Number": 2, "StackRevision": 2, "CreatedAt": "2020-01-01T00:00:00Z",
        "User": "", "Action": "update", "Outcome": "failed", "Reason": "crash", "Spec": {"Name": "shop_web"}});
    all.extend(responses([("GET /drover/stacks/shop/revisions", json!([revision]))]));

    let wait = run("stack wait shop", SHOP, all.clone()).await;
    let history = run("stack history shop", SHOP, all).await;

    assert!(wait.err.contains("revision 2 has changed shop_web"), "{}", wait.err);
    assert!(history.out.contains("shop_web: crash"), "{}", history.out);
}

#[tokio::test]
async fn log_of_a_deleted_task_is_read_from_the_archive() {
    let (id, mut failed) = (model::TaskId::from_bits(7).to_string(), release("failed"));
    failed["FailedService"] = json!("shop_migrate");
    failed["FailedTask"] = json!(id);
    let mut all = manager_with(&failed);
    all.insert(
        format!("GET /tasks/{id}"),
        (200, json!({"ID": id, "Spec": {"ContainerSpec": {"TTY": true}}})),
    );
    all.insert(format!("GET /tasks/{id}/logs"), (200, json!("no such table")));

    let outcome = run("stack wait shop", SHOP, all).await;

    assert!(outcome.err.contains("    no such table"), "{}", outcome.err);
}

#[tokio::test]
async fn queued_release_names_its_remedy() {
    let mut queued = release("queued");
    queued["Remedy"] = json!("use --stop-jobs");
    for flag in ["--detach", "--detach=false"] {
        let mut all = manager_with(&release("succeeded"));
        all.insert(CREATE.into(), (200, json!({"Release": queued})));

        let outcome = run(&format!("{DEPLOY} {flag}"), SHOP, all).await;

        assert!(outcome.out.contains("queued (use --stop-jobs)"), "{}", outcome.out);
    }
}

#[tokio::test]
async fn failure_of_no_single_service_names_the_rollback() {
    let mut failed = release("failed");
    failed["Revision"] = json!(2);

    let outcome = run("stack wait shop", SHOP, manager_with(&failed)).await;

    assert!(outcome.err.contains("`drover stack rollback shop`"), "{}", outcome.err);
}
