//! Plans for simulated hosts.

mod interruption;
mod table;
mod world;
