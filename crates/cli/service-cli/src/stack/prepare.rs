//! The plan of a deployment: the difference between the compose files and the cluster.

use std::collections::BTreeMap;
use std::io;

use anyhow::{Result, bail};
use build_cli::{BuiltImage, Placement};
use clap::Args;
use client::{Console, Context, Route, percent_encode_path};
use compose::{BuildMode, FileReference, Network, ObjectKind, Problem, Stack};
use engine_json::{
    ConfigReference, FileTarget, Info, NetworkCreate, NetworkInspect, PortConfig, Risk, SecretKind,
    SecretReference, Service, ServiceSpec,
};
use futures_util::future;

use super::files::{ComposeFileOptions, warn};
use super::images::{ImageResolver, ResolveImage, tag_replacing_build};
use super::objects::KnownObjects;
use super::project_files::{ProjectFiles, missing_paths};
use super::prune::{self, Orphan};
use super::state::StackState;
use super::upload::Upload;
use super::versions::SecretVersions;
use super::{dry_run, git, port_transfer, retry, risks};
use crate::difference::{Difference, diff_json, without_ids};
use crate::revision;
use crate::risk::{RiskOptions, RiskReport};
use crate::service::schedule;

/// Flags that `stack deploy` and `stack plan` share.
#[derive(Debug, Args)]
pub(super) struct DeployOptions {
    /// The name of the stack
    pub stack: String,
    #[command(flatten)]
    files: ComposeFileOptions,
    /// Replaces `files`.
    #[arg(skip)]
    pub upload: Option<Upload>,
    /// Build the images of the services that have `build`
    #[arg(long)]
    build: bool,
    /// Build on this node (default: one that is labelled as builder, or else the manager)
    #[arg(long, value_name = "NODE", requires = "build")]
    build_node: Option<String>,
    /// Remove services, networks, secrets and configs that are no longer in the files
    #[arg(long)]
    prune: bool,
    /// Keep the present number of replicas of existing services, whatever the files say
    #[arg(long)]
    keep_replicas: bool,
    /// Query the registry to resolve image digests and supported platforms
    #[arg(long, value_name = "WHEN", default_value = "always")]
    resolve_image: ResolveImage,
    #[command(flatten)]
    risks: RiskOptions,
}

/// The input of a plan.
pub(super) struct BuiltProject {
    stack: Stack,
    info: Info,
    built: BTreeMap<String, BuiltImage>,
    host_path_warnings: Vec<Problem>,
}

/// The changes that a deployment makes.
pub(super) struct DeploymentPlan {
    pub stack: Stack,
    pub current: StackState,
    pub networks: Vec<NetworkCreate>,
    pub versions: SecretVersions,
    pub files: ProjectFiles,
    pub services: Vec<ServiceChange>,
    /// Services that are no longer in the compose files.
    pub removed: Vec<Service>,
    /// Networks, secrets and configs that are no longer in the compose files.
    pub orphans: Vec<Orphan>,
    /// A fingerprint of the stack's current state, for `--check-index`.
    pub fingerprint: String,
    pub risks: RiskReport,
}

/// A service to create, update or keep.
pub(super) struct ServiceChange {
    /// The current service; `None` if it is to be created.
    pub current: Option<Service>,
    pub spec: ServiceSpec,
    /// The differences to the current spec; empty if the service is unchanged.
    pub differences: Vec<Difference>,
    /// The ports that another service of the stack has to release first.
    pub transferred_ports: Vec<PortConfig>,
    /// Set if the service is written although it is unchanged, since an earlier deployment of it has failed.
    pub is_retried: bool,
}

impl ServiceChange {
    pub(super) fn is_written(&self) -> bool {
        self.current.is_none() || !self.differences.is_empty() || self.is_retried
    }
}

