//! `context create` and `context update`

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Context as _, Result, bail, ensure};
use clap::Args;
use client::context_store::{ContextStore, StoredContext, validate_name};
use client::{Bundle, Certificates, Context, DaemonHost, EngineClient, Route, TlsIdentity};
use engine_json::{Info, SwarmInfo};

const TLS_ANSWER_TIMEOUT: Duration = Duration::from_secs(15);

/// Arguments of `context create`.
#[derive(Debug, Args)]
pub struct Arguments {
    /// The name of the context
    #[arg(value_name = "NAME")]
    name: String,
    /// The managers, as for --host; to a single one, the advertised addresses of the others are added
    #[arg(value_name = "ADDRESS", required_unless_present_any = ["docker", "credentials"])]
    addresses: Vec<String>,
    #[command(flatten)]
    options: Options,
}

/// Arguments of `context update`.
#[derive(Debug, Args)]
pub struct UpdateArguments {
    /// The name of the context
    #[arg(value_name = "CONTEXT")]
    name: String,
    /// The managers, as for `context create` [default: unchanged]
    #[arg(value_name = "ADDRESS", required_unless_present_any = ["docker", "credentials", "description"])]
    addresses: Vec<String>,
    #[command(flatten)]
    options: Options,
}

#[derive(Debug, Args)]
struct Options {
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
    let Arguments { name, addresses, options } = arguments;
    validate_name(&name)?;
    ensure!(store.get(&name)?.is_none(), "context {name:?} already exists");
    let mut stored = StoredContext { name: name.clone(), ..StoredContext::default() };
    options.apply(&mut stored, addresses)?;
    let (host, swarm) = verify(context, &mut stored).await?;
    add_other_managers(context, &mut stored, &host, &swarm).await;
    store.save(&stored)?;
    context.console.write_line(&name)?;
    context.console.write_error_line(&format!("To select it: drover context use {name}"));
    Ok(())
}

pub(super) async fn update(
    context: &mut Context,
    store: &ContextStore,
    arguments: UpdateArguments,
) -> Result<()> {
    let UpdateArguments { name, addresses, options } = arguments;
    let mut stored = store.require(&name)?;
    client::set_ssh_identity_files(&stored.identity_files);
    let names_managers = !addresses.is_empty() || options.docker.is_some();
    let changes_connection = names_managers || options.credentials.is_some();
    let previous = stored.addresses.clone();
    for address in options.apply(&mut stored, addresses)? {
        let host = DaemonHost::parse(&address, stored.tls.clone().map(Certificates::Loaded))?;
        if client::identify(&host).await.is_ok() {
            stored.addresses.push(address);
        }
    }
    if changes_connection {
        let (host, swarm) = verify(context, &mut stored).await?;
        if names_managers {
            add_other_managers(context, &mut stored, &host, &swarm).await;
        }
    }
    store.save(&stored)?;
    if !names_managers && stored.addresses != previous {
        let (old, new) = (previous.join(", "), stored.addresses.join(", "));
        context.console.write_error_line(&format!(
            "The context now connects to {new} as the bundle's user, instead of to {old}"
        ));
    }
    Ok(context.console.write_line(&name)?)
}

impl Options {
    /// Replaces the parts of a context that the arguments name. Returns the further addresses of a renewed bundle.
    fn apply(self, stored: &mut StoredContext, mut addresses: Vec<String>) -> Result<Vec<String>> {
        let mut further = Vec::new();
        let Self { credentials, docker, description } = self;
        if let Some(options) = docker {
            let (address, identity) = parse_endpoint(&options)?;
            addresses.insert(0, address);
            stored.tls = identity;
        } else if let Some(path) = credentials {
            let text = text_file::read_text(&path).with_context(|| format!("read {}", path.display()))?;
            let bundle: Bundle = text.parse()?;
            // A renewal keeps the addresses: this computer may not reach those of the bundle.
            if stored.tls.is_none() {
                stored.addresses = bundle.urls();
            } else if addresses.is_empty() {
                further.extend(bundle.urls().into_iter().filter(|url| !stored.addresses.contains(url)));
            }
            stored.tls = Some(bundle.tls);
        }
        if !addresses.is_empty() {
            stored.addresses = addresses;
        }
        if let Some(description) = description {
            stored.description = description;
        }
        Ok(further)
    }
}

/// Returns the first host that answers, with a warning for each one before it.
async fn first_answer(context: &mut Context, hosts: &[DaemonHost]) -> Result<(DaemonHost, SwarmInfo)> {
    let (last, others) = hosts.split_last().context("name the address of a manager")?;
    for host in others {
        match read_swarm(host).await {
            Ok(swarm) => return Ok((host.clone(), swarm)),
            Err(error) => context.console.write_error_line(&format!("warning: {host}: {error:#}")),
        }
    }
    Ok((last.clone(), read_swarm(last).await?))
}

async fn read_swarm(host: &DaemonHost) -> Result<SwarmInfo> {
    let engine = EngineClient::new(host.clone());
    let request = engine.get::<Info>(Route::new("/info"));
    // An SSH login may wait for the user.
    let info = if matches!(host, DaemonHost::Tls { .. }) {
        tokio::time::timeout(TLS_ANSWER_TIMEOUT, request)
            .await
            .with_context(|| format!("connect to {host}"))?
    } else {
        request.await
    };
    Ok(info?.swarm)
}

