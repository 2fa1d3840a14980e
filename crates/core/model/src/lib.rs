//! The data model: ids, specs, objects and task states, as plain data with their validation.
//!
//! * [`Service`], [`Task`], [`Node`], [`Network`], [`Secret`], [`Certificate`], [`ManifestReference`],
//!   [`VolumeBinding`], [`Revision`], [`Cluster`]: the objects of a cluster.
//! * [`ParsedLabels`]: labels with the typed values of those that Drover interprets.
//! * [`TaskState`]: the state machine of a task, which only moves forward.
//! * [`schedule`]: cron expressions, time zones and their due times.
//!
//! It never does I/O, never reads a clock, and knows neither JSON nor a wire format.

mod address_pool;
mod adoption;
mod anonymous_volume;
mod attachment;
mod backup;
mod build_access;
mod certificate;
mod cluster;
mod confidential_label;
mod container;
mod container_id;
mod cutover;
mod daemon_ports;
mod deployment_record;
mod dns_name;
mod docker_path;
mod encryption;
mod endpoint;
mod endpoint_phase;
mod error_detail;
mod extension;
mod grant;
mod id;
mod image_tag;
mod inheritance;
mod invalid;
mod kept_image;
mod label_update;
mod manifest_reference;
mod meta;
mod middleware_binding;
mod mount;
mod name;
mod network;
mod network_defaults;
mod node;
pub mod node_attribute;
mod one_off;
mod placement;
mod program;
mod public_address;
mod readiness;
mod rebalance;
mod registry_login;
mod release;
mod request_check;
mod resources;
mod restart;
mod revision;
mod revision_state;
mod risk;
mod run;
mod run_summary;
mod scaling;
mod schedule;
mod secret;
mod service;
mod service_revisions;
mod spec_comparison;
mod stack_record;
mod stack_variables;
mod standby;
mod status_text;
mod tag_resolution;
mod task;
mod task_end;
mod task_place;
mod task_state;
mod task_template;
mod tuning;
mod unsupported;
mod update;
mod user;
mod volume;
mod volume_access;
mod volume_binding;
mod volume_import;
mod volume_operation;
mod wait;

