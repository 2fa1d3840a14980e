//! The effects that the write of a service would have on bindings, and on the routes of other services.

use model::Service;
use store::{Draft, Key, View};

use crate::{Resolution, bind, changed_definitions, dependents, routes};

/// Returns the view after the write of a service, and at most `count_max` warnings of each kind.
pub fn preview(before: &View, mut service: Service, count_max: usize) -> (View, Vec<String>) {
    let (id, former) = (service.id, service.middleware_bindings.clone());
    bind(before, &mut service);
    let moved = service.middleware_bindings.iter().filter_map(|(key, origin)| {
        let (name, former) = (&key.name, former.get(key).filter(|former| *former != origin)?);
        Some(format!(
            "the middleware {name} now comes from {origin} instead of {former}: check its restrictions"
        ))
    });
    let mut warnings: Vec<_> = moved.take(count_max).collect();
    let mut draft = Draft::new(before.clone());
    draft.put(service);
    let after = draft.view();
    let [old, new] = [before, after].map(|view| view.get(Key::Service(id)));
    let mut others = dependents(after, changed_definitions(old.as_ref(), new.as_ref()));
    others.remove(&id);
    let closed = others.into_iter().filter_map(|other| closing_warning(before, after, after.service(other)?));
    warnings.extend(closed.take(count_max));
    (after.clone(), warnings)
}

fn closing_warning(before: &View, after: &View, Service { spec, .. }: &Service) -> Option<String> {
    let [old, new] = [before, after].map(|view| routes(view, spec));
    let (_, route) =
        old.iter().zip(new.iter()).find(|(old, new)| !old.policy.is_closed() && new.policy.is_closed())?;
    let cause = Resolution::of(after, spec).failure(route)?;
    Some(format!("this closes the route {route} of service {}, because {cause}", spec.name))
}
