//! Decisions of the scheduler in small clusters, and the reasons that it gives.

mod fencing;
mod preemption;
mod refusals;
mod table;
mod volumes;
