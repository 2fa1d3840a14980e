//! Routes for user interfaces: the cluster state, resource usage, metrics and the web interface.

use std::time::{Duration, Instant};

use docker_api::LocalState;
use http::Request;
use model::TaskState;
use serde_json::json;

use crate::services::spec;
use crate::support::Host;

#[tokio::test]
async fn state_is_followed_by_its_changes() {
    let host = Host::manager().await;
    let id = host.create(&spec("web")).await;
    let mut events = host.lines("/drover/watch").await;

    let snapshot = events.next().await.unwrap();
    let began = Instant::now();
    let task = host.cluster().put_task("web", 1, TaskState::Running, TaskState::Running).await;
    let change = events.next().await.unwrap();
    let delay = began.elapsed();
    host.delete("/services/web").await;
    let removal = loop {
        let event = events.next().await.unwrap();
        if event["Removed"].is_array() {
            break event;
        }
    };

    assert_eq!((&snapshot["IsSnapshot"], &snapshot["Services"][0]["ID"]), (&json!(true), &json!(id)));
    assert_eq!(snapshot["Nodes"][0]["Name"], "m1");
    assert_eq!(snapshot["Leader"], snapshot["Nodes"][0]["ID"]);
    assert_eq!(change["Tasks"][0]["ID"], task.to_string());
    assert_eq!(change["Tasks"][0]["State"], "running");
    assert!(change["Nodes"].is_null(), "{change}");
    assert!(delay < Duration::from_secs(5), "{delay:?}");
    assert!(removal["Removed"].as_array().unwrap().contains(&json!(id)), "{removal}");
}

#[tokio::test]
async fn past_changes_end() {
    let host = Host::manager().await;

    let mut events = host.lines("/drover/watch?since=5").await;

    assert_eq!(events.next().await.unwrap(), json!({ "Time": 5000 }));
    assert_eq!(events.next().await.unwrap(), json!({ "Time": 9 }));
    assert_eq!(events.next().await, None);
    let worker = Host::not_a_manager(LocalState::Active);
    assert_eq!(worker.get("/drover/watch").await.error().0, 503);
    assert_eq!(worker.get("/drover/watch?since=5").await.error().0, 503);
}

#[tokio::test]
async fn usage_covers_only_the_requested_objects() {
    let host = Host::manager().await;
    host.create(&spec("web")).await;
    host.cluster().put_task("web", 1, TaskState::Running, TaskState::Running).await;

    for (query, cpus, objects) in [
        ("", None, 2),
        ("?node=m1", Some(1.0), 2),
        ("?task=web.1", Some(2.0), 1),
        // The tasks of others are left out.
        ("?service=web", Some(3.0), 1),
    ] {
        let report = host.get(&format!("/drover/usage{query}")).await.json();

        assert_eq!(report["Series"]["7"]["CPU"].as_f64(), cpus, "{query}");
        assert_eq!(report["Objects"].as_array().unwrap().len(), objects, "{query}");
    }
    assert_eq!(host.get("/drover/usage?service=none").await.error().0, 404);
}

#[tokio::test]
async fn interface_and_its_role_are_served() {
    let host = Host::manager().await;

    let page = host.get("/ui/").await;
    let known =
        host.send(Request::get("/ui/core/api.js").header("if-none-match", page.header("etag")), "").await;

    assert_eq!((page.status, page.header("content-type")), (200, "text/html; charset=utf-8"));
    assert!(page.header("content-security-policy").starts_with("default-src 'self'"));
    assert_eq!((known.status, known.body.len()), (304, 0));
    assert_eq!(host.get("/ui/missing.js").await.error().0, 404);
    assert_eq!(host.get("/drover/access").await.json(), json!({ "Role": "admin" }));
    assert_eq!(host.get("/metrics").await.body, "node_load1 0.5\n");
}