/// Connects to the first address that answers, and records its cluster. Returns the address and its answer.
async fn verify(context: &mut Context, stored: &mut StoredContext) -> Result<(DaemonHost, SwarmInfo)> {
    let certificates = stored.tls.clone().map(Certificates::Loaded);
    let hosts = stored.addresses.iter().map(|address| DaemonHost::parse(address, certificates.clone()));
    let hosts = hosts.collect::<Result<Vec<_>, _>>()?;
    let (first, swarm) = first_answer(context, &hosts).await?;
    let cluster_id = swarm.cluster.as_ref().map(|cluster| cluster.id.clone());
    ensure!(
        stored.cluster_id.is_none() || stored.cluster_id == cluster_id,
        "{first} is not a manager of the context's cluster: name one, or create another context"
    );
    if cluster_id.is_none() {
        context.console.write_error_line(&format!(
            "warning: {first} is not an active manager, which commands on services, stacks and nodes need"
        ));
    }
    if !hosts.iter().any(|host| matches!(host, DaemonHost::Tls { .. })) {
        stored.tls = None;
    }
    stored.cluster_id = cluster_id;
    stored.addresses = hosts.iter().map(DaemonHost::to_string).collect();
    Ok((first, swarm))
}

/// Adds the advertised addresses of the other managers to a single one. It tries each, because they may be private,
/// and ssh's settings for an alias do not apply to them.
async fn add_other_managers(
    context: &mut Context,
    stored: &mut StoredContext,
    first: &DaemonHost,
    swarm: &SwarmInfo,
) {
    if stored.addresses.len() > 1 || swarm.cluster.is_none() {
        return;
    }
    let peers = swarm.remote_managers.iter().flatten().filter(|peer| peer.node_id != swarm.node_id);
    let hosts: Vec<DaemonHost> =
        peers.filter_map(|peer| first.at(peer.addr.parse::<SocketAddr>().ok()?.ip())).collect();
    for host in hosts {
        context.console.write_error_line(&format!("Adding the manager at {host}"));
        if let Err(error) = client::identify(&host).await {
            let name = &stored.name;
            context.console.write_error_line(&format!(
                "warning: commands cannot fail over to {host}: {error}\n\
                 To name all managers: drover context update {name} ADDRESS ADDRESS..."
            ));
        }
        stored.addresses.push(host.to_string());
    }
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

#[cfg(test)]
mod tests {
    use client::fake;
    use serde_json::json;

    use super::*;

    #[test]
    fn renewed_bundle_replaces_only_the_certificates() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("bundle");
        let line = Bundle { addresses: vec!["private:2376".into()], tls: TlsIdentity::default() }.encode();
        std::fs::write(&path, &line).unwrap();
        let old = StoredContext {
            description: "shop".into(),
            addresses: vec!["tcp://public:2376".into()],
            tls: Some(TlsIdentity { key: "old".into(), ..TlsIdentity::default() }),
            ..StoredContext::default()
        };
        let (mut new, options) =
            (old.clone(), Options { credentials: Some(path), docker: None, description: None });

        let further = options.apply(&mut new, Vec::new()).unwrap();

        assert_eq!(further, ["tcp://private:2376"]);
        assert_eq!(new, StoredContext { tls: Some(line.parse::<Bundle>().unwrap().tls), ..old });
    }

    #[tokio::test]
    async fn address_that_does_not_answer_gets_a_warning() {
        let dir = tempfile::tempdir().unwrap();
        let missing = DaemonHost::Unix(dir.path().join("missing.sock"));
        let responses = fake::responses([("GET /info", json!({"Swarm": {"Cluster": {"ID": "a"}}}))]);

        let output = fake::run(dir.path(), responses, "", async |context: &mut Context| {
            let hosts = [missing.clone(), context.engine.host().clone()];
            first_answer(context, &hosts).await.map(drop)
        })
        .await;

        assert_eq!(output.code, 0);
        assert!(output.err.contains("missing.sock"), "{}", output.err);
    }

    #[tokio::test]
    async fn worker_gets_a_warning_and_another_cluster_is_refused() {
        for (id, swarm, code, text) in [
            (None, json!({"LocalNodeState": "active"}), 0, "not an active manager"),
            (Some("a"), json!({"Cluster": {"ID": "b"}}), 1, "create another context"),
        ] {
            let dir = tempfile::tempdir().unwrap();
            let responses = fake::responses([("GET /info", json!({"Swarm": swarm}))]);

            let output = fake::run(dir.path(), responses, "", async |context: &mut Context| {
                let (addresses, cluster_id) =
                    (vec![context.engine.host().to_string()], id.map(str::to_owned));
                let mut stored = StoredContext { addresses, cluster_id, ..StoredContext::default() };
                verify(context, &mut stored).await.map(drop)
            })
            .await;

            assert_eq!(output.code, code);
            assert!(output.err.contains(text), "{}", output.err);
        }
    }
}
