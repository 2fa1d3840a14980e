//! Restrictions of published ports that apply only to Docker.

use crate::view::View;
use crate::{Level, Plan, Risk, Service};

/// Reports the rules of `DOCKER-USER` for a service that publishes ports.
pub(crate) fn check(plan: &Plan, service: &mut Service) {
    if service.spec.spec_view().endpoint_spec().ports().is_empty() {
        return;
    }
    let (mut hosts, mut rules, mut unread) = (Vec::new(), Vec::new(), Vec::new());
    for node in &plan.nodes {
        // The plan already names the nodes without a dockerd that answers.
        let Some(dockerd) = &node.dockerd else { continue };
        if dockerd.firewall_unreadable {
            unread.push(node.hostname.as_str());
        }
        if let Some(rule) = dockerd.firewall_rules.first() {
            hosts.push(node.hostname.as_str());
            rules.push(rule);
        }
    }
    if !unread.is_empty() {
        let message = format!(
            "the chain DOCKER-USER could not be read on {}: check whether it restricts published ports",
            unread.join(", ")
        );
        service.findings.add(Level::Warning, &message);
    }
    let Some(rule) = rules.first() else { return };
    let message = format!(
        "the chain DOCKER-USER has rules on {}, such as '{rule}', which may no longer restrict its published ports: \
         repeat the restrictions for input",
        hosts.join(", ")
    );
    service.findings.add(Level::Risk(Risk::FirewallRules), &message);
}
