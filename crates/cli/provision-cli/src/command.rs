//! The two commands.

use std::net::IpAddr;
use std::path::PathBuf;

use anyhow::{Context as _, Result, ensure};
use clap::Args;
use client::context_store::{self, ContextStore, StoredContext};
use client::{Context, DaemonHost, EngineClient, SshHost};
use engine_json::{ClusterLabels, InitRequest, StateRestoreRequest, SwarmSpec};
use model::Subnet;
use provision::{Api, Host, Membership, NamedContext, Operation, PlanRequest, Planner, Role};

use crate::binaries::Binaries;
use crate::execution::{Execution, UNCHANGED, refusal};
use crate::readiness::{self, Readiness};
use crate::session::Session;
use crate::{cluster, dns_records, login};

const TUNNEL_PORT_DEFAULT: u16 = 4790;

/// Arguments that `cluster create` and `node add` share.
#[derive(Debug, Args)]
pub struct Options {
    /// The hosts, as `[USER@]HOST[:PORT]` for ssh; the user is root or may use sudo
    #[arg(value_name = "HOST", required = true, value_parser = parse_host)]
    hosts: Vec<SshHost>,
    /// Addresses that new hosts advertise, separated by commas [default: one that the others reach, preferably private]
    #[arg(long, value_name = "IP", value_delimiter = ',')]
    advertise_addr: Vec<IpAddr>,
    /// Continue if new hosts do not reach an existing worker, such as one behind NAT
    #[arg(long)]
    allow_unreachable_workers: bool,
    /// Let the managers accept users with certificates on 2376/tcp, such as a pipeline
    #[arg(long)]
    api: bool,
    /// Check the hosts and show the plan, without applying it
    #[arg(long)]
    pub(crate) dry_run: bool,
    /// Directory or URL of the version to install [default: this binary, or the download that it is from]
    #[arg(long, value_name = "SOURCE")]
    from: Option<String>,
    /// A private key for ssh; the context keeps its path for later commands
    #[arg(short, long, value_name = "FILE", value_parser = parse_identity_file)]
    identity_file: Vec<PathBuf>,
    /// Do not prompt for confirmation
    #[arg(short, long)]
    pub(crate) yes: bool,
}

/// Arguments of `node add`.
#[derive(Debug, Args)]
pub struct AddArguments {
    #[command(flatten)]
    options: Options,
    /// The role of the new nodes
    #[arg(long, value_parser = ["worker", "manager"], default_value = "worker")]
    role: String,
}

/// The end of a successful command.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Outcome {
    /// With `--dry-run`.
    Planned,
    Applied,
}

/// What a cluster is created from.
#[derive(Debug)]
pub enum Origin {
    Settings { spec: Box<SwarmSpec>, pools: Vec<String> },
    Backup(Box<StateRestoreRequest>),
}

pub(crate) fn parse_host(text: &str) -> Result<SshHost, &'static str> {
    // Scripts have `:22` after an IPv6 address without brackets, which was once required. A URL is read that way.
    let url = if text.ends_with(":22") && !text.contains("://") {
        format!("ssh://{text}")
    } else {
        text.to_owned()
    };
    let host = match url.parse() {
        Ok(DaemonHost::Ssh(host)) => Some(host),
        Ok(_) | Err(_) => SshHost::parse(text),
    };
    host.filter(|host| host.socket.is_empty()).ok_or("expected [USER@]HOST[:PORT]")
}

/// Returns an absolute path, since later commands run in other directories.
fn parse_identity_file(text: &str) -> std::io::Result<PathBuf> {
    std::fs::File::open(text)?;
    std::path::absolute(text)
}

/// Makes ssh offer the keys of the context and of the arguments, and returns them.
fn use_identity_files(stored: Option<&StoredContext>, options: &Options) -> Vec<PathBuf> {
    let mut paths = stored.map(|stored| stored.identity_files.clone()).unwrap_or_default();
    paths.retain(|path| !options.identity_file.contains(path));
    paths.extend(options.identity_file.iter().cloned());
    client::set_ssh_identity_files(&paths);
    paths
}

