//! Finds the definition of a reference.

use model::{MiddlewareBindings, MiddlewareOrigin, ServiceSpec};
use route::{MIDDLEWARES_MAX, Middleware, Reference};
use store::View;

use crate::binding;
use crate::members::Members;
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
         it: use an option set, or remove that user, check the definition and run `drover service update --force {service}`"
    )]
    NotShared { name: String, service: String },
    #[error("the middleware {name} is only in a pending update: see `drover service why {service}`")]
    Pending { name: String, service: String },
    #[error("the services {} and {} define the middleware {name} differently: rename one", services[0], services[1])]
    Ambiguous { name: String, services: [String; 2] },
    #[error("the middleware {name} is bound to {origin}, which does not provide it: define it there")]
    Removed { name: String, origin: MiddlewareOrigin },
    #[error(
        "the services {} and {} define the middleware {name} differently, and it is bound to {origin}: define it there, \
         or use one of theirs under a new name",
        services[0], services[1]
    )]
    AmbiguousReplacement { name: String, origin: MiddlewareOrigin, services: [String; 2] },
    #[error(
        "the middleware {name} is bound to {origin}, which does not provide it: define it there. To use that of \
         service {other}, check its restrictions, then give it a new name or create service {user} again"
    )]
    Replaced { name: String, origin: MiddlewareOrigin, other: String, user: String },
    #[error(
        "the middleware {name} is bound to {origin}, and service {other} also defines it: rename that of {other}, \
         also in each router and chain that is to use it, since the others get that of {origin}. To use \
         it under this name, check its restrictions and create service {user} again"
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
                let definer = self.definer(scope, name.clone())?;
                self.check_own_definitions(definer, &name)?;
                let scope = scope.enter(definer);
                for member in Members::of(definer, Some(&name)).local {
                    self.check_local_binding(&scope, definer, member)?;
                    self.check_own_definitions(definer, member)?;
                }
                Ok((&definer.middlewares()[reference], scope))
            }
            Reference::Set(name) => {
                let sets = self.view.cluster().map(|cluster| &cluster.spec.labels.extensions().option_sets);
                Ok((sets.and_then(|sets| sets.get(reference)).ok_or(Unresolved::NoSet(name))?, scope.clone()))
            }
        }
    }

    /// Refuses a definition of another origin if that of the route has a different one, which would be ignored.
    fn check_own_definitions(&self, definer: &ServiceSpec, name: &str) -> Result<(), Unresolved> {
        let (own, reference) = (MiddlewareOrigin::of(self.spec), Reference::Middleware(name.to_owned()));
        if MiddlewareOrigin::of(definer) == own {
            return Ok(());
        }
        let mut definers = vec![definer];
        definers.extend(self.view.services_defining_in(&own, &reference).map(|service| &service.spec));
        // A pending update of the service itself moves the binding when it starts.
        let pending = self.view.pending_specs_defining_in(&own, &reference);
        definers.extend(pending.filter(|spec| spec.name != self.spec.name));
        conflict(self.view, &definers, &reference)
            .map_or(Ok(()), |services| Err(Unresolved::Ambiguous { name: name.to_owned(), services }))
    }

    /// Refuses a member that the service of its chain defines, if it is bound to another origin without an equal definition.
    fn check_local_binding(
        &self,
        scope: &Scope,
        definer: &ServiceSpec,
        name: &str,
    ) -> Result<(), Unresolved> {
        let Some(origin) = self.bindings.get(&scope.use_of(name)).filter(|bound| **bound != scope.origin)
        else {
            return Ok(());
        };
        let reference = Reference::Middleware(name.to_owned());
        let mut definers = Scope::of(self.spec).definers_in(self.view, origin, &reference);
        definers.push(definer);
        if definers.len() > 1 && conflict(self.view, &definers, &reference).is_none() {
            return Ok(());
        }
        let (other, user) = (definer.name.clone(), self.spec.name.clone());
        Err(Unresolved::Shadowed { name: name.to_owned(), origin: origin.clone(), other, user })
    }

    /// A binding decides no conflict: the later definition may be the one with the restrictions.
    fn definer(&self, scope: &Scope, name: String) -> Result<&'v ServiceSpec, Unresolved> {
        let (view, key, reference) = (self.view, scope.use_of(&name), &Reference::Middleware(name.clone()));
        let (candidates, bound) = (scope.candidates(view, reference), self.bindings.get(&key).cloned());
        if let Some(origin) = scope.defining_origin(view, reference)
            && bound.as_ref().is_none_or(|bound| *bound == origin)
            && scope.definers_in(view, &origin, reference).is_empty()
        {
            return Err(self.missing(name, Some(origin)));
        }
        let Some(&candidate) = candidates.first() else { return Err(self.missing(name, bound)) };
        if let Some(services) = conflict(view, &candidates, reference) {
            return Err(match bound.filter(|origin| scope.definers_in(view, origin, reference).is_empty()) {
                Some(origin) => Unresolved::AmbiguousReplacement { name, origin, services },
                None => Unresolved::Ambiguous { name, services },
            });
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
        let reference = Reference::Middleware(name.clone());
        let mut unshared = self.view.services_defining(&reference);
        let unshared =
            unshared.find(|it| bound.as_ref().is_none_or(|origin| *origin == MiddlewareOrigin::of(&it.spec)));
        match (unshared, bound) {
            (Some(service), _) => Unresolved::NotShared { name, service: service.spec.name.clone() },
            (None, Some(origin)) => match self.view.pending_specs_defining_in(&origin, &reference).next() {
                Some(spec) => Unresolved::Pending { name, service: spec.name.clone() },
                None => Unresolved::Removed { name, origin },
            },
            (None, None) => Unresolved::NoMiddleware(name),
        }
    }
}
