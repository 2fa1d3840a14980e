//! Decisions of the scheduler in small clusters, and the reasons that it gives.

mod preemption;
mod refusals;
mod table;
