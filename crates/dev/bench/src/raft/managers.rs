//! Drover's side: the managers of the lab. A write creates a config through the Engine API.

use std::collections::HashSet;
use std::fs;
use std::os::unix::net::UnixStream;
use std::path::PathBuf;

use anyhow::{Context, Result, ensure};
use serde::Deserialize;

use super::system::{Client, HOSTS, System, VALUE};
use crate::lab_hosts::LabHosts;
use xtask::http::{Body, Connection};
use xtask::program;

/// The managers of a lab.
pub struct Managers<'a>(pub &'a LabHosts);

struct ConfigClient {
    connection: Connection<UnixStream>,
    data: String,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Config {
    spec: ConfigSpec,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct ConfigSpec {
    name: String,
    data: String,
}

impl Managers<'_> {
    fn file(&self, member: usize, name: &str) -> PathBuf {
        self.0.directory().join("hosts").join(HOSTS[member]).join(name)
    }

    fn connection(&self, member: usize) -> Result<Connection<UnixStream>> {
        let socket = self.file(member, "drover.sock");
        Connection::connect_unix(&socket).with_context(|| format!("connect to {}", socket.display()))
    }
}

impl System for Managers<'_> {
    fn name(&self) -> &'static str {
        "Drover"
    }

    fn connect(&self, member: usize) -> Result<Box<dyn Client>> {
        Ok(Box::new(ConfigClient { connection: self.connection(member)?, data: value_in_base64() }))
    }

    fn leader(&self) -> Result<Option<usize>> {
        let mut leaders = HashSet::new();
        for host in HOSTS {
            let managers = self.0.cluster.managers(host)?;
            leaders
                .insert(HOSTS.iter().position(|host| managers.get(*host).is_some_and(|it| it == "Leader")));
        }
        Ok(leaders.iter().next().copied().flatten().filter(|_| leaders.len() == 1))
    }

    fn pid(&self, member: usize) -> Result<u32> {
        let path = self.file(member, "daemon.pid");
        let text = fs::read_to_string(&path).with_context(|| format!("read {}", path.display()))?;
        let pid = text.split(' ').next().and_then(|pid| pid.parse().ok());
        pid.with_context(|| format!("{} has no process id", path.display()))
    }

    fn restart(&self, member: usize) -> Result<()> {
        program::output(self.0.cluster.lab_command("start").arg(HOSTS[member])).map(drop)
    }

    fn keys(&self, member: usize) -> Result<HashSet<String>> {
        let response = self.connection(member)?.request("GET", "/configs", &Body::Empty)?;
        ensure!(response.status == 200, "list the configs: {}", response.text());
        let configs: Vec<Config> = serde_json::from_slice(&response.body).context("read the configs")?;
        let data = value_in_base64();
        Ok(configs.into_iter().filter(|config| config.spec.data == data).map(|it| it.spec.name).collect())
    }
}

impl Client for ConfigClient {
    fn write(&mut self, key: &str) -> Result<()> {
        let body = format!(r#"{{"Name":"{key}","Data":"{}"}}"#, self.data);
        let response = self.connection.request("POST", "/v1.50/configs/create", &Body::Json(&body))?;
        ensure!(response.status == 201, "create config {key}: {}", response.text());
        Ok(())
    }
}

/// Returns [`VALUE`] as the API takes it: groups of `xxx`, and a last `x`.
fn value_in_base64() -> String {
    "eHh4".repeat(VALUE.len() / 3) + "eA=="
}