impl DeploymentPlan {
    /// Returns a message for each service that cannot be deployed without `--build`.
    pub(super) fn missing_builds(&self) -> Vec<String> {
        let stack = &self.stack;
        if !stack.builds.is_empty() {
            return Vec::new();
        }
        let messages = stack.services.iter().filter_map(|desired| {
            let current = self.current.service(&desired.spec.name)?;
            let tag = tag_replacing_build(&current.spec, &desired.spec, &stack.buildable_images)?;
            Some(format!(
                "service {} needs --build, since its build has not assigned the tag {tag}: add --build, or name and \
                 build the image as localhost:5000/stacks/{}/NAME",
                desired.spec.name, stack.name
            ))
        });
        messages.collect()
    }
}

impl DeployOptions {
    /// Returns the Git commit of the directory with the first compose file.
    pub(super) async fn commit(&self) -> Option<String> {
        git::commit(&self.files.directory()?).await
    }

    /// Returns `true` if the history of that directory is known to lack a commit.
    pub(super) async fn lacks_commit(&self, commit: &str) -> bool {
        let Some(directory) = self.files.directory() else { return false };
        git::lacks_commit(&directory, commit).await
    }

    /// Loads the compose files, and builds their images. Also returns the state of the stack after the builds.
    pub(super) async fn load(
        &self,
        context: &mut Context,
        is_quiet: bool,
    ) -> Result<(BuiltProject, StackState)> {
        let builds = if self.build { BuildMode::Execute } else { BuildMode::Skip };
        let stack = match &self.upload {
            Some(upload) => upload.stack(context, &self.stack)?,
            None => self.files.stack(context, &self.stack, builds).await?,
        };
        let placement = async {
            if stack.builds.is_empty() {
                return None;
            }
            Some(Placement::resolve(context, Some(self.stack.as_str()), self.build_node.as_deref()).await)
        };
        // The errors of the other requests are less helpful than that of a node which is no manager.
        let others = async { anyhow::Ok(tokio::join!(StackState::fetch(context, &self.stack), placement)) };
        let (info, (state, placement)) = future::try_join(manager_info(context), Box::pin(others)).await?;
        let mut project =
            BuiltProject { stack, info, built: BTreeMap::new(), host_path_warnings: Vec::new() };
        let state = state?;
        if self.keep_replicas {
            let services = project.stack.services.iter_mut();
            let existing = services.filter(|service| state.service(&service.spec.name).is_some());
            for mode in existing.filter_map(|service| service.spec.mode.replicated.as_mut()) {
                mode.replicas = None;
            }
        }
        let Some(placement) = placement else {
            project.host_path_warnings =
                missing_paths::warnings(context, &project.stack, &project.info).await;
            return Ok((project, state));
        };
        // Builds move tags of the cluster, so errors and refused risks come first.
        let (checked, warnings) = future::join(
            Box::pin(self.check(context, &project, state)),
            missing_paths::warnings(context, &project.stack, &project.info),
        )
        .await;
        project.host_path_warnings = warnings;
        checked?;
        let references =
            build_cli::build_stack(context, &placement?, &project.stack.builds, is_quiet).await?;
        let (built, state) = tokio::try_join!(
            build_cli::inspect_images(context, &references),
            StackState::fetch(context, &self.stack)
        )?;
        project.built = built;
        Ok((project, state))
    }

    /// Plans without output, since the final plan prints the same warnings.
    async fn check(&self, context: &Context, project: &BuiltProject, mut state: StackState) -> Result<()> {
        let mut silent = without_output(context);
        let mut known = KnownObjects::new(&self.stack, &state);
        loop {
            let images = ImageResolver::before_builds(self.resolve_image, &project.stack.builds);
            match self.compare(&mut silent, project.stack.clone(), &project.info, state, images).await {
                Ok(_) => return Ok(()),
                Err(error) => state = known.state_for_retry(context).await.ok_or(error)?,
            }
        }
    }

    /// Computes the difference between a project and the cluster, and checks that the manager would accept it.
    pub(super) async fn plan(
        &self,
        context: &mut Context,
        project: &BuiltProject,
        state: StackState,
        is_quiet: bool,
    ) -> Result<DeploymentPlan> {
        warn(context, &project.host_path_warnings);
        let images = ImageResolver::new(self.resolve_image, project.built.clone());
        let plan = self.compare(context, project.stack.clone(), &project.info, state, images).await?;
        if !is_quiet {
            for change in &plan.services {
                schedule::print_preview(context, &change.spec, change.current.as_ref());
            }
        }
        Ok(plan)
    }

