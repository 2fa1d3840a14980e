//! The order in which services with Traefik's middlewares are written. A route that precedes the definition of its own
//! stack would be bound to a shared middleware of the same name.

use std::collections::BTreeSet;

use engine_json::ServiceSpec;
use route::{LabelFormat, MIDDLEWARES_MAX, Middleware, Reference};

/// Returns for each service a number above those of the services that use its middlewares.
pub(super) fn priorities(specs: &[&ServiceSpec]) -> Vec<usize> {
    let defined: Vec<_> = specs.iter().map(|spec| route::traefik_middlewares(&spec.labels)).collect();
    let mut priorities = vec![0; specs.len()];
    let mut users = Vec::from_iter(0..specs.len());
    // The limit ends a cycle.
    for priority in 1..specs.len().min(MIDDLEWARES_MAX) {
        let mut used = BTreeSet::new();
        for &index in &users {
            let routes = LabelFormat::Traefik.parse(&specs[index].labels, None).unwrap_or_default();
            for step in
                routes.iter().map(|route| &route.policy.middlewares).chain(defined[index].values()).flatten()
            {
                if let Middleware::Reference(Reference::Middleware(name)) = step {
                    used.insert(name.clone());
                }
            }
        }
        users.retain(|&index| defined[index].keys().any(|name| used.contains(name)));
        users.iter().for_each(|&index| priorities[index] = priority);
    }
    priorities
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn definitions_precede_the_chains_and_routers_that_use_them() {
        let labels = [
            ("routers.r.middlewares", "all"),
            ("middlewares.gzip.compress", "true"),
            ("middlewares.all.chain.middlewares", "gzip"),
            ("middlewares.unused.compress", "true"),
        ];
        let specs = labels.map(|label| {
            let labels = [label, ("routers.r.rule", "Host(`a`)")];
            let labels = labels.map(|(name, value)| (format!("traefik.http.{name}"), value.to_owned()));
            ServiceSpec { labels: labels.into(), ..ServiceSpec::default() }
        });

        assert_eq!(priorities(&specs.each_ref()), [0, 2, 1, 0]);
    }
}
