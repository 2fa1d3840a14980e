//! A cluster with one manager, which can be served at several addresses. The leader's planning stages do not run.

use std::ops::Deref;
use std::sync::Arc;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use agent::{Agent, Connection};
use consensus::{ClusterState, Config, Proposer, Raft, Start};
use content_tracker::ContentTracker;
use control::Control;
use dispatcher::{Dispatcher, ManagerAddresses};
use identity::{GrpcStream, Role, Tls};
use model::{Meta, Node, NodeId, NodeState, Task, TaskId, TaskState, Timestamp};
use store::Change;
use tempfile::TempDir;
use test_manager::{TestManager, raft_config, tls};
use testkit::notation;
use tokio::net::TcpListener;
use tokio::sync::{mpsc, watch};
use tokio::task::{JoinHandle, JoinSet};
use tonic::service::Routes;

use crate::fake_runtime::FakeRuntime;

pub const TIMEOUT: Duration = Duration::from_secs(30);

pub fn now() -> Timestamp {
    let since = SystemTime::now().duration_since(UNIX_EPOCH).unwrap();
    Timestamp(i64::try_from(since.as_nanos()).unwrap())
}

/// Waits until a predicate is true.
pub async fn wait_until(condition: &str, predicate: impl Fn() -> bool) {
    let deadline = Instant::now() + TIMEOUT;
    while !predicate() {
        assert!(Instant::now() < deadline, "{condition} in time");
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
}

pub fn node_id(name: &str) -> NodeId {
    NodeId::from_bits(notation::id_bits(name))
}

pub struct Cluster {
    pub dispatcher: Dispatcher,
    pub managers: watch::Sender<ManagerAddresses>,
    /// The address for other managers.
    address: String,
    _background_tasks: JoinSet<()>,
    manager: TestManager,
}

/// A second manager, without agents' sessions.
pub struct Follower {
    pub control: Control,
    _background_tasks: JoinSet<()>,
    _dir: TempDir,
}

/// An address at which the manager serves gRPC requests.
pub struct Server {
    pub address: String,
    stop: watch::Sender<bool>,
    running: JoinHandle<()>,
}

/// A running agent.
pub struct Worker {
    pub host: Arc<FakeRuntime>,
    /// The connections of managers to its Engine API.
    pub connections: mpsc::Receiver<GrpcStream>,
    pub managers: watch::Receiver<Vec<String>>,
    pub assigned_managers: watch::Receiver<Vec<String>>,
    stop: watch::Sender<bool>,
    running: JoinHandle<()>,
    pub dir: TempDir,
}

impl Deref for Cluster {
    type Target = TestManager;

    fn deref(&self) -> &TestManager {
        &self.manager
    }
}

impl Cluster {
    pub async fn bootstrap() -> Self {
        Self::bootstrap_with_clock(now).await
    }

    /// Creates a cluster whose manager uses this clock.
    pub async fn bootstrap_with_clock(clock: fn() -> Timestamp) -> Self {
        Self::bootstrap_with_tick(clock, Duration::from_millis(10)).await
    }

    /// Creates a cluster with this Raft tick. The election timeout is at least ten ticks.
    pub async fn bootstrap_with_tick(clock: fn() -> Timestamp, tick: Duration) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap().to_string();
        let manager =
            TestManager::start(node_id("m1"), clock, Config { tick, ..raft_config(&address) }).await;
        let (proposer, tls) = (manager.control.proposer().clone(), manager.tls.clone());
        let managers = watch::channel(ManagerAddresses::new()).0;
        let (dispatcher, dispatching) =
            Dispatcher::new(clock, proposer.clone(), tls.clone(), managers.subscribe());
        let mut background_tasks = JoinSet::new();
        background_tasks.spawn(dispatching);
        background_tasks.spawn(serve_raft(listener, tls, proposer));
        Self { dispatcher, managers, address, _background_tasks: background_tasks, manager }
    }

    /// Starts a second manager with the timing in `config`, and waits until it is a voter.
    pub async fn follower(&self, name: &str, config: Config) -> Follower {
        let tls = self.add_node(name, Role::Manager).await;
        let dir = tempfile::tempdir().unwrap();
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let config = Config {
            dir: dir.path().join("raft"),
            raft_id: 2,
            node_id: node_id(name).to_string(),
            address: listener.local_addr().unwrap().to_string(),
            ..config
        };
        let batch_bytes_max = config.batch_bytes_max;
        let start = Start::Join { via: vec![self.address.clone()] };
        let raft = Raft::start(config, ClusterState::default(), start, tls.clone()).await.unwrap();
        let control = Control::new(Proposer::new(raft.clone(), now, batch_bytes_max), now);
        let mut background_tasks = JoinSet::new();
        background_tasks.spawn(serve_raft(listener, tls, control.proposer().clone()));
        let mut status = raft.status();
        let votes =
            status.wait_for(|status| status.role == consensus::Role::Follower && status.leader.is_some());
        drop(tokio::time::timeout(TIMEOUT, votes).await.expect("it votes soon").unwrap());
        Follower { control, _background_tasks: background_tasks, _dir: dir }
    }

    /// Serves the manager at another address.
    pub async fn serve(&self) -> Server {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap().to_string();
        let mut routes = Routes::builder();
        routes.add_service(self.dispatcher.service());
        routes.add_service(self.control.proposer().service());
        let (stop, mut stopped) = watch::channel(false);
        let serving = identity::serve(listener, self.tls.clone(), routes.routes(), async move {
            let _stopped = stopped.wait_for(|stop| *stop).await;
        });
        let running = tokio::spawn(async move { serving.await.unwrap() });
        Server { address, stop, running }
    }

    /// Adds a worker, and returns its identity.
    pub async fn add_worker_node(&self, name: &str) -> Tls {
        self.add_node(name, Role::Worker).await
    }

    /// Adds a node with a role, and returns its identity.
    pub async fn add_node(&self, name: &str, role: Role) -> Tls {
        let mut node = notation::node(&format!("{name} unknown blank"));
        node.meta = Meta::default();
        node.role = match role {
            Role::Worker => model::Role::Worker,
            Role::Manager => model::Role::Manager,
        };
        node.spec.role = node.role;
        self.put(vec![Change::Put(node.into())]).await;
        self.identity_as(name, role)
    }

    /// Returns a new identity for a worker that was added.
    pub fn identity(&self, name: &str) -> Tls {
        self.identity_as(name, Role::Worker)
    }

    /// Returns a new identity for a node with any role, not necessarily its own.
    pub fn identity_as(&self, name: &str, role: Role) -> Tls {
        tls(&self.root, node_id(name), role)
    }

    /// Adds a worker, and starts its agent.
    pub async fn start_worker(&self, name: &str, servers: &[&Server]) -> Worker {
        let tls = self.add_worker_node(name).await;
        let managers = servers.iter().map(|server| server.address.clone()).collect();
        start_agent(node_id(name), tls, managers, Arc::default(), tempfile::tempdir().unwrap()).await
    }

    /// Changes the desired state of a task.
    pub async fn set_desired_state(&self, task: TaskId, desired: TaskState) {
        let changed = self.control.proposer().update(|view| {
            let mut task = (**view.task(task).unwrap()).clone();
            task.desired_state = desired;
            Ok::<_, control::Error>(vec![Change::Put(task.into())])
        });
        changed.await.unwrap();
    }

    pub async fn delete_task(&self, task: TaskId) {
        let deleted = self.control.proposer().update(|view| {
            let version = view.task(task).unwrap().meta.version;
            Ok::<_, control::Error>(vec![Change::Delete(store::Key::Task(task), version)])
        });
        deleted.await.unwrap();
    }

    /// Returns all tasks, sorted by slot.
    pub fn tasks(&self) -> Vec<Arc<Task>> {
        let mut tasks: Vec<_> = self.view().tasks().cloned().collect();
        tasks.sort_by_key(|task| task.slot);
        tasks
    }

    pub fn node(&self, name: &str) -> Node {
        (**self.view().node(node_id(name)).expect(name)).clone()
    }

    pub async fn wait_for_node_state(&self, name: &str, state: NodeState) {
        wait_until(&format!("{name} is {state:?}"), || self.node(name).status.state == state).await;
    }

    pub async fn wait_for_task_state(&self, slot: usize, state: TaskState) {
        let has_state = || self.tasks().get(slot - 1).is_some_and(|task| task.status.state == state);
        wait_until(&format!("task {slot} is {state:?}"), has_state).await;
    }
}

