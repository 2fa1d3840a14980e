//! Restrictions of published ports that apply only to Docker.

use crate::view::View;
use crate::{Level, Plan, Risk, Service};

/// Reports the rules of `DOCKER-USER` for a service that publishes ports.
pub(crate) fn check(plan: &Plan, service: &mut Service) {
    if service.spec.spec_view().endpoint_spec().ports().is_empty() {
        return;
    }
    let (hosts, rules): (Vec<&str>, Vec<&String>) = (plan.nodes.iter())
        .filter_map(|node| Some((node.hostname.as_str(), node.dockerd.as_ref()?.firewall_rules.first()?)))
        .unzip();
    let Some(rule) = rules.first() else { return };
    let message = format!(
        "the chain DOCKER-USER has rules on {}, such as '{rule}', which may no longer restrict its published ports: \
         repeat the restrictions for input",
        hosts.join(", ")
    );
    service.findings.add(Level::Risk(Risk::FirewallRules), &message);
}
