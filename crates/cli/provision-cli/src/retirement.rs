//! The part of `node retire` that needs SSH: the firewall rules that `node add` has made.

use anyhow::Result;
use clap::Args;
use client::{Console, Context, DaemonHost, SshHost};
use provision::{Host, ObsoleteRules};

use crate::binaries::Binaries;
use crate::command::parse_host;
use crate::execution::{UNCHANGED, refusal};
use crate::protocol::Request;
use crate::session::Session;
use crate::{cluster, login};

/// The nodes that a warning names.
const NAMES_MAX: usize = 8;

/// The arguments of `node retire` for logins.
#[derive(Debug, Args)]
pub struct Logins {
    /// A host with ufw or firewalld beside those of an SSH context, as `[USER@]HOST[:PORT]`; repeatable
    #[arg(long, value_name = "HOST", value_parser = parse_host)]
    ssh: Vec<SshHost>,
    /// Directory or URL of the version that runs on these hosts [default: this binary, or the download that it is from]
    #[arg(long, value_name = "SOURCE")]
    from: Option<String>,
}

/// The removal of rules from the firewall of one host.
#[derive(derive_more::Display)]
#[display("{}: {rules}", self.session.name())]
pub struct FirewallStep {
    session: Session,
    rules: ObsoleteRules,
}

impl FirewallStep {
    pub async fn apply(mut self) -> Result<()> {
        self.session.call::<()>(Request::ClosePorts(self.rules)).await?;
        self.session.close().await;
        Ok(())
    }
}

/// Logs in to the named hosts and to the managers with SSH addresses. Returns the steps for the firewalls among them,
/// and a warning that names the other nodes.
pub async fn plan_firewalls(
    context: &mut Context,
    logins: &Logins,
    managers: &[DaemonHost],
    node_id: &str,
) -> Result<(Vec<FirewallStep>, Option<String>)> {
    let cluster = cluster::read(&context.engine).await?;
    let Some(retired) = cluster.nodes.iter().find(|node| node.id == node_id) else {
        return Ok((Vec::new(), None));
    };
    let (sessions, hosts) = log_in(&mut context.console, logins, managers).await?;
    let mut steps = Vec::new();
    for (session, host) in sessions.into_iter().zip(&hosts) {
        match ObsoleteRules::of(host, &hosts, &cluster, retired) {
            Some(rules) => steps.push(FirewallStep { session, rules }),
            None => session.close().await,
        }
    }
    let others =
        cluster.nodes.iter().filter(|node| node.is_ready && !hosts.iter().any(|it| it.is_host_of(node)));
    let mut names: Vec<&str> = others.map(|node| node.hostname.as_str()).collect();
    names.sort_unstable();
    if names.len() > NAMES_MAX {
        names.splice(NAMES_MAX.., ["and others"]);
    }
    let warning = (!names.is_empty()).then(|| {
        format!(
            "the firewall rules stay on {}; if a host has ufw or firewalld, name it with --ssh",
            names.join(", ")
        )
    });
    Ok((steps, warning))
}

/// Fails if a named host does. A manager of the context may be lost.
async fn log_in(
    console: &mut Console,
    Logins { ssh: named, from }: &Logins,
    managers: &[DaemonHost],
) -> Result<(Vec<Session>, Vec<Host>)> {
    let mut addresses = named.clone();
    for manager in managers {
        if let DaemonHost::Ssh(address) = manager.current()
            && address.socket.is_empty()
            && !addresses.contains(address)
        {
            addresses.push(address.clone());
        }
    }
    let (mut sessions, mut hosts) = (Vec::new(), Vec::new());
    if addresses.is_empty() {
        return Ok((sessions, hosts));
    }
    let logins = login::connect(console, &addresses, Binaries::new(from.clone())).await;
    for (index, login) in logins.into_iter().enumerate() {
        match login {
            Ok((session, host)) => {
                sessions.push(session);
                hosts.push(host);
            }
            Err(error) if index < named.len() => return Err(refusal(&[error], UNCHANGED)),
            Err(error) => console.write_error_line(&format!("warning: continuing without {error:#}")),
        }
    }
    Ok((sessions, hosts))
}
