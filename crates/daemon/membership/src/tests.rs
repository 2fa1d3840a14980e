//! Tests of managers and the control of their roles, over real TLS on loopback and real directories. Workers are left
//! out, since they change the kernel's state.

use std::sync::Arc;
use std::time::{Duration, Instant, SystemTime};

use agent::DesiredCertificate;
use consensus::Start;
use engine_json::InitRequest;
use identity::{JoinToken, NodeIdentity, Role, RootCa, SigningRequest, Subject, Tls};
use model::NodeId;
use tokio::sync::watch;

use super::addresses::{AddressOptions, Addresses};
use super::controllers::ControllerResources;
use super::error::NodeError;
use super::init::{NewCluster, ValidatedInit};
use super::manager::{self, Manager};
use super::role_controller::{ManagerStatus, RoleController, RoleOptions};
use super::state_dir::{NodeRecord, StateDir, Stored};

const TIMEOUT: Duration = Duration::from_secs(60);
const DAY: Duration = Duration::from_secs(24 * 3600);
const FIRST: NodeId = NodeId::from_bits(7);

/// The state directory of a node, and its record.
struct TestNode {
    _root: tempfile::TempDir,
    state_dir: StateDir,
    record: NodeRecord,
}

impl TestNode {
    fn new(record: NodeRecord) -> Self {
        let root = tempfile::tempdir().unwrap();
        let state_dir = StateDir::in_data_root(root.path());
        state_dir.begin().unwrap();
        state_dir.write(&record).unwrap();
        state_dir.mark_complete().unwrap();
        Self { _root: root, state_dir, record }
    }

    /// Creates the directory of a node that is to join the one of this directory.
    fn joining_node(&self) -> Self {
        Self::new(NodeRecord::new(addresses(), vec![self.record.addresses.advertise.to_string()]))
    }

    /// Starts the control of the node's role, as the daemon does after it has checked the log.
    async fn start_role_controller(&self, identity: NodeIdentity) -> RoleController {
        let options = self.role_options(identity);
        let manager = match consensus::has_joined(&file_system::real(), &self.state_dir.log_dir(&self.record))
            .unwrap()
        {
            true => Some(self.manager(options.node, &options.tls, Start::Resume).await),
            false => None,
        };
        RoleController::start(options, Ok(manager))
    }

    fn role_options(&self, identity: NodeIdentity) -> RoleOptions {
        RoleOptions {
            node: identity.node_id().parse().unwrap(),
            tls: Tls::new(identity),
            state_dir: self.state_dir.clone(),
            record: self.record.clone(),
            resources: resources(),
            // The agent has not started yet.
            managers: watch::channel(Vec::new()).1,
            desired_certificate: watch::channel(None).1,
        }
    }

