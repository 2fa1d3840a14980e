//! Reads a cluster from one of its managers.

use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, ensure};
use client::{EngineClient, Route};
use engine_json::{ClusterLabels, EncryptionState, JoinTokens, Swarm};
use provision::{Cluster, Node};
use serde::{Deserialize, Serialize};

const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// The time for a daemon to start, or for a cluster to converge.
pub const TIMEOUT: Duration = Duration::from_secs(90);

/// What a host needs to join.
#[derive(Serialize, Deserialize)]
pub struct JoinParameters {
    pub tokens: JoinTokens,
    pub managers: Vec<String>,
}

pub async fn read(engine: &EngineClient) -> Result<Cluster> {
    let swarm: Swarm = engine.get(Route::new("/swarm")).await?;
    let mut nodes: Vec<engine_json::Node> = engine.get(Route::new("/nodes")).await?;
    nodes.retain(|node| !crate::restore::is_former_node(node));
    let nodes = nodes.into_iter().map(|node| Node {
        id: node.id,
        hostname: node.description.hostname,
        address: node.status.addr.parse().ok(),
        is_reachable: node.manager_status.as_ref().is_some_and(|status| status.reachability == "reachable"),
        manager_address: node.manager_status.and_then(|status| status.addr.parse().ok()),
        is_ready: node.status.state == "ready",
        is_active: node.spec.availability == "active",
    });
    Ok(Cluster {
        id: swarm.id,
        has_autolock: swarm.spec.has_autolock(),
        name: ClusterLabels::from(swarm.spec.labels).extensions().name.clone().unwrap_or_default(),
        data_path_port: swarm.data_path_port.try_into()?,
        tunnel_port: swarm.data_path_encryption.map(|encryption| encryption.port),
        nodes: nodes.collect(),
    })
}

pub async fn join_parameters(engine: &EngineClient) -> Result<JoinParameters> {
    let swarm: Swarm = engine.get(Route::new("/swarm")).await?;
    let tokens = swarm.join_tokens.filter(|tokens| tokens.worker.starts_with("SWMTKN"));
    let mut nodes = read(engine).await?.nodes;
    nodes.sort_by_key(|node| !node.is_ready);
    Ok(JoinParameters {
        tokens: tokens.context("only an administrator can add nodes")?,
        managers: nodes.iter().filter_map(|node| Some(node.manager_address?.to_string())).collect(),
    })
}

/// Fails while the cluster switches its encryption.
pub async fn check_encryption(engine: &EngineClient) -> Result<()> {
    let swarm: Swarm = engine.get(Route::new("/swarm")).await?;
    let is_settled = swarm.data_path_encryption.is_none_or(|it| it.state == EncryptionState::Enabled);
    ensure!(is_settled, "the switch of the encryption has not completed");
    Ok(())
}

/// Repeats an attempt until it succeeds. Returns its last error after the timeout.
pub async fn wait<T, F: Future<Output = Result<T>>>(timeout: Duration, attempt: impl Fn() -> F) -> Result<T> {
    let started_at = Instant::now();
    loop {
        let result = tokio::time::timeout(timeout, attempt()).await.context("the daemon does not answer")?;
        if result.is_ok() || started_at.elapsed() >= timeout {
            return result;
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}
