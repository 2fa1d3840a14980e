//! The risks of changes to services.

use serde_json::{Value, json};

use crate::services::spec;
use crate::support::Host;

fn writer(name: &str, target: &str) -> Value {
    let mut spec = spec(name);
    spec["Mode"]["Replicated"]["Replicas"] = json!(1);
    let container = &mut spec["TaskTemplate"]["ContainerSpec"];
    container["Mounts"] = json!([{"Type": "volume", "Source": "data", "Target": target}]);
    spec
}

#[tokio::test]
async fn second_writer_is_a_risk_only_for_a_database() {
    let host = Host::manager().await;

    for (target, count, writers) in [("/var/lib/mysql", 1, json!(["a"])), ("/uploads", 0, json!([]))] {
        let request = json!({"Services": [writer("a", "/data"), writer("b", target)]});

        let response = host.post("/drover/risks", &request).await.json();

        assert_eq!(response["Risks"].as_array().unwrap().len(), count, "{response}");
        assert_eq!(response["Notes"].is_array(), count == 0, "{response}");
        assert_eq!(response["SecondWriters"], writers);
    }
}

#[tokio::test]
async fn risk_of_a_renamed_database_belongs_to_the_former_service() {
    let host = Host::manager().await;
    let services = ["db", "renamed"].map(|name| writer(name, "/var/lib/mysql"));
    host.post("/services/create", &services[0]).await.json();
    let request = json!({"Services": [services[1]], "Deployment": {"Services": ["renamed"]}});

    let response = host.post("/drover/risks", &request).await.json();

    assert_eq!(response["Risks"][0]["Service"], "db", "{response}");
    assert_eq!(response["SecondWriters"], json!([]));
}

#[tokio::test]
async fn too_many_project_mounts_are_refused() {
    let request = json!({"Release": {"ID": "1".repeat(25)}, "Project": {"Mounts": vec![json!({}); 2001]}});

    let response = Host::manager().await.post("/drover/stacks/shop/plan", &request).await.json();

    assert!(response["Refusals"].to_string().contains("at most 2000"), "{response}");
}
