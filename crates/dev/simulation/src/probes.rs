//! Calls that a manager must refuse, made with the certificates of simulated nodes.

use std::time::Duration;

use agent::{AttachedContainer, Attachments};
use control::Control;
use identity::{AnyManager, Tls};
use model::{AttachmentId, Mode, NodeId, TaskState, TaskStatus};
use rand::Rng;
use tokio::sync::{mpsc, watch};
use tokio_stream::wrappers::ReceiverStream;
use wire::pb;
use wire::pb::attachments_client::AttachmentsClient;
use wire::pb::dispatcher_client::DispatcherClient;
use wire::pb::raft_client::RaftClient;

use crate::cluster::Cluster;
use crate::invariants::FOREIGN_STATUS;
use crate::workload::{self, ATTACHABLE_NETWORK, CLOSED_NETWORK, WEB};
use crate::{host, network};

/// Starts a random probe against a random manager.
pub fn start(cluster: &mut Cluster) {
    let Some(tls) = identity_of_random_node(cluster) else { return };
    match cluster.rng.random() {
        true => cluster.on_manager(|control| attach_to_closed_network(control, tls)),
        false => cluster.on_manager(|control| send_as_other_member(control, tls)),
    }
}

/// Starts tasks on all nodes, while a node reports statuses for the tasks of others.
pub fn start_foreign_reports(cluster: &mut Cluster) {
    let Some(tls) = identity_of_random_node(cluster) else { return };
    cluster.on_manager(|control| async move {
        let scale = workload::update(control.clone(), WEB.into(), |spec| {
            spec.mode = Mode::Replicated { replicas: 12 }
        });
        tokio::join!(scale, report_foreign_statuses(control, tls));
    });
}

/// Checks that the running manager refuses a node whose removal it has acknowledged.
pub async fn call_as_removed_node(tls: Tls) {
    let mut client = AttachmentsClient::new(identity::channel(&own_address(), &tls));
    let response = client.find(pb::FindNetworkRequest { name: ATTACHABLE_NETWORK.into() }).await;
    assert!(
        response.is_err(),
        "the certificate of the removed node {} is accepted",
        tls.identity().node_id()
    );
}

fn identity_of_random_node(cluster: &mut Cluster) -> Option<Tls> {
    let id = cluster.choose(|host| host.node().is_some())?;
    cluster.host(id).runtime.tls()
}

fn own_address() -> String {
    network::address_of(host::current()).to_string()
}

/// An invariant of the view detects if it succeeds.
async fn attach_to_closed_network(control: Control, tls: Tls) {
    let Some(network) = control.view().network_by_name(CLOSED_NETWORK).map(|network| network.id) else {
        return;
    };
    let attachments = Attachments::new(AnyManager::new(tls, watch::channel(vec![own_address()]).1));
    let id = AttachmentId::from_bits(rand::random());
    let container =
        AttachedContainer { id, container: "probe".into(), names: vec!["probe".into()], address: None };
    let _refused = attachments.attach(network, container).await;
}

/// Sends a Raft message whose sender is another member than the one in the certificate.
async fn send_as_other_member(control: Control, tls: Tls) {
    let status = control.proposer().status();
    let is_other = |member: &&consensus::Member| member.node_id != tls.identity().node_id();
    let Some(other) = status.members.iter().find(is_other) else { return };
    let data = heartbeat_response(other.raft_id, status.raft_id);
    let mut client = RaftClient::new(identity::channel(&own_address(), &tls));
    let response =
        client.step(tokio_stream::once(pb::RaftMessage { data: data.into(), ..Default::default() })).await;
    let is_member = control.proposer().status().members.iter().any(|member| member.raft_id == other.raft_id);
    assert!(
        response.is_err() || !is_member,
        "node {} can speak for another member",
        tls.identity().node_id()
    );
}

/// Encodes a message of raft-rs in the first term, which its receiver ignores.
fn heartbeat_response(from: u64, to: u64) -> Vec<u8> {
    const MESSAGE_TYPE: u64 = 9;
    let mut bytes = Vec::new();
    for (field, mut value) in (1..).zip([MESSAGE_TYPE, to, from, 1]) {
        bytes.push(field << 3);
        while value >= 0x80 {
            bytes.push(value as u8 | 0x80);
            value >>= 7;
        }
        bytes.push(value as u8);
    }
    bytes
}

/// An invariant of the view detects if a status is stored, and convergence fails if one displaces the owner's.
async fn report_foreign_statuses(control: Control, tls: Tls) {
    let node: NodeId = tls.identity().node_id().parse().expect("a certificate names a node");
    let (sender, messages) = mpsc::channel(1);
    // A manager accepts a session only after its hello. This one repeats what the node has reported.
    let Some(stored) = control.view().node(node).cloned() else { return };
    let hello = pb::Hello {
        description: stored.description.as_deref().map(Into::into),
        address: stored.status.address.map(|address| address.to_string()).unwrap_or_default(),
    };
    let _closed = sender.send(pb::AgentMessage { kind: Some(pb::agent_message::Kind::Hello(hello)) }).await;
    let mut client = DispatcherClient::new(identity::channel(&own_address(), &tls));
    let Ok(_session) = client.session(ReceiverStream::new(messages)).await else { return };
    for sequence in 0..100 {
        let view = control.view();
        let tasks =
            view.tasks().filter(|task| task.node != Some(node) && task.status.state < TaskState::Running);
        let report = |task: &std::sync::Arc<model::Task>| pb::StatusReport {
            task: Some(task.id.into()),
            status: Some((&TaskStatus::new(TaskState::Running, task.status.at, FOREIGN_STATUS)).into()),
        };
        let statuses = pb::StatusReports { sequence, reports: tasks.map(report).collect() };
        if !statuses.reports.is_empty() {
            let _closed = sender
                .send(pb::AgentMessage { kind: Some(pb::agent_message::Kind::Statuses(statuses)) })
                .await;
        }
        tokio::time::sleep(Duration::from_millis(3)).await;
    }
}
