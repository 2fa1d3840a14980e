//! Connections of containers to virtual IPs, which their packet filters redirect to the proxy.
//!
//! Each container has a listener in its own network namespace, and its connections to backends are opened there too. So
//! a container reaches nothing that it could not reach by itself, and backends see its address. Backends, queues and
//! limits are shared by all containers; pooled connections are not.

mod address_watch;
mod connection;
mod containers;
mod destinations;
mod namespace;

pub(crate) use address_watch::{AddressWatch, spawn_watched};
pub(crate) use connection::{Redirect, has_connections, serve};
pub use containers::ContainerListener;
pub(crate) use containers::{ClientContainer, Containers};
pub(crate) use destinations::Destinations;

/// Stands for all virtual IPs where idle connections are evicted by their port. It cannot be published.
const PORT_KEY: crate::port::PortKey = (0, crate::Transport::Tcp);
