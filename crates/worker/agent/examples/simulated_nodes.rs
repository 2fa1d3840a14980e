//! Simulates many nodes in one process, for `cargo xtask bench cluster` and `remote`: `simulated_nodes MANAGER TOKEN NODES
//! IDENTITY`, until standard input closes.
//!
//! To the cluster they are ordinary nodes, but their containers do not exist. `IDENTITY` is the directory with the
//! identity of the manager, which is needed to query the log indexes applied by its nodes. The program prints `ready`
//! once all nodes are connected. For each line on standard input, it prints the microseconds from the detection that
//! the next replica is healthy until every node of the manager has applied its endpoint.

use std::collections::BTreeMap;
use std::error::Error;
use std::io::Write;
use std::path::Path;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::{Duration, Instant};

use agent::{
    Agent, Connection, ContainerPhase, Exit, LogOptions, LogStream, NetworkChange, NetworkState, Runtime,
    RuntimeError, StartedContainer, TaskAssignment, TaskContainer,
};
use async_trait::async_trait;
use identity::{GrpcStream, JoinToken, KeyStore, NodeIdentity, Tls};
use model::{EngineDescription, NodeDescription, Platform, TaskId, Timestamp, TlsInfo};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::sync::{Notify, mpsc, watch};
use tokio::task::JoinSet;
use wire::pb;
use wire::pb::dispatcher_client::DispatcherClient;

type Result<T> = std::result::Result<T, Box<dyn Error + Send + Sync>>;

/// The label that restricts services to these nodes.
const LABEL: &str = "simulated";
const TIMEOUT: Duration = Duration::from_secs(120);
/// The number of containers that the Engine API of each node lists.
const CONTAINERS: usize = 100;

#[tokio::main]
async fn main() -> Result<()> {
    let args: Vec<String> = std::env::args().skip(1).collect();
    let [manager, token, node_count, identity_dir] = &args[..] else {
        return Err("usage: simulated_nodes MANAGER TOKEN NODES IDENTITY".into());
    };
    let token: JoinToken = token.parse()?;
    let dir = tempfile::tempdir()?;
    let events = Arc::new(ReplicaEvents::default());
    let (_stop, stopped) = watch::channel(false);
    let mut agents = JoinSet::new();
    for number in 0..node_count.parse()? {
        let tls = Tls::new(identity::join(manager, &token, "active").await?.identity);
        let (node, dir) = (tls.identity().node_id().parse()?, dir.path().join(format!("{number}")));
        std::fs::create_dir(&dir)?;
        let host = Arc::new(SimulatedHost { number, events: events.clone(), ..SimulatedHost::default() });
        let agent = Agent::open(
            agent::Config {
                node,
                file_system: file_system::real(),
                dir,
                concurrency: 8,
                clock: now,
                api_connections: serve_containers(),
            },
            host,
        )
        .await?;
        // An address of the documentation range (RFC 5737). Only containers would connect to it, and there are none.
        let address = format!("203.0.113.{}", number + 1);
        let connection = Connection {
            peer_port: 0,
            tls,
            address,
            managers: vec![manager.clone()],
            last_manager: watch::Sender::default(),
        };
        agents.spawn(agent.run(connection, stopped.clone()));
    }
    let mut applied_index = watch_applied_index(manager, Path::new(identity_dir)).await?;
    applied_index.wait_for(|log_index| *log_index > 0).await?;
    write_line("ready")?;
    let (request_sender, mut requests) = tokio::sync::mpsc::channel(1);
    std::thread::spawn(move || std::io::stdin().lines().try_for_each(|_| request_sender.blocking_send(())));
    while requests.recv().await.is_some() {
        *events.state() = ReplicaProgress::default();
        write_line("watching")?;
        let time = tokio::time::timeout(TIMEOUT, next_replica(&events, &mut applied_index)).await??;
        write_line(&time.as_micros().to_string())?;
    }
    Ok(())
}

/// Responds to requests of a manager for containers and for resource usage, as the Engine API of a node does.
fn serve_containers() -> mpsc::Sender<GrpcStream> {
    let (sender, mut connections) = mpsc::channel::<GrpcStream>(1);
    tokio::spawn(async move {
        while let Some(mut connection) = connections.recv().await {
            tokio::spawn(async move {
                let mut request = Vec::new();
                while connection.read_buf(&mut request).await.is_ok_and(|length| length > 0) {
                    if request.ends_with(b"\r\n\r\n") {
                        let is_usage = request.starts_with(b"GET /drover/usage/node");
                        request.clear();
                        let response = if is_usage { usage_report() } else { container_list() };
                        if connection.write_all(&response).await.is_err() {
                            return;
                        }
                    }
                }
            });
        }
    });
    sender
}

