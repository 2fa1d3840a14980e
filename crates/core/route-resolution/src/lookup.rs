//! Finds the definition of a reference.

use model::{MiddlewareBindings, MiddlewareOrigin, ServiceSpec};
use route::{MIDDLEWARES_MAX, Middleware, Reference};
use store::View;

use crate::binding;
use crate::scope::{Scope, conflict};

/// The reason why a route is closed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Unresolved {
    #[error("the option set {0} does not exist: create it with `drover route options set`")]
    NoSet(String),
    #[error(
        "no service defines the middleware {0}: check its case, or define it on one with traefik.enable=true"
    )]
    NoMiddleware(String),
    #[error(
        "service {service} does not share the middleware {name}, since a user who is limited to some stacks could write \
         it: define it in this stack, or use an option set"
    )]
    NotShared { name: String, service: String },
    #[error("the services {} and {} define the middleware {name} differently: rename one", services[0], services[1])]
    Ambiguous { name: String, services: [String; 2] },
    #[error("the middleware {name} is bound to {origin}, which does not provide it: define it there")]
    Removed { name: String, origin: MiddlewareOrigin },
    #[error(
        "the middleware {name} is bound to {origin}, which does not provide it: define it there, or check that \
         service {other} defines it with the restrictions that you need and run `drover service update --force {user}`"
    )]
    Replaced { name: String, origin: MiddlewareOrigin, other: String, user: String },
    #[error(
        "the middleware {name} is bound to {origin}, and service {other} defines it differently: rename one, or check \
         that {other} has the restrictions that you need and run `drover service update --force {user}`"
    )]
    Shadowed { name: String, origin: MiddlewareOrigin, other: String, user: String },
    #[error("its chains contain themselves, or it has more than {MIDDLEWARES_MAX} middlewares: shorten them")]
    TooMany,
    #[error(
        "the option sets and middlewares of its service are too large: use fewer URLs, names, users or headers"
    )]
    TooLarge,
}

/// Resolves the references of one service.
pub(crate) struct Lookup<'v> {
    view: &'v View,
    spec: &'v ServiceSpec,
    bindings: &'v MiddlewareBindings,
    /// The space for further bindings.
    free_bytes: usize,
}

impl<'v> Lookup<'v> {
    pub(crate) fn new(view: &'v View, spec: &'v ServiceSpec) -> Self {
        static NONE: MiddlewareBindings = MiddlewareBindings::new();
        let bindings = view.service_by_name(&spec.name).map_or(&NONE, |service| &service.middleware_bindings);
        Self { view, spec, bindings, free_bytes: binding::free_bytes(bindings) }
    }

    /// Returns the middlewares that a reference stands for, with those of its chains.
    pub(crate) fn resolve(&self, reference: &Reference) -> Result<Vec<&'v Middleware>, Unresolved> {
        let (members, scope) = self.find(&Scope::of(self.spec), reference)?;
        let (mut chains, mut found, mut count) = (vec![(members.iter(), scope)], Vec::new(), 0);
        while let Some((members, scope)) = chains.last_mut() {
            let Some(member) = members.next() else {
                chains.pop();
                continue;
            };
            count += 1;
            if count > MIDDLEWARES_MAX {
                return Err(Unresolved::TooMany);
            }
            if let Middleware::Reference(reference) = member {
                let (members, scope) = self.find(scope, reference)?;
                chains.push((members.iter(), scope));
            } else {
                found.push(member);
            }
        }
        Ok(found)
    }

    fn find(&self, scope: &Scope, reference: &Reference) -> Result<(&'v [Middleware], Scope), Unresolved> {
        match reference.clone() {
            Reference::Middleware(name) => {
                let definer = self.definer(scope, name)?;
                Ok((&definer.middlewares()[reference], scope.enter(definer)))
            }
            Reference::Set(name) => {
                let sets = self.view.cluster().map(|cluster| &cluster.spec.labels.extensions().option_sets);
                Ok((sets.and_then(|sets| sets.get(reference)).ok_or(Unresolved::NoSet(name))?, scope.clone()))
            }
        }
    }

    /// A binding decides no conflict: the later definition may be the one with the restrictions.
    fn definer(&self, scope: &Scope, name: String) -> Result<&'v ServiceSpec, Unresolved> {
        let (view, key, reference) = (self.view, scope.use_of(&name), &Reference::Middleware(name.clone()));
        let (candidates, bound) = (scope.candidates(view, reference), self.bindings.get(&key).cloned());
        let Some(&candidate) = candidates.first() else { return Err(self.missing(name, bound)) };
        if let Some(services) = conflict(view, &candidates, reference) {
            return Err(Unresolved::Ambiguous { name, services });
        }
        let Some(origin) = bound else {
            // The next pass binds it. Waiting for that would close routes during upgrades and changes of chains.
            let fits = binding::size_bytes(&key, &MiddlewareOrigin::of(candidate)) <= self.free_bytes;
            return if fits { Ok(candidate) } else { Err(Unresolved::TooLarge) };
        };
        let (other, user) = (candidate.name.clone(), self.spec.name.clone());
        let mut definers = scope.definers_in(view, &origin, reference);
        let Some(&definer) = definers.first() else {
            return Err(Unresolved::Replaced { name, origin, other, user });
        };
        definers.push(candidate);
        match conflict(view, &definers, reference) {
            Some(_) => Err(Unresolved::Shadowed { name, origin, other, user }),
            None => Ok(definer),
        }
    }

    fn missing(&self, name: String, bound: Option<MiddlewareOrigin>) -> Unresolved {
        let mut unshared = self.view.services_defining(&Reference::Middleware(name.clone()));
        let unshared =
            unshared.find(|it| bound.as_ref().is_none_or(|origin| *origin == MiddlewareOrigin::of(&it.spec)));
        match (unshared, bound) {
            (Some(service), _) => Unresolved::NotShared { name, service: service.spec.name.clone() },
            (None, Some(origin)) => Unresolved::Removed { name, origin },
            (None, None) => Unresolved::NoMiddleware(name),
        }
    }
}
