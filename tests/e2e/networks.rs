//! Local and overlay networks, their names and their encryption.

mod attached_containers;
mod container_endpoints;
mod dns;
mod encryption;
mod ingress_overflow;
mod local_networks;
mod network_reconciliation;
mod network_settings;
mod node_addresses;
mod overlay_networks;
