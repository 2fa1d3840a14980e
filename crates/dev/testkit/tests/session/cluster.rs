//! A cluster with one manager, which can be served at several addresses. The leader's planning stages do not run.

use std::net::Ipv4Addr;
use std::sync::Arc;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use agent::{Agent, Connection};
use consensus::{ClusterState, Config, Proposer, Raft, Start};
use control::{Control, InitialCluster};
use dispatcher::{Dispatcher, ManagerAddresses};
use identity::{JoinToken, NodeIdentity, Role, RootCa, SigningRequest, Subject, Tls, VALIDITY_DEFAULT};
use model::{
    Availability, ClusterId, ClusterSpec, JoinTokens, Meta, NetworkId, Node, NodeId, NodeState, Subnet, Task,
    TaskId, TaskState, Timestamp,
};
use store::{Change, Object, View};
use tempfile::TempDir;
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
    pub control: Control,
    pub dispatcher: Dispatcher,
    pub managers: watch::Sender<ManagerAddresses>,
    root: RootCa,
    tls: Tls,
    /// The address for other managers.
    address: String,
    _background_tasks: JoinSet<()>,
    _dir: TempDir,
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
    pub managers: watch::Receiver<Vec<String>>,
    pub assigned_managers: watch::Receiver<Vec<String>>,
    stop: watch::Sender<bool>,
    running: JoinHandle<()>,
    pub dir: TempDir,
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
        let dir = tempfile::tempdir().unwrap();
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap().to_string();
        let root = RootCa::generate(SystemTime::now()).unwrap();
        let manager = node_id("m1");
        let config = config(&dir, 1, manager, &address, tick);
        let entry_bytes_max = config.entry_bytes_max;
        let tls = tls(&root, manager, Role::Manager);
        let raft = Raft::start(config, ClusterState::default(), Start::Bootstrap, tls.clone()).await.unwrap();
        let mut status = raft.status();
        let leadership = tokio::time::timeout(TIMEOUT, status.wait_for(|status| status.is_leader())).await;
        drop(leadership.expect("a manager alone leads soon").unwrap());
        let proposer = Proposer::new(raft, clock, entry_bytes_max);
        let managers = watch::channel(ManagerAddresses::new()).0;
        let (dispatcher, dispatching) =
            Dispatcher::new(clock, proposer.clone(), tls.clone(), managers.subscribe());
        let mut background_tasks = JoinSet::new();
        background_tasks.spawn(dispatching);
        let control = Control::new(proposer, clock);
        background_tasks.spawn(serve_raft(listener, tls.clone(), control.proposer().clone()));
        let cluster = Self {
            control,
            dispatcher,
            managers,
            root,
            tls,
            address,
            _background_tasks: background_tasks,
            _dir: dir,
        };
        cluster.propose(control::initial_changes(initial_cluster(&cluster.root, manager))).await;
        cluster
    }

    /// Starts a second manager, and waits until it is a voter.
    pub async fn follower(&self, name: &str, tick: Duration) -> Follower {
        let tls = self.add_node(name, Role::Manager).await;
        let dir = tempfile::tempdir().unwrap();
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let config = config(&dir, 2, node_id(name), &listener.local_addr().unwrap().to_string(), tick);
        let entry_bytes_max = config.entry_bytes_max;
        let start = Start::Join { via: vec![self.address.clone()] };
        let raft = Raft::start(config, ClusterState::default(), start, tls.clone()).await.unwrap();
        let control = Control::new(Proposer::new(raft.clone(), now, entry_bytes_max), now);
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
        self.propose(vec![Change::Put(node.into())]).await;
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

    pub fn view(&self) -> View {
        self.control.view()
    }

    pub async fn propose(&self, changes: Vec<Change>) {
        self.control.proposer().propose_in_parts(changes).await.unwrap();
    }

    /// Adds the services, specs and tasks of a notation as new objects.
    pub async fn propose_notation(&self, notation_text: &str) {
        let view = notation::parse(notation_text);
        let objects = view.objects().filter(|object| !matches!(object, Object::Cluster(_)));
        let changes = objects.map(|object| Change::Put(object.with_meta(Meta::default())));
        self.propose(changes.collect()).await;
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
    let config = agent::Config {
        node,
        file_system: file_system::real(),
        dir: dir.path().to_owned(),
        concurrency: 8,
        clock: now,
        api_connections: mpsc::channel(1).0,
    };
    let agent = Agent::open(config, host.clone()).await.unwrap();
    let (stop, stopped) = watch::channel(false);
    let connection = Connection { tls, address: "127.0.0.9".into(), managers };
    let (managers, assigned_managers) = (agent.managers(), agent.assigned_managers());
    let running = tokio::spawn(agent.run(connection, stopped));
    Worker { host, managers, assigned_managers, stop, running, dir }
}

fn config(dir: &TempDir, raft_id: u64, node: NodeId, address: &str, tick: Duration) -> Config {
    Config {
        dir: dir.path().join("raft"),
        raft_id,
        node_id: node.to_string(),
        address: address.into(),
        tick,
        leader_timeout: Duration::from_secs(2),
        ..Config::default()
    }
}

async fn serve_raft(listener: TcpListener, tls: Tls, proposer: Proposer) {
    let routes = Routes::new(proposer.service());
    identity::serve(listener, tls, routes, std::future::pending()).await.unwrap();
}

pub fn tls(root: &RootCa, node: NodeId, role: Role) -> Tls {
    let request = SigningRequest::generate().unwrap();
    let subject = Subject { node_id: &node.to_string(), role, cluster_id: "cluster" };
    let certificate = root.issue(&request.request_pem, subject, VALIDITY_DEFAULT, SystemTime::now()).unwrap();
    Tls::new(NodeIdentity::from_pem(&certificate, &request.key_pem, root.certificate_pem()).unwrap())
}

fn initial_cluster(root: &RootCa, node: NodeId) -> InitialCluster {
    let (certificate_pem, key_pem) = (root.certificate_pem().to_owned(), root.key_pem().unwrap().to_owned());
    let token = || JoinToken::generate(root).to_string();
    InitialCluster {
        id: ClusterId::from_bits(7),
        spec: ClusterSpec::default(),
        root_ca: model::RootCa { certificate_pem, key_pem },
        join_tokens: JoinTokens { worker: token(), manager: token() },
        unlock_key: model::UnlockKey::default(),
        address_pools: vec![Subnet { base: Ipv4Addr::new(10, 0, 0, 0), prefix: 8 }],
        subnet_prefix: 24,
        data_path_port: 4789,
        description: None,
        node,
        availability: Availability::Active,
        ingress: NetworkId::from_bits(9),
    }
}
