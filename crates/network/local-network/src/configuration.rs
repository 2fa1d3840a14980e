//! Configuration-only networks, which hold addresses and options for other networks.

use std::sync::Arc;

use engine_json::{NetworkCreate, NetworkInspect, Time};
use model::{Ipam, NetworkSpec};

use crate::definition::check_name;
use crate::ipv6::is_ipv6;
use crate::{Error, ErrorKind, NetworkDefinition};

/// Returns the definition of a configuration-only network. It reserves no addresses.
pub(crate) fn define(create: NetworkCreate, id: String, created: Time) -> Result<NetworkDefinition, Error> {
    check_name(&create.name)?;
    let has_source = create.config_from.is_some_and(|from| !from.network.is_empty());
    if has_source || create.internal || create.attachable || create.ingress || create.scope == "swarm" {
        let text =
            "--config-only excludes --config-from, --internal, --attachable, --ingress and --scope swarm";
        return Err(Error::new(ErrorKind::Forbidden, text));
    }
    let ipam = create.ipam.unwrap_or_default();
    let mut ipv4 = ipam.clone();
    ipv4.config.retain(|config| !is_ipv6(config));
    Ipam::try_from(ipv4).map_err(|error| Error::invalid(error.to_string()))?;
    let inspect = NetworkInspect {
        name: create.name,
        id,
        created,
        scope: "local".into(),
        driver: "null".into(),
        enable_ipv4: create.enable_ipv4.unwrap_or(true),
        enable_ipv6: create.enable_ipv6.unwrap_or(false),
        ipam,
        config_only: true,
        options: create.options,
        labels: create.labels,
        ..NetworkInspect::default()
    };
    Ok(NetworkDefinition { inspect, has_chosen_subnet: false })
}

/// Completes a request with the settings of the configuration-only network that it names.
pub(crate) fn apply(
    create: NetworkCreate,
    existing: &[Arc<NetworkDefinition>],
) -> Result<NetworkCreate, Error> {
    let name = create.config_from.clone().unwrap_or_default().network;
    if name.is_empty() {
        return Ok(create);
    }
    let mut networks = existing.iter().map(|definition| &definition.inspect);
    let Some(source) = networks.find(|network| network.config_only && network.name == name) else {
        let text = format!(
            "configuration network {name:?} does not exist: --config-from needs a --config-only network on this host"
        );
        return Err(Error::new(ErrorKind::NotFound, text));
    };
    let has_pools = create.ipam.as_ref().is_some_and(|ipam| !ipam.config.is_empty());
    if has_pools || create.enable_ipv6 == Some(true) || !create.options.is_empty() {
        return Err(Error::new(ErrorKind::Forbidden, NetworkSpec::SETTINGS_BESIDE_CONFIG));
    }
    let NetworkInspect { enable_ipv4, enable_ipv6, ipam, options, mut labels, .. } = source.clone();
    labels.extend(create.labels.clone());
    Ok(NetworkCreate {
        enable_ipv4: Some(enable_ipv4),
        enable_ipv6: enable_ipv6.then_some(true),
        ipam: Some(ipam),
        options,
        labels,
        ..create
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn network_needs_its_configuration_on_this_host() {
        for (name, config_only, is_found) in
            [("lan", true, true), ("lan", false, false), ("other", true, false)]
        {
            let inspect = NetworkInspect { name: name.into(), config_only, ..NetworkInspect::default() };
            let existing = [Arc::new(NetworkDefinition { inspect, has_chosen_subnet: false })];
            let config_from = Some(engine_json::ConfigFrom { network: "lan".into() });

            let result = apply(NetworkCreate { config_from, ..NetworkCreate::default() }, &existing);

            assert_eq!(
                result.err().map(|error| error.kind()),
                (!is_found).then_some(ErrorKind::NotFound),
                "{name}"
            );
        }
    }
}
