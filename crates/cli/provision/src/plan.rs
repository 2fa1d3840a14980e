//! The steps that lead from the state of the hosts to the request.

use std::fmt;
use std::net::IpAddr;

use crate::{
    Api, Finding, Firewall, FirewallRules, Inbound, Node, Planner, Port, ProbeResults, Reason, Role, Target,
};

/// The time of a probe. A host's own firewall hides whether its provider blocks a port, so it is probed twice.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Phase {
    /// The plan begins with the firewalls. If it does, its later steps are provisional.
    BeforeFirewalls,
    AfterFirewalls,
}

/// The steps in their order.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Plan {
    pub steps: Vec<Step>,
    pub warnings: Vec<Finding>,
}

/// An action on a host.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Step {
    pub host: usize,
    pub action: Action,
}

/// A change of a host.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Action {
    OpenPorts(FirewallRules),
    /// Adds what is missing of the binary, the unit, the configuration and the group, and then starts the daemon.
    Install(Api),
    /// Like `Install`, for a running daemon. It ends when the node has recovered.
    Restart(Api),
    Init {
        address: IpAddr,
    },
    Join {
        address: IpAddr,
        role: Role,
    },
}

impl fmt::Display for Action {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::OpenPorts(rules) => write!(f, "{rules}"),
            Self::Install(Api::Closed) => write!(f, "install and start Drover"),
            Self::Install(Api::Open) => write!(f, "install and start Drover, with the API on {}", Port::API),
            Self::Restart(Api::Closed) => write!(f, "restart Drover, with a group for its socket"),
            Self::Restart(Api::Open) => write!(f, "restart Drover, with the API on {}", Port::API),
            Self::Init { address } => write!(f, "create the cluster at {address}"),
            Self::Join { address, role: Role::Manager } => write!(f, "join as a manager at {address}"),
            Self::Join { address, role: Role::Worker } => write!(f, "join as a worker at {address}"),
        }
    }
}

impl Planner {
    /// Returns the remaining steps, or all refusals.
    pub fn plan(&self, results: &ProbeResults, phase: Phase) -> Result<Plan, Vec<Finding>> {
        let (mut steps, mut warnings, mut refusals) = (Vec::new(), self.manager_warnings(), Vec::new());
        let is_closed = |index: usize| self.is_closed(index, phase);
        for host in (0..self.hosts.len()).filter(|index| is_closed(*index)) {
            steps.extend(
                self.firewall_rules(host).map(|rules| Step { host, action: Action::OpenPorts(rules) }),
            );
        }
        for (index, host) in self.hosts.iter().enumerate() {
            if !host.facts.is_accessible || self.lacks_api(index) {
                match self.installation(index) {
                    Ok((action, reasons)) => {
                        steps.push(Step { host: index, action });
                        warnings.extend(reasons.into_iter().map(|reason| reason.on(&host.name)));
                    }
                    Err(reason) => refusals.push(reason.on(&host.name)),
                }
            }
        }
        for (index, port) in &results.ports_in_use {
            let findings = if Port::ROUTES.contains(port) { &mut warnings } else { &mut refusals };
            findings.push(Reason::PortInUse(*port).on(&self.hosts[*index].name));
        }
        for host in self.new_hosts() {
            let name = &self.hosts[host].name;
            let Some((address, blocked)) = self.best_address(host, results) else {
                refusals.push(Reason::NoAddress.on(name));
                continue;
            };
            if !is_closed(host) {
                refusals.extend(blocked.into_iter().map(|reason| reason.on(name)));
            }
            if self.hosts.len() == 1 && self.choices(host).len() > 1 {
                warnings.push(Reason::UnprobedAddress(address).on(name));
            }
            if self.hosts[host].facts.has_dockerd && self.role(host) == Role::Manager {
                warnings.push(Reason::Dockerd.on(name));
            }
            let is_first = self.cluster.is_none() && host == 0;
            let action = if is_first {
                Action::Init { address }
            } else {
                Action::Join { address, role: self.role(host) }
            };
            steps.push(Step { host, action });
        }
        for (node, reason) in self.blocked_nodes(results, phase) {
            if node.manager_address.is_some() {
                refusals.push(reason.on(&node.hostname));
            } else if self.request.allows_unreachable_workers {
                warnings.push(reason.on(&node.hostname));
            } else {
                refusals.push(Reason::UnreachableWorker(Box::new(reason)).on(&node.hostname));
            }
        }
        for (index, traffic, rule) in results.missing_rules.iter().filter(|(index, ..)| !is_closed(*index)) {
            // Probes decide whether a port is blocked, but none passes the tunnel.
            let is_refusal = matches!(traffic, Inbound::Tunnel(_)) || !refusals.is_empty();
            let findings = if is_refusal { &mut refusals } else { &mut warnings };
            let reason = Reason::MissingRule { traffic: *traffic, rule: rule.clone() };
            findings.push(reason.on(&self.hosts[*index].name));
        }
        if refusals.is_empty() { Ok(Plan { steps, warnings }) } else { Err(refusals) }
    }

