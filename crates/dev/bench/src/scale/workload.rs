//! The services of the benchmark.

use std::thread;

use anyhow::Result;
use serde::Deserialize;
use serde_json::{Value, json};

use super::lab::{Lab, MANAGERS};
use super::{API_INTERVAL, SIMULATOR_INTERVAL, wait_until};
use crate::engine_client::EngineClient;

/// The name of the service with a published port.
pub const PUBLISHED: &str = "published";
const REPLICAS_PER_SERVICE: usize = 100;
const CLIENTS: usize = 12;

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Service {
    service_status: ServiceStatus,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct ServiceStatus {
    running_tasks: usize,
}

/// Creates services with this many tasks in total, through all managers.
pub fn create_services(lab: &Lab, tasks: usize) -> Result<()> {
    thread::scope(|scope| {
        let spawn = |first: usize| {
            let mut client = lab.client_of(MANAGERS[first % MANAGERS.len()]);
            scope.spawn(move || {
                (first..tasks.div_ceil(REPLICAS_PER_SERVICE)).step_by(CLIENTS).try_for_each(|number| {
                    let replicas = REPLICAS_PER_SERVICE.min(tasks - number * REPLICAS_PER_SERVICE);
                    create_with_overlay(&mut client, &format!("service-{number}"), replicas)
                })
            })
        };
        let clients: Vec<_> = (0..CLIENTS).map(spawn).collect();
        clients.into_iter().try_for_each(|client| client.join().expect("clients do not panic"))
    })
}

fn create_with_overlay(client: &mut EngineClient, name: &str, replicas: usize) -> Result<()> {
    let network = client.post("/networks/create", &json!({ "Name": name, "Driver": "overlay" }))?;
    let mut spec = spec(name, replicas);
    spec["TaskTemplate"]["Networks"] = json!([{ "Target": network["Id"] }]);
    client.create_from(&spec).map(drop)
}

/// Creates the published service without replicas, and returns its id.
pub fn create_published(client: &mut EngineClient) -> Result<String> {
    let mut spec = spec(PUBLISHED, 0);
    spec["EndpointSpec"] = json!({ "Ports": [{ "PublishedPort": 8080, "TargetPort": 8080 }] });
    client.create_from(&spec)
}

fn spec(name: &str, replicas: usize) -> Value {
    json!({
        "Name": name,
        "TaskTemplate": { "ContainerSpec": { "Image": "drover/whoami" } },
        "Mode": { "Replicated": { "Replicas": replicas } },
    })
}

/// Waits until the managers report all replicas as running. They are asked only once the nodes expect that.
pub fn wait_until_running(lab: &mut Lab) -> Result<()> {
    let (replicas, mut client) = (lab.replicas, lab.client());
    lab.simulator.wait_until("all tasks run", SIMULATOR_INTERVAL, |it| it.running_tasks >= replicas)?;
    wait_until("the managers report all tasks as running", API_INTERVAL, || {
        let services: Vec<Service> = client.get("/services?status=true")?;
        Ok(services.iter().map(|service| service.service_status.running_tasks).sum::<usize>() == replicas)
    })
}
