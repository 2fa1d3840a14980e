//! Autoscaled services: the decisions that were made, and what the settings mean for a spec.

use std::collections::{BTreeMap, BTreeSet};

use crate::{
    EndpointMode, ForwardingMode, Invalid, LoadSignal, LoadTarget, Mode, PredefinedNetwork, Protocol,
    ReplicaBounds, Service, ServiceSpec, Timestamp, Version,
};

/// The settings with which proxies forward single HTTP requests, for messages.
pub const HTTP_PROXY_OPTIONS: &str =
    "a route, a published port with app_protocol=http, or --balance-requests";
/// The default target as a share of the concurrency limit, so that most requests do not wait.
const CONCURRENCY_SHARE: f64 = 7.0 / 8.0;
const CPU_TARGET_DEFAULT: LoadTarget = LoadTarget::Percent(70.0);

/// A change of the number of replicas by the autoscaler.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ScalingDecision {
    /// The last version of the service that had `from` replicas.
    pub based_on: Version,
    pub at: Timestamp,
    pub from: u64,
    pub to: u64,
    pub reason: String,
    /// The slots whose replicas had no work, and are removed first. Only the latest decision has them.
    pub idle_slots: BTreeSet<u32>,
}

impl ScalingDecision {
    /// The number of decisions that a service keeps, for [`Service::replicas_at`].
    pub const KEPT_MAX: usize = 8;
}

impl Service {
    /// Returns `true` if an update or a rollback is running or paused.
    pub fn is_rolling_out(&self) -> bool {
        self.update_status.as_ref().is_some_and(|status| !status.state.is_completed())
    }

    /// Returns the decision of the autoscaler that has set the number of replicas, unless a user has written the spec since.
    pub fn current_scaling_decision(&self) -> Option<&ScalingDecision> {
        let latest = self.scaling_decisions.first()?;
        (latest.based_on > self.spec_based_on && self.spec.replicas() == Some(latest.to)).then_some(latest)
    }

    /// Returns the number of replicas that a client has read with a version of the present spec, if that is still known.
    pub fn replicas_at(&self, version: Version) -> Option<u64> {
        match self.scaling_decisions.iter().take_while(|decision| decision.based_on >= version).count() {
            0 => self.requested_spec().replicas(),
            ScalingDecision::KEPT_MAX => None,
            later_count => Some(self.scaling_decisions[later_count - 1].from),
        }
    }
}

impl ServiceSpec {
    /// Refuses settings for autoscaling and load balancing that cannot work.
    pub fn validate_scaling(&self) -> Result<(), Invalid> {
        let refuse = |text: &str| Err(Invalid::because(text));
        let extensions = self.labels.extensions();
        if !extensions.traffic.balanced_ports.is_empty() && !self.has_virtual_ip() {
            return refuse(
                "--balance-requests needs a virtual IP: use an overlay network, and --endpoint-mode vip",
            );
        }
        let Some(bounds) = extensions.autoscale.bounds else { return Ok(()) };
        if self.replicas().is_none() {
            return refuse(
                "only replicated services can be autoscaled: use --mode replicated, or remove --autoscale",
            );
        }
        let targets = self.load_targets()?;
        if targets.is_empty() && bounds.max > bounds.min.max(1) {
            return refuse(&format!(
                "autoscaling needs a target: set --autoscale-target to requests=N, connections=N, cpu=CPUS or memory=SIZE; \
                 or set --reserve-cpu; or set --max-concurrency with {HTTP_PROXY_OPTIONS}"
            ));
        }
        if targets.contains_key(&LoadSignal::Requests) && !self.has_proxied_requests() {
            return refuse(&format!(
                "no proxy counts the requests of this service: add {HTTP_PROXY_OPTIONS}, or use another target"
            ));
        }
        let mut networks = self.task.networks.iter().map(|network| PredefinedNetwork::find(&network.target));
        if targets.contains_key(&LoadSignal::Connections)
            && networks.any(|it| it == Some(PredefinedNetwork::Host))
        {
            return refuse("connections are not counted on the host network: use a target for cpu or memory");
        }
        if bounds.min == 0 && !self.is_proxied() && !self.has_virtual_ip() {
            return refuse(
                "nothing would start this service from 0 replicas: add a route, a tcp port published with ingress mode, or \
                 a network with a virtual IP, or use a minimum of 1",
            );
        }
        Ok(())
    }

    /// Returns `true` if containers reach the service through a virtual IP.
    pub fn has_virtual_ip(&self) -> bool {
        self.endpoint.mode == EndpointMode::Vip
            && self.task.networks.iter().any(|network| PredefinedNetwork::find(&network.target).is_none())
    }

