//! Hosts that answer probes and apply steps, and panic at a step that a real host would refuse.

use std::net::{IpAddr, SocketAddr};

use provision::{
    Action, Api, Cluster, Daemon, Finding, FirewallRules, Host, Inbound, Membership, NamedContext, Node,
    Operation, Phase, PlanRequest, Planner, Port, ProbeResults, Role, Step, Target,
};

#[derive(Clone)]
pub struct Fixture {
    pub hosts: Vec<Host>,
    pub cluster: Option<Cluster>,
    pub context: NamedContext,
    pub api: Api,
    pub advertised: Vec<IpAddr>,
    pub allows_unreachable_workers: bool,
    /// The role for `node add`; `None` for `cluster create`.
    pub added_role: Option<Role>,
    pub is_blocked: fn(&Target) -> bool,
    pub ports_in_use: Vec<(usize, Port)>,
    /// Hosts, with packets that their own rules drop.
    pub dropped: Vec<(usize, Inbound)>,
    pub rules: Vec<(String, FirewallRules)>,
    pub log: Vec<String>,
}

/// Returns the host `hN`, with a public and a private address.
pub fn host(number: u8) -> Host {
    let mut host = Host { name: format!("h{number}"), ..Host::default() };
    host.facts.has_systemd = true;
    host.facts.system.hostname = host.name.clone();
    host.facts.system.addresses =
        vec![(IpAddr::from([192, 0, 2, number]), 24), (IpAddr::from([10, 0, 0, number]), 24)];
    host
}

impl Fixture {
    pub fn new(size: u8) -> Self {
        Self {
            hosts: (1..=size).map(host).collect(),
            cluster: None,
            context: NamedContext::Missing,
            api: Api::Closed,
            advertised: Vec::new(),
            allows_unreachable_workers: false,
            added_role: None,
            is_blocked: |_| false,
            ports_in_use: Vec::new(),
            dropped: Vec::new(),
            rules: Vec::new(),
            log: Vec::new(),
        }
    }

    pub fn planner(&self) -> Result<Planner, Vec<Finding>> {
        let operation = match self.added_role.zip(self.cluster.clone()) {
            Some((role, cluster)) => Operation::Add { cluster, role },
            None => Operation::Create {
                name: "prod".into(),
                context: self.context.clone(),
                tunnel_port: Some(4790),
            },
        };
        let mut hosts = self.hosts.clone();
        for host in &mut hosts {
            let is_manager = |node: &Node| node.id == host.name && node.manager_address.is_some();
            host.facts.cluster = self.cluster.clone().filter(|cluster| cluster.nodes.iter().any(is_manager));
        }
        Planner::new(
            PlanRequest {
                operation,
                api: self.api,
                advertised: self.advertised.clone(),
                allows_unreachable_workers: self.allows_unreachable_workers,
            },
            hosts,
        )
    }

    /// Runs the command, and interrupts it after this many steps.
    pub fn run(&mut self, steps_max: usize) -> Result<(), Vec<Finding>> {
        self.log.clear();
        let planner = self.planner()?;
        for phase in [Phase::BeforeFirewalls, Phase::AfterFirewalls] {
            for step in planner.plan(&self.probe(&planner), phase)?.steps {
                if self.log.len() == steps_max {
                    return Ok(());
                }
                if phase == Phase::AfterFirewalls || matches!(step.action, Action::OpenPorts(_)) {
                    self.apply(step);
                }
            }
        }
        Ok(())
    }

    pub fn complete(&mut self) {
        assert_eq!(self.run(usize::MAX), Ok(()));
    }

    pub fn probe(&self, planner: &Planner) -> ProbeResults {
        let mut results = ProbeResults::default();
        results.ports_in_use.extend(self.ports_in_use.iter().copied());
        for (from, source) in self.hosts.iter().enumerate() {
            let dropped = planner.inbound(from).into_iter().filter(|it| self.dropped.contains(&(from, *it)));
            results.missing_rules.extend(dropped.map(|traffic| (from, traffic, "accept".to_owned())));
            for target in planner.targets(from) {
                assert!(target.host.is_none_or(|host| planner.listening_ports(host).contains(&target.port)));
                if !(self.is_blocked)(&target) && self.is_accepted(source, &target) {
                    results.reached.insert((from, target));
                }
            }
        }
        results
    }

    fn is_accepted(&self, source: &Host, target: &Target) -> bool {
        let owner = self.hosts.iter().find(|host| host.addresses().any(|address| address == target.address));
        owner.filter(|host| host.facts.firewall.is_some()).is_none_or(|host| {
            self.rules.iter().any(|(name, rules)| {
                *name == host.name
                    && rules.peer_ports.contains(&target.port)
                    && source.addresses().all(|address| rules.peers.contains(&address))
            })
        })
    }

    fn apply(&mut self, Step { host: index, action }: Step) {
        let host = &mut self.hosts[index];
        self.log.push(format!("{}: {action}", host.name));
        match action {
            Action::OpenPorts(rules) => self.rules.push((host.name.clone(), rules)),
            Action::Install(api) | Action::Restart(api) => {
                assert!(!host.facts.is_accessible || host.facts.api != api, "a needless restart");
                host.facts.is_accessible = true;
                host.facts.api = api;
                host.facts.daemon = Daemon::Running;
            }
            Action::Init { address } => {
                let (id, name) = ("c1".into(), "prod".into());
                let cluster = Cluster {
                    id,
                    name,
                    data_path_port: 4789,
                    tunnel_port: Some(4790),
                    has_autolock: false,
                    nodes: Vec::new(),
                };
                assert_eq!(self.cluster.replace(cluster), None);
                self.join(index, address, Role::Manager);
            }
            Action::Join { address, role } => self.join(index, address, role),
        }
    }

    fn join(&mut self, index: usize, address: IpAddr, role: Role) {
        let Host { name, facts, .. } = &mut self.hosts[index];
        assert!(facts.is_accessible && facts.membership == Membership::None);
        facts.membership = Membership::Node { id: name.clone() };
        self.cluster.as_mut().expect("a join follows the creation").nodes.push(Node {
            id: name.clone(),
            hostname: facts.system.hostname.clone(),
            address: Some(address),
            manager_address: (role == Role::Manager).then_some(SocketAddr::new(address, 2377)),
            is_ready: true,
            is_reachable: role == Role::Manager,
            is_active: true,
        });
    }
}