    /// Returns the services that the files no longer have. Without `--prune`, it only names them.
    fn services_to_remove(&self, context: &mut Context, stack: &Stack, state: &StackState) -> Vec<Service> {
        let is_missing =
            |service: &&Service| stack.services.iter().all(|desired| desired.spec.name != service.spec.name);
        let missing = state.services.iter().filter(is_missing);
        if self.prune {
            return missing.cloned().collect();
        }
        let mut names: Vec<&str> = missing.map(|service| service.spec.name.as_str()).collect();
        names.sort_unstable();
        if !names.is_empty() {
            let names = names.join(", ");
            let line =
                format!("Services that are not in the files stay until you deploy with --prune: {names}");
            context.console.write_error_line(&line);
        }
        Vec::new()
    }

    async fn compare(
        &self,
        context: &mut Context,
        mut stack: Stack,
        info: &Info,
        current_state: StackState,
        mut images: ImageResolver,
    ) -> Result<DeploymentPlan> {
        let removed = self.services_to_remove(context, &stack, &current_state);
        risks::accept_copies(context, &self.risks, &mut stack, &current_state, info).await?;
        let files = ProjectFiles::plan(context, &mut stack, &current_state, &removed, info).await?;
        let networks = networks(context, &stack, &current_state).await?;
        let versions = SecretVersions::resolve(context, &stack, &current_state).await?;
        let mut services = Vec::new();
        for desired in &stack.services {
            let current = current_state.service(&desired.spec.name);
            let mut spec = complete_spec(desired, current, &versions)?;
            let current_spec = current.map(|service| &service.spec);
            let replaced =
                current_spec.and_then(|it| tag_replacing_build(it, &desired.spec, &stack.buildable_images));
            if stack.builds.is_empty() && replaced.is_some() {
                // The deployment is refused, so warnings about how nodes get the image do not apply.
                images.pin(&mut without_output(context), &mut spec, current_spec).await?;
            } else {
                images.pin(context, &mut spec, current_spec).await?;
            }
            if let Some(current) = current {
                keep_pause(context, &mut spec, &current.spec);
                compose::export::keep_equivalent(&mut spec, desired, &current.spec);
            }
            services.push(diff_service(current, spec)?);
        }
        port_transfer::find(&mut services);
        retry::find(context, &self.stack, &mut services).await?;
        let fingerprint = fingerprint(&current_state);
        let orphans = if self.prune {
            prune::orphans(&stack, &current_state, &revision::recorded(context, &self.stack).await?)
        } else {
            Vec::new()
        };
        let mut plan = DeploymentPlan {
            stack,
            current: current_state,
            networks,
            versions,
            files,
            services,
            removed,
            orphans,
            fingerprint,
            risks: RiskReport::default(),
        };
        Box::pin(self.validate(context, &mut plan)).await?;
        Ok(plan)
    }

    /// Assesses the risks of a plan, and makes its dry run at the same time.
    async fn validate(&self, context: &Context, plan: &mut DeploymentPlan) -> Result<()> {
        let request = dry_run::request(plan);
        let (assessed, is_accepted) =
            tokio::join!(risks::assess(context, &self.risks, plan), dry_run::is_accepted(context, &request));
        assessed?;
        // An accepted risk adds a label.
        if is_accepted && request == dry_run::request(plan) {
            return Ok(());
        }
        dry_run::check(context, plan).await
    }
}

async fn manager_info(context: &Context) -> Result<Info> {
    let info: Info = context.engine.get(Route::new("/info")).await?;
    if !info.swarm.control_available {
        bail!(
            "this node is not a swarm manager. Use \"drover swarm init\" or \"drover swarm join\" to connect this \
             node to swarm and try again"
        );
    }
    Ok(info)
}

