//! The worker on a node: its agent, over the containers and networks of this host.

use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use agent::{Agent, Connection, DesiredCertificate, Runtime as _};
use anyhow::Context;
use content_exchange::{Exchange, ImageToKeep};
use dispatcher::ManagerAddresses;
use identity::{AnyManager, Tls};
use model::NodeId;
use task_runtime::{Cluster, ClusterAccess, Networks, Overlays, Runtime, clock};
use tokio::sync::{mpsc, watch};
use tokio::task::{JoinHandle, JoinSet};

use super::NodeParts;
use super::state_dir::{NodeRecord, StateDir};

/// Number of containers that are created or started concurrently, per CPU. Creating one mostly waits for the kernel.
const STARTS_PER_CPU: u64 = 32;

/// Number of times that a node tries to get an image that it should keep for a service.
const KEEP_ATTEMPTS_MAX: u32 = 8;
/// The pause after the first attempt, which doubles each time.
const KEEP_BACKOFF: Duration = Duration::from_secs(10);

/// A running agent.
pub struct Worker {
    /// The managers that the agent knows, as `host:port`.
    pub managers: watch::Receiver<Vec<String>>,
    /// Those that the cluster has named, by their ids.
    pub manager_nodes: watch::Receiver<ManagerAddresses>,
    /// The certificate that they expect this node to have.
    pub desired_certificate: watch::Receiver<Option<DesiredCertificate>>,
    runtime: Arc<Runtime>,
    overlays: Overlays,
    /// [`NodeParts::managers`], which are removed when the node leaves the cluster.
    managers_of_parts: watch::Sender<Option<AnyManager>>,
    stop: watch::Sender<bool>,
    running: JoinHandle<()>,
}

impl Worker {
    /// Starts the agent, which tries `managers` first, given as `host:port`.
    pub async fn start(
        parts: &NodeParts,
        state_dir: &StateDir,
        node: NodeId,
        tls: &Tls,
        record: &NodeRecord,
        managers: Vec<String>,
    ) -> anyhow::Result<Self> {
        let runtime = Arc::new(Runtime {
            node,
            host: parts.host.clone(),
            images: parts.images.clone(),
            image_gc: parts.image_gc.clone(),
            engine: parts.engine.clone(),
            networks: Networks::new(parts.network.clone(), parts.dns_server.clone(), parts.dataplane.clone()),
        });
        let config = agent::Config {
            node,
            dir: state_dir.path().to_owned(),
            file_system: state_dir.file_system().clone(),
            concurrency: (parts.host.cpus * STARTS_PER_CPU) as usize,
            clock: clock::now,
            api_connections: parts.api_connections.clone(),
        };
        let agent = Agent::open(config, runtime.clone()).await.context("start the agent")?;
        let connection =
            Connection { tls: tls.clone(), address: record.addresses.data_path.to_string(), managers };
        let overlays = parts.overlays.clone();
        let managers = AnyManager::new(tls.clone(), agent.managers());
        let attachments = agent::Attachments::new(managers.clone());
        let cluster = Cluster { node, managers: attachments, networks: runtime.networks.clone() };
        overlays.set(ClusterAccess::Active(Arc::new(cluster)));
        parts.managers.send_replace(Some(managers));
        let exchange = parts.content_exchange.join(
            record.addresses.data_path,
            tls.clone(),
            agent.managers(),
            parts.content_providers.clone(),
        );
        let content_exchange = exchange_content(exchange.await, runtime.clone());
        let (stop, stopped) = watch::channel(false);
        let (managers, desired_certificate) = (agent.managers(), agent.desired_certificate());
        let manager_nodes = agent.manager_nodes();
        let cleanup = overlays.clone();
        let running = tokio::spawn(async move {
            tokio::select! {
                () = agent.run(connection, stopped) => {}
                never = cleanup.release_unused_forever() => match never {},
                never = content_exchange => match never {},
            }
        });
        let managers_of_parts = parts.managers.clone();
        Ok(Self {
            managers,
            manager_nodes,
            desired_certificate,
            runtime,
            overlays,
            managers_of_parts,
            stop,
            running,
        })
    }

    /// Stops the agent; containers keep running.
    pub async fn stop(self) {
        self.overlays.set(ClusterAccess::Unknown);
        self.stop.send_replace(true);
        if let Err(error) = self.running.await {
            tracing::error!(%error, "the agent panicked");
        }
    }

    /// Stops the agent, and removes all its tasks.
    pub async fn leave(self) {
        let Self {
            managers: _,
            manager_nodes: _,
            desired_certificate: _,
            runtime,
            overlays,
            managers_of_parts,
            stop,
            running,
        } = self;
        overlays.set(ClusterAccess::Inactive);
        managers_of_parts.send_replace(None);
        stop.send_replace(true);
        if let Err(error) = running.await {
            tracing::error!(%error, "the agent panicked");
        }
        for container in runtime.list_containers().await.unwrap_or_default() {
            runtime.release(container.task).await;
            if let Err(error) = runtime.remove(container.task).await {
                tracing::warn!(task = %container.task, %error, "a task's container is not removed");
            }
        }
        runtime.networks.leave().await;
    }
}

/// Exchanges image content with the other nodes, and keeps the images that the leader chooses.
async fn exchange_content(
    exchange: std::io::Result<(Exchange, mpsc::Receiver<ImageToKeep>)>,
    runtime: Arc<Runtime>,
) -> Infallible {
    match exchange {
        Ok((exchange, images)) => {
            tokio::join!(exchange.run(), keep_images(runtime, images));
        }
        Err(error) => tracing::error!(%error, "this node cannot exchange image content with others"),
    }
    std::future::pending().await
}

/// Pulls the images that this node has to keep for services.
async fn keep_images(runtime: Arc<Runtime>, mut images: mpsc::Receiver<ImageToKeep>) {
    let mut pulls = JoinSet::new();
    loop {
        tokio::select! {
            image = images.recv() => match image {
                Some(image) => drop(pulls.spawn(keep_image(runtime.clone(), image))),
                None => return,
            },
            Some(_ended) = pulls.join_next() => {}
        }
    }
}

async fn keep_image(runtime: Arc<Runtime>, ImageToKeep { service_id, image }: ImageToKeep) {
    for attempt in 0..KEEP_ATTEMPTS_MAX {
        match runtime.keep_image(&service_id, &image).await {
            Ok(()) => return,
            Err(error) => {
                tracing::warn!(image, service = service_id, %error, "cannot keep an image of a service")
            }
        }
        tokio::time::sleep(KEEP_BACKOFF * 2u32.pow(attempt)).await;
    }
}
