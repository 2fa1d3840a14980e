//! The names in routers and chains. Parsed definitions lack those that the same service defines.

use model::ServiceSpec;
use route::{MiddlewareLists, Reference};

#[derive(Default)]
pub(crate) struct Members<'v> {
    /// The names that the service defines itself.
    pub(crate) local: Vec<&'v str>,
    /// The names that refer to other services.
    pub(crate) external: Vec<&'v str>,
}

impl<'v> Members<'v> {
    /// Returns the names in a chain of a service, or with `None` in its routers, including those in nested local chains.
    pub(crate) fn of(spec: &'v ServiceSpec, chain: Option<&str>) -> Self {
        let (mut lists, mut members) = (MiddlewareLists::of(&spec.labels), Self::default());
        let mut names = match chain {
            Some(chain) => lists.take_chain(chain),
            None => std::mem::take(&mut lists.of_routers),
        };
        while let Some(name) = names.pop() {
            if spec.middlewares().contains_key(&Reference::Middleware(name.to_owned())) {
                members.local.push(name);
                names.extend(lists.take_chain(name));
            } else {
                members.external.push(name);
            }
        }
        members
    }
}

/// Returns the chains of a service with their direct members.
pub(crate) fn chains(spec: &ServiceSpec) -> Vec<(&Reference, Vec<&str>)> {
    let mut lists = None;
    let all = spec.middlewares().keys().filter_map(|reference| {
        let Reference::Middleware(name) = reference else { return None };
        Some((reference, lists.get_or_insert_with(|| MiddlewareLists::of(&spec.labels)).take_chain(name)))
    });
    all.filter(|(_, members)| !members.is_empty()).collect()
}
