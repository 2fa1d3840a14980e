//! The list of problems: induced failures with their remedies, a healthy cluster, and notifications.

mod cluster;
mod healthy;
mod networks;
mod notifications;
mod services;
mod table;