    /// Starts a manager. A killed one may hold its port and its directory for a moment longer.
    async fn manager(&self, node: NodeId, tls: &Tls, start: Start) -> Manager {
        let started_at = Instant::now();
        loop {
            match self.try_manager(node, tls, start.clone()).await {
                Ok(manager) => return manager,
                Err(error) => assert!(started_at.elapsed() < TIMEOUT, "{error:?}"),
            }
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    }

    async fn try_manager(&self, node: NodeId, tls: &Tls, start: Start) -> Result<Manager, NodeError> {
        let listener = super::listen(&self.record.addresses).await?;
        let (tls, state_dir, record) = (tls.clone(), &self.state_dir, &self.record);
        Manager::start(manager::ManagerOptions {
            node,
            tls,
            state_dir,
            record,
            listener,
            start,
            resources: resources(),
        })
        .await
    }
}

fn resources() -> ControllerResources {
    let client = backup_repository::Client::new("/bin/false".into(), Default::default());
    ControllerResources {
        acme: Arc::new(acme::HttpsConnector::default()),
        dns: Arc::new(acme::HttpsConnector::default()),
        backups: backup_schedule::Backups::new(client, None),
        volume_access: None,
        state_history: Arc::default(),
        autoscaling: Arc::default(),
        problems: Arc::default(),
        notifier: Default::default(),
    }
}

/// Returns an unused port.
fn free_port() -> u16 {
    std::net::TcpListener::bind("127.0.0.1:0").unwrap().local_addr().unwrap().port()
}

fn addresses() -> Addresses {
    let address = format!("127.0.0.1:{}", free_port());
    Addresses::choose(AddressOptions { listen: &address, advertise: "", data_path: "", remote: None })
        .unwrap()
}

/// Initializes a cluster with one manager.
async fn create_cluster() -> (TestNode, Manager) {
    let request = InitRequest { listen_addr: format!("127.0.0.1:{}", free_port()), ..InitRequest::default() };
    let NewCluster { identity, record, initial_cluster } =
        NewCluster::generate(FIRST, ValidatedInit::validate(request, None, &[]).unwrap()).unwrap();
    let test_node = TestNode::new(record);
    let manager = test_node.manager(FIRST, &Tls::new(identity), Start::Bootstrap).await;
    manager.handle.control.proposer().propose(control::initial_changes(initial_cluster)).await.unwrap();
    (test_node, manager)
}

/// Requests a certificate for a node that is to be a manager.
async fn request_certificate(manager: &Manager, record: &NodeRecord) -> NodeIdentity {
    let token: JoinToken = {
        let view = manager.handle.control.view();
        view.cluster().unwrap().join_tokens.manager.parse().unwrap()
    };
    identity::join(&record.addresses.advertise.to_string(), &token, "active").await.unwrap().identity
}

/// Returns an expired certificate, as of a manager that was off for a long time.
fn expired(view: &store::View, node_id: &str) -> NodeIdentity {
    issue(view, node_id, SystemTime::now() - 100 * DAY)
}

/// Returns a certificate of a manager that is valid for 90 days from `at`.
fn issue(view: &store::View, node_id: &str, at: SystemTime) -> NodeIdentity {
    let cluster = view.cluster().unwrap();
    let root = RootCa::from_pem(&cluster.root_ca.certificate_pem, Some(&cluster.root_ca.key_pem)).unwrap();
    let request = SigningRequest::generate().unwrap();
    let cluster_id = cluster.id.to_string();
    let subject = Subject { node_id, role: Role::Manager, cluster_id: &cluster_id };
    let signed = root.issue(&request.request_pem, subject, 90 * DAY, at).unwrap();
    NodeIdentity::from_pem(&signed, &request.key_pem, root.certificate_pem()).unwrap()
}

async fn wait_for_status(
    controller: &RoleController,
    condition: impl FnMut(&ManagerStatus) -> bool,
) -> ManagerStatus {
    let mut statuses = controller.watch_status();
    let result = tokio::time::timeout(TIMEOUT, statuses.wait_for(condition)).await;
    result.expect("the status is reached in time").unwrap().clone()
}

async fn wait_for_group(manager: &Manager, members: usize, voters: usize) {
    let mut statuses = manager.handle.raft().status();
    let is_complete = |status: &consensus::Status| {
        let voting = status.members.iter().filter(|member| member.is_voter()).count();
        status.members.len() == members && voting >= voters
    };
    let result = tokio::time::timeout(TIMEOUT, statuses.wait_for(is_complete)).await;
    result.expect("the Raft group gets there in time").unwrap();
}

/// The daemon is killed as soon as the node is in the Raft group, and as soon as it is a voter.
#[tokio::test(flavor = "multi_thread")]
async fn interrupted_join_resumes_after_a_restart() {
    let (first, leader) = create_cluster().await;
    let mut joined = Vec::new();
    for (members, voters) in [(2, 1), (3, 3)] {
        let test_node = first.joining_node();
        let identity = request_certificate(&leader, &first.record).await;

        let killed = test_node.start_role_controller(identity.clone()).await;
        wait_for_group(&leader, members, voters).await;
        killed.kill().await;
        let restarted = test_node.start_role_controller(identity).await;

        wait_for_status(&restarted, |status| status.handle.is_some()).await;
        wait_for_group(&leader, members, members).await;
        leader.handle.control.proposer().read_linearizable().await.unwrap();
        joined.push((test_node, restarted));
    }
}

/// With its vote counted, a cluster of two would have no quorum.
#[tokio::test(flavor = "multi_thread")]
async fn node_that_leaves_while_it_joins_the_managers_is_not_counted() {
    let (first, leader) = create_cluster().await;
    let test_node = first.joining_node();
    let controller = test_node.start_role_controller(request_certificate(&leader, &first.record).await).await;
    wait_for_group(&leader, 2, 1).await;

    let manager = controller.leave().await;

    wait_for_group(&leader, 1, 1).await;
    leader.handle.control.proposer().read_linearizable().await.unwrap();
    if let Some(manager) = manager {
        manager.stop().await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn error_of_a_promotion_ends_when_the_promotion_is_withdrawn() {
    let (first, leader) = create_cluster().await;
    let token = leader.handle.control.view().cluster().unwrap().join_tokens.worker.parse().unwrap();
    let joined =
        identity::join(&first.record.addresses.advertise.to_string(), &token, "active").await.unwrap();
    let without_managers = TestNode::new(NodeRecord::new(addresses(), Vec::new()));
    let (certificates, desired_certificate) = watch::channel(None);
    let assign =
        |role| certificates.send_replace(Some(DesiredCertificate { role, roots_pem: String::new() }));
    let options = RoleOptions { desired_certificate, ..without_managers.role_options(joined.identity) };
    let controller = RoleController::start(options, Ok(None));
    assign(Role::Manager);
    wait_for_status(&controller, |status| !status.error.is_empty()).await;

    assign(Role::Worker);

    assert_eq!(wait_for_status(&controller, |status| status.error.is_empty()).await.role, Role::Worker);
}

#[tokio::test(flavor = "multi_thread")]
async fn join_that_fails_leaves_the_managers_as_they_were() {
    let (first, leader) = create_cluster().await;
    let mut record = first.joining_node().record;
    record.addresses.advertise.set_port(free_port());
    let test_node = TestNode::new(record);

    let controller = test_node.start_role_controller(request_certificate(&leader, &first.record).await).await;
    let status = wait_for_status(&controller, |status| !status.error.is_empty()).await;

    assert!(status.handle.is_none() && status.error.contains("--advertise-addr"), "{}", status.error);
    assert_eq!(leader.handle.raft().status().borrow().members.len(), 1);
    leader.handle.control.proposer().read_linearizable().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn managers_recover_after_all_their_certificates_have_expired() {
    let (first, leader) = create_cluster().await;
    let second = first.joining_node();
    let identity = request_certificate(&leader, &first.record).await;
    let joined = second.start_role_controller(identity.clone()).await;
    wait_for_status(&joined, |status| status.handle.is_some()).await;
    let view = leader.handle.control.view();
    joined.stop().await.unwrap().stop().await;
    leader.stop().await;

    let one = first.start_role_controller(expired(&view, &FIRST.to_string())).await;
    let other = second.start_role_controller(expired(&view, identity.node_id())).await;

    for (controller, test_node) in [(&one, &first), (&other, &second)] {
        let handle = wait_for_status(controller, |status| status.handle.is_some()).await.handle.unwrap();
        let mut statuses = handle.raft().status();
        let is_led = statuses.wait_for(|status| status.leader.is_some());
        tokio::time::timeout(TIMEOUT, is_led).await.unwrap().unwrap();
        handle.control.proposer().read_linearizable().await.unwrap();
        assert!(NodeIdentity::load(test_node.state_dir.key_store()).unwrap().not_after() > SystemTime::now());
    }
}

/// The worker on the node uses the certificate as well, and the log may never work again.
#[tokio::test(flavor = "multi_thread")]
async fn manager_whose_log_cannot_be_opened_renews_its_certificate() {
    let (first, leader) = create_cluster().await;
    let second = first.joining_node();
    let joined = request_certificate(&leader, &first.record).await;
    let identity = issue(&leader.handle.control.view(), joined.node_id(), SystemTime::now() - 80 * DAY);
    let expiry = identity.not_after();

    let controller = RoleController::start(second.role_options(identity), Err(NodeError::LogFailed(None)));

    let start = Instant::now();
    while NodeIdentity::load(second.state_dir.key_store()).map_or(true, |saved| saved.not_after() <= expiry) {
        assert!(start.elapsed() < TIMEOUT, "{}", controller.status().error);
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
    assert!(controller.status().has_failed && !controller.status().error.is_empty());
}

/// As after a disk error.
#[tokio::test(flavor = "multi_thread")]
async fn manager_whose_log_has_stopped_reports_it_and_is_restarted() {
    let (first, leader) = create_cluster().await;
    let identity = expired(&leader.handle.control.view(), &FIRST.to_string());
    leader.stop().await;
    let controller = first.start_role_controller(identity).await;
    let handle = wait_for_status(&controller, |status| status.handle.is_some()).await.handle.unwrap();
    let mut statuses = controller.watch_status();

    handle.raft().shutdown().await;

    let failed = tokio::time::timeout(TIMEOUT, statuses.wait_for(|status| status.has_failed)).await;
    assert!(failed.unwrap().unwrap().error.contains("shut down"));
    let restarted = wait_for_status(&controller, |status| status.handle.is_some()).await;
    assert!(!restarted.has_failed && restarted.error.is_empty());
    restarted.handle.unwrap().control.proposer().read_linearizable().await.unwrap();
}

/// The directory was restored from an old copy, so that the log lacks entries that this manager had acknowledged.
#[tokio::test(flavor = "multi_thread")]
async fn manager_with_an_unusable_log_reports_it_and_is_not_restarted_immediately() {
    let (first, leader) = create_cluster().await;
    let mut joined = Vec::new();
    for members in [2, 3] {
        let test_node = first.joining_node();
        let identity = request_certificate(&leader, &first.record).await;
        let controller = test_node.start_role_controller(identity.clone()).await;
        wait_for_status(&controller, |status| status.handle.is_some()).await;
        wait_for_group(&leader, members, members).await;
        joined.push((test_node, identity, controller));
    }
    let (test_node, identity, controller) = joined.pop().unwrap();
    controller.stop().await.unwrap().stop().await;
    let log = test_node.state_dir.log_dir(&test_node.record);
    let copy = log.with_file_name("copy");
    std::fs::create_dir(&copy).unwrap();
    for file in std::fs::read_dir(&log).unwrap().map(Result::unwrap) {
        std::fs::copy(file.path(), copy.join(file.file_name())).unwrap();
    }
    let controller = test_node.start_role_controller(identity.clone()).await;
    let proposer = controller.status().handle.unwrap().control.proposer().clone();
    for _ in 0..20 {
        proposer.propose(Vec::new()).await.unwrap();
    }
    controller.stop().await.unwrap().stop().await;
    std::fs::remove_dir_all(&log).unwrap();
    std::fs::rename(&copy, &log).unwrap();

    let controller = test_node.start_role_controller(identity).await;

    let failed =
        wait_for_status(&controller, |status| status.has_failed && status.error.contains("older copy")).await;
    assert!(
        failed.handle.is_none() && failed.error.contains("drover swarm leave --force"),
        "{}",
        failed.error
    );
    // Longer than the backoff after another failure.
    let mut statuses = controller.watch_status();
    let restarted = statuses.wait_for(|status| !status.has_failed || status.handle.is_some());
    assert!(tokio::time::timeout(Duration::from_secs(3), restarted).await.is_err());
}

/// A tmpfs, which is unmounted when dropped.
struct Tmpfs(std::path::PathBuf);

impl Tmpfs {
    fn mount(path: std::path::PathBuf) -> Self {
        std::fs::create_dir_all(&path).unwrap();
        let status = std::process::Command::new("mount").args(["-t", "tmpfs", "tmpfs"]).arg(&path).status();
        assert!(status.unwrap().success(), "mounting a tmpfs needs root: run this test as root");
        Self(path)
    }
}

impl Drop for Tmpfs {
    fn drop(&mut self) {
        let _ = std::process::Command::new("umount").arg("--lazy").arg(&self.0).status();
    }
}

/// A directory that is a mount point cannot be renamed.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root"]
async fn log_of_a_former_cluster_is_kept_although_it_cannot_be_archived() {
    let (first, leader) = create_cluster().await;
    let second = first.joining_node();
    let log = Tmpfs::mount(second.state_dir.log_dir(&second.record));
    let identity = request_certificate(&leader, &first.record).await;
    let controller = second.start_role_controller(identity.clone()).await;
    wait_for_status(&controller, |status| status.handle.is_some()).await;
    wait_for_group(&leader, 2, 2).await;
    let own_identity = issue(&leader.handle.control.view(), &FIRST.to_string(), SystemTime::now());
    controller.stop().await.unwrap().stop().await;
    leader.stop().await;
    let _forced = first.manager(FIRST, &Tls::new(own_identity), Start::ForceNewCluster).await;

    let _controller = second.start_role_controller(identity).await;

    let start = Instant::now();
    let record = loop {
        match second.state_dir.read().unwrap() {
            Stored::Complete(record) if record.stepped_down > 0 => break record,
            found => assert!(start.elapsed() < TIMEOUT, "{found:?}"),
        }
        tokio::time::sleep(Duration::from_millis(20)).await;
    };
    assert_eq!(record.kept_logs, [0]);
    second.state_dir.remove_former_logs(&record).unwrap();
    assert!(consensus::has_joined(&file_system::real(), &log.0).unwrap());
}

async fn set_unlock_key(manager: &Manager, key: &identity::UnlockKey) {
    let changed = manager.handle.control.proposer().update(|view| {
        let mut cluster = (**view.cluster().unwrap()).clone();
        (cluster.spec.autolock, cluster.unlock_key) = (true, model::UnlockKey(key.to_string()));
        Ok::<_, consensus::UpdateError>(vec![store::Change::Put(cluster.into())])
    });
    changed.await.unwrap();
}

/// Waits until a manager has replaced its data key for an unlock key, and returns the new one.
async fn data_key_for(node: &TestNode, key: &identity::UnlockKey) -> Vec<u8> {
    let (dir, started_at) = (node.state_dir.log_dir(&node.record), Instant::now());
    while std::fs::read(dir.join("unlock-key.sha256")).ok() != Some(key.digest()) {
        assert!(started_at.elapsed() < TIMEOUT, "the data key is not replaced");
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
    data_key(node)
}

fn data_key(node: &TestNode) -> Vec<u8> {
    node.state_dir.key_store().read(&node.state_dir.log_dir(&node.record).join("data.key")).unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn each_unlock_key_gets_a_new_data_key_also_on_a_manager_that_was_down() {
    let (first_node, first) = create_cluster().await;
    let mut others = Vec::new();
    for count in [2, 3] {
        let (node, identity) =
            (first_node.joining_node(), request_certificate(&first, &first_node.record).await);
        let (id, tls) = (identity.node_id().parse().unwrap(), Tls::new(identity));
        let manager = node.manager(id, &tls, Start::Join { via: node.record.managers.clone() }).await;
        wait_for_group(&manager, count, count).await;
        others.push((node, id, tls, manager));
    }
    let (node, id, tls, manager) = others.pop().unwrap();
    let mut data_keys = vec![data_key(&first_node), data_key(&node)];
    manager.stop().await;

    for key in [identity::UnlockKey::generate(), identity::UnlockKey::generate()] {
        set_unlock_key(&first, &key).await;
        data_keys.push(data_key_for(&first_node, &key).await);
        let manager = node.manager(id, &tls, Start::Resume).await;
        data_keys.push(data_key_for(&node, &key).await);
        manager.stop().await;
    }

    assert_eq!(data_keys.iter().collect::<std::collections::BTreeSet<_>>().len(), 6);

    // Without a quorum, it stays at a view from before the last rotation.
    first.stop().await;
    others.pop().unwrap().3.stop().await;
    let locked_key = || std::fs::read(node.state_dir.key_store().encrypted_key_path()).unwrap();
    let before = locked_key();
    let manager = node.manager(id, &tls, Start::Resume).await;
    let mut statuses = manager.handle.raft().status();
    let campaigns = statuses.wait_for(|status| status.role == consensus::Role::Candidate);
    drop(tokio::time::timeout(TIMEOUT, campaigns).await.unwrap().unwrap());
    assert_eq!(locked_key(), before, "former views change no key");
    manager.stop().await;
}
