//! Requests to services: routes, certificates, published ports and load balancing.

pub mod between_services;
mod certificates;
mod client_address;
mod connection_ends;
mod dns_records;
mod endpoints;
mod failing_replicas;
mod host_addresses;
mod load_balancers;
mod port_conflicts;
mod published_ports;
mod published_udp;
mod readiness;
mod route_options;
pub mod routes;
