//! Binds the names of middlewares to the origins of their definitions.
//!
//! The service with the routes stores the bindings, also those of the members of chains, so that they outlast the
//! removal of the services that define them.

use std::collections::BTreeSet;

use model::{MiddlewareBindings, MiddlewareOrigin, MiddlewareUse, Service, ServiceSpec};
use route::{LabelFormat, MiddlewareLists, Reference};
use store::{Draft, View};

use crate::scope::{Scope, conflict};

/// The limit of the bindings of a service, which are part of each of its writes.
const BINDINGS_BYTES_MAX: usize = 128 << 10;

/// Whether a name that is bound may get another origin.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Rebinding {
    Denied,
    Allowed,
}

impl Rebinding {
    /// Allows it only in a forced update.
    pub fn of_update(service: &Service, next: &ServiceSpec) -> Self {
        let is_forced = service.active_specs().all(|spec| spec.task.force_update < next.task.force_update);
        if is_forced { Self::Allowed } else { Self::Denied }
    }
}

/// Updates the bindings of a service that is about to be written.
pub fn bind(view: &View, service: &mut Service, rebinding: Rebinding) {
    if has_strict_labels(service) {
        let mut draft = Draft::new(view.clone());
        draft.put(service.clone());
        service.middleware_bindings = bindings(draft.view(), service, rebinding);
    }
}

pub(crate) fn has_strict_labels(service: &Service) -> bool {
    service.spec.endpoint.route_format == Some(LabelFormat::StrictTraefik)
}

/// Returns the bindings that a service of the view should have.
pub(crate) fn bindings(view: &View, service: &Service, rebinding: Rebinding) -> MiddlewareBindings {
    let bindings = service.middleware_bindings.clone();
    let free_bytes = free_bytes(&bindings);
    let mut binder = Binder {
        view,
        rebinding,
        bindings,
        free_bytes,
        used: BTreeSet::new(),
        local: Vec::new(),
        pending: Vec::new(),
    };
    binder.visit(&Scope::of(&service.spec), &service.spec, None);
    let (mut visited, mut is_complete) = (BTreeSet::new(), true);
    while let Some((scope, name)) = binder.pending.pop() {
        if visited.insert((scope.clone(), name)) {
            is_complete &= binder.follow(&scope, name);
        }
    }
    // These become references when their services lose the definitions. They move no binding that a reference may need.
    for key in std::mem::take(&mut binder.local) {
        if !binder.bindings.contains_key(&key) || is_complete && !binder.used.contains(&key) {
            binder.insert(key.clone(), &key.referrer);
        }
    }
    // A rollback may need unused bindings again, and the members of a missing chain only seem unused.
    if is_complete && binder.free_bytes < BINDINGS_BYTES_MAX / 2 {
        binder.bindings.retain(|key, _| binder.used.contains(key));
    }
    binder.bindings
}

pub(crate) fn free_bytes(bindings: &MiddlewareBindings) -> usize {
    BINDINGS_BYTES_MAX.saturating_sub(bindings.iter().map(|(key, origin)| size_bytes(key, origin)).sum())
}

pub(crate) fn size_bytes(key: &MiddlewareUse, origin: &MiddlewareOrigin) -> usize {
    const OVERHEAD_BYTES: usize = 16;
    OVERHEAD_BYTES + key.referrer.name().len() + key.name.len() + origin.name().len()
}

/// A traversal of the routers of a service and of their chains.
struct Binder<'v> {
    view: &'v View,
    rebinding: Rebinding,
    bindings: MiddlewareBindings,
    free_bytes: usize,
    used: BTreeSet<MiddlewareUse>,
    /// The names that the service with the router or the chain defines itself.
    local: Vec<MiddlewareUse>,
    /// The names that refer to other services.
    pending: Vec<(Scope, &'v str)>,
}

impl<'v> Binder<'v> {
    /// Visits the names in a chain of a service, or with `None` in its routers.
    fn visit(&mut self, scope: &Scope, spec: &'v ServiceSpec, chain: Option<&str>) {
        let mut lists = MiddlewareLists::of(&spec.labels);
        let mut names = match chain {
            Some(chain) => lists.take_chain(chain),
            None => std::mem::take(&mut lists.of_routers),
        };
        while let Some(name) = names.pop() {
            if spec.middlewares().contains_key(&Reference::Middleware(name.to_owned())) {
                self.local.push(scope.use_of(name));
                names.extend(lists.take_chain(name));
            } else {
                self.pending.push((scope.clone(), name));
            }
        }
    }

    /// Binds a name, and visits its definitions. Returns `false` if there is none.
    fn follow(&mut self, scope: &Scope, name: &str) -> bool {
        let (key, reference) = (scope.use_of(name), Reference::Middleware(name.to_owned()));
        let Some(origin) = self.choose(scope, &reference, self.bindings.get(&key)) else { return false };
        let definers = scope.definers_in(self.view, &origin, &reference);
        if self.insert(key, &origin) {
            definers.iter().for_each(|definer| self.visit(&scope.enter(definer), definer, Some(name)));
        }
        !definers.is_empty()
    }

    fn choose(
        &self,
        scope: &Scope,
        reference: &Reference,
        bound: Option<&MiddlewareOrigin>,
    ) -> Option<MiddlewareOrigin> {
        if bound.is_some() && self.rebinding == Rebinding::Denied {
            return bound.cloned();
        }
        let candidates = scope.candidates(self.view, reference);
        let origins: Vec<_> = candidates.iter().map(|spec| MiddlewareOrigin::of(spec)).collect();
        let Some(first) = origins.first() else { return bound.cloned() };
        if origins.iter().any(|origin| origin != first)
            && conflict(self.view, &candidates, reference).is_some()
        {
            // Without a binding, the route would open with the last one that remains.
            return Some(bound.unwrap_or(&scope.origin).clone());
        }
        Some(bound.filter(|bound| origins.contains(bound)).unwrap_or(first).clone())
    }

    /// Returns `false` if the binding exceeds the limit.
    fn insert(&mut self, key: MiddlewareUse, origin: &MiddlewareOrigin) -> bool {
        let replaced_bytes = self.bindings.get(&key).map_or(0, |former| size_bytes(&key, former));
        let Some(free_bytes) = (self.free_bytes + replaced_bytes).checked_sub(size_bytes(&key, origin))
        else {
            return false;
        };
        self.free_bytes = free_bytes;
        self.used.insert(key.clone());
        self.bindings.insert(key, origin.clone());
        true
    }
}
