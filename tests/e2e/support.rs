//! Support code of the end-to-end tests: labs, clients, load, and inspection of the hosts.

mod archive;
mod background_process;
mod browser;
mod client;
mod command_output;
mod docker_registry;
mod host_inspection;
mod lab;
mod load;
mod pebble;
mod programs;
mod s3_target;
mod service;
mod site;
mod size;
mod ssh_servers;
mod terminal;
pub mod transcript;
mod ui;
mod wait;

pub use archive::{box_archive, broken_archives};
pub use background_process::BackgroundProcess;
pub use browser::{Browser, target_dir};
pub use client::{Client, PYTHON, image_archive, stack_dir, tests_dir};
pub use command_output::CommandOutput;
pub use docker_registry::DockerRegistry;
pub use lab::{Lab, drover};
pub use load::{Load, fetch, fetch_from_replicas, fetch_path};
pub use pebble::{Pebble, add_name, create_certificate};
pub use s3_target::S3Target;
pub use service::{Service, Task};
pub use site::Site;
pub use size::repetitions;
pub use ssh_servers::SshServers;
pub use terminal::Terminal;
pub use wait::{WAIT_SECONDS_MAX, eventually, eventually_within, format_duration};