impl Server {
    pub async fn stop(self) {
        self.stop.send_replace(true);
        tokio::time::timeout(TIMEOUT, self.running).await.expect("the server ends").unwrap();
    }
}

impl Worker {
    /// Stops the agent. Its containers keep running. Returns what its successor needs.
    pub async fn stop(self) -> (Arc<FakeRuntime>, TempDir) {
        self.stop.send_replace(true);
        tokio::time::timeout(TIMEOUT, self.running).await.expect("the agent ends").unwrap();
        (self.host, self.dir)
    }
}

/// Starts an agent with a runtime and a journal.
pub async fn start_agent(
    node: NodeId,
    tls: Tls,
    managers: Vec<String>,
    host: Arc<FakeRuntime>,
    dir: TempDir,
) -> Worker {
    let (api_connections, connections) = mpsc::channel(1);
    let config = agent::Config {
        node,
        file_system: file_system::real(),
        dir: dir.path().to_owned(),
        concurrency: 8,
        clock: now,
        api_connections,
    };
    let agent = Agent::open(config, host.clone()).await.unwrap();
    let (stop, stopped) = watch::channel(false);
    let connection = Connection {
        peer_port: 0,
        tls,
        address: "127.0.0.9".into(),
        managers,
        last_manager: watch::Sender::default(),
    };
    let (managers, assigned_managers) = (agent.managers(), agent.assigned_managers());
    let running = tokio::spawn(agent.run(connection, stopped));
    Worker { host, connections, managers, assigned_managers, stop, running, dir }
}

async fn serve_raft(listener: TcpListener, tls: Tls, proposer: Proposer) {
    let content = ContentTracker::new(proposer.clone(), tls.clone()).0.service();
    let routes = Routes::new(proposer.service()).add_service(content);
    identity::serve(listener, tls, routes, std::future::pending()).await.unwrap();
}
