//! A fake engine, in place of a host.

mod binary;
mod build;
mod cluster;
mod container;
mod image;
mod monitoring;
mod network;
mod node_backup;
mod standby;
mod swarm_import;
mod system;
mod volume;

use std::sync::{Arc, Mutex};

use bytes::Bytes;
use cluster_monitoring::EventLog;
use control::Control;
use docker_api::backend::{ByteStream, ContainerEngine, LogLine};
use docker_api::{ApiError, Backend, LocalState, Membership};
use engine_json as json;
use engine_json::container::{ExecInspect, Inspect, Summary, Volume};
use futures_util::StreamExt;
use model::{NodeId, TaskId};
use tokio::sync::{OwnedMutexGuard, mpsc, watch};

/// An engine that returns preset objects, and records its calls.
pub struct FakeEngine {
    inner: Mutex<Inner>,
    may_join: Arc<tokio::sync::Mutex<()>>,
    cluster_events: EventLog,
    problems: problem_monitor::ProblemState,
}

struct Inner {
    membership: Membership,
    /// The cluster that `swarm init` creates.
    new_cluster: Option<(NodeId, Control)>,
    calls: Vec<String>,
    images: Vec<json::ImageSummary>,
    containers: Vec<Summary>,
    inspects: Vec<Inspect>,
    exec: ExecInspect,
    /// The archive of every file in a container.
    archive: Vec<u8>,
    volumes: Vec<Volume>,
    /// The networks beside the predefined ones.
    networks: Vec<json::NetworkInspect>,
    /// The networks of the cluster that a worker knows.
    networks_of_cluster: Vec<model::Network>,
    /// The exit code of whatever container is waited for.
    exit_code: watch::Sender<Option<i32>>,
    events: Vec<json::Event>,
    listeners: Vec<mpsc::UnboundedSender<json::Event>>,
    lines: Vec<LogLine>,
    audit_records: Vec<json::AuditRecord>,
    /// Keeps followed logs open.
    followers: Vec<mpsc::Sender<LogLine>>,
}

impl FakeEngine {
    pub fn new(state: LocalState, node: Option<(NodeId, Control)>) -> Self {
        let membership = Membership {
            state,
            node: node.as_ref().map(|(id, _)| *id),
            address: "10.1.1.1".into(),
            translated_address: None,
            managers: Vec::new(),
            error: String::new(),
            control: node.map(|(_, control)| control),
        };
        let inner = Inner {
            membership,
            new_cluster: None,
            calls: Vec::new(),
            images: Vec::new(),
            containers: Vec::new(),
            inspects: Vec::new(),
            exec: ExecInspect::default(),
            archive: Vec::new(),
            volumes: Vec::new(),
            networks: Vec::new(),
            networks_of_cluster: Vec::new(),
            exit_code: watch::Sender::new(None),
            events: Vec::new(),
            listeners: Vec::new(),
            lines: Vec::new(),
            audit_records: Vec::new(),
            followers: Vec::new(),
        };
        let engine = Self {
            inner: Mutex::new(inner),
            may_join: Arc::default(),
            cluster_events: EventLog::default(),
            problems: Default::default(),
        };
        engine
            .inner
            .lock()
            .unwrap()
            .membership
            .control
            .iter()
            .for_each(|control| engine.record_events(control));
        engine
    }

    /// Records the events of a cluster, as the daemon of a manager does.
    fn record_events(&self, control: &Control) {
        let (log, views) = (self.cluster_events.clone(), control.proposer().views());
        tokio::spawn(async move { log.record(views, super::now).await });
    }

    pub fn with_new_cluster(self, node: NodeId, control: Control) -> Self {
        self.inner.lock().unwrap().new_cluster = Some((node, control));
        self
    }

    pub fn has_image(&self, tag: &str, created: i64) {
        self.inner.lock().unwrap().images.push(json::ImageSummary {
            id: format!("sha256:{created:064x}"),
            repo_tags: vec![tag.into()],
            created,
            size: 1_000_000,
            shared_size: -1,
            containers: -1,
            ..json::ImageSummary::default()
        });
    }

    pub fn has_container(&self, container: Summary) {
        self.inner.lock().unwrap().containers.push(container);
    }

    /// Adds the details of a container.
    pub fn has_details(&self, container: Inspect) {
        self.inner.lock().unwrap().inspects.push(container);
    }

    pub fn has_volume(&self, volume: Volume) {
        self.inner.lock().unwrap().volumes.push(volume);
    }

    /// Adds a network of the cluster that this worker uses.
    pub fn uses_network(&self, network: model::Network) {
        self.inner.lock().unwrap().networks_of_cluster.push(network);
    }

    pub fn has_archive(&self, archive: Vec<u8>) {
        self.inner.lock().unwrap().archive = archive;
    }

    /// Ends every wait for a container.
    pub fn end(&self, exit_code: i32) {
        self.inner.lock().unwrap().exit_code.send_replace(Some(exit_code));
    }

    /// Publishes an event to all current and later listeners.
    pub fn publish(&self, event: json::Event) {
        let mut inner = self.inner.lock().unwrap();
        inner.listeners.retain(|listener| listener.send(event.clone()).is_ok());
        inner.events.push(event);
    }

    /// Returns the number of listeners to events.
    pub fn listeners(&self) -> usize {
        self.inner.lock().unwrap().listeners.len()
    }

    pub fn has_line(&self, line: LogLine) {
        self.inner.lock().unwrap().lines.push(line);
    }

    /// Sends a line to everyone who follows the logs.
    pub async fn send_line(&self, line: LogLine) {
        let followers = self.inner.lock().unwrap().followers.clone();
        for sender in followers {
            drop(sender.send(line.clone()).await);
        }
    }

    /// Blocks joins until the guard is dropped.
    pub fn block_joins(&self) -> OwnedMutexGuard<()> {
        Arc::clone(&self.may_join).try_lock_owned().unwrap()
    }

    pub fn calls(&self) -> Vec<String> {
        self.inner.lock().unwrap().calls.clone()
    }

    fn record(&self, call: String) {
        self.inner.lock().unwrap().calls.push(call);
    }

    fn found_image(&self, name: &str) -> Result<json::ImageSummary, ApiError> {
        let inner = self.inner.lock().unwrap();
        let image = inner.images.iter().find(|image| image.repo_tags.iter().any(|tag| tag == name));
        image.cloned().ok_or_else(|| ApiError::not_found(format!("No such image: {name}")))
    }
}

impl Backend for FakeEngine {
    fn container_engine(self: Arc<Self>) -> Arc<dyn ContainerEngine> {
        self
    }
}

/// Reads a stream to its end.
async fn drain(mut bytes: ByteStream) -> Result<Vec<u8>, ApiError> {
    let mut contents = Vec::new();
    while let Some(chunk) = bytes.next().await {
        contents.extend_from_slice(&chunk.map_err(|error| ApiError::internal(error.to_string()))?);
    }
    Ok(contents)
}

/// Returns a log line of a task.
pub fn line(task: Option<TaskId>, channel: json::Channel, text: &str) -> LogLine {
    let at = model::Timestamp(1_500_000_000);
    LogLine { task, channel, at, line: Bytes::from(text.to_owned()) }
}

/// Returns a running container.
pub fn container(name: &str) -> Inspect {
    let mut container = Inspect { id: "aaaa".into(), name: format!("/{name}"), ..Inspect::default() };
    container.state.status = "running".into();
    container.state.running = true;
    container
}
