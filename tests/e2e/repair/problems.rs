//! The list of problems: induced failures with their remedies, a healthy cluster, and notifications.

mod application;
mod cluster;
mod failure;
mod false_alarms;
mod healthy;
mod networks;
mod notifications;
mod running;
mod services;
mod starts;
mod table;
