//! Allocates cluster-wide resources: subnets, VXLAN identifiers, addresses, published ports and node numbers.
//!
//! * [`plan`]: allocates for networks, services and nodes, and moves tasks with all their addresses from new
//!   to pending.
//! * [`attach`]: attaches a standalone container to a network, immediately and on any manager.
//! * [`check_network`] and [`check_ports`]: refuse conflicts before a network or service is stored.
//!
//! It never takes resources from a running task. A task waits in state new until all it needs is free, with
//! the reason in its status.

mod address;
mod attachment;
mod container;
mod error;
mod network;
mod node;
mod port;
mod service;
mod task;

use store::{Draft, Env, Touched};

use crate::address::AddressPools;

pub use container::{AttachError, AttachedContainer, attach};
pub use error::PortConflict;
pub use network::{AllocationError, check_network};
pub use port::check_ports;

/// Allocates everything that is needed and free.
pub fn plan(draft: &mut Draft, touched: &Touched, env: &mut Env<'_>) {
    node::plan(draft, touched);
    container::plan(draft);
    let without_subnet = network::plan(draft);
    let mut address_pools = AddressPools::default();
    let mut waiting = service::plan(draft, &mut address_pools, &without_subnet);
    let left = task::plan(draft, &mut address_pools, &without_subnet, &waiting, env.now);
    if !left.is_empty() {
        // Written last, so that the reasons are correct after all allocations.
        service::update_reasons(draft.view(), &mut address_pools, &without_subnet, &mut waiting);
        task::write_reasons(draft, &mut address_pools, &without_subnet, &waiting, left);
    }
    address_pools.store_last_addresses(draft);
}
