//! Tests of the allocator on small clusters.

#![allow(clippy::unwrap_used)]

mod containers;
mod cycles;
mod fixed_addresses;
mod overflow;
mod table;
