//! Readiness of tasks: the TCP ports that they should listen on, and those that they do.

use std::time::Duration;

use crate::{Protocol, ServiceSpec, SpecVersion, Task, TaskState};

/// The time that a running task has to open its target ports. An update then counts a task that lacks them as failed, and
/// the autoscaler takes a program that has opened none to have no server.
pub const LISTEN_TIMEOUT: Duration = Duration::from_secs(5 * 60);

/// A sorted set of TCP ports. It keeps the lowest [`PortSet::LEN_MAX`], since an image can expose thousands.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct PortSet(Box<[u16]>);

impl PortSet {
    pub const LEN_MAX: usize = 64;

    pub fn iter(&self) -> impl Iterator<Item = u16> {
        self.0.iter().copied()
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Returns the ports that are in both sets.
    pub fn intersection(&self, other: &Self) -> Self {
        self.iter().filter(|port| other.0.contains(port)).collect()
    }

    /// Returns the ports that are in either set.
    pub fn union(&self, other: &Self) -> Self {
        self.iter().chain(other.iter()).collect()
    }

    pub fn contains(&self, port: u16) -> bool {
        self.0.contains(&port)
    }

    /// Returns `true` if a port is in both sets.
    pub fn intersects(&self, other: &Self) -> bool {
        self.iter().any(|port| other.0.contains(&port))
    }
}

impl FromIterator<u16> for PortSet {
    fn from_iter<I: IntoIterator<Item = u16>>(ports: I) -> Self {
        let mut sorted = Vec::new();
        for port in ports {
            if let Err(position) = sorted.binary_search(&port) {
                sorted.insert(position, port);
                sorted.truncate(Self::LEN_MAX);
            }
        }
        Self(sorted.into())
    }
}

/// Writes `port 80` or `ports 80, 443`.
impl std::fmt::Display for PortSet {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let ports: Vec<String> = self.iter().map(|port| port.to_string()).collect();
        write!(f, "{} {}", if ports.len() == 1 { "port" } else { "ports" }, ports.join(", "))
    }
}

/// The ports that managers expect of a task.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ExpectedPorts {
    /// The [target ports](ServiceSpec::target_ports) when the task was created. With those that its image exposes
    /// and the common ones, they are its *known ports*, which its node observes.
    pub targets: PortSet,
    /// The task gets no traffic while one of these is a known port and closed.
    pub required: PortSet,
    /// The ports on which all serving replicas listened when the task was created. Its node gives up on those that
    /// nothing declares after a time.
    pub common: PortSet,
    /// The target ports that the update of the task has moved. The task has to open the new ones.
    pub moves: Vec<PortMove>,
}

/// A route or published port that has got another target port since an earlier version of its service.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct PortMove {
    pub version: SpecVersion,
    /// The port on which the tasks of that version get its clients.
    pub former: u16,
    pub target: u16,
}

impl PortMove {
    /// Returns the port on which the tasks of a version get the clients of a target port.
    pub fn port_of(moves: &[Self], version: SpecVersion, target: u16) -> u16 {
        let found = moves.iter().find(|it| (it.version, it.target) == (version, target));
        found.map_or(target, |it| it.former)
    }

    /// Like [`Self::port_of`], for several ports.
    pub fn ports_of(moves: &[Self], version: SpecVersion, targets: &PortSet) -> PortSet {
        targets.iter().map(|target| Self::port_of(moves, version, target)).collect()
    }
}

/// The listening sockets of a task, as its node has observed them. A port that was open once stays so.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Listeners {
    /// The ports that accept connections from other containers, known or not.
    pub open: PortSet,
    /// The known ports that do not. Empty with a health check: see [`Task::closed_ports`].
    pub closed: PortSet,
    /// The known ports on which the program listens only at a loopback address.
    pub loopback: PortSet,
}

impl Task {
    /// Returns `true` if the task is in service, and waits for no port. It may have been told to stop.
    pub fn is_ready(&self) -> bool {
        self.is_in_service() && self.awaited_ports().is_empty()
    }

    /// Returns `true` if the task runs, but gets no traffic until it listens.
    pub fn is_awaiting_ports(&self) -> bool {
        self.status.state == TaskState::Running && !self.awaited_ports().is_empty()
    }

    /// Returns the required ports that the task has not opened.
    pub fn awaited_ports(&self) -> PortSet {
        let ports = self.expected_ports.as_ref().filter(|ports| !ports.required.is_empty());
        ports.map(|ports| self.closed_ports().intersection(&ports.required)).unwrap_or_default()
    }

    /// Returns the ports for which the task can be made to wait. With a health check, these are only its closed target
    /// ports: a check over loopback passes although no client can connect.
    pub fn closed_ports(&self) -> PortSet {
        let Some(listeners) = &self.status.listeners else { return PortSet::default() };
        let targets = self.expected_ports.iter().flat_map(|ports| ports.targets.iter());
        let closed_targets = targets.filter(|port| !listeners.open.0.contains(port));
        listeners.closed.iter().chain(closed_targets).collect()
    }
}

impl ServiceSpec {
    /// Returns the TCP ports of the containers that published ports, routes and balanced requests lead to.
    pub fn target_ports(&self) -> PortSet {
        self.published_targets().union(&self.routed_targets())
    }

    /// Returns the TCP ports of the containers that published ports lead to.
    pub fn published_targets(&self) -> PortSet {
        let published = self.endpoint.ports.iter().filter(|port| port.protocol == Protocol::Tcp);
        published.map(|port| port.target).collect()
    }

    /// Returns the ports of the containers that routes and balanced requests lead to.
    pub fn routed_targets(&self) -> PortSet {
        let balanced = self.labels.extensions().traffic.balanced_ports.iter().copied();
        self.routes().iter().map(|route| route.port).chain(balanced).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn port_set_keeps_the_lowest_ports() {
        let ports: PortSet = (1..=u16::MAX).rev().chain([1]).collect();

        assert!(ports.iter().eq(1..=64));
        assert_eq!(PortSet::from_iter([443, 80]).to_string(), "ports 80, 443");
    }
}
