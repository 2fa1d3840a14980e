//! The target ports that an update moves. Until then, earlier replicas serve on the ports of their own version.

use std::collections::BTreeSet;

use model::{FormatVersion, PortMove, Protocol, RevisionId, Service, ServiceSpec};

use crate::View;

impl View {
    /// Returns the moves from the ports that the earlier versions of a service have served.
    pub fn port_moves(&self, service: &Service) -> Vec<PortMove> {
        if self.format() < FormatVersion::V7 {
            return Vec::new();
        }
        let mut moves = BTreeSet::new();
        let earlier = service.revisions.previous.iter().chain(&service.revisions.last_good);
        for earlier in earlier.filter(|it| it.version != service.spec_version) {
            let id = earlier.number.map(|number| RevisionId { service: service.id, number });
            let Some(revision) = id.and_then(|id| self.revision(id)) else { continue };
            for (former, target) in changed_targets(&earlier.spec, &service.spec) {
                if revision.served_ports.contains(former) {
                    moves.insert(PortMove { version: earlier.version, former, target });
                }
            }
        }
        // If several ports are merged, one of them would get the clients of another.
        let is_unique = |own: &&PortMove| {
            moves.iter().filter(|it| (it.version, it.target) == (own.version, own.target)).count() == 1
        };
        moves.iter().filter(is_unique).copied().collect()
    }
}

/// Returns the former and the new target of each published port and route that leads to a new port.
fn changed_targets(before: &ServiceSpec, after: &ServiceSpec) -> Vec<(u16, u16)> {
    let (known, wanted) = (before.target_ports(), after.target_ports());
    let mut changes = Vec::new();
    if wanted.iter().all(|port| known.contains(port)) {
        return changes;
    }
    for new in after.endpoint.ports.iter().filter(|port| port.protocol == Protocol::Tcp) {
        // Several ports can have the number 0, which leaves the choice to the cluster.
        let replaced = before.endpoint.ports.iter().filter(|old| !after.endpoint.ports.contains(old));
        let same = replaced.filter(|old| (old.published, old.protocol) == (new.published, new.protocol));
        changes.extend(same.map(|old| (old.target, new.target)));
    }
    let former_routes = before.routes();
    for new in after.routes().iter() {
        let same = former_routes
            .iter()
            .filter(|old| (old.scheme, &old.host, &old.path) == (new.scheme, &new.host, &new.path));
        changes.extend(same.map(|old| (old.port, new.port)));
    }
    changes.retain(|(_, target)| !known.contains(*target));
    changes
}
