//! The JSON of the Docker Engine API as types, and their conversion to and from `model`.
//!
//! * [`decode`] decodes a body by Go's rules: field names in any case, nulls for any type, unknown fields ignored.
//! * [`ServiceSpec`] converts to and from [`model::ServiceSpec`] without loss: clients read back what they sent.
//! * [`Service`], [`Task`], [`Node`], [`Network`] and [`Swarm`] are made from objects of the model.
//! * [`Filters`], [`RegistryAuth`] and [`Frame`] are the encodings beside the bodies.
//! * [`container`] has the types of containers and volumes, [`extension`] and [`import`] those of Drover's own routes.
//! * [`equivalence`] finds the specs that differ only in their spelling.
//! * [`ignored_fields`] finds the fields of a request that have no effect.
//!
//! It does no I/O, except that [`Time::now`] reads the clock, and knows no HTTP; paths, status codes and headers belong
//! to its users.

mod adoption;
mod api_version;
mod audit;
mod auth;
mod backup_list;
mod backup_target;
mod build_target;
mod certificate;
mod cluster_settings;
pub mod container;
mod container_spec;
mod decode;
mod difference;
mod dns_name;
mod driver;
mod dry_run;
mod encryption;
mod endpoint;
pub mod equivalence;
mod error;
mod event;
mod explanation;
pub mod extension;
mod filters;
mod host_ip;
mod host_paths;
pub mod ignored_fields;
mod image;
pub mod import;
mod label_warning;
mod meta;
mod mount;
mod network;
mod network_create;
mod network_use;
mod node;
mod node_drain;
mod node_retirement;
mod omitempty;
mod one_off;
mod operation;
mod progress;
mod project_archive;
mod project_delivery;
mod rebalance;
mod recovery;
mod registry_login;
mod release;
mod resources;
mod revision;
mod risk;
mod route;
mod schedule;
mod secret;
mod service;
mod service_progress;
mod spec_images;
mod stack_env;
mod stack_objects;
mod stack_plan;
mod stack_project;
mod stack_request;
pub mod standby;
mod stream;
mod swarm;
mod swarm_spec;
mod system;
mod task;
mod task_spec;
mod time;
mod time_filter;
mod unset_variable;
mod update;
mod user;
mod verdict;
mod version_gate;

