//! The managers of a context or a bundle, and the choice of one.

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::Duration;

use engine_json::SwarmInfo;

use crate::connection::{CONNECT_TIMEOUT, connect_within};
use crate::{Connection, Console, DaemonHost, engine};

/// How long a manager may take to accept a connection, and to identify itself, if there are others.
const FAILOVER_TIMEOUT: Duration = Duration::from_secs(10);

/// The managers of one cluster. Connections go to the same one until it fails.
#[derive(Debug)]
pub struct Managers {
    context: Option<String>,
    cluster_id: Option<String>,
    /// Not empty.
    hosts: Vec<DaemonHost>,
    membership: Membership,
    current: AtomicUsize,
    is_verified: AtomicBool,
    /// A connection to the current manager has failed since it was chosen.
    has_failed: AtomicBool,
    /// Held while a manager is chosen.
    choice: tokio::sync::Mutex<()>,
}

/// Whether a host that is in no cluster is refused, if the id of the cluster is known.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Membership {
    Required,
    Optional,
}

impl PartialEq for Managers {
    fn eq(&self, other: &Self) -> bool {
        (&self.context, &self.cluster_id, &self.hosts) == (&other.context, &other.cluster_id, &other.hosts)
    }
}

impl Eq for Managers {}

/// Why no manager can be used, with a line for each.
#[derive(Debug, thiserror::Error)]
#[error("Cannot connect to the cluster:\n  {}", .0.join("\n  "))]
pub(crate) struct NoManager(Vec<String>);

#[derive(Debug, PartialEq, Eq)]
enum Health {
    Available,
    /// Without a quorum, locked, or in no cluster. Commands that repair it have to reach it.
    Degraded,
}

#[derive(Debug, PartialEq, Eq, thiserror::Error)]
enum Refusal {
    #[error("it is in another cluster ({0}); if that is intended, create the context again")]
    OtherCluster(String),
    #[error("it is not a manager")]
    Worker,
    #[error("it has left the cluster")]
    Left,
}

fn assess(expected_id: Option<&str>, membership: Membership, swarm: &SwarmInfo) -> Result<Health, Refusal> {
    let needs_member = expected_id.is_some() && membership == Membership::Required;
    match &swarm.cluster {
        Some(cluster) if expected_id.is_some_and(|id| id != cluster.id) => {
            Err(Refusal::OtherCluster(cluster.id.clone()))
        }
        Some(_) if swarm.error.is_empty() => Ok(Health::Available),
        None if swarm.local_node_state == "active" && !swarm.control_available => Err(Refusal::Worker),
        None if swarm.local_node_state == "inactive" && needs_member => Err(Refusal::Left),
        Some(_) | None => Ok(Health::Degraded),
    }
}

/// Asks a daemon for its node and its cluster, within the time limits of a failover.
pub async fn identify(host: &DaemonHost) -> io::Result<SwarmInfo> {
    let connection = connect_within(host, FAILOVER_TIMEOUT).await?;
    tokio::time::timeout(FAILOVER_TIMEOUT, engine::swarm_info(connection)).await?.map_err(io::Error::other)
}

impl Managers {
    /// Returns the address of a cluster, or `None` without hosts.
    pub(crate) fn address(
        context: Option<String>,
        cluster_id: Option<String>,
        hosts: Vec<DaemonHost>,
    ) -> Option<DaemonHost> {
        if hosts.is_empty() {
            return None;
        }
        Some(DaemonHost::Cluster(Arc::new(Self::new(context, cluster_id, hosts, Membership::Required))))
    }

    fn new(
        context: Option<String>,
        cluster_id: Option<String>,
        hosts: Vec<DaemonHost>,
        membership: Membership,
    ) -> Self {
        Self {
            context,
            cluster_id,
            hosts,
            membership,
            current: AtomicUsize::new(0),
            is_verified: AtomicBool::new(false),
            has_failed: AtomicBool::new(false),
            choice: tokio::sync::Mutex::new(()),
        }
    }

    /// Returns the address of the first host, which has to be in this cluster or in none.
    pub(crate) fn for_joining(&self) -> DaemonHost {
        let hosts = self.hosts[..1].to_vec();
        let first = Self::new(self.context.clone(), self.cluster_id.clone(), hosts, Membership::Optional);
        DaemonHost::Cluster(Arc::new(first))
    }

    /// Returns the address of one host, which has to be in this cluster.
    pub(crate) fn only(&self, host: DaemonHost) -> Option<DaemonHost> {
        Self::address(self.context.clone(), self.cluster_id.clone(), vec![host])
    }

    pub(crate) fn context(&self) -> Option<&str> {
        self.context.as_deref()
    }

    pub(crate) fn hosts(&self) -> &[DaemonHost] {
        &self.hosts
    }

    pub(crate) fn current(&self) -> &DaemonHost {
        &self.hosts[self.current.load(Ordering::Relaxed)]
    }

    /// Has the next connection choose a manager again.
    pub(crate) fn choose_again(&self) {
        self.is_verified.store(false, Ordering::Relaxed);
    }

    /// Has the next connection try the current manager last.
    pub(crate) fn report_failure(&self) {
        self.has_failed.store(true, Ordering::Relaxed);
        self.choose_again();
    }

    pub(crate) async fn connect(&self) -> io::Result<Connection> {
        if self.hosts.len() == 1 && self.cluster_id.is_none() {
            return connect_within(self.current(), self.limit()).await;
        }
        if self.is_verified.load(Ordering::Relaxed) {
            match connect_within(self.current(), self.limit()).await {
                Ok(connection) => return Ok(connection),
                Err(_) => self.report_failure(),
            }
        }
        let choice = self.choice.lock().await;
        if !self.is_verified.load(Ordering::Relaxed) {
            let index = self.choose().await.map_err(io::Error::other)?;
            self.current.store(index, Ordering::Relaxed);
            self.has_failed.store(false, Ordering::Relaxed);
            self.is_verified.store(true, Ordering::Relaxed);
        }
        drop(choice);
        connect_within(self.current(), self.limit()).await
    }

