//! Plans for simulated hosts.

mod fixture;
mod interruption;
mod table;