pub use adoption::{ADOPTED_ORIGIN, LocalData, PlannedAdoption};
pub use api_version::{ApiVersion, InvalidVersion};
pub use audit::AuditRecord;
pub use auth::{InvalidAuth, LoginResponse, RegistryAuth};
pub use backup_list::{BackupEntry, BackupOverview};
pub use backup_target::{BackupTarget, BackupTargetSummary, BackupTargetUpdate};
pub use build_target::BuildTarget;
pub use certificate::{CertificateRenewal, CertificateStatus};
pub use cluster_settings::ClusterSettings;
pub use container_spec::{
    AppArmor, ContainerSpec, CredentialSpec, DnsConfig, Healthcheck, Privileges, Seccomp, Ulimit,
};
pub use decode::{DecodeError, GoDeserializer, decode};
pub use difference::{Difference, diff_json};
pub use dns_name::{DnsNameAdded, DnsNameSummary};
pub use driver::Driver;
pub use dry_run::{DryRunRequest, DryRunResult};
pub use encryption::{DataPathEncryption, EncryptionPhase, EncryptionState, NodeTunnel};
pub use endpoint::{Endpoint, EndpointSpec, PortConfig, VirtualIp};
pub use error::ErrorBody;
pub use event::{Actor, Event};
pub use explanation::{Explanation, Finding, MissingCopy, NodeFinding};
pub use filters::{Filters, InvalidFilter};
pub use host_ip::{move_host_ips_to_labels, parse_host_ip};
pub use host_paths::{HostPathQuery, NodePaths, NodePathsRequest, PathKind, PathStatus, PathStorage};
pub use image::{
    ClusterTag, DeletedImage, Descriptor, Distribution, GraphDriver, ImageConfig, ImageHistory, ImageInspect,
    ImageManifest, ImageSummary, ImagesPruned, ManifestImage, ManifestSize, OciPlatform, RootFs,
    UnpackedSize,
};
pub use meta::{Labels, ObjectVersion};
pub use model::container_id;
pub use model::{
    ClusterLabels, Condition, HostDevice, Risk, RiskFinding, SecretData, SecretKind, ServiceLabels,
    is_cdi_name, is_confidential_label,
};
pub use mount::{BindOptions, ImageOptions, Mount, TmpfsOptions, VolumeOptions};
pub use network::{
    ConfigFrom, IpamConfig, IpamOptions, Network, NetworkAttachment, NetworkAttachmentConfig, NetworkInspect,
    NetworkIpam, NetworkIpamConfig, NetworkSpec,
};
pub use network_create::{NetworkCreate, NetworkCreated};
pub use network_use::{NetworkContainer, NetworkPeer, NetworkService, NetworkTask};
pub use node::{
    EngineDescription, ManagerStatus, Node, NodeDescription, NodeResources, NodeSpec, NodeStatus, Plugin,
    TlsInfo, read_availability,
};
pub use node_drain::{DrainForecast, DrainProgress};
pub use node_retirement::{HostProbe, RetirementPlan, VolumeMove, VolumeTakeover};
pub use one_off::{OneOffCreated, OneOffRequest};
pub use operation::{OperationLine, OperationProgress};
pub use progress::{Aux, Built, ErrorDetail, Progress, ProgressDetail, Pushed};
pub use project_archive::{
    ArchiveBase, GitStatus, PrivateFile, ProjectArchives, ProjectFile, ProjectFileKind,
};
pub use project_delivery::{DeliveryPlan, DeliveryRequest, FileAction, FileChange};
pub use rebalance::{Rebalance, TaskMove};
pub use recovery::{PassphraseChange, RestoreReport, StateRestoreRequest, VolumeRevert};
pub use registry_login::{RegistryLogin, RegistryLoginRequest};
pub use release::{
    Release, ReleaseAction, ReleaseRequest, ReleaseService, ReleaseServiceRequest, ReleaseState,
};
pub use resources::{
    DiscreteResource, GenericResource, Limits, NamedResource, Platform, Reservations, Resources,
};
pub use revision::{DEPLOYMENT_HEADER, Revision, RollbackPlan, RollbackStarted, RollbackStep};
pub use risk::{ReportedRisk, ReportedRisks, RiskAssessment, ServiceRisk};
pub use route::{EntryPoint, RouteSummary, SettingsUpdated};
pub use schedule::{Run, RunCreated, ScheduleStatus};
pub use secret::{ConfigReference, FileTarget, Secret, SecretCreated, SecretReference, SecretSpec};
pub use service::{
    EmptyObject, JobStatus, Mode, Replicated, ReplicatedJob, Service, ServiceCreated, ServiceSpec,
    ServiceStatus, ServiceUpdated,
};
pub use service_progress::{ProgressPhase, ServiceProgress, TaskProgress};
pub use stack_env::{StackEnv, StackEnvUpdate};
pub use stack_objects::StackObjects;
pub use stack_plan::{
    ClientQueries, PlanAction, PlanEffects, PlanStep, PlannedMount, StackDeployment, StackPlan,
};
pub use stack_project::{DeploymentFacts, StackProject};
pub use stack_request::{
    LocalPath, ObjectKind, Omission, PackedSource, PinnedImage, ProjectFacts, ProjectMount, ProjectOrigin,
    ResolveImage, SourceContent, SourceQuery, StackImages, StackObject, StackRequest,
};
pub use stream::{Channel, Frame, InvalidFrame};
pub use swarm::{ClusterInfo, FormatStatus, InitRequest, JoinRequest, JoinTokens, Swarm, UnlockKey};
pub use swarm_spec::{
    CaConfig, DispatcherConfig, EncryptionConfig, ExternalCa, OrchestrationConfig, RaftConfig, SwarmSpec,
    TaskDefaults,
};
pub use system::{
    AddressPool, Commit, Component, DiscoveredDevice, FirewallBackend, Info, Peer, PlatformName, Plugins,
    RegistryConfig, Runtime, SwarmInfo, Version, ping,
};
pub use task::{ContainerStatus, PortStatus, Task, TaskStatus, inherited_hostname};
pub use task_spec::{Placement, Preference, RestartPolicy, SpreadOver, TaskSpec};
pub use time::{InvalidTime, Time};
pub use time_filter::InvalidTimeFilter;
pub use unset_variable::{InputFile, InputKind, InputSetting, UnsetEffect, UnsetVariable, VariableFacts};
pub use update::{PendingUpdate, UpdateConfig, UpdateStatus};
pub use user::{User, UserCreate, UserCreated, UserRenew, UserUpdate};
pub use verdict::RequestVerdict;
pub use version_gate::remove_newer_fields;