pub use address_pool::check_pools;
pub use adoption::Adoption;
pub use anonymous_volume::{AnonymousVolumes, slot_volume_name};
pub use attachment::Attachment;
pub use backup::policy::{BackupMode, BackupOptions, BackupPolicy, BackupSchedule, Retention};
pub use backup::record::{BackupRecord, BackupSubject, SavedBackup};
pub use backup::target::{
    BackupSecret, BackupTarget, S3Credentials, S3Location, S3Options, TargetAccess, TargetLocation,
};
pub use build_access::BuildAccess;
pub use certificate::{
    AcmeAccount, Certificate, DnsRecord, FinalizedOrder, IssuedCertificate, OrderFailure, Revocation,
    RevocationReason,
};
pub use cluster::{
    Cluster, ClusterSpec, JoinTokens, RaftSpec, RootCa, RootRotation, UnlockKey, UpgradeHolder, UpgradeLock,
};
pub use confidential_label::is_confidential_label;
pub use container::{AppArmor, ContainerSpec, Dns, Healthcheck, LogDriver, Privileges, Seccomp, Ulimit};
pub use container_id::{container_id, is_usable_as_hostname};
pub use cutover::{
    CopyAction, Cutover, CutoverPhase, FormerCopy, inactive_name, parse_inactive_name, replaced_id,
    replaced_path,
};
pub use daemon_ports::DaemonPorts;
pub use deployment_record::{DeployedFile, DeploymentRecord, StackBuild, StackInput, StackOrigin};
pub use dns_name::{AddressRecord, DnsName, DnsStatus};
pub use docker_path::DockerPath;
pub use encryption::{
    Encryption, EncryptionPhase, TunnelImplementation, TunnelKey, TunnelSettings, TunnelStatus,
    tunnel_address,
};
pub use endpoint::{
    Endpoint, EndpointMode, EndpointSpec, PortSpec, Protocol, PublishMode, PublishedPort, VirtualIp,
};
pub use endpoint_phase::{CheckFailure, EndpointPhase};
pub use error_detail::ErrorDetail;
pub use extension::ParsedLabels;
pub use extension::acme::{AcmeRefusal, AcmeSettings, ChallengeType, DnsDomain};
pub use extension::autoscale::{AutoscaleSettings, LoadSignal, LoadTarget, ReplicaBounds};
pub use extension::backup::{BackupLabels, BackupSettings};
pub use extension::cluster::{ClusterExtensions, ClusterLabels};
pub use extension::container::{ContainerExtensions, ContainerLabels, DeviceError, HostDevice, is_cdi_name};
pub use extension::definitions::Definitions;
pub use extension::dependency::{Condition, Dependency};
pub use extension::error::LabelError;
pub use extension::fencing::fencing_delay;
pub use extension::host_directories::{
    HostDirectories, SINGLE_FILE, describe_binding, is_host_directory, is_system_path,
};
pub use extension::host_ip::{HostIps, parse_host_ip};
pub use extension::job_schedule::{JobSchedule, OverlapPolicy, ScheduleSettings};
pub use extension::port::{ForwardingMode, PortOptions, PortTimeouts, ProxyProtocolVersion};
pub use extension::routes::{RouteCache, RouteLabels, STACK_LABEL};
pub use extension::service::{ServiceExtensions, ServiceLabels};
pub use extension::silence::Silence;
pub use extension::task::{TaskExtensions, TemplateLabels};
pub use extension::traffic::TrafficPolicy;
pub use extension::webhook::WebhookFormat;
pub use format_version::FormatVersion;
pub use grant::{Grant, GrantKind};
pub use id::{
    AttachmentId, BackupRecordId, CertificateId, ClusterId, ImageTagId, KeptImageId, ManifestReferenceId,
    NetworkId, NodeId, NotAnId, ReleaseId, SecretId, ServiceId, StackRecordId, StandbyId, TaskId,
    VolumeBindingId, VolumeId, VolumeOperationId,
};
pub use image_reference::ProjectArchive;
pub use image_tag::{ImageTag, STACK_IMAGE_PREFIX, TagChange, TagTarget};
pub use inheritance::Inheritance;
pub use invalid::Invalid;
pub use kept_image::{KeeperState, KeptImage, ResolvedImage};
pub use label_update::LabelUpdate;
pub use manifest_reference::{ManifestHints, ManifestReference, ManifestReferenceKind};
pub use meta::{Labels, Meta, Timestamp, Version};
pub use middleware_binding::{MiddlewareBindings, MiddlewareOrigin, MiddlewareUse};
pub use mount::{
    BindOptions, EMPTY_PROJECT_SOURCE, Mount, MountKind, TmpfsOptions, VolumeOptions, image_source_in,
    project_source_in,
};
pub use name::check_name;
pub use network::{Ipam, IpamPool, Network, NetworkSpec, PredefinedNetwork, Subnet};
pub use network_defaults::default_address_pool;
pub use node::{
    Availability, DrainMode, EngineDescription, Node, NodeDescription, NodeSpec, NodeState, NodeStatus,
    Platform, Plugin, PortFailure, Role, TlsInfo,
};
pub use one_off::OneOff;
pub use placement::{Constraint, Operator, Placement};
pub use readiness::{ExpectedPorts, LISTEN_TIMEOUT, Listeners, PortMove, PortSet};
pub use rebalance::{Rebalance, RebalanceState, TaskMove};
pub use registry_login::{RegistryLogin, choose_credentials};
pub use release::{
    Release, ReleaseFailure, ReleaseFailureAction, ReleaseKind, ReleaseOperation, ReleaseState, ReleaseStep,
    SpecPart, StepAction, StepResult, Takeover,
};
pub use request_check::{RequestCheck, RequestCounts, Verdict, VerdictState};
pub use resources::{GenericResource, Limits, Reservations, ReservedResources, Resources, SwapLimit};
pub use restart::{NodeFailures, RestartCondition, RestartPolicy, Restarts};
pub use revision::{Revision, RevisionAction, RevisionId, RevisionOutcome, UsedImage};
pub use revision_state::{Failure, FailureCause, RevisionEvent, RevisionState};
pub use risk::{RecordedRisk, Risk, RiskFinding};
pub use route::LabelFormat;
pub use run::{Run, RunNumber, RunState, RunTotals, ScheduleStatus, SkipReason, StopReason};
pub use scaling::{HTTP_PROXY_OPTIONS, ScalingDecision};
pub use secret::{Secret, SecretData, SecretKind, SecretMount, SecretSpec};
pub use service::{Mode, NetworkAttachment, Service, ServiceSpec, TaskSpec, is_host_name};
pub use service_revisions::{RevisionRef, ServiceRevisions};
pub use stack_record::{PathMount, ProjectPaths, StackRecord, WrittenPath, check_stack_name};
pub use stack_variables::StackVariables;
pub use standby::{STANDBYS_BY_DEFAULT, Standby, StandbyCopy, StandbyFailure};
pub use status_text::StatusText;
pub use tag_resolution::{TagCandidate, TagLookup, TagSource, TagUse};
pub use task::{ContainerStatus, Task, TaskAddress, TaskStatus};
pub use task_end::{EndCause, StopCause, StopRequest};
pub use task_state::TaskState;
pub use task_template::{RegistryAuth, SpecVersion, TaskTemplate, TaskTemplateId};
pub use tuning::{DeferredScaleDown, Tuning, TuningChange};
pub use update::{
    FailureAction, UpdateConfig, UpdateDefaults, UpdateOrder, UpdatePolicy, UpdateState, UpdateStatus,
};
pub use user::{PreviousCertificate, User, UserEdit, UserRole};
pub use volume::{NodeVolume, VolumeContent, VolumeInventory};
pub use volume_access::{
    DATABASE_FILES, DirectoryContent, EXCLUSIVE_MARKER, MountReport, MountedDirectory, VolumeAccess,
};
pub use volume_binding::{
    BoundCopy, BoundDatabase, CopyState, PastRestore, Replicas, TaskVolume, VolumeBinding,
};
pub use volume_import::{ImportMode, ImportOptions};
pub use volume_operation::{
    AttemptPhase, CutoverAttempt, CutoverStep, FailureKind, OperationFailure, OperationOutcome, ReplacedCopy,
    RestoreKind, RestoredVolume, VolumeAction, VolumeOperation, VolumeRestore,
};
pub use wait::{BlockReason, Blocker, Wait};
