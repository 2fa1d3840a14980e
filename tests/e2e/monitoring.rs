//! Logs, metrics, and the web and terminal interfaces.

mod log_drivers;
mod log_retention;
mod metrics;
mod service_logs;
mod terminal_interface;
mod web_interface;
mod web_logs;
mod web_resources;
mod web_services;
