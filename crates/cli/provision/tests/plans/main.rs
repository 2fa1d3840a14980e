//! Plans for simulated hosts.

mod fixture;
mod interruption;
mod retirement;
mod table;
