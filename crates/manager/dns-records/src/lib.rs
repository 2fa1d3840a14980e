//! Keeps the A and AAAA records of the cluster's DNS names on the public addresses of the nodes that serve.
//!
//! * [`run`] is the controller. On the leader, it reads the records of each name, stores the result of the pure decision in
//!   `plan`, and only then changes the records. The log thus has every address that may have a record, and its TTL.
//! * [`withdrawal`] reads from that state what the drain of a node waits for, on any manager.
//!
//! It does not check whether a node answers visitors, and knows nothing of routes.

mod controller;
mod plan;
mod withdrawal;
mod zone;

pub use controller::run;
pub use plan::is_suspended;
pub use withdrawal::{Withdrawal, withdrawal};
pub use zone::{Connector, Zone};
