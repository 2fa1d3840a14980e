//! Containers on one host: their commands, limits and isolation, and crashes of the daemon.

mod container_commands;
mod daemon_crashes;
mod devices;
mod isolation;
mod limits_and_stop;
mod live_restore;
