//! The uploaded binary, which runs as root until its standard input ends. It completes a step that has begun.

mod config_file;
mod facts;
mod installation;
mod probe;

use std::io::Write;
use std::path::PathBuf;
use std::process::{Command, Output, Stdio};

use anyhow::{Context as _, Result, ensure};
use client::{DaemonHost, EngineClient, Route};
use provision::FirewallRules;
use serde_json::{Value, to_value};
use tokio::io::{AsyncBufReadExt, BufReader};
use tokio::task::JoinSet;

use crate::cluster::{self, TIMEOUT, wait};
use crate::protocol::{GREETING, MARKER, Request, unix_seconds};

pub use provision::{Inbound, Port, System};

/// The argument with which the client runs the binary.
pub const SUBCOMMAND: &str = "__provision";
/// The socket that the daemon has to serve.
pub const SOCKET: &str = "/run/drover.sock";
/// The address at which `--api` lets the daemon listen.
pub const API_ADDRESS: &str = "0.0.0.0:2376";

/// What only the code of the daemon can find out about this host.
#[derive(Debug, Default)]
pub struct DaemonSetup {
    pub system: System,
    /// The format version of this binary.
    pub format: u32,
    /// The configuration file in effect, which may be that of Docker.
    pub config_file: Option<PathBuf>,
    /// The data root that Docker's file selects, before the first start has linked it.
    pub data_root_target: Option<PathBuf>,
    /// The configured group of the socket.
    pub group: Option<String>,
    pub has_dockerd: bool,
    /// `true` if the daemon has never run.
    pub is_new: bool,
    pub has_cluster_state: bool,
    /// `true` if the configuration has [`API_ADDRESS`] with the TLS of the cluster.
    pub has_api: bool,
}

/// The functions that need the code of the daemon.
#[derive(Debug, Clone, Copy)]
pub struct Inspector {
    pub read_setup: fn() -> Result<DaemonSetup>,
    /// Returns the command that accepts these packets, if the rules of the host certainly drop them.
    pub find_missing_rule: fn(Inbound) -> Option<String>,
}

/// Answers the requests on standard input.
pub async fn serve(inspector: Inspector) -> Result<()> {
    let mut lines = BufReader::new(tokio::io::stdin()).lines();
    let mut listeners = JoinSet::new();
    writeln!(std::io::stdout(), "{MARKER}{GREETING}")?;
    while let Some(line) = lines.next_line().await? {
        let result = handle(&line, inspector, &mut listeners).await.map_err(|error| format!("{error:#}"));
        writeln!(std::io::stdout(), "{MARKER}{}", serde_json::to_string(&result)?)?;
    }
    Ok(())
}

async fn handle(
    line: &str,
    Inspector { read_setup, find_missing_rule }: Inspector,
    listeners: &mut JoinSet<()>,
) -> Result<Value> {
    let engine = &EngineClient::new(DaemonHost::Unix(SOCKET.into()));
    match serde_json::from_str::<Request>(line).context("the client is of another release")? {
        Request::Inspect { user } => return Ok(to_value(facts::read(engine, read_setup()?, &user).await)?),
        Request::Clock => return Ok(unix_seconds().into()),
        Request::Listen { address, ports, nonce } => {
            return Ok(to_value(probe::listen(listeners, address, ports, nonce).await?)?);
        }
        Request::Probe { targets, nonces } => return Ok(to_value(probe::reach(targets, &nonces).await)?),
        Request::FindMissingRules(inbound) => {
            let rules =
                inbound.into_iter().filter_map(|traffic| Some((traffic, find_missing_rule(traffic)?)));
            return Ok(to_value(Vec::from_iter(rules))?);
        }
        Request::JoinParameters => return Ok(to_value(cluster::join_parameters(engine).await?)?),
        Request::StopListening => listeners.shutdown().await,
        Request::OpenPorts(rules) => open_ports(&rules)?,
        Request::Install { user, api } => installation::install(engine, &read_setup()?, &user, api).await?,
        Request::Init(request) => {
            engine.post_raw(Route::new("/swarm/init"), &request).await?;
            wait(TIMEOUT, || cluster::check_encryption(engine)).await?;
        }
        Request::Restore(request) => crate::restore::restore_state(engine, &request).await?,
        Request::Join(request) => drop(engine.post_raw(Route::new("/swarm/join"), &request).await?),
        Request::ClosePorts(rules) => {
            for command in rules.commands() {
                run(&command.iter().map(String::as_str).collect::<Vec<_>>())?;
            }
        }
    }
    Ok(Value::Null)
}

fn open_ports(rules: &FirewallRules) -> Result<()> {
    for command in rules.commands() {
        let words: Vec<&str> = command.iter().map(String::as_str).collect();
        let output = execute(&words)?;
        if output.status.code() != Some(FirewallRules::NAME_CONFLICT) {
            check(&words, &output)?;
        }
    }
    Ok(())
}

/// Runs a program with its arguments, and returns its output.
fn run(words: &[&str]) -> Result<String> {
    let output = execute(words)?;
    check(words, &output)?;
    Ok(String::from_utf8_lossy(&output.stdout).trim().to_owned())
}

fn execute(words: &[&str]) -> Result<Output> {
    let (program, arguments) = words.split_first().context("the command is empty")?;
    let mut command = Command::new(program);
    command.args(arguments).env("LC_ALL", "C").env_remove("LANGUAGE").stdin(Stdio::null());
    command.output().with_context(|| format!("run {program}"))
}

fn check(words: &[&str], output: &Output) -> Result<()> {
    let error = String::from_utf8_lossy(&output.stderr);
    ensure!(output.status.success(), "`{}` has failed: {}", words.join(" "), error.trim());
    Ok(())
}
