//! The DNS server for containers: resolves the names of services, of their tasks and of other containers on the same
//! networks, and forwards all other queries to upstream servers.
//!
//! A [`Zone`] holds the names of one network, and [`look_up`] is the whole decision, without I/O. [`Server`] listens
//! on sockets that were opened inside the containers' network namespaces: each container sees the names of its own
//! networks only. The host's upstream servers are queried from the namespace of this process; servers that a user
//! chose for a container are queried from inside the container, as they may be reachable from its networks alone.
//!
//! Messages are parsed and encoded by `hickory-proto`. The server itself is written here, as each container has its
//! own sockets and view, and must not cost a thread or noticeable memory.
//!
//! The crate opens no listening sockets, changes no packet filter, and does not cache answers of upstream servers.

mod failed_domains;
mod failed_lookups;
mod forward;
mod health_check;
mod lookup;
mod message;
mod netns;
mod serve;
mod server;
mod task_answers;
mod truncation;
mod upstream;
mod zone;

pub use failed_lookups::FailedLookup;
pub use health_check::HealthCheck;
pub use lookup::{LookupResult, QueryKind, SrvRecord, look_up};
pub use netns::EnterNetns;
pub use server::{Client, Config, Error, Link, Server};
pub use upstream::Upstream;
pub use zone::{ContainerRecord, Port, Service, Zone};
