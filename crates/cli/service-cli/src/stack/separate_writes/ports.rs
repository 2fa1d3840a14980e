//! The wait for ports that move between services.

use std::time::Duration;

use anyhow::Result;
use client::{Context, Route};
use engine_json::Service;

use crate::stack::port_transfer::is_same;
use crate::stack::prepare::ServiceChange;
use crate::stack::stack_filter;

/// The polling interval while ports are released.
const POLL: Duration = Duration::from_millis(100);
/// The number of polls after which the manager is left to refuse the port.
const POLLS_MAX: usize = 100;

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
