//! Notifications of problems to the webhook of the cluster.
//!
//! [`Notifier`] is a controller of each manager. It decides with an outbox, which records what the receiver has been told,
//! and sends through a [`Transport`].
//!
//! The rest of this crate detects the problems, keeps the outbox, and copies it to the other managers.

mod alertmanager;
mod message;
mod notifier;
mod queue;
mod retry;
mod transport;
mod trial;

pub use message::{Request, Webhook};
pub use notifier::Notifier;
use queue::Queue;
pub use transport::{DeliveryError, HttpTransport, Transport};
pub use trial::send_trial;
