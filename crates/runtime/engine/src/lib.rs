//! The Docker-compatible container engine of one host: names, restart policies, health checks, networks, volumes and
//! exec.
//!
//! [`Engine`] is the entry point. Its methods use Docker's JSON types. Each container has a record on disk with its
//! configuration and its history. The crate `container-config` derives the runtime specification from it, and the
//! crate `container` executes that. [`Error`] has Docker's messages, because clients match on them.
//!
//! [`VolumeService`] and [`NetworkService`] have the operations that need no access to the processes of containers.
//!
//! This crate does not depend on HTTP and pulls no images. It has no knowledge of services: containers of tasks get
//! their ID, configuration and networks from the caller, and are never restarted here. The cluster's networks are
//! accessed through the trait [`ClusterNetworks`].

mod anonymous_volumes;
mod attach;
mod commit;
mod container_id;
mod create;
mod data_mounts;
mod decompressor;
mod devices;
mod docker_directory;
mod engine;
mod error;
mod error_detail;
mod events;
mod exec;
mod file_paths;
mod files;
mod framing;
mod helper_container;
mod host_paths;
mod images;
mod inspect;
mod lifecycle;
mod links;
mod logs;
mod metrics;
mod nested_database;
mod network_service;
mod networks;
mod observation;
mod overlays;
mod piped_exec;
mod port_forward;
mod postgres;
mod private_files;
mod probe;
mod program_source;
mod project_archive;
mod project_delivery;
mod project_volumes;
mod prune;
mod reattach;
mod record;
mod record_store;
mod recovery;
mod remove;
mod second_server;
mod session;
mod slot_volumes;
mod staging;
mod standby;
mod start;
mod start_gate;
mod state;
mod stats;
mod stop;
mod table;
mod task;
mod task_mounts;
mod task_restart;
mod task_user;
mod task_volumes;
mod top;
mod update;
mod usage_events;
mod volume_transfer;
mod volumes;
mod wait;

pub use anonymous_volumes::{AnonymousPolicy, TASK_NAME_LABEL};
pub use archive::mirror::Writers;
pub use attach::AttachOptions;
pub use commit::CommitOptions;
pub use container::{
    Cpu as CpuStats, InMemoryFile, Memory as MemoryStats, Network as NetworkStats, Secrets, Stats,
    TerminalSize, open_layers,
};
pub use container_config::health::{Health, ProbeResult, Status as HealthStatus};
pub use container_config::spec::DnsDefaults;
pub use container_id::ContainerId;
pub use data_mounts::DataMount;
pub use engine::{Config, Dependencies, Engine};
pub use error::{Error, ErrorKind};
pub use events::{Action, EventReceiver, EventSubject, Events, PrunedObjects};
pub use files::{ArchiveChunks, ExtractOptions};
pub use framing::Framing;
pub use images::{descriptor_json, manifest_descriptor, platform_json};
pub use inspect::{DiskUsageQuery, NETWORK_IDS};
pub use links::NetworkLink;
pub use logs::{Logs, LogsOptions};
pub use metrics::ContainerMetrics;
pub use nested_database::OpenDatabase;
pub use network_service::NetworkService;
pub use networks::{ContainerDns, NamedEndpoint};
pub use observation::{RestartedContainer, WritableMount};
pub use overlays::{AttachableNetwork, AttachedContainer, ClusterNetworks};
pub use piped_exec::PipedExec;
pub use prune::parse_until;
pub use reattach::OverlayEndpoint;
pub use remove::RemoveOptions;
pub use session::{ClientInput, EofAction, Session};
pub use staging::{StagedVolume, StagedVolumes, StagingRequest, StagingSource};
pub use stop::StopOptions;
pub use task::TaskContainer;
pub use task_mounts::TaskMount;
pub use task_restart::TaskRestart;
pub use volume::{ImportMode, ImportOptions, RemovalCondition, TransferPass};
pub use volumes::VolumeService;
pub use wait::WaitCondition;
