//! Probes the hosts, shows the plan, and applies it.

use std::fmt::Display;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use anyhow::{Context as _, Result, anyhow, bail};
use client::Console;
use engine_json::{InitRequest, JoinRequest, StateRestoreRequest};
use futures_util::future::try_join_all;
use provision::{
    Action, Facts, Inbound, Membership, Phase, Plan, Planner, Port, ProbeResults, Role, Step, Target,
};

use crate::cluster::JoinParameters;
use crate::protocol::Request;
use crate::session::{Privilege, Session};
use crate::{Options, Outcome, control_master, prompt};

pub const UNCHANGED: &str = "Nothing was changed.";
const REPEAT: &str = "Repeat the command to continue.";
const LISTEN_ADDRESS: &str = "0.0.0.0:2377";

/// Returns an error with a line for each cause.
pub fn refusal(causes: &[impl Display], conclusion: &str) -> anyhow::Error {
    let lines: Vec<String> = causes.iter().map(|cause| format!("{cause:#}")).collect();
    anyhow!("{}\n{conclusion}", lines.join("\n"))
}

/// A run of a command.
pub struct Execution {
    pub planner: Planner,
    /// A session for each host of the planner.
    pub sessions: Vec<Session>,
    /// The settings of a cluster that is created.
    pub init: InitRequest,
    /// Replaces `init`.
    pub restore: Option<StateRestoreRequest>,
    /// `None` until a manager among the hosts is asked.
    pub join: Option<JoinParameters>,
}

impl Execution {
    pub async fn run(&mut self, console: &mut Console, options: &Options) -> Result<Outcome> {
        let plan = self.plan(Phase::BeforeFirewalls, UNCHANGED).await?;
        self.show(console, &plan)?;
        if options.dry_run {
            return Ok(Outcome::Planned);
        }
        if !options.yes && !plan.steps.is_empty() {
            prompt::confirm(console).await?;
        }
        let total = plan.steps.len();
        let (firewalls, mut others): (Vec<Step>, Vec<Step>) =
            plan.steps.into_iter().partition(|step| matches!(step.action, Action::OpenPorts(_)));
        let mut counters = (1..=total).map(|number| format!("[{number}/{total}]"));
        if !firewalls.is_empty() {
            self.apply_all(console, firewalls, &mut counters).await?;
            let conclusion = format!("Only firewall rules were added. {REPEAT}");
            let second = self.plan(Phase::AfterFirewalls, &conclusion).await?;
            for warning in second.warnings.iter().filter(|warning| !plan.warnings.contains(warning)) {
                console.write_error_line(&format!("warning: {warning}"));
            }
            others = second.steps;
        }
        self.apply_all(console, others, &mut counters).await?;
        Ok(Outcome::Applied)
    }

    async fn plan(&mut self, phase: Phase, conclusion: &str) -> Result<Plan> {
        let results = self.probe().await.map_err(|error| refusal(&[error], conclusion))?;
        self.planner.plan(&results, phase).map_err(|refusals| refusal(&refusals, conclusion))
    }

    async fn probe(&mut self) -> Result<ProbeResults> {
        let Self { planner, sessions, .. } = self;
        let nonces: Vec<u64> = sessions.iter().map(|_| rand::random()).collect();
        let address: IpAddr =
            if planner.is_ipv4() { Ipv4Addr::UNSPECIFIED.into() } else { Ipv6Addr::UNSPECIFIED.into() };
        let mut results = ProbeResults::default();
        for (index, session) in sessions.iter_mut().enumerate() {
            let request =
                Request::Listen { address, ports: planner.listening_ports(index), nonce: nonces[index] };
            let in_use: Vec<Port> = session.call(request).await?;
            results.ports_in_use.extend(in_use.into_iter().map(|port| (index, port)));
            let missing: Vec<(Inbound, String)> =
                session.call(Request::FindMissingRules(planner.inbound(index))).await?;
            results.missing_rules.extend(missing.into_iter().map(|(traffic, rule)| (index, traffic, rule)));
        }
        let mut probes = Vec::new();
        for (index, session) in sessions.iter_mut().enumerate() {
            let request = Request::Probe { targets: planner.targets(index), nonces: nonces.clone() };
            probes.push(session.call::<Vec<Target>>(request));
        }
        for (index, reached) in try_join_all(probes).await?.into_iter().enumerate() {
            results.reached.extend(reached.into_iter().map(|target| (index, target)));
        }
        for session in sessions {
            session.call::<()>(Request::StopListening).await?;
        }
        Ok(results)
    }

    fn show(&self, console: &mut Console, plan: &Plan) -> Result<()> {
        console.write_line(if plan.steps.is_empty() {
            "Nothing to change on the hosts."
        } else {
            "Plan:"
        })?;
        for step @ Step { host, action } in &plan.steps {
            let session = &self.sessions[*host];
            console.write_line(&format!("  {}: {action}", session.name()))?;
            if self.grants_access(step) {
                let user = &session.user;
                console.write_line(&format!(
                    "    {user} gets access to the daemon, which equals root without a password"
                ))?;
            }
        }
        if let Some(request) = &self.restore {
            console.write_line(&format!("The cluster is restored from {}.", request.target.location))?;
        }
        for warning in &plan.warnings {
            console.write_error_line(&format!("warning: {warning}"));
        }
        Ok(())
    }

