//! Finds the definition of a reference.

use model::ServiceSpec;
use route::{MIDDLEWARES_MAX, Middleware, Reference};
use store::View;

/// The reason why a route is closed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Unresolved {
    #[error("the option set {0} does not exist: create it with `drover route options set`")]
    NoSet(String),
    #[error("no service defines the middleware {0}: define it on one with traefik.enable=true")]
    NoMiddleware(String),
    #[error(
        "service {service} does not share the middleware {name}, since a user who is limited to some stacks could write \
         it: define it in this stack, or use an option set"
    )]
    NotShared { name: String, service: String },
    #[error("the services {} and {} define the middleware {name} differently: rename one", services[0], services[1])]
    Ambiguous { name: String, services: [String; 2] },
    #[error("its chains contain themselves, or it has more than {MIDDLEWARES_MAX} middlewares: shorten them")]
    TooMany,
    #[error("the option sets and middlewares of its service are too large: use fewer URLs, users or headers")]
    TooLarge,
}

/// The place from which a reference is resolved.
#[derive(Clone, Copy)]
struct Scope<'v> {
    stack: Option<&'v str>,
    /// The reference is in a chain that was found among the shared middlewares, whose members have to be shared too.
    is_foreign: bool,
}

/// Returns the middlewares that a reference stands for in a stack, with those of its chains.
pub(crate) fn resolve<'v>(
    view: &'v View,
    stack: Option<&'v str>,
    reference: &Reference,
) -> Result<Vec<&'v Middleware>, Unresolved> {
    let (members, scope) = find(view, Scope { stack, is_foreign: false }, reference)?;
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
            let (members, scope) = find(view, *scope, reference)?;
            chains.push((members.iter(), scope));
        } else {
            found.push(member);
        }
    }
    Ok(found)
}

fn find<'v>(
    view: &'v View,
    scope: Scope<'v>,
    reference: &Reference,
) -> Result<(&'v [Middleware], Scope<'v>), Unresolved> {
    let name = match reference.clone() {
        Reference::Middleware(name) => name,
        Reference::Set(name) => {
            let set = view
                .cluster()
                .and_then(|cluster| cluster.spec.labels.extensions().option_sets.get(reference));
            return Ok((set.ok_or(Unresolved::NoSet(name))?, scope));
        }
    };
    let definers = || view.services_defining(reference).map(|service| &service.spec);
    let is_own = |spec: &ServiceSpec| {
        scope.stack.is_some()
            && spec.stack() == scope.stack
            && (!scope.is_foreign || spec.endpoint.shares_middlewares)
    };
    let has_own = definers().any(is_own);
    let mut visible =
        definers().filter(|spec| if has_own { is_own(spec) } else { spec.endpoint.shares_middlewares });
    let Some(first) = visible.next() else {
        return Err(match definers().next() {
            Some(hidden) => Unresolved::NotShared { name, service: hidden.name.clone() },
            None => Unresolved::NoMiddleware(name),
        });
    };
    let members = &first.middlewares()[reference];
    match visible.find(|other| other.middlewares()[reference] != *members) {
        Some(other) => {
            Err(Unresolved::Ambiguous { name, services: [first.name.clone(), other.name.clone()] })
        }
        None => Ok((members, Scope { stack: first.stack(), is_foreign: scope.is_foreign || !has_own })),
    }
}
