//! Networks of several hosts on the real kernel, each host a network namespace.

#![allow(clippy::unwrap_used, reason = "a failed unwrap is a failed test")]

mod balance;
mod churn;
mod confinement;
mod connection_reset;
mod container;
mod data_path;
mod firewall;
mod in_flight;
mod ipv6;
mod lifecycle;
mod local;
mod overlay;
mod path_mtu;
mod path_probe;
mod port;
mod reconcile;
mod resolver;
mod responses;
mod return_path;
mod settings;
mod support;
mod unused_port;
