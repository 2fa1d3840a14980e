//! Creation and removal of networks.

use std::collections::BTreeSet;
use std::sync::Arc;

use allocator::AllocationError;
use authorization::Operation;
use model::{
    EndpointSpec, FailureAction, Meta, Network, NetworkId, NetworkSpec, Service, ServiceSpec, TaskSpec,
    TaskTemplateId, UpdateState,
};
use store::{Change, Key, View};

use crate::{Control, Error, data_path, error::ErrorKind, find, unsupported};

/// The names of predefined networks, and the name that stands for the default one.
const RESERVED_NAMES: [&str; 4] = ["bridge", "host", "none", "default"];
/// The label with which Swarm marks its predefined networks.
const PREDEFINED_LABEL: &str = "com.docker.swarm.predefined";

impl Control {
    /// Creates a network and returns its id.
    pub async fn create_network(&self, spec: NetworkSpec) -> Result<NetworkId, Error> {
        let id = NetworkId::from_bits(rand::random());
        self.proposer.update(|view| create_changes(view, id, spec.clone())).await.map(|_| id)
    }

    /// Removes an unused network and returns its id.
    pub async fn remove_network(&self, name: &str) -> Result<NetworkId, Error> {
        let mut removed = None;
        self.proposer
            .update(|view| {
                let network = find::network(view, name)?;
                self.proposer.authorize(view, Operation::Edit(&Arc::clone(network).into()))?;
                check_unused(view, network)?;
                removed = Some(network.id);
                Ok::<_, Error>(vec![Change::Delete(Key::Network(network.id), network.meta.version)])
            })
            .await?;
        removed.ok_or_else(|| Error::not_found("network", name))
    }

    /// Removes all unused networks that the filter selects, and returns their names. The ingress network is kept.
    pub async fn prune_networks(&self, filter: impl Fn(&Network) -> bool) -> Result<Vec<String>, Error> {
        let view = self.linearizable_view().await?;
        let matching = view.networks().filter(|network| !network.spec.ingress && filter(network));
        let mut removed = Vec::new();
        for network in matching.filter(|network| check_unused(&view, network).is_ok()) {
            match self.remove_network(&network.id.to_string()).await {
                Ok(_) => removed.push(network.spec.name.clone()),
                // It was used or removed concurrently.
                Err(error) if matches!(error.kind, ErrorKind::FailedPrecondition | ErrorKind::NotFound) => {}
                Err(error) => return Err(error),
            }
        }
        Ok(removed)
    }
}

/// Returns the changes that create a network.
pub(crate) fn create_changes(view: &View, id: NetworkId, spec: NetworkSpec) -> Result<Vec<Change>, Error> {
    spec.validate()?;
    unsupported::check_network(&spec)?;
    data_path::check_network(view, &spec)?;
    check_conflicts(view, &spec)?;
    let meta = Meta::default();
    let network =
        Network { id, meta, spec, subnet: None, vni: None, last_address: None, attachments: Vec::new() };
    // Writing the cluster object makes concurrent requests for the same subnet conflict, so that one of them is
    // checked again.
    let has_requirements = !network.spec.ipam.pools.is_empty() || !network.spec.driver_opts.is_empty();
    let cluster = view.cluster().filter(|_| has_requirements);
    let cluster_change = cluster.map(|cluster| Change::Put(Arc::clone(cluster).into()));
    Ok([Change::Put(network.into())].into_iter().chain(cluster_change).collect())
}

/// Returns `true` if the network is the ingress network, or a service, task or standalone container uses it.
pub fn is_used(view: &View, network: &Network) -> bool {
    network.spec.ingress || check_unused(view, network).is_err()
}