fn container_list() -> Vec<u8> {
    let container = |number: usize| {
        format!(
            "{{\"Id\":\"{number:064x}\",\"Names\":[\"/web.{number}.0123456789abcdefghijklmno\"],\"Image\":\"nginx:1.27\",\
             \"ImageID\":\"sha256:{number:064x}\",\"Command\":\"nginx -g 'daemon off;'\",\"Created\":1700000000,\"Ports\":[],\
             \"Labels\":{{\"com.docker.swarm.service.name\":\"web\",\"com.docker.swarm.task.name\":\"web.{number}\"}},\
             \"State\":\"running\",\"Status\":\"Up 2 hours\",\"HostConfig\":{{\"NetworkMode\":\"default\"}},\
             \"NetworkSettings\":{{\"Networks\":{{\"back\":{{\"IPAddress\":\"10.0.1.2\"}}}}}},\"Mounts\":[]}}"
        )
    };
    response(&format!("[{}]", (0..CONTAINERS).map(container).collect::<Vec<_>>().join(",")))
}

fn usage_report() -> Vec<u8> {
    let task = |number: usize| {
        format!(
            "{{\"Kind\":\"task\",\"ID\":\"{number:025}\",\"CPU\":0.25,\"MemoryBytes\":50000000,\"Received\":1000,\"Sent\":2000}}"
        )
    };
    let tasks = (0..CONTAINERS).map(task).collect::<Vec<_>>().join(",");
    response(&format!("{{\"Objects\":[{tasks}],\"Series\":{{}},\"Ingress\":{{}}}}"))
}

fn response(body: &str) -> Vec<u8> {
    let head = "HTTP/1.1 200 OK\r\nContent-Type: application/json\r\nContent-Length";
    format!("{head}: {}\r\n\r\n{body}", body.len()).into_bytes()
}

fn write_line(line: &str) -> Result<()> {
    println!("{line}");
    Ok(std::io::stdout().flush()?)
}

fn now() -> Timestamp {
    let since_epoch = std::time::SystemTime::now().duration_since(std::time::UNIX_EPOCH).unwrap_or_default();
    Timestamp(i64::try_from(since_epoch.as_nanos()).unwrap_or(i64::MAX))
}

/// Watches the log index that all nodes of a manager have applied.
async fn watch_applied_index(manager: &str, identity_dir: &Path) -> Result<watch::Receiver<u64>> {
    let tls = Tls::new(NodeIdentity::load(&KeyStore::at(identity_dir))?);
    let mut client = DispatcherClient::new(identity::channel(manager, &tls));
    let mut messages = client.watch_settled(pb::WatchAppliedRequest {}).await?.into_inner();
    let (sender, receiver) = watch::channel(0);
    tokio::spawn(async move {
        while let Ok(Some(message)) = messages.message().await {
            sender.send_replace(message.log_index);
        }
    });
    Ok(receiver)
}

async fn next_replica(events: &ReplicaEvents, applied_index: &mut watch::Receiver<u64>) -> Result<Duration> {
    let (start, log_index) = loop {
        let changed = events.changed.notified();
        if let ReplicaProgress { healthy_at: Some(start), log_index: Some(log_index) } = *events.state() {
            break (start, log_index);
        }
        changed.await;
    };
    applied_index.wait_for(|applied| *applied >= log_index).await?;
    Ok(start.elapsed())
}

/// Events of the next replica.
#[derive(Default)]
struct ReplicaEvents {
    state: Mutex<ReplicaProgress>,
    changed: Notify,
}

#[derive(Default)]
struct ReplicaProgress {
    /// The time at which the replica became healthy, just before its node reports it.
    healthy_at: Option<Instant>,
    /// The first log index with the replica's endpoint.
    log_index: Option<u64>,
}

impl ReplicaEvents {
    fn state(&self) -> MutexGuard<'_, ReplicaProgress> {
        self.state.lock().expect("no holder panics")
    }

    fn update(&self, change: impl FnOnce(&mut ReplicaProgress)) {
        change(&mut self.state());
        self.changed.notify_one();
    }
}

