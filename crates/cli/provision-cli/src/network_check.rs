//! Checks containers, DNS and overlay traffic: in a ring of nodes, a job on each requests a server on the next.

use anyhow::{Context as _, Result, ensure};
use client::{EngineClient, Route};
use provision::Node;
use serde_json::{Value, json};

use crate::cluster::{self, TIMEOUT, wait};

/// The name of the network, the prefix of the services, and the label of both.
const NAME: &str = "drover-network-check";

/// Waits for the nodes with these ids, and checks them together with a manager.
pub async fn run(engine: &EngineClient, ids: &[String]) -> Result<()> {
    let nodes = wait(TIMEOUT, || ready_nodes(engine, ids)).await?;
    wait(TIMEOUT, || cluster::check_encryption(engine)).await?;
    // An interrupted check leaves its objects.
    wait(TIMEOUT, || remove(engine)).await?;
    let result = check(engine, &nodes).await;
    result.and(wait(TIMEOUT, || remove(engine)).await)
}

async fn ready_nodes(engine: &EngineClient, ids: &[String]) -> Result<Vec<Node>> {
    let all = cluster::read(engine).await?.nodes;
    let (mut nodes, others): (Vec<Node>, Vec<Node>) =
        all.into_iter().partition(|node| ids.contains(&node.id));
    ensure!(nodes.len() == ids.len(), "a host is not in the list of nodes");
    for node in &nodes {
        ensure!(node.is_ready, "the node {} ({}) is not ready", node.hostname, node.id);
    }
    nodes.retain(|node| node.is_active);
    nodes.extend(
        others.into_iter().find(|node| node.is_ready && node.is_active && node.manager_address.is_some()),
    );
    Ok(nodes)
}

async fn check(engine: &EngineClient, nodes: &[Node]) -> Result<()> {
    let network = json!({"Name": NAME, "Driver": "overlay", "Labels": {NAME: "true"}});
    engine.post_raw(Route::new("/networks/create"), &network).await?;
    let server = |index: usize| format!("{NAME}-server-{index}");
    let job = |index: usize| format!("{NAME}-client-{index}");
    let next = |index: usize| (index + 1) % nodes.len();
    for (index, node) in nodes.iter().enumerate() {
        let spec = service(&server(index), node, json!({"Replicated": {"Replicas": 1}}), &[]);
        engine.post_raw(Route::new("/services/create"), &spec).await?;
    }
    for (index, node) in nodes.iter().enumerate() {
        let result = wait(TIMEOUT, || expect_task(engine, server(index), "running")).await;
        result.with_context(|| format!("{} does not start a container", node.hostname))?;
    }
    for (index, node) in nodes.iter().enumerate() {
        let url = format!("http://{}:8080/", server(next(index)));
        let mode = json!({"ReplicatedJob": {"MaxConcurrent": 1, "TotalCompletions": 1}});
        let spec = service(&job(index), node, mode, &["--get", url.as_str()]);
        engine.post_raw(Route::new("/services/create"), &spec).await?;
    }
    for (index, node) in nodes.iter().enumerate() {
        let result = wait(TIMEOUT, || expect_task(engine, job(index), "complete")).await;
        let (from, to) = (&node.hostname, &nodes[next(index)].hostname);
        result.with_context(|| format!("a container on {from} does not reach one on {to}"))?;
    }
    Ok(())
}

fn service(name: &str, node: &Node, mode: Value, arguments: &[&str]) -> Value {
    json!({
        "Name": name,
        "Labels": {NAME: "true"},
        "Mode": mode,
        "TaskTemplate": {
            "ContainerSpec": {"Image": "drover/whoami:latest", "Args": arguments},
            "Networks": [{"Target": NAME}],
            "Placement": {"Constraints": [format!("node.id=={}", node.id)]},
            "RestartPolicy": {"Condition": "on-failure", "Delay": 500_000_000, "MaxAttempts": 100},
        },
    })
}

async fn expect_task(engine: &EngineClient, service: String, state: &str) -> Result<()> {
    let filters = json!({"service": {service: true}}).to_string();
    let tasks: Vec<Value> = engine.get(Route::new("/tasks").with("filters", filters)).await?;
    let error = tasks.iter().find_map(|task| task["Status"]["Err"].as_str()).unwrap_or("timed out");
    ensure!(tasks.iter().any(|task| task["Status"]["State"] == state), "{error}");
    Ok(())
}

/// Removes the objects that have both the label and the name of the check.
async fn remove(engine: &EngineClient) -> Result<()> {
    let filters = json!({"label": {NAME: true}}).to_string();
    for (path, id_key, spec_pointer) in [("/services", "ID", "/Spec"), ("/networks", "Id", "")] {
        let objects: Vec<Value> = engine.get(Route::new(path).with("filters", &filters)).await?;
        for object in &objects {
            let name = object.pointer(spec_pointer).and_then(|spec| spec["Name"].as_str());
            if let Some(id) =
                object[id_key].as_str().filter(|_| name.is_some_and(|name| name.starts_with(NAME)))
            {
                engine.delete(Route::new(format!("{path}/{id}"))).await?;
            }
        }
    }
    Ok(())
}
