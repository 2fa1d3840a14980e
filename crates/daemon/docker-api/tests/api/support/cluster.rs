//! A cluster with one manager, on a real log in a temporary directory. The leader's stages do not run, so that tests
//! write their results.

use std::net::Ipv4Addr;
use std::ops::Deref;

use engine_json::Time;
use model::{
    ContainerStatus, EngineDescription, Meta, NodeDescription, NodeId, NodeState, Platform, Task, TaskId,
    TaskState, TaskStatus, Timestamp,
};
use store::Change;
use test_manager::{TestManager, raft_config};

/// A running manager.
pub struct Cluster {
    manager: TestManager,
}

pub fn now() -> Timestamp {
    Time::now().into()
}

impl Deref for Cluster {
    type Target = TestManager;

    fn deref(&self) -> &TestManager {
        &self.manager
    }
}

impl Cluster {
    /// Initializes a cluster, whose only node has the hostname `m1`.
    pub async fn initialize() -> Self {
        let node = NodeId::from_bits(0x1234_5678_9abc);
        let cluster = Self { manager: TestManager::start(node, now, raft_config("10.1.1.1:2377")).await };
        cluster.describe_node().await;
        cluster
    }

    /// Writes the description that the node's agent would report.
    async fn describe_node(&self) {
        let mut node = (**self.view().node(self.node).unwrap()).clone();
        node.status.state = NodeState::Ready;
        node.status.address = Some(Ipv4Addr::new(10, 1, 1, 1).into());
        node.description = Some(
            NodeDescription {
                hostname: "m1".into(),
                platform: Platform { architecture: "x86_64".into(), os: "linux".into() },
                nano_cpus: 2_000_000_000,
                memory_bytes: 4 << 30,
                generic: Vec::new(),
                engine: EngineDescription { version: "0.1.0".into(), ..EngineDescription::default() },
                tls_info: control::tls_info(self.view().cluster().unwrap()),
                volumes: model::VolumeInventory::default(),
                port_failures: Vec::new(),
                host_networks: Vec::new(),
                tunnel: None,
                path_mtu: None,
            }
            .into(),
        );
        self.put(vec![Change::Put(node.into())]).await;
    }

    /// Adds a worker with this hostname.
    pub async fn has_node(&self, hostname: &str) -> NodeId {
        let mut node = (**self.view().node(self.node).unwrap()).clone();
        node.id = NodeId::from_bits(self.node.bits() + 1);
        node.meta = Meta::default();
        let description = node.description.as_deref().unwrap().clone();
        node.description = Some(NodeDescription { hostname: hostname.into(), ..description }.into());
        let id = node.id;
        self.put(vec![Change::Put(node.into())]).await;
        id
    }

    /// Writes a task as the orchestrator, the scheduler and an agent would.
    pub async fn put_task(&self, service: &str, slot: u32, desired: TaskState, state: TaskState) -> TaskId {
        let service = self.service(service);
        let id = TaskId::from_bits(u128::from(slot) << 32 | u128::from(service.spec_version.0));
        let task = Task {
            id,
            meta: Meta::default(),
            service: service.id,
            spec_version: service.spec_version,
            slot,
            desired_state: desired,
            node: Some(self.node),
            addresses: Box::default(),
            generic: Box::default(),
            status: TaskStatus {
                container: Some(ContainerStatus { pid: 42, exit_code: 0 }),
                ..TaskStatus::new(state, now(), "started")
            },
            volumes: Box::default(),
            running_since: None,
            run: None,
            expected_ports: None,
            restarts: model::Restarts::default(),
            node_failures: Box::default(),
            is_job: false,
            stop_request: None,
            inheritance: None,
        };
        self.put(vec![Change::Put(task.into())]).await;
        id
    }
}
