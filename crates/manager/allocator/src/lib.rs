//! Allocates cluster-wide resources: subnets, VXLAN identifiers, addresses, published ports and node numbers.
//!
//! * [`plan`]: allocates for networks, services and nodes, and moves tasks with all their addresses from new
//!   to pending.
//! * [`attach`]: attaches a standalone container to a network, immediately and on any manager.
//! * [`check_network`], [`check_ports`] and [`check_fixed_addresses`]: refuse conflicts before a network or service is stored.
//!
//! It stops a running task only for its own replacement. Tasks are served by [`store::Priority`]; each waits in state new until all it needs is free, with
//! the reason in its status.

mod address;
mod attachment;
mod container;
mod error;
mod fixed_address;
mod network;
mod node;
mod port;
mod service;
mod shortage;
mod task;

use store::{Draft, Env, Touched};

use crate::address::AddressPools;

pub use container::{AttachError, AttachedContainer, attach};
pub use error::PortConflict;
pub use fixed_address::{FixedAddressError, check_fixed_addresses};
pub use network::{AllocationError, check_network};
pub use port::check_ports;

/// Allocates everything that is needed and free.
pub fn plan(draft: &mut Draft, touched: &Touched, env: &mut Env<'_>) {
    node::plan(draft, touched);
    container::plan(draft);
    let networks = network::plan(draft);
    let mut address_pools = AddressPools::default();
    let specs = shortage::defer_unschedulable(draft, &mut address_pools, env);
    // A virtual IP must not take the address that a task inherits.
    let inherited = shortage::reserve_inherited(draft.view(), &mut address_pools);
    let services = service::plan(draft, &mut address_pools, &networks);
    fixed_address::plan(draft, &mut address_pools);
    inherited.iter().for_each(|held| address_pools.release(held.network, held.address));
    let mut obstacles = task::Obstacles { networks, services, specs };
    let left = task::plan(draft, &mut address_pools, &obstacles, env.now);
    if !left.is_empty() {
        // Written last, so that the reasons are correct after all allocations.
        service::update_reasons(
            draft.view(),
            &mut address_pools,
            &obstacles.networks,
            &mut obstacles.services,
        );
        task::handle_waiting(draft, &mut address_pools, &obstacles, left);
    }
    address_pools.store_last_addresses(draft);
}
