//! The networks of a stack, which are created and never changed.

use engine_json::{NetworkCreate, NetworkInspect, ObjectKind, StackObject};
use model::{NetworkSpec, PredefinedNetwork};

use crate::planner::Planner;

impl Planner<'_> {
    /// Returns the networks to create.
    pub(crate) fn networks(&mut self) -> Vec<NetworkSpec> {
        let (request, current) = (self.request, self.current);
        let mut to_create = Vec::new();
        for StackObject { name, spec } in &request.networks {
            let existing = current.networks.iter().find(|existing| existing.name == *name);
            match (spec, existing) {
                (Some(wanted), Some(existing)) => self.compare_network(existing, wanted),
                (Some(wanted), None) => match NetworkSpec::try_from(wanted.clone()) {
                    Ok(spec) => to_create.push(spec),
                    Err(error) => self.refuse(ObjectKind::Network, name, &format!("network {name}: {error}")),
                },
                (None, _) => self.check_external_network(name),
            }
        }
        to_create
    }

    fn compare_network(&mut self, existing: &NetworkInspect, wanted: &NetworkCreate) {
        let name = &existing.name;
        if adds_encryption(existing, wanted) {
            let text = format!(
                "network {name} cannot get the option `encrypted`, since networks cannot be changed: encrypt all \
                 networks with 'drover swarm update --data-path-encryption', then omit the option or rename the network"
            );
            self.refuse(ObjectKind::Network, name, &text);
        } else if !has_settings(existing, wanted) {
            let text = format!(
                "network {name} keeps its present settings, since networks cannot be changed: rename it, or remove \
                 the stack first"
            );
            self.warn(ObjectKind::Network, name, &text);
        }
    }

    fn check_external_network(&mut self, name: &str) {
        if PredefinedNetwork::find(name).is_none() && control::find::network(self.view, name).is_err() {
            let text = format!(
                "network {name:?} is declared as external, but could not be found. You need to create a swarm-scoped \
                 network before the stack is deployed"
            );
            self.refuse(ObjectKind::Network, name, &text);
        }
    }
}

/// Returns `true` if a file asks for encryption that the network does not require. A warning is not enough for that.
fn adds_encryption(network: &NetworkInspect, wanted: &NetworkCreate) -> bool {
    wanted
        .options
        .keys()
        .any(|key| key.eq_ignore_ascii_case("encrypted") && !network.options.contains_key(key))
}

/// Returns `true` if a network has the settings that a file asks for. Managers add options and a subnet of their own.
fn has_settings(network: &NetworkInspect, wanted: &NetworkCreate) -> bool {
    let mut pools = wanted.ipam.iter().flat_map(|ipam| &ipam.config);
    (network.internal, network.attachable) == (wanted.internal, wanted.attachable)
        && wanted.options.iter().all(|(key, value)| network.options.get(key) == Some(value))
        && wanted.labels.iter().all(|(key, value)| network.labels.get(key) == Some(value))
        && pools.all(|pool| network.ipam.config.iter().any(|existing| existing.subnet == pool.subnet))
}
