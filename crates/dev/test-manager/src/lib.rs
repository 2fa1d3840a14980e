//! A cluster with one manager for integration tests, on a real Raft log in a temporary directory.
//!
//! [`TestManager`] runs no planning stages, so tests write their results. It is not part of `testkit`, whose users are
//! pure crates that build without Raft and TLS. [`interleaving`] has random commands during releases, and their invariants.

#![allow(clippy::unwrap_used)]

pub mod interleaving;

use std::net::Ipv4Addr;
use std::time::{Duration, SystemTime};

use consensus::{ClusterState, Config, Proposer, Raft, Start};
use control::{Control, InitialCluster};
use identity::{JoinToken, NodeIdentity, Role, RootCa, SigningRequest, Subject, Tls, VALIDITY_DEFAULT};
use model::{
    Availability, ClusterId, ClusterSpec, FormatVersion, JoinTokens, Meta, NetworkId, NodeId, Service,
    Subnet, Timestamp,
};
use store::{Change, Object, View};
use tempfile::TempDir;
use testkit::notation;

const ELECTION_TIMEOUT: Duration = Duration::from_secs(30);

/// The leader of an initialized cluster. It listens on no address.
pub struct TestManager {
    pub control: Control,
    pub node: NodeId,
    pub root: RootCa,
    pub tls: Tls,
    _dir: TempDir,
}

impl TestManager {
    /// Initializes a cluster whose clock stands still.
    pub async fn new() -> Self {
        Self::with_clock(|| Timestamp(1_000)).await
    }

    /// Initializes a cluster whose objects get their times from this clock.
    pub async fn with_clock(clock: fn() -> Timestamp) -> Self {
        Self::start(NodeId::from_bits(7 << 100), clock, raft_config("127.0.0.1:1")).await
    }

    /// Initializes a cluster with these settings, whose clock stands still.
    pub async fn with_spec(spec: ClusterSpec) -> Self {
        let config = raft_config("127.0.0.1:1");
        Self::initialize(
            NodeId::from_bits(7 << 100),
            || Timestamp(1_000),
            config,
            spec,
            FormatVersion::CURRENT,
        )
        .await
    }

    /// Initializes a cluster with this active format, which does not rise, and this clock.
    pub async fn with_format(format: FormatVersion, clock: fn() -> Timestamp) -> Self {
        let config = raft_config("127.0.0.1:1");
        Self::initialize(NodeId::from_bits(7 << 100), clock, config, ClusterSpec::default(), format).await
    }

    /// Initializes a cluster with the address and the timing in `config`.
    pub async fn start(node: NodeId, clock: fn() -> Timestamp, config: Config) -> Self {
        Self::initialize(node, clock, config, ClusterSpec::default(), FormatVersion::CURRENT).await
    }

    async fn initialize(
        node: NodeId,
        clock: fn() -> Timestamp,
        config: Config,
        spec: ClusterSpec,
        format: FormatVersion,
    ) -> Self {
        let dir = tempfile::tempdir().unwrap();
        let root = RootCa::generate(SystemTime::now()).unwrap();
        let config = Config { dir: dir.path().join("raft"), raft_id: 1, node_id: node.to_string(), ..config };
        let batch_bytes_max = config.batch_bytes_max;
        let tls = tls(&root, node, Role::Manager);
        let raft = Raft::start(config, ClusterState::default(), Start::Bootstrap, tls.clone()).await.unwrap();
        let mut status = raft.status();
        let elected =
            tokio::time::timeout(ELECTION_TIMEOUT, status.wait_for(|status| status.is_leader())).await;
        drop(elected.expect("a single manager becomes the leader").unwrap());
        let control = Control::new(Proposer::new(raft, clock, batch_bytes_max), clock);
        let manager = Self { control, node, root, tls, _dir: dir };
        let initial = InitialCluster { spec, format, ..initial_cluster(&manager.root, node) };
        manager.put(control::initial_changes(initial)).await;
        manager
    }

    /// Returns the latest state.
    pub fn view(&self) -> View {
        self.control.view()
    }

    /// Commits changes without the validation of `control`.
    pub async fn put(&self, changes: Vec<Change>) {
        self.control.proposer().propose_in_parts(changes).await.unwrap();
    }

    /// Writes the objects described in the notation of `testkit` as new objects.
    pub async fn propose_notation(&self, words: &str) {
        let view = notation::parse(words);
        let objects = view.objects().filter(|object| !matches!(object, Object::Cluster(_)));
        self.put(objects.map(|object| Change::Put(object.with_meta(Meta::default()))).collect()).await;
    }

    /// Returns the service with this name.
    pub fn service(&self, name: &str) -> Service {
        (**self.view().service_by_name(name).expect(name)).clone()
    }
}

/// Returns a configuration with fast elections, for a manager that advertises this address.
pub fn raft_config(address: &str) -> Config {
    Config { address: address.into(), tick: Duration::from_millis(10), ..Config::default() }
}

/// Issues an identity for a node.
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
        format: FormatVersion::CURRENT,
    }
}
