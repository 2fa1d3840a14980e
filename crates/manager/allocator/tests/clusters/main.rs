//! Tests of the allocator on small clusters.

#![allow(clippy::unwrap_used)]

mod containers;
mod cycles;
mod overflow;
mod table;