pub(super) fn without_output(context: &Context) -> Context {
    let console = Console::with_streams(Box::new(io::sink()), Box::new(io::sink()), "");
    Context { engine: context.engine.clone(), console }
}

/// Returns the networks to create, or an error if an external network does not exist.
async fn networks(
    context: &mut Context,
    stack: &Stack,
    current_state: &StackState,
) -> Result<Vec<NetworkCreate>> {
    let mut to_create = Vec::new();
    for network in &stack.networks {
        let Network { name, create } = network;
        match create {
            Some(create) => match current_state.networks.iter().find(|existing| existing.name == *name) {
                Some(existing) if adds_encryption(existing, create) => {
                    let text = format!(
                        "network {name} cannot get the option `encrypted`, since networks cannot be changed: encrypt \
                         all networks with 'drover swarm update --data-path-encryption', then omit the option or \
                         rename the network"
                    );
                    bail!(stack.message(ObjectKind::Network, name, &text));
                }
                Some(existing) if !has_settings(existing, create) => {
                    let text = format!(
                        "network {name} keeps its present settings, since networks cannot be changed: rename it, or \
                         remove the stack first"
                    );
                    let warning = stack.message(ObjectKind::Network, name, &text);
                    context.console.write_error_line(&format!("warning: {warning}"));
                }
                Some(_) => {}
                None => to_create.push(create.clone()),
            },
            None => {
                let route =
                    Route::new(format!("/networks/{}", percent_encode_path(name))).with("scope", "swarm");
                match context.engine.get::<NetworkInspect>(route).await {
                    Err(error) if error.is_not_found() => {
                        let text = format!(
                            "network {name:?} is declared as external, but could not be found. You need to create a \
                             swarm-scoped network before the stack is deployed"
                        );
                        bail!(stack.message(ObjectKind::Network, name, &text));
                    }
                    result => drop(result?),
                }
            }
        }
    }
    Ok(to_create)
}

/// Returns `true` if a file asks for encryption that the network does not require. A warning is not enough for that.
fn adds_encryption(network: &NetworkInspect, wanted: &NetworkCreate) -> bool {
    wanted
        .options
        .keys()
        .any(|key| key.eq_ignore_ascii_case("encrypted") && !network.options.contains_key(key))
}

/// Returns `true` if a network has the settings that a file asks for. Managers add options and a subnet of their own.
fn has_settings(network: &NetworkInspect, wanted: &NetworkCreate) -> bool {
    let mut pools = wanted.ipam.iter().flat_map(|ipam| &ipam.config);
    (network.internal, network.attachable) == (wanted.internal, wanted.attachable)
        && wanted.options.iter().all(|(key, value)| network.options.get(key) == Some(value))
        && wanted.labels.iter().all(|(key, value)| network.labels.get(key) == Some(value))
        && pools.all(|pool| network.ipam.config.iter().any(|existing| existing.subnet == pool.subnet))
}

/// Completes a spec with data that is not in compose files: ids, and manual changes such as a scale.
fn complete_spec(
    desired: &compose::Service,
    current: Option<&Service>,
    versions: &SecretVersions,
) -> Result<ServiceSpec> {
    let mut spec = desired.spec.clone();
    let container = spec.task_template.container_spec.get_or_insert_default();
    let resolve = |kind: SecretKind, reference: &FileReference| {
        let FileReference { name, file, uid, gid, mode } = reference.clone();
        let (name, id) = versions.resolved.get(&(kind, name)).cloned().unwrap_or_default();
        (name, id, Some(FileTarget { name: file, uid, gid, mode }))
    };
    let secrets = desired.secrets.iter().map(|reference| resolve(SecretKind::Secret, reference));
    container.secrets = secrets
        .map(|(secret_name, secret_id, file)| SecretReference { file, secret_id, secret_name })
        .collect();
    let configs = desired.configs.iter().map(|reference| resolve(SecretKind::Config, reference));
    container.configs = configs
        .map(|(config_name, config_id, file)| ConfigReference { file, config_id, config_name, runtime: None })
        .collect();
    let version_of =
        |name: &str| Some(versions.resolved.get(&(SecretKind::Secret, name.to_owned()))?.0.clone());
    ::route::rename_certificate_secrets(&mut spec.labels, version_of);
    if let Some(current) = current {
        spec.task_template.force_update = current.spec.task_template.force_update;
        if !desired.has_replicas() && current.spec.mode.replicated.is_some() {
            spec.mode.clone_from(&current.spec.mode);
        }
        if !spec.labels.contains_key(label::ACCEPT_RISKS.name) {
            Risk::copy_acceptances(&current.spec.labels, &mut spec.labels);
        }
        keep_slot_volumes(&mut spec, &current.spec);
        keep_autoscaled_replicas(&mut spec, &current.spec);
    }
    Ok(spec)
}

