//! The tests of `make test`: services, stacks, scaling under load, and failover.
//!
//! They need only what the demo needs: the set `demo` of `deploy/packages.txt`, the built-in image `drover/whoami`,
//! and the program `stand-in`.

mod application;
mod first_steps;
mod leader_failure;
mod network_upgrade;
mod stacks;
mod worker_failure;
mod zero_downtime;
