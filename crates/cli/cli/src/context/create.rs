//! `context create`

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::PathBuf;

use anyhow::{Context as _, Result, bail, ensure};
use clap::Args;
use client::context_store::{ContextStore, StoredContext, validate_name};
use client::{Bundle, Certificates, Context, DaemonHost, EngineClient, Route, TlsIdentity};
use engine_json::Info;

/// Arguments of `context create`.
#[derive(Debug, Args)]
pub struct Arguments {
    /// The name of the context
    #[arg(value_name = "NAME")]
    name: String,
    /// The managers, as for --host; to a single one, the advertised addresses of the others are added
    #[arg(value_name = "ADDRESS", required_unless_present_any = ["docker", "credentials"])]
    addresses: Vec<String>,
    /// A file with the line that `user create --bundle` has printed
    #[arg(long, value_name = "FILE", conflicts_with = "docker")]
    credentials: Option<PathBuf>,
    /// The endpoint as docker takes it: `host=ADDRESS[,ca=FILE,cert=FILE,key=FILE]`
    #[arg(long, value_name = "OPTIONS")]
    docker: Option<String>,
    /// A description of the context
    #[arg(long, value_name = "TEXT")]
    description: Option<String>,
}

pub(super) async fn run(context: &mut Context, store: &ContextStore, arguments: Arguments) -> Result<()> {
    let Arguments { name, mut addresses, credentials, docker, description } = arguments;
    validate_name(&name)?;
    ensure!(store.get(&name)?.is_none(), "context {name:?} already exists");
    let mut tls = None;
    if let Some(options) = docker {
        let (address, identity) = parse_endpoint(&options)?;
        addresses.insert(0, address);
        tls = identity;
    } else if let Some(path) = credentials {
        let text = std::fs::read_to_string(&path).with_context(|| format!("read {}", path.display()))?;
        let bundle: Bundle = text.parse()?;
        if addresses.is_empty() {
            addresses = bundle.urls();
        }
        tls = Some(bundle.tls);
    }
    let hosts =
        addresses.iter().map(|address| DaemonHost::parse(address, tls.clone().map(Certificates::Loaded)));
    let mut hosts = hosts.collect::<Result<Vec<_>, _>>()?;
    let first = hosts.first().context("name the address of a manager")?.clone();
    let swarm = EngineClient::new(first.clone()).get::<Info>(Route::new("/info")).await?.swarm;
    if hosts.len() == 1 && swarm.cluster.is_some() {
        let others = swarm.remote_managers.iter().flatten().filter(|peer| peer.node_id != swarm.node_id);
        hosts.extend(others.filter_map(|peer| first.at(peer.addr.parse::<SocketAddr>().ok()?.ip())));
    }
    store.save(&StoredContext {
        name: name.clone(),
        description: description.unwrap_or_default(),
        addresses: hosts.iter().map(DaemonHost::to_string).collect(),
        cluster_id: swarm.cluster.map(|cluster| cluster.id),
        tls,
    })?;
    context.console.write_line(&name)?;
    context.console.write_error_line(&format!("To select it: drover context use {name}"));
    Ok(())
}

/// Parses the value of `--docker`, and reads the files that it names.
fn parse_endpoint(text: &str) -> Result<(String, Option<TlsIdentity>)> {
    let mut options: BTreeMap<&str, &str> =
        text.split(',').map(|option| option.split_once('=').unwrap_or((option, ""))).collect();
    let values = ["host", "ca", "cert", "key"].map(|name| options.remove(name));
    match values {
        [Some(host), None, None, None] if options.is_empty() => Ok((host.to_owned(), None)),
        [Some(host), Some(ca), Some(certificate), Some(key)] if options.is_empty() => {
            let files =
                Certificates::Files { ca: ca.into(), certificate: certificate.into(), key: key.into() };
            Ok((host.to_owned(), Some(files.load()?)))
        }
        _ => bail!("invalid --docker {text:?}: expected host=ADDRESS[,ca=FILE,cert=FILE,key=FILE]"),
    }
}