/// Refuses a network that conflicts with existing ones.
fn check_conflicts(view: &View, spec: &NetworkSpec) -> Result<(), Error> {
    let name = &spec.name;
    let refuse = |kind, text: String| Err(Error::new(kind, text));
    if RESERVED_NAMES.contains(&name.as_str()) {
        let text = format!("{name} is a pre-defined network and cannot be created");
        return refuse(ErrorKind::PermissionDenied, text);
    }
    if spec.labels.contains_key(PREDEFINED_LABEL) {
        let text = format!(
            "label {PREDEFINED_LABEL} is for internally created predefined networks and cannot be applied by users"
        );
        return refuse(ErrorKind::PermissionDenied, text);
    }
    if let Some(existing) = view.network_by_name(name) {
        let text = format!("network with name {} already exists", existing.spec.name);
        return refuse(ErrorKind::AlreadyExists, text);
    }
    if let Some(existing_ingress) = view.ingress_network().filter(|_| spec.ingress) {
        return refuse(
            ErrorKind::AlreadyExists,
            format!("ingress network ({}) is already present", existing_ingress.id),
        );
    }
    if !spec.is_overlay() {
        return Ok(());
    }
    match allocator::check_network(view, spec) {
        Ok(()) => Ok(()),
        Err(AllocationError::SubnetTaken(reason)) => refuse(
            ErrorKind::Invalid,
            format!(
                "invalid pool request: Pool overlaps with other one on this address space: network {name} {reason}"
            ),
        ),
        Err(AllocationError::PoolsExhausted(reason)) => refuse(
            ErrorKind::FailedPrecondition,
            format!(
                "could not find an available, non-overlapping IPv4 address pool among the defaults to assign to the \
                 network: network {name} {reason}"
            ),
        ),
        Err(AllocationError::VniUnavailable(reason)) => {
            refuse(ErrorKind::Invalid, format!("network {name} {reason}"))
        }
    }
}

/// Returns an error that names a user of the network, if there is one.
fn check_unused(view: &View, network: &Network) -> Result<(), Error> {
    let refuse = |text: String| Err(Error::new(ErrorKind::FailedPrecondition, text));
    let name = &network.spec.name;
    let present = view.services().find(|service| service_uses(service, network)).map(|service| &service.spec);
    let queued = || view.queued_specs().find(|spec| uses_network(&spec.task, &spec.endpoint, network));
    if let Some(spec) = present.or_else(queued) {
        let service = &spec.name;
        if network.spec.ingress {
            return refuse(format!(
                "{name} network cannot be removed because service {service} depends on it"
            ));
        }
        return refuse(format!("network {name} is in use by service {service}"));
    }
    if let Some(attachment) = network.attachments.first() {
        let node = view.node(attachment.node).and_then(|node| node.description.as_ref());
        let node = node.map_or_else(|| attachment.node.to_string(), |node| node.hostname.clone());
        let container = attachment.names.first().unwrap_or(&attachment.container);
        return refuse(format!("network {name} is in use by container {container} on node {node}"));
    }
    match find_task_on(view, network) {
        Some(task) => refuse(format!("network {name} is in use by task {task}")),
        None => Ok(()),
    }
}

/// Returns `true` if the service uses the network, in its present spec or in one to which a running update may roll
/// back.
fn service_uses(service: &Service, network: &Network) -> bool {
    let may_roll_back = service.update_status.as_ref().is_some_and(|status| match status.state {
        UpdateState::Updating | UpdateState::Paused | UpdateState::RollbackStarted => true,
        UpdateState::Completed | UpdateState::RollbackPaused | UpdateState::RollbackCompleted => false,
    });
    let previous = service
        .revisions
        .earlier()
        .filter(|_| may_roll_back && former_specs_count(service, network))
        .map(|previous| &*previous.spec);
    let names = |spec: &ServiceSpec| uses_network(&spec.task, &spec.endpoint, network);
    service.active_specs().any(names) || previous.into_iter().any(names)
}

/// Returns `true` if former specs and outdated tasks of a service keep a network in use. Published ports end with the
/// spec that has them, so that only an automatic rollback needs the ingress network.
fn former_specs_count(service: &Service, network: &Network) -> bool {
    let policy = service.spec.update_policy(service.rollout_defaults());
    !network.spec.ingress || policy.failure_action == FailureAction::Rollback
}

fn uses_network(task: &TaskSpec, endpoint: &EndpointSpec, network: &Network) -> bool {
    let id = network.id.to_string();
    (network.spec.ingress && endpoint.needs_ingress_network())
        || task
            .networks
            .iter()
            .any(|attachment| attachment.target == id || attachment.target == network.spec.name)
}

/// Returns the name of an active task that uses the network. Tasks of removed services are ignored.
fn find_task_on(view: &View, network: &Network) -> Option<String> {
    let specs = view.templates().filter(|spec| uses_network(&spec.task, &spec.endpoint, network));
    let specs: BTreeSet<TaskTemplateId> = specs.map(|spec| spec.id).collect();
    let services: BTreeSet<_> = specs.iter().map(|spec| spec.service).collect();
    let services = services.into_iter().filter_map(|service| view.service(service));
    services.filter(|service| former_specs_count(service, network)).find_map(|service| {
        let mut tasks = view.tasks_of_service(service.id);
        let task = tasks.find(|task| task.is_live() && specs.contains(&task.template_id()))?;
        Some(format!("{}.{}.{}", service.spec.name, task.slot, task.id))
    })
}