    /// Returns `true` if the plan has yet to open the firewall of a host.
    fn is_closed(&self, index: usize, phase: Phase) -> bool {
        phase == Phase::BeforeFirewalls && self.hosts[index].facts.firewall.is_some()
    }

    /// Returns the existing nodes that a new host does not reach.
    fn blocked_nodes(&self, results: &ProbeResults, phase: Phase) -> Vec<(&Node, Reason)> {
        let is_closed = |node: &Node| {
            (0..self.hosts.len()).any(|index| self.is_closed(index, phase) && self.node(index) == Some(node))
        };
        let open = self.node_targets().into_iter().filter(|(node, _)| !is_closed(node));
        open.filter_map(|(node, target)| Some((node, self.blocked(target, self.new_hosts(), results)?)))
            .collect()
    }

    /// Returns the action that completes the installation on a host, with its warnings.
    fn installation(&self, index: usize) -> Result<(Action, Vec<Reason>), Reason> {
        let facts = &self.hosts[index].facts;
        let api = if self.lacks_api(index) { Api::Open } else { Api::Closed };
        let mut warnings: Vec<Reason> = facts.system.warnings.iter().cloned().map(Reason::System).collect();
        if self.needs_restart(index) {
            warnings.extend(self.check_restart(index)?);
            warnings.extend((!facts.has_systemd).then_some(Reason::ManualRestart));
            return Ok((Action::Restart(api), warnings));
        }
        warnings.extend((!facts.has_systemd).then_some(Reason::NoSystemd));
        Ok((Action::Install(api), warnings))
    }

    /// Returns the first of the addresses with the fewest blocked ports, and these ports.
    fn best_address(&self, index: usize, results: &ProbeResults) -> Option<(IpAddr, Vec<Reason>)> {
        let others = (0..self.hosts.len()).filter(|other| *other != index);
        let blocked_at = |address: IpAddr| -> Vec<Reason> {
            let targets = self.host_targets(index, address).into_iter();
            let targets = targets.filter(|target| !results.ports_in_use.contains(&(index, target.port)));
            targets.filter_map(|target| self.blocked(target, others.clone(), results)).collect()
        };
        let addresses = self.choices(index).into_iter().map(|address| (address, blocked_at(address)));
        addresses.min_by_key(|(_, blocked)| blocked.len())
    }

    fn blocked(
        &self,
        target: Target,
        sources: impl Iterator<Item = usize>,
        results: &ProbeResults,
    ) -> Option<Reason> {
        let failed = sources.filter(|from| !results.reached.contains(&(*from, target)));
        let names: Vec<&str> = failed.map(|from| self.hosts[from].name.as_str()).collect();
        (!names.is_empty()).then(|| Reason::Blocked {
            port: target.port,
            address: target.address,
            from: names.join(", "),
        })
    }

    fn firewall_rules(&self, index: usize) -> Option<FirewallRules> {
        let node = self.node(index);
        let hosts =
            (0..self.hosts.len()).filter(|other| *other != index).flat_map(|other| self.candidates(other));
        let nodes = self
            .nodes()
            .iter()
            .filter(|other| !self.hosts[index].is_host_of(other))
            .filter_map(|other| other.address);
        // An operator may have closed the ports of routes on an existing node.
        let routes = Port::ROUTES.into_iter().filter(|_| node.is_none());
        let has_api = self.wants_api(index);
        let firewall = self.hosts[index].facts.firewall.clone()?;
        Some(FirewallRules {
            // The containers of an existing node may rely on the ports of their present zone.
            adds_bridge_zone: node.is_none() && matches!(firewall, Firewall::Firewalld { .. }),
            firewall,
            peers: hosts.chain(nodes).collect(),
            // A worker may be promoted.
            peer_ports: self.peer_ports(Role::Manager),
            public_ports: routes.chain(has_api.then_some(Port::API)).collect(),
        })
    }
}
