//! Engine API requests of the benchmark, the same for Docker and for Drover.

use std::os::unix::net::UnixStream;
use std::path::PathBuf;

use anyhow::{Context, Result, bail};
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use crate::work_dir::IMAGE;
use xtask::http::{Body, Connection};

/// The version that the `drover` client uses, which dockerd 28 has too.
const API_VERSION: &str = "/v1.50";

/// A client of one side's Engine API, over one keep-alive connection.
pub struct EngineClient {
    socket: PathBuf,
    connection: Option<Connection<UnixStream>>,
}

/// A service with the version that its next update has to name.
pub struct Service {
    pub id: String,
    version: u64,
    spec: Value,
}

impl EngineClient {
    /// Creates a client of a socket. It connects on first use.
    pub fn new(socket: PathBuf) -> Self {
        Self { socket, connection: None }
    }

    /// Checks that the daemon responds.
    pub fn ping(&mut self) -> Result<()> {
        self.request("GET", "/_ping", &Body::Empty).map(drop)
    }

    /// Loads an archive written by `docker save`.
    pub fn load(&mut self, archive: &[u8]) -> Result<()> {
        self.request("POST", "/images/load?quiet=1", &Body::Tar(archive)).map(drop)
    }

    /// Returns the id of the image. Services name the image by it, so that neither side asks a registry.
    pub fn image_id(&mut self) -> Result<String> {
        let image = self.request_json("GET", &format!("/images/{IMAGE}/json"), &Body::Empty)?;
        string_field(&image, "Id")
    }

    /// Creates a service, and returns its id.
    pub fn create(&mut self, name: &str, image: &str, replicas: usize) -> Result<String> {
        self.create_with(name, &json!({ "ContainerSpec": { "Image": image, "Init": false } }), replicas)
    }

    /// Creates a service whose tasks fit no node, and returns its id.
    pub fn create_unschedulable(&mut self, name: &str, image: &str, replicas: usize) -> Result<String> {
        let placement = json!({ "Constraints": ["node.labels.missing==true"] });
        self.create_with(
            name,
            &json!({ "ContainerSpec": { "Image": image }, "Placement": placement }),
            replicas,
        )
    }

    fn create_with(&mut self, name: &str, template: &Value, replicas: usize) -> Result<String> {
        let body = json!({ "Name": name, "TaskTemplate": template, "Mode": { "Replicated": { "Replicas": replicas } } });
        self.create_from(&body)
    }

    /// Creates a service from its spec, and returns its id.
    pub fn create_from(&mut self, body: &Value) -> Result<String> {
        let created = self.request_json("POST", "/services/create", &Body::Json(&body.to_string()))?;
        string_field(&created, "ID")
    }

    pub fn remove(&mut self, id: &str) -> Result<()> {
        self.request("DELETE", &format!("/services/{id}"), &Body::Empty).map(drop)
    }

    /// Inspects a service.
    pub fn service(&mut self, id: &str) -> Result<Service> {
        let service = self.request_json("GET", &format!("/services/{id}"), &Body::Empty)?;
        let version = service["Version"]["Index"].as_u64().context("the service has no version")?;
        Ok(Service { id: string_field(&service, "ID")?, version, spec: service["Spec"].clone() })
    }

    /// Sets the number of replicas of a service.
    pub fn scale(&mut self, mut service: Service, replicas: usize) -> Result<()> {
        service.spec["Mode"] = json!({ "Replicated": { "Replicas": replicas } });
        let path = format!("/services/{}/update?version={}", service.id, service.version);
        self.request("POST", &path, &Body::Json(&service.spec.to_string())).map(drop)
    }

    /// Returns the list of all tasks as it was sent.
    pub fn all_tasks(&mut self) -> Result<Vec<u8>> {
        self.request("GET", "/tasks", &Body::Empty)
    }

    /// Returns the tasks of a service.
    pub fn tasks(&mut self, service: &str) -> Result<Vec<Value>> {
        let body =
            self.request("GET", &format!("/tasks?filters={}", filter("service", service)), &Body::Empty)?;
        serde_json::from_slice(&body).context("the response is not a list of tasks")
    }

    /// Returns the number of running tasks of a service.
    pub fn count_running_tasks(&mut self, id: &str) -> Result<usize> {
        self.count_running(&filter("service", id))
    }

    /// Returns the number of running tasks of a stack.
    pub fn count_running_tasks_of_stack(&mut self, stack: &str) -> Result<usize> {
        // {"label":["com.docker.stack.namespace=STACK"]}
        let label = format!("com.docker.stack.namespace%3D{stack}");
        self.count_running(&format!("%7B%22label%22%3A%5B%22{label}%22%5D%7D"))
    }

    fn count_running(&mut self, filters: &str) -> Result<usize> {
        let path = format!("/tasks?filters={filters}");
        let tasks = self.request_json("GET", &path, &Body::Empty)?;
        let tasks = tasks.as_array().context("the response is not a list of tasks")?;
        // Docker reports an error for tasks that end because their network is removed: that is no failure to start.
        let mut desired = tasks.iter().filter(|task| task["DesiredState"] == "running");
        if let Some(reason) = desired.find_map(|task| task["Status"]["Err"].as_str()) {
            bail!("a task failed: {reason}");
        }
        Ok(tasks.iter().filter(|task| task["Status"]["State"] == "running").count())
    }

    pub fn get<T: DeserializeOwned>(&mut self, path: &str) -> Result<T> {
        let body = self.request("GET", path, &Body::Empty)?;
        serde_json::from_slice(&body).with_context(|| format!("read the response to GET {path}"))
    }

    pub fn post(&mut self, path: &str, body: &Value) -> Result<Value> {
        self.request_json("POST", path, &Body::Json(&body.to_string()))
    }

    fn request_json(&mut self, method: &str, path: &str, body: &Body<'_>) -> Result<Value> {
        let body = self.request(method, path, body)?;
        serde_json::from_slice(&body).with_context(|| format!("read the response to {method} {path}"))
    }

    fn request(&mut self, method: &str, path: &str, body: &Body<'_>) -> Result<Vec<u8>> {
        let mut connection = match self.connection.take() {
            Some(connection) => connection,
            None => Connection::connect_unix(&self.socket)
                .with_context(|| format!("connect to {}", self.socket.display()))?,
        };
        let response = connection
            .request(method, &format!("{API_VERSION}{path}"), body)
            .with_context(|| format!("{method} {path}"))?;
        if !(200..300).contains(&response.status) {
            bail!("{method} {path} returned status {}: {}", response.status, response.text());
        }
        self.connection = Some(connection);
        Ok(response.body)
    }
}

/// Returns `{"KEY":["VALUE"]}` for a query.
pub fn filter(key: &str, value: &str) -> String {
    format!("%7B%22{key}%22%3A%5B%22{value}%22%5D%7D")
}

fn string_field(value: &Value, key: &str) -> Result<String> {
    value[key].as_str().map(str::to_owned).with_context(|| format!("the response has no {key}: {value}"))
}
