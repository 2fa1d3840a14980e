//! Detects removals of middlewares after which routes would not close, but use another stack's of the same name.

use model::{Service, ServiceSpec};
use route::{Middleware, Reference};
use store::{Draft, Key, View};

use crate::lookup;

/// A middleware whose restrictions a service would lose.
#[derive(Debug, thiserror::Error)]
#[error(
    "service {user} uses the middleware {name}, and would get another stack's of that name, which lacks its \
     restrictions: first remove {user}, or {name} from its routers and chains"
)]
pub struct Replacement {
    name: String,
    user: String,
}

/// Checks the next spec of a service, or with `None` its removal.
pub fn check_replacement(
    view: &View,
    service: &Service,
    next: Option<&ServiceSpec>,
) -> Result<(), Replacement> {
    let (stack, defined) = (service.spec.stack(), service.spec.middlewares());
    if defined.is_empty() {
        return Ok(());
    }
    let mut draft = Draft::new(view.clone());
    match next {
        Some(spec) => draft.put(Service { spec: spec.clone(), pending: None, ..service.clone() }),
        None => draft.delete(Key::Service(service.id)),
    }
    let after = draft.view();
    let is_local =
        |other: &Service| other.spec.stack() == stack && (stack.is_some() || other.id == service.id);
    for (reference @ (Reference::Middleware(name) | Reference::Set(name)), members) in defined {
        if after.services_defining(reference).any(|other| is_local(other)) {
            continue;
        }
        let Some(user) = after.services_referring_to(reference).find(|other| is_local(other)) else {
            continue;
        };
        let Ok(replacement) = lookup::resolve(after, stack, reference) else { continue };
        let former = lookup::resolve(view, stack, reference).unwrap_or_else(|_| members.iter().collect());
        let is_lost =
            |middleware: &Middleware| middleware.is_protection() && !replacement.contains(&middleware);
        if former.into_iter().any(is_lost) {
            return Err(Replacement { name: name.clone(), user: user.spec.name.clone() });
        }
    }
    Ok(())
}