/// A simulated host whose containers run until they are stopped.
#[derive(Default)]
struct SimulatedHost {
    number: u32,
    events: Arc<ReplicaEvents>,
    containers: Mutex<BTreeMap<TaskId, ContainerPhase>>,
    ended: Notify,
}

impl SimulatedHost {
    fn containers(&self) -> MutexGuard<'_, BTreeMap<TaskId, ContainerPhase>> {
        self.containers.lock().expect("no holder panics")
    }
}

#[async_trait]
impl Runtime for SimulatedHost {
    async fn prepare(&self, assignment: &TaskAssignment) -> std::result::Result<(), RuntimeError> {
        self.containers().insert(assignment.task.id, ContainerPhase::Created);
        Ok(())
    }

    async fn start(&self, task: TaskId) -> std::result::Result<StartedContainer, RuntimeError> {
        self.containers().insert(task, ContainerPhase::Running(1));
        Ok(StartedContainer { pid: 1, ports: Vec::new() })
    }

    async fn wait_until_ready(&self, _task: TaskId) -> std::result::Result<(), RuntimeError> {
        self.events.update(|progress| {
            progress.healthy_at.get_or_insert_with(Instant::now);
        });
        Ok(())
    }

    async fn wait(&self, task: TaskId) -> std::result::Result<Exit, RuntimeError> {
        loop {
            let ended = self.ended.notified();
            match self.containers().get(&task) {
                Some(ContainerPhase::Exited(exit)) => return Ok(*exit),
                Some(ContainerPhase::Created | ContainerPhase::Running(_)) => {}
                None => return Err(RuntimeError::new("it is gone")),
            }
            ended.await;
        }
    }

    async fn drain(&self, _assignment: &TaskAssignment, _scope: &agent::DrainScope) {}

    async fn stop(&self, assignment: &TaskAssignment) -> std::result::Result<Exit, RuntimeError> {
        let exit = Exit { code: 0, cause: None };
        self.containers().insert(assignment.task.id, ContainerPhase::Exited(exit));
        self.ended.notify_waiters();
        Ok(exit)
    }

    async fn release(&self, _task: TaskId) {}

    async fn remove(&self, task: TaskId) -> std::result::Result<(), RuntimeError> {
        self.containers().remove(&task);
        Ok(())
    }

    async fn list_containers(&self) -> std::result::Result<Vec<TaskContainer>, RuntimeError> {
        Ok(Vec::new())
    }

    async fn volume_users(
        &self,
        _assignment: &TaskAssignment,
    ) -> std::result::Result<Vec<agent::VolumeUser>, RuntimeError> {
        Ok(Vec::new())
    }

    async fn logs(
        &self,
        _task: TaskId,
        _options: LogOptions,
    ) -> std::result::Result<LogStream, RuntimeError> {
        Err(RuntimeError::new("it writes nothing"))
    }

    async fn apply_networks(&self, _state: NetworkState) -> std::result::Result<(), RuntimeError> {
        Ok(())
    }

    async fn change_networks(&self, change: NetworkChange) -> std::result::Result<(), RuntimeError> {
        // In both kinds of networks, the endpoint is added when the task starts to serve.
        if change.overlays.values().any(|overlay| overlay.endpoints.added.iter().any(|it| it.is_running)) {
            self.events.update(|progress| {
                progress.log_index = Some(
                    progress.log_index.map_or(change.log_index, |log_index| log_index.min(change.log_index)),
                );
            });
        }
        Ok(())
    }

    fn description(&self) -> NodeDescription {
        let labels = [(LABEL.to_owned(), "yes".to_owned())].into();
        NodeDescription {
            hostname: format!("{LABEL}-{}", self.number),
            platform: Platform { architecture: "x86_64".into(), os: "linux".into() },
            nano_cpus: 8_000_000_000,
            memory_bytes: 64 << 30,
            generic: Vec::new(),
            engine: EngineDescription {
                labels,
                plugins: vec![
                    model::Plugin::format(model::FormatVersion::CURRENT),
                    model::Plugin::encryption(),
                ],
                ..EngineDescription::default()
            },
            tls_info: TlsInfo::default(),
            volumes: model::VolumeInventory::default(),
            port_failures: Vec::new(),
            host_networks: Vec::new(),
            tunnel: None,
            path_mtu: None,
        }
    }

    fn volumes(&self) -> watch::Receiver<model::VolumeInventory> {
        watch::Sender::default().subscribe()
    }
}
