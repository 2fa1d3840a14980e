//! Tracks the changes that end the pause after a failed order: those of routes and of ACME settings. Pure.

use std::collections::BTreeMap;
use std::sync::Arc;

use model::{AcmeSettings, ServiceId, Version};
use route::Route;
use store::View;

/// The settings and routes, each with the version at which this leader first saw them. A new leader takes each earlier
/// write for a change, which costs at most one order per host.
#[derive(Default)]
pub(crate) struct OrderInputs {
    settings: Option<AcmeSettings>,
    settings_version: Version,
    services: BTreeMap<ServiceId, (Arc<[Route]>, Version)>,
    hosts: BTreeMap<String, Version>,
}

impl OrderInputs {
    pub fn observe(&mut self, view: &View) {
        if self.settings.as_ref() != view.acme_settings() {
            self.settings = view.acme_settings().cloned();
            self.settings_version = view.cluster().map(|cluster| cluster.meta.version).unwrap_or_default();
        }
        let previous = std::mem::take(&mut self.services);
        self.hosts.clear();
        for service in view.services().filter(|service| service.spec.endpoint.route_format.is_some()) {
            let routes = service.spec.routes();
            let unchanged = previous.get(&service.id).filter(|(known, _)| *known == routes);
            let version = unchanged.map_or(service.meta.version, |(_, version)| *version);
            for route in routes.iter() {
                let latest = self.hosts.entry(route.host.to_string()).or_default();
                *latest = version.max(*latest);
            }
            self.services.insert(service.id, (routes, version));
        }
    }

    /// Returns the version of the latest change that concerns a host.
    pub fn version(&self, host: &str) -> Version {
        self.hosts.get(host).copied().unwrap_or_default().max(self.settings_version)
    }
}

#[cfg(test)]
mod tests {
    use model::{LabelFormat, Mode, Timestamp};
    use store::Change;

    use super::*;

    #[test]
    fn only_routes_and_acme_settings_count_as_changes() {
        let (mut view, mut inputs) = (testkit::notation::parse("web"), OrderInputs::default());
        for (replicas, route, email, is_change) in [
            (1, "a.org", "a@a.org", true),
            (2, "a.org", "a@a.org", false),
            (2, "a.org/x", "a@a.org", true),
            (2, "a.org/x", "b@a.org", true),
        ] {
            let mut cluster = (**view.cluster().unwrap()).clone();
            cluster.spec.labels.insert("drover.acme.email".into(), email.into());
            let mut web = (**view.services().next().unwrap()).clone();
            web.spec.mode = Mode::Replicated { replicas };
            web.spec.endpoint.route_format = Some(LabelFormat::Drover);
            web.spec.labels.insert("drover.route".into(), route.into());
            view.apply(view.index() + 1, Timestamp(0), [cluster.into(), web.into()].map(Change::Put))
                .unwrap();
            let before = inputs.version("a.org");

            inputs.observe(&view);

            assert_eq!(inputs.version("a.org") > before, is_change, "{replicas} {route} {email}");
        }
    }
}
