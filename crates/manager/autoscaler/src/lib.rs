//! Sets the number of replicas of autoscaled services from their load.
//!
//! * [`run`] is the controller. While its manager is the leader, it receives reports from all nodes (`streams`), adds them
//!   up (`observation`), and proposes what a pure function decides (`scaler`). Before it scales down, it asks which
//!   replicas have no work (`idle`).
//! * [`Statuses`] has the present load of each service, for `service why`.
//!
//! Measurements are only in the memory of the leader, so a new leader waits for the whole down delay again. The crate
//! neither creates nor stops tasks: the orchestrator follows the number in the spec.

mod average;
mod controller;
mod idle;
mod observation;
mod scaler;
mod status;
mod streams;
mod warm_up;

pub use controller::run;
pub use status::Statuses;
