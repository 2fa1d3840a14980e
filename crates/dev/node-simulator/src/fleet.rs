//! All simulated nodes, and the threads that run them.

use std::collections::BTreeSet;
use std::sync::Arc;

use anyhow::Result;
use identity::{JoinToken, Tls};
use model::ServiceId;
use serde_json::{Value, json};
use tokio::runtime::{Builder, Handle, Runtime};
use tokio::sync::{Semaphore, watch};
use wire::assignment::{AssignmentItem, AssignmentItems};

use crate::node::{Node, SharedNode};
use crate::{description, session};

const CONCURRENT_JOINS: usize = 32;
/// The number of nodes that decode and keep all of their assignments: two per manager.
const DECODING_NODES: u32 = 6;

pub struct Fleet {
    runtime: Runtime,
    /// Runs every tenth node on one thread, which can be stopped together with the keep-alive pings of its connections.
    freezable: Handle,
    is_frozen: bool,
    nodes: Vec<SharedNode>,
}

/// What the nodes share.
struct Cluster {
    token: JoinToken,
    joins: Semaphore,
    node_ids: watch::Sender<BTreeSet<String>>,
}

impl Fleet {
    pub fn new() -> Result<Self> {
        let single_thread = Builder::new_current_thread().enable_all().build()?;
        let freezable = single_thread.handle().clone();
        std::thread::spawn(move || single_thread.block_on(std::future::pending::<()>()));
        Ok(Self { runtime: Runtime::new()?, freezable, is_frozen: false, nodes: Vec::new() })
    }

    /// Starts nodes, which join through the managers in turn.
    pub fn join(&mut self, count: usize, token: &JoinToken, managers: &[&str]) {
        let joins = Semaphore::new(CONCURRENT_JOINS);
        let cluster = Arc::new(Cluster { token: token.clone(), joins, node_ids: watch::Sender::default() });
        let mut managers: Vec<String> = managers.iter().map(ToString::to_string).collect();
        for number in (0..).skip(self.nodes.len()).take(count) {
            let node = SharedNode::default();
            node.lock().items = (number < DECODING_NODES).then(AssignmentItems::new);
            let runtime = if is_freezable(number) { &self.freezable } else { self.runtime.handle() };
            runtime.spawn(run_node(number, node.clone(), managers.clone(), cluster.clone()));
            self.nodes.push(node);
            managers.rotate_left(1);
        }
    }

    pub fn watch(&self, service: ServiceId) {
        self.nodes.iter().for_each(|node| node.lock().watched_service = Some(service));
    }

    /// Stops every tenth node, and returns their host names.
    pub fn freeze(&mut self) -> Vec<String> {
        self.is_frozen = true;
        self.freezable.spawn(async {
            loop {
                std::thread::park();
            }
        });
        (0..)
            .take(self.nodes.len())
            .filter(|number| is_freezable(*number))
            .map(description::hostname)
            .collect()
    }

    /// Returns the state of the nodes that are not frozen, and the counters of all.
    pub fn progress(&self) -> Value {
        let (mut connected, mut running_tasks, mut endpoints_min) = (0, 0, usize::MAX);
        let mut total = crate::node::Counters::default();
        for (number, node) in (0..).zip(&self.nodes) {
            let node = node.lock();
            total.add(&node.counters);
            if !(self.is_frozen && is_freezable(number)) {
                connected += usize::from(node.is_connected());
                running_tasks += node.tasks.stored_running();
                endpoints_min = endpoints_min.min(node.watched_endpoints.len());
            }
        }
        json!({
            "pid": std::process::id(),
            "connected": connected,
            "running_tasks": running_tasks,
            "endpoints_min": endpoints_min,
            "bytes": total.bytes,
            "assignments": total.assignments,
            "items": total.items,
            "retries": total.retries,
            "invalid_messages": total.invalid_messages,
            "unanswered_calls": total.unanswered_calls,
            "heartbeat_delay_max_ms": total.heartbeat_delay_max.as_millis(),
        })
    }

    /// Returns a line for each known node and endpoint, by the id of the node that has decoded them.
    pub fn assignments(&self) -> Value {
        let of_node = |node: &Node| {
            let lines: Value = node.items.as_ref()?.values().filter_map(describe).collect();
            Some((node.id.clone(), lines))
        };
        self.nodes.iter().filter_map(|node| of_node(&node.lock())).collect()
    }
}

fn is_freezable(number: u32) -> bool {
    number % 10 == 9
}

fn describe(item: &AssignmentItem) -> Option<String> {
    if let AssignmentItem::Node(node) = item {
        return Some(format!("node {} {}", node.id, node.address?));
    }
    let AssignmentItem::Endpoint(it) = item else { return None };
    Some(format!("endpoint {} {} {} {} serving={}", it.network, it.task, it.node, it.address, it.serving))
}

/// Joins through the first manager, and keeps both sessions of a node open.
async fn run_node(number: u32, node: SharedNode, managers: Vec<String>, cluster: Arc<Cluster>) {
    let permit = cluster.joins.acquire().await;
    let mut failures = 0;
    let identity = loop {
        match identity::join(&managers[0], &cluster.token, "active").await {
            Ok(joined) => break joined.identity,
            Err(error) => eprintln!("node {number} could not join: {error}"),
        }
        node.lock().counters.retries += 1;
        failures += 1;
        tokio::time::sleep(session::backoff(failures)).await;
    };
    drop(permit);
    cluster.node_ids.send_if_modified(|ids| ids.insert(identity.node_id().to_owned()));
    let hello = description::hello(number, &identity);
    let tls = Tls::new(identity);
    let (_sender, addresses) = watch::channel(managers.clone());
    // A task of its own, so that assignments do not poll it.
    tokio::spawn(content_exchange::run_empty_session(tls.clone(), addresses, cluster.node_ids.subscribe()));
    session::run(&node, &tls, &hello, managers, || cluster.node_ids.borrow().len()).await;
}
