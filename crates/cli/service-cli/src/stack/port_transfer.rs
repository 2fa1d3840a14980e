//! Published ports that move from one service of a stack to another, which has to be written afterwards.

use std::time::Duration;

use anyhow::Result;
use client::{Context, Route};
use engine_json::{PortConfig, Service, ServiceSpec};

use super::prepare::ServiceChange;
use super::stack_filter;

/// The polling interval while ports are released.
const POLL: Duration = Duration::from_millis(100);
/// The number of polls after which the manager is left to refuse the port.
const POLLS_MAX: usize = 100;

/// Sets the ports that each service takes over from another one.
pub(super) fn find(changes: &mut [ServiceChange]) {
    let released = |change: &ServiceChange| -> Vec<PortConfig> {
        let current = change.current.iter().flat_map(|service| ports(&service.spec));
        current.filter(|port| !publishes(&change.spec, port)).cloned().collect()
    };
    let takes = |change: &ServiceChange, released: &[PortConfig]| -> Vec<PortConfig> {
        ports(&change.spec)
            .filter(|port| released.iter().any(|other| is_same(port, other)))
            .cloned()
            .collect()
    };
    let all_released: Vec<PortConfig> = changes.iter().flat_map(released).collect();
    // A service that waits for a port itself releases its own ones too late.
    let written_first = changes.iter().filter(|change| takes(change, &all_released).is_empty());
    let released_in_time: Vec<PortConfig> = written_first.flat_map(released).collect();
    for change in changes {
        change.transferred_ports = takes(change, &released_in_time);
    }
}

/// Waits until the services that had these ports have released them.
pub(super) async fn wait(context: &Context, stack: &str, takers: &[&ServiceChange]) -> Result<()> {
    let has_port = |service: &Service, taker: &ServiceChange| {
        let is_transferred = |port| taker.transferred_ports.iter().any(|other| is_same(port, other));
        service.spec.name != taker.spec.name && service.endpoint.ports.iter().any(is_transferred)
    };
    let mut polls = 0;
    while polls < POLLS_MAX {
        let services: Vec<Service> =
            context.engine.get(Route::new("/services").with_filters(&stack_filter(stack))).await?;
        let Some(holder) =
            services.iter().find(|service| takers.iter().any(|taker| has_port(service, taker)))
        else {
            break;
        };
        // An update that waits for a migration releases its ports only afterwards.
        polls += usize::from(holder.pending_update.as_ref().is_none_or(|update| !update.failed.is_empty()));
        tokio::time::sleep(POLL).await;
    }
    Ok(())
}

/// Returns `true` if a change ends the use of a port.
pub(super) fn releases_port(change: &ServiceChange) -> bool {
    let mut current = change.current.iter().flat_map(|service| ports(&service.spec));
    current.any(|port| port.published_port != 0 && !publishes(&change.spec, port))
}

fn ports(spec: &ServiceSpec) -> impl Iterator<Item = &PortConfig> {
    spec.endpoint_spec.iter().flat_map(|endpoint| &endpoint.ports)
}

fn publishes(spec: &ServiceSpec, port: &PortConfig) -> bool {
    ports(spec).any(|other| is_same(port, other))
}

fn is_same(a: &PortConfig, b: &PortConfig) -> bool {
    let is_udp = |port: &PortConfig| port.protocol == "udp";
    a.published_port != 0 && a.published_port == b.published_port && is_udp(a) == is_udp(b)
}