    /// Returns `true` if the SSH user joins the group of the socket in this step.
    fn grants_access(&self, step: &Step) -> bool {
        matches!(step.action, Action::Install(_) | Action::Restart(_))
            && self.sessions[step.host].privilege != Privilege::Root
            && !self.planner.hosts()[step.host].facts.is_accessible
    }

    async fn apply_all(
        &mut self,
        console: &mut Console,
        steps: Vec<Step>,
        counters: impl Iterator<Item = String>,
    ) -> Result<()> {
        for (step, counter) in steps.into_iter().zip(counters) {
            console.write_line(&format!("{counter} {}: {}", self.sessions[step.host].name(), step.action))?;
            // Before the step, since a repetition after an interruption may not have it.
            if self.grants_access(&step) && control_master::stop(&self.sessions[step.host].address).await {
                console.write_line("    ssh's ControlMaster lacks the new group: its sessions continue, and new ones log in again")?;
            }
            self.apply(step).await.map_err(|error| refusal(&[error], REPEAT))?;
        }
        Ok(())
    }

    async fn apply(&mut self, Step { host, action }: Step) -> Result<()> {
        let request = match action {
            Action::OpenPorts(rules) => Request::OpenPorts(rules),
            Action::Install(api) | Action::Restart(api) => {
                Request::Install { user: self.sessions[host].user.clone(), api }
            }
            Action::Init { address } => init_request(&self.init, self.restore.as_ref(), address.to_string()),
            Action::Join { address, role } => {
                let JoinParameters { tokens, managers } = self.join_parameters().await?;
                Request::Join(Box::new(JoinRequest {
                    listen_addr: LISTEN_ADDRESS.to_owned(),
                    advertise_addr: address.to_string(),
                    remote_addrs: managers.clone(),
                    join_token: match role {
                        Role::Manager => tokens.manager.clone(),
                        Role::Worker => tokens.worker.clone(),
                    },
                    ..JoinRequest::default()
                }))
            }
        };
        self.sessions[host].call(request).await
    }

    async fn join_parameters(&mut self) -> Result<&JoinParameters> {
        if self.join.is_none() {
            // Without an earlier manager, the first host has created the cluster.
            let manager = self.planner.hosts().iter().position(|host| host.facts.cluster.is_some());
            self.join = self.sessions[manager.unwrap_or(0)].call(Request::JoinParameters).await?;
        }
        self.join.as_ref().context("the manager has sent no join token")
    }

    /// Returns the addresses of the managers among the hosts, for a context.
    pub fn managers(&self) -> Vec<String> {
        let managers = (0..self.sessions.len()).filter(|index| self.planner.role(*index) == Role::Manager);
        managers
            .map(|index| client::DaemonHost::Ssh(self.sessions[index].address.clone()).to_string())
            .collect()
    }

    /// Ends the sessions. Returns the node ids of the hosts, and the id of the cluster if one is a manager.
    pub async fn finish(&mut self) -> Result<(Vec<String>, Option<String>)> {
        let (mut nodes, mut cluster_id) = (Vec::new(), None);
        for mut session in self.sessions.drain(..) {
            let user = session.user.clone();
            let facts: Facts = session.call(Request::Inspect { user }).await?;
            match facts.membership {
                Membership::Node { id } => nodes.push(id),
                Membership::None => bail!("{}: has left the cluster\n{REPEAT}", session.name()),
                Membership::Unknown { cause } => bail!("{}: {cause}\n{REPEAT}", session.name()),
            }
            cluster_id = cluster_id.or(facts.cluster.map(|cluster| cluster.id));
            session.close().await;
        }
        Ok((nodes, cluster_id))
    }
}

/// Returns the request that makes a host the first manager.
fn init_request(
    init: &InitRequest,
    restore: Option<&StateRestoreRequest>,
    advertise_addr: String,
) -> Request {
    let listen_addr = LISTEN_ADDRESS.to_owned();
    match restore.cloned() {
        Some(request) => {
            Request::Restore(Box::new(StateRestoreRequest { listen_addr, advertise_addr, ..request }))
        }
        None => Request::Init(Box::new(InitRequest { listen_addr, advertise_addr, ..init.clone() })),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn restore_replaces_the_initialization_of_the_first_manager() {
        let restore = StateRestoreRequest { at: "2h".into(), ..Default::default() };

        let [created, restored] =
            [None, Some(&restore)].map(|it| init_request(&InitRequest::default(), it, "192.0.2.1".into()));

        assert!(matches!(created, Request::Init(it) if it.advertise_addr == "192.0.2.1"));
        assert!(
            matches!(restored, Request::Restore(it) if it.advertise_addr == "192.0.2.1" && it.at == "2h")
        );
    }
}