    fn limit(&self) -> Duration {
        if self.hosts.len() == 1 { CONNECT_TIMEOUT } else { FAILOVER_TIMEOUT }
    }

    /// Returns the first available manager from the current one on, or else a degraded one. They are tried in turn,
    /// because each login may prompt.
    async fn choose(&self) -> Result<usize, NoManager> {
        let start = self.current.load(Ordering::Relaxed);
        let (mut chosen, mut failures) = (None, Vec::new());
        let first = start + usize::from(self.has_failed.load(Ordering::Relaxed));
        for index in (first..self.hosts.len()).chain(0..first) {
            match self.check(&self.hosts[index]).await {
                Ok(Health::Available) => {
                    chosen = Some(index);
                    break;
                }
                Ok(Health::Degraded) => chosen = chosen.or(Some(index)),
                Err(error) => failures.push(format!("{}: {error}", self.hosts[index])),
            }
        }
        let Some(index) = chosen else {
            if let Some(name) = &self.context {
                failures.push(format!(
                    "Name another manager with --host, or with `drover context update {name} ADDRESS`."
                ));
            }
            return Err(NoManager(failures));
        };
        if index != start {
            failures.push(format!("Using the manager at {}", self.hosts[index]));
            Console::stdio().write_error_line(&failures.join("\n"));
        }
        Ok(index)
    }

    async fn check(&self, host: &DaemonHost) -> io::Result<Health> {
        let connection = connect_within(host, self.limit()).await?;
        let swarm = tokio::time::timeout(self.limit(), engine::swarm_info(connection)).await?;
        // Without a quorum a manager refuses users, but still answers `why`. The CA has identified its cluster.
        if matches!((host, &swarm), (DaemonHost::Tls { .. }, Err(engine::Error::ErrorResponse { .. }))) {
            return Ok(Health::Degraded);
        }
        assess(self.cluster_id.as_deref(), self.membership, &swarm.map_err(io::Error::other)?)
            .map_err(io::Error::other)
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use serde_json::json;
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

    use super::*;
    use crate::{EngineClient, Route};

    #[test]
    fn only_managers_of_the_expected_cluster_are_available() {
        for (swarm, expected) in [
            (json!({"Cluster": {"ID": "a"}}), Ok(Health::Available)),
            (json!({"Cluster": {"ID": "a"}, "Error": "no leader"}), Ok(Health::Degraded)),
            (json!({"Cluster": {"ID": "b"}, "Error": "no leader"}), Err(Refusal::OtherCluster("b".into()))),
            (json!({"LocalNodeState": "active"}), Err(Refusal::Worker)),
            (json!({"LocalNodeState": "inactive"}), Err(Refusal::Left)),
            (json!({"LocalNodeState": "locked"}), Ok(Health::Degraded)),
        ] {
            assert_eq!(
                assess(Some("a"), Membership::Required, &serde_json::from_value(swarm).unwrap()),
                expected
            );
        }
    }

    #[test]
    fn host_in_no_cluster_is_accepted_for_joining_or_without_an_id() {
        let swarm: SwarmInfo = serde_json::from_value(json!({"LocalNodeState": "inactive"})).unwrap();

        assert_eq!(assess(Some("a"), Membership::Optional, &swarm), Ok(Health::Degraded));
        assert_eq!(assess(None, Membership::Required, &swarm), Ok(Health::Degraded));
    }

    #[tokio::test]
    async fn manager_whose_connection_has_failed_is_tried_last() {
        let dir = tempfile::tempdir().unwrap();
        let hosts = ["m1", "m2"].map(|name| start_manager(&dir.path().join(name), 9).unwrap());
        let managers = Managers::new(None, None, hosts.to_vec(), Membership::Required);

        managers.choose_again();
        assert_eq!(managers.choose().await.unwrap(), 0);
        managers.report_failure();
        assert_eq!(managers.choose().await.unwrap(), 1);
    }

    /// Starts a manager that answers some requests, and ends after it has read the next one.
    fn start_manager(path: &Path, answers: usize) -> io::Result<DaemonHost> {
        let listener = tokio::net::UnixListener::bind(path)?;
        tokio::spawn(async move {
            for number in 0..=answers {
                let (mut stream, _) = listener.accept().await?;
                let mut request = Vec::new();
                while !request.ends_with(b"\r\n\r\n") {
                    request.push(stream.read_u8().await?);
                }
                if number < answers {
                    stream
                        .write_all(b"HTTP/1.1 200 OK\r\n\r\n{\"Swarm\":{\"Cluster\":{\"ID\":\"a\"}}}")
                        .await?;
                }
            }
            io::Result::Ok(())
        });
        Ok(DaemonHost::Unix(path.to_owned()))
    }

    #[tokio::test]
    async fn reads_are_repeated_on_another_manager_and_writes_are_not() {
        let dir = tempfile::tempdir().unwrap();
        let hosts = [("m1", 1), ("m2", 2), ("m3", 9)]
            .map(|(name, answers)| start_manager(&dir.path().join(name), answers).unwrap());
        let engine = EngineClient::new(Managers::address(None, Some("a".into()), hosts.to_vec()).unwrap());

        engine.get_raw(Route::new("/services")).await.unwrap();
        engine.delete(Route::new("/services/a")).await.unwrap_err();
        assert_eq!(engine.host().current(), &hosts[1]);

        engine.delete(Route::new("/services/b")).await.unwrap();
        assert_eq!(engine.host().current(), &hosts[2]);
    }
}
