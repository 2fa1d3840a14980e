//! The risks of changes to services.

use serde_json::{Value, json};

use crate::services::spec;
use crate::support::Host;

fn writer(name: &str, command: &str) -> Value {
    let mut spec = spec(name);
    spec["Mode"]["Replicated"]["Replicas"] = json!(1);
    let container = &mut spec["TaskTemplate"]["ContainerSpec"];
    container["Command"] = json!([command]);
    container["Mounts"] = json!([{"Type": "volume", "Source": "data", "Target": "/data"}]);
    spec
}

#[tokio::test]
async fn writers_are_compared_by_their_new_specs() {
    let host = Host::manager().await;
    host.create(&writer("a", "serve")).await;
    host.create(&writer("b", "serve")).await;

    for (command, count) in [("serve", 2), ("backup", 0)] {
        let request = json!({"Services": [writer("a", "serve"), writer("b", command)]});
        let response = host.post("/drover/risks", &request).await.json();
        assert_eq!(response["Risks"].as_array().unwrap().len(), count, "{response}");
    }
}

#[tokio::test]
async fn too_many_project_mounts_are_refused() {
    let request = json!({"Deployment": {"Mounts": vec![json!({}); 2001]}});

    let response = Host::manager().await.post("/drover/risks", &request).await.json();

    assert!(response["message"].as_str().unwrap().contains("at most 2000"), "{response}");
}