/// Runs `cluster create`. Afterwards, `context` is connected to the new cluster.
pub async fn create(context: &mut Context, name: &str, origin: Origin, options: &Options) -> Result<Outcome> {
    context_store::validate_name(name)?;
    let (mut spec, pools, mut restore) = match origin {
        Origin::Settings { spec, pools } => (*spec, pools, None),
        Origin::Backup(request) => (SwarmSpec::default(), Vec::new(), Some(*request)),
    };
    let has_settings = spec != SwarmSpec::default() || !pools.is_empty();
    let mut init = InitRequest { default_addr_pool: pools, ..InitRequest::default() };
    init.address_pools().context("--default-addr-pool")?;
    add_name(&mut spec, name)?;
    let tunnel_port = tunnel_port(&spec)?;
    let store = ContextStore::of_user()?;
    // A selection would redirect the user's scripts on this node, such as those of cron.
    let keeps_local_daemon = std::path::Path::new(DaemonHost::DEFAULT_SOCKET).exists()
        && store.selection()?.is_none_or(|selected| selected == context_store::DEFAULT);
    let mut stored = store.get(name)?;
    let identity_files = use_identity_files(stored.as_ref(), options);
    let console = &mut context.console;
    let logins = login::connect(console, &options.hosts, Binaries::new(options.from.clone())).await;
    if let Some(request) = &mut restore {
        name.clone_into(&mut request.name);
        request.cluster_id = stored.as_ref().and_then(|it| it.cluster_id.clone()).unwrap_or_default();
        let hosts: Vec<&Host> = logins.iter().flatten().map(|(_, host)| host).collect();
        stored = crate::restore::unless_lost(stored, &hosts).await?;
    }
    let named = stored.as_ref().map_or(NamedContext::Missing, |stored| {
        stored.cluster_id.clone().map_or(NamedContext::WithoutCluster, |id| NamedContext::Cluster { id })
    });
    let operation = Operation::Create { name: name.to_owned(), context: named, tunnel_port };
    let (planner, sessions) = check(operation, options, logins)?;
    init.spec = spec;
    if restore.is_none() {
        choose_subnets(&mut init, &planner.host_networks())?;
    }
    if has_settings && planner.hosts().iter().any(|host| host.facts.cluster.is_some()) {
        console.write_error_line(
            "warning: the cluster exists and keeps its settings; `drover swarm update` changes them",
        );
    }
    let mut execution = Execution { planner, sessions, init, restore, join: None };
    if execution.run(console, options).await? == Outcome::Planned {
        return Ok(Outcome::Planned);
    }
    let managers = execution.managers();
    let (nodes, cluster_id) = execution.finish().await?;
    // A new login has the group that the user has just joined.
    context.engine = EngineClient::new(managers.first().context("no host is a manager")?.parse()?);
    let new = StoredContext { name: name.to_owned(), cluster_id, ..StoredContext::default() };
    store.save(&with_managers(StoredContext { identity_files, ..stored.unwrap_or(new) }, managers))?;
    let readiness = readiness::check(context, &nodes).await;
    let readiness =
        readiness.map_err(|error| refusal(&[error], &format!("See `drover --context {name} why`.")))?;
    dns_records::store_public_addresses(&context.engine, execution.planner.hosts(), &nodes).await?;
    let is_ready = readiness == Readiness::Ready && execution.restore.is_none();
    let state = if is_ready { "is ready" } else { "has its nodes" };
    if keeps_local_daemon {
        context.console.write_line(&format!(
            "Cluster {name} {state}. Commands still reach the daemon of this computer: use --context {name}."
        ))?;
    } else {
        store.select(name)?;
        context.console.write_line(&format!("Cluster {name} {state}, and is the current context."))?;
    }
    dns_records::print(&mut context.console, execution.planner.hosts())?;
    Ok(Outcome::Applied)
}