/// Keeps `--anonymous-volumes slot` unless the file has a value: without it, replicas start without their data.
fn keep_slot_volumes(spec: &mut ServiceSpec, current: &ServiceSpec) {
    let labels = model::ServiceLabels::from(current.labels.clone());
    if labels.extensions().task.anonymous_volumes == model::AnonymousVolumes::Slot {
        spec.labels.entry(label::ANONYMOUS_VOLUMES.name.to_owned()).or_insert_with(|| "slot".to_owned());
    }
}

/// Keeps the pause of a schedule that a command has set, with a warning.
fn keep_pause(context: &mut Context, spec: &mut ServiceSpec, current: &ServiceSpec) {
    if flags::service::pause::keep(&mut spec.labels, &current.labels) {
        let name = &spec.name;
        context.console.write_error_line(&format!(
            "warning: the schedule of service {name} stays paused: resume it with `drover service update \
             --schedule-paused=false {name}`"
        ));
    }
}

/// Keeps the present number of replicas of an autoscaled service: `replicas` in a file is only its first one.
fn keep_autoscaled_replicas(spec: &mut ServiceSpec, current: &ServiceSpec) {
    if let (Some(bounds), Some(mode), Some(current)) =
        (spec.autoscale_bounds(), &mut spec.mode.replicated, current.mode.replicated)
    {
        mode.replicas = current.replicas.map(|replicas| replicas.clamp(bounds.min, bounds.max));
    }
}

/// Computes the difference between a service and its new spec.
pub(super) fn diff_service(current: Option<&Service>, spec: ServiceSpec) -> Result<ServiceChange> {
    let mut differences = Vec::new();
    if let Some(current) = current {
        let current_json = serde_json::to_value(without_ids(&current.spec))?;
        let desired_json = serde_json::to_value(without_ids(&spec).normalized_for(&current.spec)?)?;
        diff_json(String::new(), &current_json, &desired_json, &mut differences);
    }
    Ok(ServiceChange {
        current: current.cloned(),
        spec,
        differences,
        transferred_ports: Vec::new(),
        is_retried: false,
    })
}

/// Returns a fingerprint that changes with any object of the stack. It is FNV-1a, which is short and needs no library.
pub(super) fn fingerprint(current_state: &StackState) -> String {
    let mut lines: Vec<String> = Vec::new();
    for service in &current_state.services {
        let mut spec = service.spec.clone();
        // A deployment keeps this number, whatever it is by then.
        spec.mode.replicated.take_if(|_| service.spec.autoscale_bounds().is_some());
        lines.push(format!("{} {}", service.id, serde_json::to_string(&spec).unwrap_or_default()));
    }
    lines.extend(current_state.networks.iter().map(|network| network.id.clone()));
    lines.extend(current_state.secrets.iter().chain(&current_state.configs).map(|secret| secret.id.clone()));
    lines.sort();
    let hash = lines.join("\n").bytes().fold(0xcbf2_9ce4_8422_2325_u64, |hash, byte| {
        (hash ^ u64::from(byte)).wrapping_mul(0x0000_0100_0000_01b3)
    });
    format!("{hash:016x}")
}
