//! The checks that need no probe, and the roles of the hosts.

use std::net::IpAddr;

use crate::{Api, Cluster, Finding, Host, Membership, Node, Reason, Role};

/// The hosts of one command, all pairs of which are probed.
pub const HOSTS_MAX: usize = 32;
const MANAGERS: usize = 3;
const CLOCK_DIFFERENCE_MAX_SECONDS: u64 = 60;

/// What the user asks for.
#[derive(Debug, Clone)]
pub struct PlanRequest {
    pub operation: Operation,
    /// [`Api::Closed`] leaves existing nodes as they are, and new ones inherit the API of the managers.
    pub api: Api,
    /// A new host that has one of these addresses advertises it.
    pub advertised: Vec<IpAddr>,
    /// `true` if new hosts need not reach the existing workers.
    pub allows_unreachable_workers: bool,
}

/// The command.
#[derive(Debug, Clone)]
pub enum Operation {
    Create { name: String, context: NamedContext, tunnel_port: Option<u16> },
    Add { cluster: Cluster, role: Role },
}

/// The context that has the name of the new cluster.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum NamedContext {
    Missing,
    WithoutCluster,
    Cluster { id: String },
}

/// Hosts whose facts allow the request. Methods identify a host by its index.
#[derive(Debug)]
pub struct Planner {
    pub(crate) request: PlanRequest,
    pub(crate) hosts: Vec<Host>,
    pub(crate) cluster: Option<Cluster>,
}

impl Planner {
    /// Checks the facts, and returns all refusals if there are any.
    pub fn new(request: PlanRequest, hosts: Vec<Host>) -> Result<Self, Vec<Finding>> {
        let planner = Self { cluster: existing_cluster(&request.operation, &hosts).cloned(), request, hosts };
        let mut refusals = Vec::new();
        if let Operation::Create { name, context, .. } = &planner.request.operation
            && *context != NamedContext::Missing
            && planner.cluster.is_none()
        {
            refusals.push(Reason::OtherContext.on(name));
        }
        for (index, host) in planner.hosts.iter().enumerate() {
            refusals.extend(planner.check(index).into_iter().map(|reason| reason.on(&host.name)));
        }
        for address in &planner.request.advertised {
            if !(0..planner.hosts.len()).any(|index| planner.candidates(index).contains(address)) {
                refusals.push(Reason::UnknownAddress.on(&address.to_string()));
            }
        }
        if refusals.is_empty() { Ok(planner) } else { Err(refusals) }
    }

    pub fn hosts(&self) -> &[Host] {
        &self.hosts
    }

    pub(crate) fn nodes(&self) -> &[Node] {
        self.cluster.as_ref().map(|cluster| cluster.nodes.as_slice()).unwrap_or_default()
    }

    /// Returns the node of a host that has joined already.
    pub(crate) fn node(&self, index: usize) -> Option<&Node> {
        match &self.hosts[index].facts.membership {
            Membership::Node { id } => self.nodes().iter().find(|node| node.id == *id),
            Membership::None | Membership::Unknown { .. } => None,
        }
    }

    /// Returns the hosts that have not joined yet.
    pub(crate) fn new_hosts(&self) -> impl Iterator<Item = usize> {
        (0..self.hosts.len()).filter(move |index| self.node(*index).is_none())
    }

    /// Returns the role that a host has, or gets.
    pub fn role(&self, index: usize) -> Role {
        let is_manager = match (self.node(index), &self.request.operation) {
            (Some(node), _) => node.manager_address.is_some(),
            (None, Operation::Add { role, .. }) => *role == Role::Manager,
            (None, Operation::Create { .. }) => {
                let existing = self.nodes().iter().filter(|node| node.manager_address.is_some()).count();
                // Two managers tolerate no failure, and fail twice as often as one.
                let wanted = if existing + self.new_hosts().count() >= MANAGERS { MANAGERS } else { 1 };
                existing + self.new_hosts().filter(|other| *other < index).count() < wanted
            }
        };
        if is_manager { Role::Manager } else { Role::Worker }
    }

    /// Returns `true` if a host is to accept users, and does not yet.
    pub(crate) fn lacks_api(&self, index: usize) -> bool {
        self.wants_api(index) && self.hosts[index].facts.api == Api::Closed
    }

    /// Returns `true` if a host is to accept users whenever it is a manager. A worker refuses their connections.
    pub(crate) fn wants_api(&self, index: usize) -> bool {
        let is_requested = self.request.api == Api::Open;
        if self.hosts[index].facts.system.has_custom_api {
            return is_requested && self.role(index) == Role::Manager;
        }
        is_requested || (self.node(index).is_none() && self.cluster_has_api())
    }

