//! The definitions that a router or a chain can use.

use model::{MiddlewareOrigin, MiddlewareUse, ServiceSpec};
use route::{Middleware, Reference};
use store::View;

/// The place from which a reference is resolved.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Scope {
    pub(crate) origin: MiddlewareOrigin,
    /// The origin of the service with the router.
    router: MiddlewareOrigin,
    /// The reference is in a chain that was found among the shared middlewares, whose members have to be shared too.
    is_foreign: bool,
}

impl Scope {
    pub(crate) fn of(spec: &ServiceSpec) -> Self {
        let origin = MiddlewareOrigin::of(spec);
        Self { router: origin.clone(), origin, is_foreign: false }
    }

    /// Returns the scope of the members of a chain that this scope takes from a service.
    pub(crate) fn enter(&self, definer: &ServiceSpec) -> Self {
        let origin = MiddlewareOrigin::of(definer);
        Self { is_foreign: self.is_foreign || origin != self.origin, origin, router: self.router.clone() }
    }

    /// Returns the key of a binding. It is the same in all chains, so that no other path to a name avoids its binding.
    pub(crate) fn use_of(&self, name: &str) -> MiddlewareUse {
        MiddlewareUse { referrer: self.router.clone(), name: name.to_owned() }
    }

    /// Returns the services of an origin whose definition this scope may use.
    pub(crate) fn definers_in<'v>(
        &self,
        view: &'v View,
        origin: &MiddlewareOrigin,
        reference: &Reference,
    ) -> Vec<&'v ServiceSpec> {
        let is_own = !self.is_foreign && *origin == self.origin;
        let specs = view.services_defining_in(origin, reference).map(|service| &service.spec);
        specs.filter(|spec| is_own || spec.endpoint.shares_middlewares).collect()
    }

    /// Returns the own origin if it defines a middleware, shared or not, or will after a pending update. A namesake
    /// never replaces that definition.
    pub(crate) fn defining_origin(&self, view: &View, reference: &Reference) -> Option<MiddlewareOrigin> {
        let is_defined = view.services_defining_in(&self.origin, reference).next().is_some()
            || view.pending_specs_defining_in(&self.origin, reference).next().is_some();
        is_defined.then(|| self.origin.clone())
    }

    /// Returns the services that define a middleware in the own origin, or else those that share one.
    pub(crate) fn candidates<'v>(&self, view: &'v View, reference: &Reference) -> Vec<&'v ServiceSpec> {
        let own = self.definers_in(view, &self.origin, reference);
        if !own.is_empty() {
            return own;
        }
        let specs = view.services_defining(reference).map(|service| &service.spec);
        specs.filter(|spec| spec.endpoint.shares_middlewares).collect()
    }
}

/// Returns the names of two of these services that define a middleware differently.
pub(crate) fn conflict(view: &View, definers: &[&ServiceSpec], reference: &Reference) -> Option<[String; 2]> {
    let (first, others) = definers.split_first()?;
    let other = others.iter().find(|other| !have_same_definition(view, [first, other], reference))?;
    Some([first.name.clone(), other.name.clone()])
}

fn have_same_definition(view: &View, specs: [&ServiceSpec; 2], reference: &Reference) -> bool {
    // Equal chains differ if their stacks give a member different meanings. Nested chains are not compared.
    let has_same_meaning = |member: &Reference| {
        let origins = specs.map(MiddlewareOrigin::of);
        let [one, other] = origins.each_ref().map(|origin| {
            view.services_defining_in(origin, member)
                .next()
                .map(|service| &service.spec.middlewares()[member])
        });
        origins[0] == origins[1] || one == other && one.is_none_or(|steps| members(steps).next().is_none())
    };
    let [one, other] = specs.map(|spec| &spec.middlewares()[reference]);
    one == other && members(one).all(has_same_meaning)
}

/// Returns the references to middlewares of other services.
fn members(steps: &[Middleware]) -> impl Iterator<Item = &Reference> {
    steps.iter().filter_map(|step| {
        if let Middleware::Reference(member @ Reference::Middleware(_)) = step { Some(member) } else { None }
    })
}
