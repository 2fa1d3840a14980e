//! Binds the names of middlewares to the origins of their definitions.
//!
//! The service with the routes stores the bindings, also those of the members of chains, so that they outlast the
//! removal of the services that define them.

use std::collections::BTreeSet;

use model::{MiddlewareBindings, MiddlewareOrigin, MiddlewareUse, Service, ServiceSpec};
use route::{LabelFormat, Reference};
use store::{Draft, View};

use crate::members::Members;
use crate::scope::{Scope, conflict};

/// The limit of the bindings of a service, which are part of each of its writes.
const BINDINGS_BYTES_MAX: usize = 128 << 10;

/// Updates the bindings of a service that is about to be written.
pub fn bind(view: &View, service: &mut Service) {
    if has_traefik_labels(service) {
        let mut draft = Draft::new(view.clone());
        draft.put(service.clone());
        service.middleware_bindings = bindings(draft.view(), service);
    }
}

pub(crate) fn has_traefik_labels(service: &Service) -> bool {
    service.spec.endpoint.route_format == Some(LabelFormat::Traefik)
}

/// Returns the bindings that a service of the view should have.
pub(crate) fn bindings(view: &View, service: &Service) -> MiddlewareBindings {
    let bindings = service.middleware_bindings.clone();
    let free_bytes = free_bytes(&bindings);
    let mut binder = Binder { view, bindings, free_bytes, used: BTreeSet::new(), pending: Vec::new() };
    binder.visit(&Scope::of(&service.spec), &service.spec, None);
    // The names in routers come first, so that no member of a chain takes the place of one of their own stack.
    for (scope, name) in binder.pending.clone() {
        binder.bind(&scope, name);
    }
    let (mut visited, mut is_complete) = (BTreeSet::new(), true);
    while let Some((scope, name)) = binder.pending.pop() {
        if visited.insert((scope.clone(), name)) {
            is_complete &= binder.follow(&scope, name);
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
    bindings: MiddlewareBindings,
    free_bytes: usize,
    used: BTreeSet<MiddlewareUse>,
    /// The names that refer to other services.
    pending: Vec<(Scope, &'v str)>,
}

impl<'v> Binder<'v> {
    /// Visits the names in a chain of a service, or with `None` in its routers.
    fn visit(&mut self, scope: &Scope, spec: &'v ServiceSpec, chain: Option<&str>) {
        let Members { local, external } = Members::of(spec, chain);
        // These become references when their service loses the definitions.
        for key in local.into_iter().map(|name| scope.use_of(name)) {
            // Only the service with the routes moves a binding.
            let kept = self.bindings.get(&key).filter(|_| chain.is_some()).cloned();
            self.insert(key, kept.as_ref().unwrap_or(&scope.origin));
        }
        self.pending.extend(external.into_iter().map(|name| (scope.clone(), name)));
    }

    /// Binds a name, and visits its definitions. Returns `false` if there is none.
    fn follow(&mut self, scope: &Scope, name: &str) -> bool {
        let Some((origin, fits)) = self.bind(scope, name) else { return false };
        let definers = scope.definers_in(self.view, &origin, &Reference::Middleware(name.to_owned()));
        if fits {
            definers.iter().for_each(|definer| self.visit(&scope.enter(definer), definer, Some(name)));
        }
        !definers.is_empty()
    }

    /// Returns the origin of a name, and whether its binding is within the limit.
    fn bind(&mut self, scope: &Scope, name: &str) -> Option<(MiddlewareOrigin, bool)> {
        let key = scope.use_of(name);
        let bound = self.bindings.get(&key).cloned();
        let origin = bound.or_else(|| self.choose(scope, &Reference::Middleware(name.to_owned())))?;
        let fits = self.insert(key, &origin);
        Some((origin, fits))
    }

    /// Returns the origin for a name that is not bound yet.
    fn choose(&self, scope: &Scope, reference: &Reference) -> Option<MiddlewareOrigin> {
        if let Some(origin) = scope.defining_origin(self.view, reference) {
            return Some(origin);
        }
        let candidates = scope.candidates(self.view, reference);
        let first = MiddlewareOrigin::of(candidates.first()?);
        let is_ambiguous = candidates.iter().any(|spec| MiddlewareOrigin::of(spec) != first)
            && conflict(self.view, &candidates, reference).is_some();
        // Without a binding, the route would open with the last one that remains.
        Some(if is_ambiguous { scope.origin.clone() } else { first })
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