    /// Returns `true` if an existing manager among the hosts accepts users.
    fn cluster_has_api(&self) -> bool {
        self.hosts.iter().enumerate().any(|(index, host)| {
            self.node(index).is_some() && self.role(index) == Role::Manager && host.facts.api == Api::Open
        })
    }

    /// Returns the warnings about the managers that the command adds.
    pub(crate) fn manager_warnings(&self) -> Vec<Finding> {
        let is_manager = |index: usize| self.role(index) == Role::Manager;
        let added: Vec<usize> = self.new_hosts().filter(|index| is_manager(*index)).collect();
        let Some(&last) = added.last() else { return Vec::new() };
        let existing = self.nodes().iter().filter(|node| node.manager_address.is_some()).count();
        let sees_manager = (0..self.hosts.len()).any(|index| self.node(index).is_some() && is_manager(index));
        let reasons = [
            (existing + added.len() == 2).then_some(Reason::TwoManagers),
            (existing > 0 && !sees_manager && self.request.api == Api::Closed).then_some(Reason::UnknownApi),
            self.cluster_has_api().then_some(Reason::EarlierBundles),
        ];
        reasons.into_iter().flatten().map(|reason| reason.on(&self.hosts[last].name)).collect()
    }

    fn check(&self, index: usize) -> Vec<Reason> {
        let (host, first) = (&self.hosts[index], &self.hosts[0]);
        let system = &host.facts.system;
        let mut reasons: Vec<Reason> = system.errors.iter().cloned().map(Reason::System).collect();
        let is_namesake = |other: &&Host| other.facts.system.hostname.eq_ignore_ascii_case(&system.hostname);
        if let Some(other) = self.hosts[..index].iter().find(is_namesake) {
            let (name, is_same) = (other.name.clone(), other.facts.system.addresses == system.addresses);
            return vec![if is_same { Reason::SameHost(name) } else { Reason::SameHostname(name) }];
        }
        match &host.facts.membership {
            Membership::Node { .. } => {
                reasons.extend(self.node(index).is_none().then_some(Reason::OtherCluster))
            }
            Membership::Unknown { cause } => reasons.push(Reason::UnknownCluster(cause.clone())),
            Membership::None => {
                reasons
                    .extend((self.new_hosts().nth(HOSTS_MAX) == Some(index)).then_some(Reason::TooManyHosts));
                reasons.extend(system.is_in_docker_swarm.then_some(Reason::DockerSwarm));
                reasons.extend(host.facts.outdated_version.clone().map(Reason::Outdated));
                let node =
                    self.nodes().iter().find(|node| node.hostname.eq_ignore_ascii_case(&system.hostname));
                reasons.extend(node.and_then(|node| namesake_refusal(host, node)));
            }
        }
        reasons.extend((self.lacks_api(index) && system.has_custom_api).then_some(Reason::CustomApi));
        let seconds = host.clock_offset_seconds.abs_diff(first.clock_offset_seconds);
        if seconds > CLOCK_DIFFERENCE_MAX_SECONDS {
            reasons.push(Reason::Clock { seconds, other: first.name.clone() });
        }
        reasons
    }
}

/// Checks a new host that has the name of a node. A host that has left joins again, and its replicas return to their data.
fn namesake_refusal(host: &Host, node: &Node) -> Option<Reason> {
    if node.is_ready {
        Some(Reason::SameHostname(format!("the node {}", node.id)))
    } else if host.is_host_of(node) {
        node.manager_address.map(|_| Reason::FormerManager(node.id.clone()))
    } else {
        Some(Reason::HostnameOfDownNode(node.id.clone()))
    }
}

/// Returns the cluster that the hosts are to join. A name alone does not identify it, since many are called `prod`.
fn existing_cluster<'a>(operation: &'a Operation, hosts: &'a [Host]) -> Option<&'a Cluster> {
    let (name, context) = match operation {
        Operation::Add { cluster, .. } => return Some(cluster),
        Operation::Create { name, context, .. } => (name, context),
    };
    // A join that has failed leaves a node without a host name.
    let is_named = |node: &Node| {
        node.hostname.is_empty() || hosts.iter().any(|host| host.facts.system.hostname == node.hostname)
    };
    hosts.iter().filter_map(|host| host.facts.cluster.as_ref()).find(|cluster| match context {
        NamedContext::Missing => cluster.name == *name && cluster.nodes.iter().all(is_named),
        NamedContext::WithoutCluster => false,
        NamedContext::Cluster { id } => cluster.id == *id,
    })
}
