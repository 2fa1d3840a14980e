//! Tests of the proxy with real sockets on the loopback interface.

#![allow(clippy::unwrap_used, reason = "a failed unwrap is a failed test")]

mod connection_auth;
mod datagrams;
mod failing_replicas;
mod health;
mod host_addresses;
mod hostile_clients;
mod http;
mod http2;
mod http2_backends;
mod limit;
mod nginx;
mod overload;
mod protocol_pairs;
mod proxy;
mod route_options;
mod routes;
mod service;
mod spellings;
mod stalled_clients;
mod support;
mod timeouts;
mod trusted_proxies;
mod versions;
mod virtual_ips;