fn add_name(spec: &mut SwarmSpec, name: &str) -> Result<()> {
    let flag = spec.labels.insert(label::CLUSTER_NAME.name.to_owned(), name.to_owned());
    ensure!(flag.is_none_or(|flag| flag == name), "the first argument is the name: leave --name out");
    Ok(())
}

/// Decides as the first manager would, but from the addresses of all hosts, which it does not know yet.
fn choose_subnets(init: &mut InitRequest, addresses: &[(IpAddr, u8)]) -> Result<()> {
    let networks = addresses.iter().filter_map(|&(address, prefix)| match address {
        IpAddr::V4(address) => Subnet::containing(address, prefix),
        IpAddr::V6(_) => None,
    });
    let networks: Vec<Subnet> = networks.collect();
    if init.default_addr_pool.is_empty() {
        init.default_addr_pool.push(model::default_address_pool(&networks).to_string());
    }
    let mut labels = ClusterLabels::from(init.spec.labels.clone());
    labels.add_network_defaults(&networks, &init.address_pools()?)?;
    init.spec.labels = labels.to_map();
    Ok(())
}

/// Validates the settings before any login. Returns the port of tunnels, unless a flag turns encryption off.
fn tunnel_port(spec: &SwarmSpec) -> Result<Option<u16>> {
    let mut labels = ClusterLabels::from(spec.labels.clone());
    labels.add_network_defaults(&[], &[])?;
    labels.validate()?;
    let settings = labels.extensions();
    Ok(settings.encrypts_data_path.then_some(settings.tunnel_port.unwrap_or(TUNNEL_PORT_DEFAULT)))
}

/// Runs `node add`.
pub async fn add(context: &mut Context, AddArguments { options, role }: AddArguments) -> Result<()> {
    let join = cluster::join_parameters(&context.engine).await?;
    let cluster = cluster::read(&context.engine).await?;
    let stored = match context.engine.host().context_name() {
        Some(name) => ContextStore::of_user()?.get(name)?,
        None => None,
    };
    let identity_files = use_identity_files(stored.as_ref(), &options);
    let console = &mut context.console;
    console.write_line(&format!(
        "Cluster: {}",
        if cluster.name.is_empty() { &cluster.id } else { &cluster.name }
    ))?;
    // Managers probe the new hosts, and open their firewalls to them.
    let known = stored
        .as_ref()
        .map_or_else(|| vec![context.engine.host().current().to_string()], |it| it.addresses.clone());
    let managers = known.iter().filter(|it| it.starts_with("ssh://")).filter_map(|it| parse_host(it).ok());
    let mut addresses = options.hosts.clone();
    addresses.extend(managers.filter(|manager| !options.hosts.contains(manager)));
    let mut logins = login::connect(console, &addresses, Binaries::new(options.from.clone())).await;
    let is_node = |host: &Host| {
        cluster.nodes.iter().any(|node| host.facts.membership == Membership::Node { id: node.id.clone() })
    };
    for login in logins.split_off(options.hosts.len()) {
        match login {
            Ok((session, host)) => {
                let is_named =
                    logins.iter().flatten().any(|(_, other)| other.facts.membership == host.facts.membership);
                // The context may still have a host that has left, which must not join again.
                if is_node(&host) && !is_named {
                    logins.push(Ok((session, host)));
                } else if let Membership::Unknown { cause } = &host.facts.membership {
                    console.write_error_line(&format!("warning: continuing without {}: {cause}", host.name));
                }
            }
            Err(error) => console.write_error_line(&format!("warning: continuing without {error:#}")),
        }
    }
    if !logins.iter().flatten().any(|(_, host)| is_node(host)) {
        console.write_error_line(
            "warning: no node probes the new hosts; to change that, name one among the hosts",
        );
    }
    let role = if role == "manager" { Role::Manager } else { Role::Worker };
    let (planner, sessions) = check(Operation::Add { cluster, role }, &options, logins)?;
    let mut execution =
        Execution { planner, sessions, init: InitRequest::default(), restore: None, join: Some(join) };
    if execution.run(console, &options).await? == Outcome::Planned {
        return Ok(());
    }
    if let Some(stored) = stored {
        let stored = StoredContext { identity_files, ..stored };
        ContextStore::of_user()?.save(&with_managers(stored, execution.managers()))?;
    }
    let (nodes, _) = execution.finish().await?;
    let conclusion = match readiness::check(context, &nodes[..options.hosts.len()]).await? {
        Readiness::Ready => "The nodes are ready.",
        Readiness::Doubtful => "The nodes have joined.",
    };
    dns_records::store_public_addresses(&context.engine, execution.planner.hosts(), &nodes).await?;
    Ok(context.console.write_line(conclusion)?)
}

