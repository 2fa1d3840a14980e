//! The Engine API and the command line, with Drover's client and those of Docker.

mod api_versions;
mod command_line;
mod docker_client;
mod engine_api;
pub mod golden_output;
mod invalid_input;
pub mod python_sdk;
mod remote_containers;
mod request_fields;
