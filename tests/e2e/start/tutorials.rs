//! Common container tutorials, executed literally with `drover` and with the `docker` client.

mod bind_mount;
mod configuration;
mod data_container;
mod several_processes;
mod stateless;
mod volume;