/// Checks the facts of the hosts. A refusal names all hosts that have failed, for whichever cause.
fn check(
    operation: Operation,
    options: &Options,
    logins: Vec<Result<(Session, Host)>>,
) -> Result<(Planner, Vec<Session>)> {
    let (mut sessions, mut hosts, mut failures) = (Vec::new(), Vec::new(), Vec::new());
    for login in logins {
        match login {
            Ok((session, host)) => {
                sessions.push(session);
                hosts.push(host);
            }
            Err(error) => failures.push(format!("{error:#}")),
        }
    }
    if !failures.is_empty() {
        // The other checks compare hosts, and would be wrong without all of them.
        for host in &hosts {
            failures.extend(host.facts.system.errors.iter().map(|error| format!("{}: {error}", host.name)));
        }
        return Err(refusal(&failures, UNCHANGED));
    }
    let request = PlanRequest {
        operation,
        api: if options.api { Api::Open } else { Api::Closed },
        advertised: options.advertise_addr.clone(),
        allows_unreachable_workers: options.allow_unreachable_workers,
    };
    let planner = Planner::new(request, hosts).map_err(|refusals| refusal(&refusals, UNCHANGED))?;
    Ok((planner, sessions))
}

/// Adds SSH addresses to a context, unless it connects in another way.
fn with_managers(mut stored: StoredContext, mut managers: Vec<String>) -> StoredContext {
    if stored.addresses.iter().all(|address| matches!(address.parse::<DaemonHost>(), Ok(DaemonHost::Ssh(_))))
    {
        managers.retain(|address| !stored.addresses.contains(address));
        stored.addresses.extend(managers);
    }
    stored
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tunnel_port_is_opened_unless_a_flag_turns_encryption_off() {
        let mut spec = SwarmSpec::default();
        assert_eq!(tunnel_port(&spec).unwrap(), Some(4790));

        spec.labels.insert(label::DATA_PATH_ENCRYPTION.name.to_owned(), "false".to_owned());

        assert_eq!(tunnel_port(&spec).unwrap(), None);
    }

    #[test]
    fn subnets_avoid_the_networks_of_all_hosts() {
        let addresses = ["10.0.0.5", "10.254.3.1", "fd00::1"].map(|address| (address.parse().unwrap(), 24));
        let mut init = InitRequest::default();

        choose_subnets(&mut init, &addresses).unwrap();

        assert_eq!(init.default_addr_pool, ["10.64.0.0/10"]);
        assert_eq!(init.spec.labels[label::PROXY_SUBNET.name], "10.253.0.0/16");
    }

    #[test]
    fn port_22_may_follow_an_ipv6_address_without_brackets() {
        for (text, destination, port) in [
            ("root@2001:db8::1", "root@2001:db8::1", None),
            ("root@2001:db8::1:22", "root@2001:db8::1", Some(22)),
            ("root@2001:db8::22", "root@2001:db8::22", None),
            ("root@[2001:db8::1:22]", "root@2001:db8::1:22", None),
            ("a:22", "a", Some(22)),
        ] {
            let host = parse_host(text).unwrap();

            assert_eq!((host.destination.as_str(), host.port), (destination, port), "{text}");
        }
    }

    #[test]
    fn second_name_is_refused() {
        let mut spec = SwarmSpec::default();
        add_name(&mut spec, "prod").unwrap();

        assert!(add_name(&mut spec, "prod").is_ok());
        assert!(add_name(&mut spec, "other").is_err());
    }
}
