//! The API over a unix socket, on a real manager with a real log, driven by plain HTTP and by the
//! unmodified `docker` client.

#![allow(clippy::unwrap_used, missing_docs)]

mod archives;
mod cli;
mod container_lifecycle;
mod containers;
mod docker_run;
mod events;
mod hijacked_connections;
mod images;
mod logs;
mod monitoring;
mod networks;
mod protocol;
mod risks;
mod secrets;
mod services;
mod standbys;
mod support;
mod swarm;
mod tasks;
mod volume_archives;
mod volumes;
