//! Rare operations that only a controller can complete. No fault is injected during them.

use std::time::Duration;

use control::Rotation;
use identity::UnlockKey;
use membership::LocalState;
use model::{ClusterSpec, Role};
use tokio::sync::oneshot;
use tokio_stream::StreamExt;
use wire::pb;
use wire::pb::content_tracker_client::ContentTrackerClient;

use super::LIMIT;
use crate::cluster::Cluster;
use crate::convergence::require;
use crate::host::{Crash, HostId};
use crate::{convergence, history, network, operator, workload};

/// A host that is a worker before the faults.
pub const WORKER: HostId = HostId(4);

/// An operation with the check of its result, by its place in the run.
#[derive(Clone, Copy)]
pub enum Procedure {
    BeforeFaults(fn(&mut Cluster)),
    /// Before the faults, in a cluster that starts with a hold on the previous format.
    Upgrade(fn(&mut Cluster)),
    AfterFaults(fn(&mut Cluster)),
}

const PROCEDURES: [Procedure; 8] = [
    Procedure::BeforeFaults(super::data_path::switch_with_obstacles),
    Procedure::BeforeFaults(super::autoscaling::follow_load),
    Procedure::Upgrade(|cluster| {
        super::active_format::upgrade(cluster);
        promote(cluster);
    }),
    Procedure::BeforeFaults(rotate_ca),
    Procedure::BeforeFaults(join_again),
    Procedure::BeforeFaults(request_missing_content),
    Procedure::AfterFaults(enable_autolock),
    Procedure::BeforeFaults(super::request_check::reject_broken_version),
];

impl Procedure {
    /// Returns the procedures in turn, so that the first seeds cover all of them.
    pub fn of_turn(turn: u64) -> Self {
        PROCEDURES[(turn % PROCEDURES.len() as u64) as usize]
    }
}

fn promote(cluster: &mut Cluster) {
    let node = cluster.host(WORKER).node().expect("it has joined");
    cluster.on_manager(|control| operator::update(control, node, |spec| spec.role = Role::Manager));
    cluster.run_until(LIMIT, |cluster| {
        require!(cluster.host(WORKER).control().is_some(), "{WORKER} is not promoted");
        convergence::check(cluster)
    });
}

fn rotate_ca(cluster: &mut Cluster) {
    let former = root_pem();
    update_cluster(cluster, |spec| spec.ca_force_rotate += 1, Rotation::default());
    cluster.run_until(LIMIT, |cluster| {
        let root = root_pem();
        require!(root != former, "the root CA is not replaced");
        for identity in cluster.hosts.iter().filter_map(|host| Some(host.runtime.tls()?.identity())) {
            require!(identity.root_pem() == root, "node {} trusts another root", identity.node_id());
        }
        convergence::check(cluster)
    });
}

fn root_pem() -> String {
    let view = history::with(|history| history.latest_view());
    view.cluster().expect("it is initialized").root_ca.certificate_pem.clone()
}

/// Convergence requires that the former node of the host is removed, and no operator does that here.
fn join_again(cluster: &mut Cluster) {
    operator::leave(cluster.host(WORKER));
    cluster.run_until(LIMIT, |cluster| {
        require!(cluster.host(WORKER).is_inactive(), "{WORKER} has not left");
        Ok(())
    });
    operator::join(cluster, WORKER, Role::Worker);
    cluster.run_until(LIMIT, |cluster| convergence::check(cluster));
}

/// The other nodes report no content, so that the leader answers only when it ends the wait for them.
fn request_missing_content(cluster: &mut Cluster) {
    let (leader, _) = cluster.leader().expect("the cluster has converged");
    let tls = cluster.host(WORKER).runtime.tls().expect("it has joined");
    let (answered, mut answer) = oneshot::channel();
    cluster.host(WORKER).spawn(|_| async move {
        let request = pb::ContentRequest { digest: vec![1; 32].into(), ..Default::default() };
        let report = pb::ContentReport { kind: Some(pb::content_report::Kind::Request(request)) };
        let mut client =
            ContentTrackerClient::new(identity::channel(&network::address_of(leader).to_string(), &tls));
        let session = client.track(tokio_stream::once(report).chain(tokio_stream::pending())).await;
        let notice = session.expect("a session opens").into_inner().message().await.expect("it stays open");
        let missing =
            pb::ContentSource { request_id: 0, kind: Some(pb::content_source::Kind::Missing(pb::NoNode {})) };
        assert_eq!(notice.and_then(|notice| notice.kind), Some(pb::content_notice::Kind::Source(missing)));
        answered.send(()).expect("the scenario waits");
    });
    cluster.run_until(LIMIT, |_| answer.try_recv().map_err(|_| "a request for content has no answer".into()));
}

fn enable_autolock(cluster: &mut Cluster) {
    let key = UnlockKey::generate().to_string();
    update_cluster(
        cluster,
        |spec| spec.autolock = true,
        Rotation { unlock_key: Some(key.clone()), ..Rotation::default() },
    );
    cluster.run_until(LIMIT, |cluster| {
        for host in cluster.hosts.iter().filter(|host| host.control().is_some()) {
            let is_plain = host.disk.files().iter().any(|(path, content)| {
                path.ends_with(identity::NodeIdentity::FILE) && content.starts_with(b"-----BEGIN")
            });
            require!(!is_plain, "the key of {} is not encrypted", host.id);
        }
        Ok(())
    });
    let id = cluster.choose(|host| host.control().is_some()).expect("there is a manager");
    cluster.crash(id, Crash::PowerLoss, Duration::ZERO);
    cluster.run_for(Duration::from_millis(10));
    let member = cluster.host(id).member().expect("the daemon has started");
    assert_eq!(member.membership().state, LocalState::Locked, "{id} starts without the unlock key");
    let warning = member.backup_status().and_then(|status| status.warning());
    assert!(warning.is_some(), "{id} does not report that it makes no backups");
    cluster.host(id).spawn(|_| async move { member.unlock(&key).await.expect("the key unlocks it") });
    convergence::wait(cluster, super::RECOVERY_LIMIT, |_| Ok(()));
}

/// Changes the settings of the cluster, as `swarm update` does.
pub(super) fn update_cluster(cluster: &mut Cluster, change: fn(&mut ClusterSpec), rotation: Rotation) {
    cluster.on_manager(|control| async move {
        let view = workload::read(&control).await.expect("the cluster has converged");
        let object = view.cluster().expect("it is initialized");
        let mut spec = object.spec.clone();
        change(&mut spec);
        control
            .update_cluster(object.meta.version, spec, rotation)
            .await
            .expect("the settings can be changed");
    });
}
