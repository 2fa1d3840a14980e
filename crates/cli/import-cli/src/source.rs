//! The swarm that is imported: the directory of a manager, and its dockerd.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Context as _, Result, bail};
use clap::Args;
use client::{DaemonHost, EngineClient, Route};
use docker_host::DockerHost;
use serde_json::Value;
use swarm_import::swarm_state::{Object, State};

use crate::response::{Versioned, fetch};
use crate::{lock, record};

/// Without a quorum, dockerd fails requests only after 20 s.
const QUORUM_TIMEOUT: Duration = Duration::from_secs(10);
const READ_ATTEMPTS: u32 = 20;
const READ_INTERVAL: Duration = Duration::from_millis(250);

/// The flags that locate the swarm.
#[derive(Debug, Args)]
pub struct SourceArguments {
    /// Directory of a manager of the swarm, or a copy of it (default: `swarm` in Docker's data root)
    #[arg(long, value_name = "DIR")]
    from: Option<PathBuf>,
    /// File with the unlock key of the swarm, if it has autolock
    #[arg(long, value_name = "FILE")]
    unlock_key_file: Option<PathBuf>,
}

/// A manager of the swarm.
pub struct Source {
    /// Its dockerd; `None` for a copy of the directory, and if dockerd is stopped, locked or without a quorum.
    pub docker: Option<EngineClient>,
    directory: PathBuf,
    unlock_key: Option<String>,
}

impl Source {
    pub async fn open(arguments: &SourceArguments) -> Result<Self> {
        let host = DockerHost::find();
        let directory = (arguments.from.clone().or_else(|| host.as_ref().map(DockerHost::swarm_directory)))
            .context(
            "this host has no dockerd: run the command on a manager of the swarm, or use --from",
        )?;
        let unlock_key = (arguments.unlock_key_file.as_ref())
            .map(|path| text_file::read_text(path).with_context(|| format!("read {}", path.display())))
            .transpose()?;
        let owns_directory = |host: &DockerHost| {
            host.is_running && host.swarm_directory().canonicalize().ok() == directory.canonicalize().ok()
        };
        let mut docker = None;
        if let Some(host) = host.filter(owns_directory) {
            let client = EngineClient::unversioned(DaemonHost::Unix(host.socket));
            let response = tokio::time::timeout(QUORUM_TIMEOUT, client.get_raw(Route::new("/swarm"))).await;
            docker = matches!(response, Ok(Ok(_))).then_some(client);
        }
        Ok(Self { docker, directory, unlock_key })
    }

    /// Returns the client of dockerd, for commands that cannot work on the directory alone.
    pub fn require_docker(&self) -> Result<&EngineClient> {
        self.docker.as_ref().with_context(|| {
            format!(
                "no dockerd manages a swarm in {}: run the command as root on a manager where `docker node ls` works. \
                 After `docker swarm leave`, the import has ended",
                self.directory.display()
            )
        })
    }

    /// Reads the state. Services that a switch has stopped have their original replicas and constraints.
    pub async fn read(&self) -> Result<State> {
        let mut state = self.read_confirmed().await?;
        state.configs.retain(|config| config.name() != lock::CONFIG_NAME);
        for service in &mut state.services {
            record::undo(swarm_import::edit::Spec::of(&mut service.json).0)?;
        }
        Ok(state)
    }

    /// Reads until the directory agrees with the leader, since the log of a follower may lag or have uncommitted entries.
    async fn read_confirmed(&self) -> Result<State> {
        let mut attempts = 0;
        loop {
            let mut state = swarm_import::swarm_state::read(&self.directory, self.unlock_key.as_deref())?;
            let Some(docker) = &self.docker else { return Ok(state) };
            let Some(kind) = differing_kind(docker, &state).await? else {
                state.unconfirmed.clear();
                return Ok(state);
            };
            attempts += 1;
            if attempts == READ_ATTEMPTS {
                bail!(
                    "the {kind} in {} differ from those that dockerd lists: pause deployments to the swarm, or use its leader",
                    self.directory.display()
                );
            }
            tokio::time::sleep(READ_INTERVAL).await;
        }
    }
}

async fn differing_kind(docker: &EngineClient, state: &State) -> Result<Option<&'static str>> {
    for (kind, stored) in [
        ("services", &state.services),
        ("secrets", &state.secrets),
        ("configs", &state.configs),
        ("nodes", &state.nodes),
    ] {
        if !has_same_versions(stored, &fetch::<Vec<Versioned>>(docker, Route::new(format!("/{kind}"))).await?)
        {
            return Ok(Some(kind));
        }
    }
    Ok(None)
}

fn has_same_versions(stored: &[Object], listed: &[Versioned]) -> bool {
    let listed: BTreeMap<&str, u64> =
        listed.iter().map(|object| (object.id.as_str(), object.version.index)).collect();
    listed.len() == stored.len()
        && stored.iter().all(|object| listed.get(&*object.id).is_some_and(|index| *index == object.version))
}

/// Returns a response as it is, so that a spec that is sent back keeps the fields that Drover does not know.
pub async fn get(engine: &EngineClient, route: Route) -> Result<Value> {
    Ok(serde_json::from_slice(&engine.get_raw(route).await?)?)
}

pub fn items(value: &Value) -> &[Value] {
    value.as_array().map_or(&[], Vec::as_slice)
}
