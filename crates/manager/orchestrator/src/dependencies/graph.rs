//! The graph of dependencies, as the requested specs define it.

use std::collections::{BTreeSet, VecDeque};

use model::{Dependency, Service, ServiceId, ServiceSpec};
use store::View;

/// A direct or indirect dependency.
#[derive(Debug)]
pub(super) struct Edge<'a> {
    pub(super) dependency: &'a Dependency,
    /// Absent if no service has the name.
    pub(super) target: Option<&'a Service>,
    pub(super) is_direct: bool,
}

impl Edge<'_> {
    pub(super) fn leads_to(&self, id: ServiceId) -> bool {
        self.target.is_some_and(|target| target.id == id)
    }

    pub(super) fn has_name(&self, name: &str) -> bool {
        self.dependency.service.eq_ignore_ascii_case(name)
    }
}

/// Returns the edges that a service with this spec reaches, the nearest ones first.
pub(super) fn edges<'a>(view: &'a View, id: ServiceId, spec: &'a ServiceSpec) -> Vec<Edge<'a>> {
    let (mut edges, mut visited) = (Vec::new(), BTreeSet::from([id]));
    let mut queue = VecDeque::from([(spec, true)]);
    while let Some((spec, is_direct)) = queue.pop_front() {
        for dependency in &spec.labels.extensions().dependencies {
            let target = view.service_by_name(&dependency.service).map(|service| &**service);
            queue.extend(target.filter(|it| visited.insert(it.id)).map(|it| (it.requested_spec(), false)));
            edges.push(Edge { dependency, target, is_direct });
        }
    }
    edges
}

/// Returns `true` if a service depends on another one, directly or not.
pub(crate) fn depends_on(view: &View, service: &Service, other: ServiceId) -> bool {
    edges(view, service.id, service.requested_spec()).iter().any(|edge| edge.leads_to(other))
}