    /// Sets the number of replicas of an autoscaled spec, within its bounds.
    pub fn keep_autoscaled_replicas(&mut self, replicas: Option<u64>) {
        if let (Some(bounds), Some(replicas)) = (self.autoscale_bounds(), replicas) {
            self.mode = Mode::Replicated { replicas: replicas.clamp(bounds.min, bounds.max) };
        }
    }

    /// Returns the number of replicas of a replicated service.
    pub fn replicas(&self) -> Option<u64> {
        match self.mode {
            Mode::Replicated { replicas } => Some(replicas),
            Mode::Global | Mode::ReplicatedJob { .. } | Mode::GlobalJob => None,
        }
    }

    /// Returns the bounds of an autoscaled service.
    pub fn autoscale_bounds(&self) -> Option<ReplicaBounds> {
        self.replicas().and(self.labels.extensions().autoscale.bounds)
    }

    /// Returns `true` if proxies forward single HTTP requests to the service.
    pub fn has_proxied_requests(&self) -> bool {
        let extensions = self.labels.extensions();
        let is_http = |target| extensions.port(target).forwarding_mode == ForwardingMode::Http;
        self.endpoint.route_format.is_some()
            || !extensions.traffic.balanced_ports.is_empty()
            || self.endpoint.ingress_ports().any(|port| is_http(port.target))
    }

    /// Returns `true` if proxies forward HTTP requests or TCP connections to the service.
    pub fn is_proxied(&self) -> bool {
        self.has_proxied_requests()
            || self.endpoint.ingress_ports().any(|port| port.protocol == Protocol::Tcp)
    }

    /// Returns `true` if both have a route for the same requests, or the same port in ingress mode.
    pub fn shares_entry_point(&self, other: &Self) -> bool {
        let other_routes = other.routes();
        let has_route = |route| other_routes.iter().any(|other| other.conflict_with(route).is_some());
        let has_port = |port: &crate::PortSpec| {
            let mut others = other.endpoint.ingress_ports();
            port.published != 0
                && others.any(|other| (other.published, other.protocol) == (port.published, port.protocol))
        };
        self.routes().iter().any(has_route) || self.endpoint.ingress_ports().any(has_port)
    }

    /// Returns `true` if the service of this name is a direct dependency.
    pub fn depends_on(&self, name: &str) -> bool {
        self.labels
            .extensions()
            .dependencies
            .iter()
            .any(|dependency| dependency.service.eq_ignore_ascii_case(name))
    }

    /// Returns the desired load of each replica in the units of the signals: the targets of the user, or else a default
    /// if the service has one.
    pub fn load_targets(&self) -> Result<BTreeMap<LoadSignal, f64>, Invalid> {
        let mut targets = self.labels.extensions().autoscale.targets.clone();
        if targets.is_empty() {
            targets.extend(self.default_target());
        }
        targets.into_iter().map(|(signal, target)| Ok((signal, self.resolve(signal, target)?))).collect()
    }

    fn default_target(&self) -> Option<(LoadSignal, LoadTarget)> {
        match self.labels.extensions().traffic.max_concurrency.filter(|_| self.has_proxied_requests()) {
            Some(limit) => {
                Some((LoadSignal::Requests, LoadTarget::Absolute(f64::from(limit.get()) * CONCURRENCY_SHARE)))
            }
            None => self.reservation_or_limit(LoadSignal::Cpu).map(|_| (LoadSignal::Cpu, CPU_TARGET_DEFAULT)),
        }
    }

    fn resolve(&self, signal: LoadSignal, target: LoadTarget) -> Result<f64, Invalid> {
        let name = signal.as_str();
        match (target, self.reservation_or_limit(signal)) {
            (LoadTarget::Absolute(value), _) => Ok(value),
            (LoadTarget::Percent(percent), Some(whole)) => Ok(whole * percent / 100.0),
            (LoadTarget::Percent(percent), None) => Err(Invalid::because(format!(
                "the target {name}={percent}% needs a reservation or a limit: set --reserve-{name} or --limit-{name}, \
                 or use an absolute target"
            ))),
        }
    }

    fn reservation_or_limit(&self, signal: LoadSignal) -> Option<f64> {
        let resources = self.task.resources.as_ref()?;
        let reserved = resources.reservations.iter().map(|it| (it.nano_cpus, it.memory_bytes));
        let limits = resources.limits.iter().map(|it| (it.nano_cpus, it.memory_bytes));
        let mut amounts = reserved
            .chain(limits)
            .map(|(nano_cpus, memory_bytes)| signal.resource_amount(nano_cpus, memory_bytes));
        amounts.find(|amount| *amount > 0.0)
    }
}
