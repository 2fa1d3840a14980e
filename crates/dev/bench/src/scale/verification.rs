//! Compares what some nodes have received with the state that the Engine API reports.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use anyhow::{Result, ensure};
use serde::Deserialize;
use serde_json::Value;

use super::lab::Lab;
use super::log;
use super::workload::PUBLISHED;
use crate::engine_client::{EngineClient, filter};
use xtask::demo::wait_for;

/// The time in which the last assignments have to arrive.
const TIMEOUT: Duration = Duration::from_secs(20);

/// An entry of the list of nodes.
#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct Node {
    #[serde(rename = "ID")]
    id: String,
    status: NodeStatus,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct NodeStatus {
    state: String,
    #[serde(default)]
    addr: String,
}

impl Node {
    pub fn is_ready(&self) -> bool {
        self.status.state == "ready"
    }
}

/// Checks that the nodes that decode everything know exactly the nodes of the cluster and the endpoints of their networks.
pub fn check(lab: &mut Lab) -> Result<()> {
    wait_for("the delivery of the expected assignments", TIMEOUT, || compare(lab).map(Some)).map(drop)
}

fn compare(lab: &mut Lab) -> Result<()> {
    let mut client = lab.client();
    let nodes: Vec<Node> = client.get("/nodes")?;
    let nodes = nodes.iter().filter(|node| !node.status.addr.is_empty());
    let nodes: Vec<String> = nodes.map(|node| format!("node {} {}", node.id, node.status.addr)).collect();
    let received: BTreeMap<String, BTreeSet<String>> = lab.simulator.request("assignments")?;
    for (node, received) in &received {
        let mut expected = expected_endpoints(&mut client, node)?;
        expected.extend(nodes.iter().cloned());
        let missing: Vec<_> = expected.difference(received).take(3).collect();
        let surplus: Vec<_> = received.difference(&expected).take(3).collect();
        ensure!(expected == *received, "node {node} lacks {missing:?}, and should not have {surplus:?}");
    }
    let items: usize = received.values().map(BTreeSet::len).sum();
    log(&format!("{} nodes hold exactly the expected nodes and endpoints, {items} in total", received.len()));
    Ok(())
}

/// Returns the endpoints of the published service and of the services on a node, each of which has its own network.
fn expected_endpoints(client: &mut EngineClient, node: &str) -> Result<BTreeSet<String>> {
    let is_running = |task: &&Value| task["Status"]["State"] == "running";
    // A replacement stays assigned if its node was lost too, but not yet marked down.
    let has_endpoint = |task: &&Value| {
        let is_ingress = task["NetworksAttachments"][0]["Network"]["Spec"]["Ingress"] == true;
        is_running(task) || task["Status"]["State"] == "assigned" && !is_ingress
    };
    let own_tasks: Vec<Value> = client.get(&format!("/tasks?filters={}", filter("node", node)))?;
    let published: Vec<Value> = client.get(&format!("/services?filters={}", filter("name", PUBLISHED)))?;
    let services = own_tasks.iter().filter(is_running).map(|task| &task["ServiceID"]);
    let mut endpoints = BTreeSet::new();
    for service in services.chain(published.iter().map(|service| &service["ID"])) {
        endpoints.extend(client.tasks(text(service))?.iter().filter(has_endpoint).map(describe_endpoint));
    }
    Ok(endpoints)
}

/// Returns the endpoint of a task as the simulator prints it.
fn describe_endpoint(task: &Value) -> String {
    let attachment = &task["NetworksAttachments"][0];
    let [network, id, node] = [&attachment["Network"]["ID"], &task["ID"], &task["NodeID"]].map(text);
    let address = text(&attachment["Addresses"][0]).split('/').next().unwrap_or_default();
    let is_serving = task["Status"]["State"] == "running" && task["DesiredState"] == "running";
    format!("endpoint {network} {id} {node} {address} serving={is_serving}")
}

fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}
