//! Mutual exclusion of `switch` and `revert`, without timeouts.
//!
//! A file lock excludes other commands on this host, and ends with its process. A config of the swarm excludes other
//! hosts. A killed command leaves the config, which the next command on its host takes over.

use std::fs::{File, TryLockError};
use std::os::unix::fs::OpenOptionsExt as _;

use anyhow::{Context as _, Result, bail};
use client::{EngineClient, Route};
use engine_json::Labels;
use serde::Serialize;

use crate::response::{System, Versioned, fetch};

pub const CONFIG_NAME: &str = "drover-import-lock";
const FILE: &str = "/run/drover-import.lock";

/// The right to change where groups run.
pub struct Lock {
    _file: File,
    config_id: String,
}

#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
struct ConfigSpec {
    name: &'static str,
    data: &'static str,
    labels: Labels,
}

impl Lock {
    pub async fn acquire(docker: &EngineClient) -> Result<Self> {
        let file = File::options().append(true).create(true).mode(0o600).open(FILE);
        let file = file.with_context(|| format!("open {FILE}"))?;
        match file.try_lock() {
            Err(TryLockError::WouldBlock) => {
                bail!("another switch or revert is running on this host: wait for it, or interrupt it")
            }
            result => result.with_context(|| format!("lock {FILE}"))?,
        }
        let host: System = fetch(docker, Route::new("/info")).await?;
        let node = &host.swarm.node_id;
        // Swarm refuses a config without data.
        let labels = Labels::from([("node".into(), node.clone()), ("host".into(), host.name.clone())]);
        let spec = ConfigSpec { name: CONFIG_NAME, data: "Cg==", labels };
        let created = docker.post_raw(Route::new("/configs/create"), &spec).await;
        let config = match fetch::<Versioned>(docker, Route::new(format!("/configs/{CONFIG_NAME}"))).await {
            Ok(config) => config,
            Err(error) => return Err(created.map_or_else(Into::into, |_| error).context("lock the swarm")),
        };
        let holder = &config.spec.labels;
        if holder.get("node") != Some(node) {
            bail!(
                "a switch or revert is running on {}, or was interrupted: continue there. \
                 If you are sure that it has ended, run `docker config rm {CONFIG_NAME}`",
                holder.get("host").map_or("", String::as_str)
            );
        }
        Ok(Self { _file: file, config_id: config.id })
    }

    pub async fn release(self, docker: &EngineClient) {
        // A failure has the same effect as a killed command.
        let _ = docker.delete(Route::new(format!("/configs/{}", self.config_id))).await;
    }
}
