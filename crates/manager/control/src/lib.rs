//! The operations of the Engine API and of nodes that change cluster objects. Each validates the request, converts it
//! into changes and proposes them to Raft.
//!
//! * [`Control`] has the operations on services, nodes, networks, secrets and the cluster, on any manager; followers
//!   forward proposals to the leader.
//! * [`ReleaseRequest`] has the changes of a stack that it commits together, and continues on the leader.
//! * [`NodeVolumes`] has the calls to nodes with which it moves and binds volumes.
//! * [`DryRun`] applies some of them to a copy of the state.
//! * [`Attachments`] has those with which nodes attach standalone containers to networks.
//! * [`ImageRegistry`] has the manifests and tags of the image registry, which all nodes use.
//! * [`ImageTags`] has the names that commands have given to images on any node.
//! * [`find`] resolves ids, names and id prefixes with Docker's rules.
//! * [`former_nodes`] returns the former entries of hosts that have joined again.
//! * [`route_statuses`] lists the routes, with their certificates and problems.
//! * [`CertificateSources`] says which certificate each host needs.
//! * [`restored_view`] returns the state with which a cluster continues from a backup.
//! * [`Error`] is an error for the user, with a kind.
//!
//! It never decides where or when something runs, and knows neither HTTP nor JSON.

mod acme_secret;
mod admission;
mod attachment;
mod authorized_proposer;
mod backup_source;
mod backup_target;
mod ca_rotation;
mod certificate;
mod certificate_source;
mod cluster;
mod control;
mod cutover;
mod data_path;
mod dns_name;
mod dry_run;
mod ended_version;
mod entry_points;
mod error;
pub mod find;
mod format;
mod former_node;
mod host_ips;
mod image_registry;
mod image_tag;
mod kept_settings;
mod manual_run;
mod manual_scaling;
mod network;
mod network_references;
mod node;
mod node_drain;
mod node_retirement;
mod one_off;
mod project_archive;
mod proxy_subnet;
mod rebalance;
mod recovery;
mod registry_auth;
mod registry_login;
mod release;
mod request_check;
mod reserved_ports;
mod restore;
mod risk_acceptance;
mod rollback;
mod route_auth;
mod route_problem;
mod route_references;
mod route_status;
mod routes;
mod scaling;
mod secret;
mod service;
mod size_limit;
mod spec_change;
mod stack_restore;
mod stack_variables;
mod stack_writes;
mod takeover;
mod target_ports;
mod traefik;
mod unsupported;
mod upgrade_lock;
mod used_images;
mod user;
mod version_check;
mod volume_bind;
mod volume_nodes;
mod volume_operation;
mod volume_removal;
mod volume_reservation;
mod waiting_edit;

pub use acme_secret::{ExternalAccount, dns_config, external_account};
pub use admission::{Admission, authority_from_view};
pub use attachment::Attachments;
pub use backup_source::{BackupSource, NewCopy};
pub use ca_rotation::tls_info;
pub use certificate_source::{CertificateSource, CertificateSources};
pub use cluster::{InitialCluster, Rotation, initial_changes};
pub use control::Control;
pub use cutover::{
    AwaitedReplicas, CutoverProgress, MoveRequest, Restored, UNDO_NOTE, accompanies, bound_replicas,
    check_containers, planned_migration_note, restarted_services, restore_destination, revert_request,
    specs_after_adoption,
};
pub use dns_name::suspended_dns_names;
pub use dry_run::DryRun;
pub use entry_points::entry_points;
pub use error::{Error, ErrorKind};
pub use former_node::{FormerNode, former_nodes};
pub use image_registry::{ImageRegistry, NewManifest, ReferenceName};
pub use image_tag::ImageTags;
pub use kept_settings::{drops_project_paths, keep_project_data, keep_settings};
pub use manual_scaling::scaled_replicas;
pub use network::is_used;
pub use node_drain::Quorum;
pub use node_retirement::{Retirement, RetirementOptions, RetirementSpace, plan_standby_moves};
pub use one_off::{OneOffAction, OneOffCommand};
pub use proxy_subnet::{add_network_defaults, check_proxy_subnet};
pub use recovery::{PlacedCopy, unmet_constraints, unreplaced_services, unrestored_volumes};
pub use registry_auth::for_revision as revision_credentials;
pub use registry_login::Grants;
pub use release::{ReleaseRequest, find_release};
pub use release_planner::{RunningJobs, blocking_job, release_remedy, release_wait_reason};
pub use restore::{NewManager, StateOrigin, restored_view, view_from_target};
pub use rollback::RollbackTarget;
pub use route_problem::{CertificateFault, RouteFault, RouteProblem};
pub use route_status::{RouteStatus, certificate_expiries, route_statuses};
pub use service::spec_warnings;
pub use spec_change::scale_down_warning;
pub use stack_restore::{is_stack_removed, missing_data_error};
pub use stack_writes::{StackWrites, WriteProgress};
pub use takeover::{Takeover, TakeoverEvidence, plan_takeover, standbys_of_unavailable_copies};
pub use user::{NewUserCredentials, UserRenewal};
pub use volume_bind::BindRequest;
pub use volume_nodes::{
    CopyRemoval, CopyStatus, CopyTransfer, NodeVolumes, Transfer, TransferRound, VolumeContainer,
};
pub use volume_operation::{ClientState, OperationClient, Outcomes};
pub use volume_removal::InUsePolicy;
pub use waiting_edit::waiting_edit_warning;
