//! Conversion of services.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use crate::edit;
use crate::swarm_state::State;
use crate::view::{View, text};
use engine_json::ServiceSpec;
use serde::Deserialize;
use serde_json::Value;

use crate::finding::Findings;
use crate::json::{import_id, switch_record};
use crate::task::{Task, TaskState};
use crate::volume::{self, Inventory, Storage};
use crate::{
    Cluster, Level, Node, Options, Plan, advice, firewall, image, network, progress, risk, slot, template,
    time_zone,
};

pub(crate) const DOCKER_SOCKETS: [&str; 2] = ["/run/docker.sock", "/var/run/docker.sock"];
pub(crate) const DROVER_SOCKET: &str = "/run/drover.sock";

/// The container of a task in dockerd, and its node.
pub(crate) type RunningContainer<'a> = (&'a Node, &'a engine_json::import::Container);

/// A service of the swarm.
#[derive(Clone, Default)]
pub struct Service {
    pub swarm_id: String,
    pub name: String,
    /// The body of the request that creates it. It is complete once its secrets, configs and image exist.
    pub spec: Value,
    /// The header `X-Registry-Auth` of that request.
    pub registry_auth: Option<String>,
    /// The name of its image in Swarm.
    pub image: String,
    /// Whether its image has a digest in Drover.
    pub is_pinned: bool,
    /// The ids in Swarm of the nodes that have run its tasks.
    pub image_nodes: Vec<String>,
    /// Its id in Drover, if it has been created there.
    pub id: Option<String>,
    /// Set for a job that has ended, which is not created.
    pub is_skipped: bool,
    /// Whether it is enabled in both clusters or in neither.
    pub(crate) is_partial: bool,
    /// Whether a switch has stopped it in Swarm.
    pub(crate) is_stopped: bool,
    /// The number of its running tasks in Swarm.
    pub running: usize,
    /// The nodes on which its tasks have to stop.
    pub(crate) nodes: Vec<String>,
    /// The indexes in [`Plan::objects`] of what it refers to.
    pub(crate) objects: Vec<usize>,
    pub(crate) storage: Storage,
    pub(crate) findings: Findings,
}

impl Service {
    /// Returns `true` if a spec in Drover was imported from this service.
    pub fn is_origin_of(&self, spec: &Value) -> bool {
        import_id(spec) == Some(&self.swarm_id)
    }

    /// Returns the refusal for a service of Drover that has only its name.
    pub fn name_conflict(&self) -> String {
        format!(
            "Drover has another service of this name: remove it. If it replaces the one of Swarm, run \
             'drover service update --label-add {}={} {}'",
            label::IMPORT_ID.name,
            self.swarm_id,
            self.name
        )
    }
}

/// Converts all services, and returns them in the order of their names.
pub(crate) fn convert_all(state: &State, cluster: &Cluster, plan: &Plan, options: Options) -> Vec<Service> {
    let mut tasks: BTreeMap<&str, Vec<&Value>> = BTreeMap::new();
    for task in &state.tasks {
        tasks.entry(task.json.object_view().service_id()).or_default().push(&task.json);
    }
    let (mut objects, mut existing, mut order) = (BTreeMap::new(), BTreeMap::new(), BTreeMap::new());
    objects.extend(plan.objects.iter().map(|object| object.swarm_id.as_str()).zip(0..));
    existing.extend(cluster.services.iter().map(|service| (service.object_view().spec().name(), service)));
    order.extend(state.services.iter().map(crate::swarm_state::Object::name).zip(0_usize..));
    let mut containers: BTreeMap<&str, Vec<RunningContainer<'_>>> = BTreeMap::new();
    for node in &plan.nodes {
        for container in node.dockerd.iter().flat_map(|dockerd| &dockerd.containers).filter(|it| it.started) {
            containers.entry(&container.service_id).or_default().push((node, container));
        }
    }
    let converter = Converter {
        cluster,
        plan,
        options,
        tasks,
        containers,
        objects,
        existing,
        other_users: volume::selection::other_users(cluster),
        network_names: state.networks.iter().map(|network| (network.id.as_str(), network.name())).collect(),
        ingress: plan.objects.iter().position(|object| object.body.network_view().ingress()),
        time_zones: time_zone::of_schedulers(state, cluster),
        inventory: Inventory::new(cluster, plan),
    };
    order.into_values().map(|index| converter.convert(&state.services[index])).collect()
}

struct Converter<'a> {
    cluster: &'a Cluster,
    plan: &'a Plan,
    options: Options,
    /// By the id of their service.
    tasks: BTreeMap<&'a str, Vec<&'a Value>>,
    /// By the id of their service.
    containers: BTreeMap<&'a str, Vec<RunningContainer<'a>>>,
    /// The indexes in the plan, by the id in Swarm.
    objects: BTreeMap<&'a str, usize>,
    /// The services of Drover, by name.
    existing: BTreeMap<&'a str, &'a Value>,
    other_users: volume::selection::UsersBySource<'a>,
    /// By the id in Swarm.
    network_names: BTreeMap<&'a str, &'a str>,
    /// The index of the ingress network in the plan.
    ingress: Option<usize>,
    /// The time zones of the instances of swarm-cronjob.
    time_zones: BTreeSet<String>,
    inventory: Inventory<'a>,
}

impl Converter<'_> {
    fn convert(&self, source: &crate::swarm_state::Object) -> Service {
        let mut findings = Findings::with_unknown_fields("service", source);
        let stored = self.tasks.get(source.id.as_str()).into_iter().flatten();
        let decoded: Vec<Task> =
            stored.filter_map(|task| findings.ok_or_refuse(Task::deserialize(*task))).collect();
        let tasks: &[&Task] = &Vec::from_iter(&decoded);
        let containers = self.containers.get(source.id.as_str()).map_or(&[][..], Vec::as_slice);
        let mut service = Service {
            swarm_id: source.id.clone(),
            name: source.name().into(),
            spec: source.json.object_view().spec().json().clone(),
            registry_auth: source.registry_auth.clone(),
            image: source.json.object_view().spec().task_template().container_spec().image().into(),
            is_skipped: !self.options.completed_jobs && is_ended_job(&source.json, tasks),
            findings,
            ..Service::default()
        };
        edit::Spec(&mut service.spec).remove_label(label::IMPORT_STATE.name);
        advice::check(&source.json, tasks, self.cluster, &mut service);
        crate::traefik::check(&mut service);
        edit::Spec(&mut service.spec).set_label(label::IMPORT_ID.name, &source.id);
        match self.existing.get(source.name()) {
            Some(it) if service.is_origin_of(it.object_view().spec().json()) => {
                service.id = Some(it.object_view().id().into())
            }
            Some(_) => service.refuse(&service.name_conflict()),
            None => {}
        }
        let imported = self.existing.get(source.name()).copied().filter(|_| service.id.is_some());
        progress::check(&source.json, imported, tasks, &mut service);
        progress::track_spec(&source.json, imported, &mut service);
        self.convert_networks(&mut service);
        self.convert_secrets(&mut service);
        self.convert_constraints(&mut service);
        keep_assigned_ports(&source.json, &mut service);
        replace_docker_socket(&mut service);
        time_zone::keep(&self.time_zones, &mut service);
        firewall::check(self.plan, &mut service);
        let spec = validate(&mut service);
        if service.is_skipped {
            report_skipped(&source.json, tasks, &mut service);
        } else if service.id.is_none()
            && service.spec.spec_view().mode().replicated().replicas() != Some(0)
            // After a stop, the record decides for how many tasks a switch waits.
            && switch_record(&source.json).is_none_or(|record| record.running == 0)
            && !tasks.iter().any(|task| is_running(task))
            && has_failed(&source.json, tasks)
        {
            let message = "its tasks fail in Swarm, so the switch does not wait for them to run in Drover";
            service.findings.add(Level::Warning, message);
        }
        if let Some(spec) = spec {
            let slots = slot::find(&spec, tasks, service.is_stopped, self.plan);
            template::check(&spec, &slots, &self.inventory.candidates, self.plan, &mut service);
            service.storage = volume::locate(&source.json, &spec, &slots, &self.inventory, &mut service);
        }
        volume::selection::check_other_users(&self.other_users, &mut service);
        self.find_nodes(tasks, &mut service);
        image::convert(self.plan, self.cluster, containers, &mut service);
        volume::anonymous::check(self.plan, containers, &mut service);
        risk::downgrade_unavoidable(&mut service);
        service
    }

    /// Refers to networks by name, which is valid before and after they are created.
    fn convert_networks(&self, service: &mut Service) {
        edit::Spec(&mut service.spec).move_legacy_networks();
        for attachment in edit::Spec(&mut service.spec).networks().items() {
            let id = attachment.attachment_view().target();
            service.objects.extend(self.objects.get(id));
            match self.network_names.get(id) {
                Some(&name) => edit::Attachment(attachment).set_target(name),
                None => service.findings.add(Level::Refused, &format!("Swarm has no network {id}")),
            }
        }
        if network::uses_ingress(&service.spec) {
            service.objects.extend(self.ingress);
        }
    }

    fn convert_secrets(&self, service: &mut Service) {
        let Service { spec, findings, objects, .. } = service;
        let mut id_in_drover = |field: &str, id: Option<&str>| {
            let index = id.and_then(|id| self.objects.get(id));
            if index.is_none() {
                findings.add(Level::Refused, &format!("Swarm has no {field} {}", Value::from(id)));
            }
            objects.extend(index);
            let id = index.map(|index| self.plan.objects[*index].id.as_str()).filter(|id| !id.is_empty());
            // An object that is yet to be created needs any valid id.
            id.map_or_else(|| model::SecretId::from_bits(0).to_string(), String::from)
        };
        for reference in edit::Spec(spec).secrets().items() {
            let id = id_in_drover("SecretID", reference.reference_view().secret_id());
            edit::Reference(reference).set_secret_id(id);
        }
        for reference in edit::Spec(spec).configs().items() {
            let id = id_in_drover("ConfigID", reference.reference_view().config_id());
            edit::Reference(reference).set_config_id(id);
        }
    }

    fn convert_constraints(&self, service: &mut Service) {
        for constraint in edit::Spec(&mut service.spec).constraints().items() {
            let old = text(constraint).to_owned();
            let operator = if old.contains("==") { "==" } else { "!=" };
            // Swarm compares keys and values in any case.
            let parts =
                old.split_once(operator).filter(|(key, _)| key.trim().eq_ignore_ascii_case("node.id"));
            let Some(node) = parts.and_then(|(_, id)| self.plan.node(&id.trim().to_ascii_lowercase())) else {
                continue;
            };
            let new = match &node.id {
                Some(id) => format!("node.id{operator}{id}"),
                None => format!("node.hostname{operator}{}", node.hostname),
            };
            let message =
                format!("TaskTemplate.Placement.Constraints: {old} becomes {new} (node {})", node.hostname);
            service.findings.add(Level::Changed, &message);
            *constraint = new.into();
        }
    }

    fn find_nodes(&self, tasks: &[&Task], service: &mut Service) {
        for task in tasks {
            let Some(node) = self.plan.node(task.node()) else { continue };
            service.running += usize::from(is_running(task));
            if has_started(task) {
                push_new(&mut service.image_nodes, &node.swarm_id);
            }
            // A node that is down may still run a task that was replaced, which matters only if it writes.
            if !has_ended(task) && (node.is_ready || service.storage.is_used) {
                push_new(&mut service.nodes, &node.swarm_id);
            }
        }
    }
}

/// Replaces the findings of a job that is not created.
fn report_skipped(source: &Value, tasks: &[&Task], service: &mut Service) {
    service.findings.list.clear();
    let (level, outcome) = match tasks {
        [] => (Level::Ignored, "has no tasks"),
        _ if has_failed(source, tasks) => (Level::Warning, "has failed"),
        _ => (Level::Ignored, "has completed"),
    };
    let message =
        format!("the job {outcome}, and is not created: --completed-jobs creates it, which runs it again");
    service.findings.add(level, &message);
}

pub(crate) fn push_new(list: &mut Vec<String>, item: &str) {
    if !list.iter().any(|other| other == item) {
        list.push(item.into());
    }
}

/// Returns `true` if a task runs, and is not being stopped.
pub fn is_running(task: &Task) -> bool {
    task.status.state == TaskState::Running && task.desired_state == TaskState::Running
}

pub(crate) fn is_desired_running_or_ready(task: &Task) -> bool {
    matches!(task.desired_state, TaskState::Running | TaskState::Ready)
}

pub(crate) fn has_started(task: &Task) -> bool {
    matches!(
        task.status.state,
        TaskState::Starting
            | TaskState::Running
            | TaskState::Complete
            | TaskState::Shutdown
            | TaskState::Failed
            | TaskState::Orphaned
    ) && task.status.container_status.as_ref().is_some_and(|status| !status.container_id.is_empty())
}

/// Returns `true` if a task is in a terminal state.
pub fn has_ended(task: &Task) -> bool {
    matches!(
        task.status.state,
        TaskState::Complete
            | TaskState::Shutdown
            | TaskState::Failed
            | TaskState::Rejected
            | TaskState::Remove
            | TaskState::Orphaned
    )
}

/// Returns `true` for the spec of a replicated or global job.
pub fn is_job(spec: &Value) -> bool {
    spec.spec_view().mode().replicated_job().is_object() || spec.spec_view().mode().global_job().is_object()
}

fn is_ended_job(service: &Value, tasks: &[&Task]) -> bool {
    is_job(service.object_view().spec().json())
        && !advice::is_cronjob(service.object_view().spec().json())
        && tasks.iter().all(|task| has_ended(task) && task.desired_state != TaskState::Ready)
}

/// Returns `true` if the last task that has ended in some slot has failed. Earlier runs of a job do not count.
fn has_failed(service: &Value, tasks: &[&Task]) -> bool {
    let iteration = service.object_view().job_status_job_iteration().index();
    let mode = service.object_view().spec().mode();
    let is_global = mode.global().is_object() || mode.global_job().is_object();
    let mut last: BTreeMap<(u64, &str), &Task> = BTreeMap::new();
    for &task in tasks
        .iter()
        .filter(|task| has_ended(task) && task.job_iteration.as_ref().map_or(0, |it| it.index) == iteration)
    {
        let node = if is_global { task.node() } else { "" };
        let newest = last.entry((task.slot, node)).or_insert(task);
        if task.created_at > newest.created_at {
            *newest = task;
        }
    }
    last.values().any(|task| {
        matches!(task.status.state, TaskState::Failed | TaskState::Rejected | TaskState::Orphaned)
    })
}

/// Writes the ports that Swarm has chosen into the spec, since clients know them.
fn keep_assigned_ports(source: &Value, service: &mut Service) {
    let is_ingress = |port: &Value| port.port_view().publish_mode() != "host";
    let ports = edit::Spec(&mut service.spec).ports().items();
    for assigned in source.object_view().endpoint().ports().iter().filter(|port| is_ingress(port)) {
        let assigned = assigned.port_view();
        let (target, published) = (assigned.target_port(), assigned.published_port());
        let has_protocol = |port: &Value| port.port_view().protocol() == assigned.protocol();
        if ports.iter().any(|port| has_protocol(port) && port.port_view().published_port() == published) {
            continue;
        }
        let mut unset =
            ports.iter_mut().filter(|port| is_ingress(port) && port.port_view().published_port() == 0);
        if let Some(port) = unset.find(|port| has_protocol(port) && port.port_view().target_port() == target)
        {
            edit::Port(port).set_published_port(published);
            let message =
                format!("EndpointSpec.Ports: {target} is published on {published}, which Swarm has assigned");
            service.findings.add(Level::Changed, &message);
        }
    }
    for port in ports.iter().filter(|port| port.port_view().published_port() == 0) {
        let message = format!(
            "EndpointSpec.Ports: {} is published on a new random port",
            port.port_view().target_port()
        );
        service.findings.add(Level::Warning, &message);
    }
}

/// While dockerd runs, its socket would show a proxy such as Traefik the stopped services of Swarm.
fn replace_docker_socket(service: &mut Service) {
    for mount in edit::Spec(&mut service.spec).mounts().items() {
        let source = mount.mount_view().source();
        if DOCKER_SOCKETS.map(Path::new).contains(&Path::new(source)) {
            let message = format!(
                "TaskTemplate.ContainerSpec.Mounts: the source {source} becomes {DROVER_SOCKET}; change it in compose \
                 files too, as long as dockerd runs"
            );
            service.findings.add(Level::Changed, &message);
            edit::Mount(mount).set_source(DROVER_SOCKET);
        }
    }
}

/// Applies the checks of the API that need no cluster.
fn validate(Service { spec, findings, .. }: &mut Service) -> Option<model::ServiceSpec> {
    if spec.spec_view().task_template().container_spec().json().is_null() {
        findings.add(Level::Refused, "TaskTemplate.Runtime: only services of containers can be run");
        return None;
    }
    let request: ServiceSpec = findings.decode(spec)?;
    let converted = findings.ok_or_refuse(model::ServiceSpec::try_from(request))?;
    findings.ok_or_refuse(converted.unsupported_reason().map_or(Ok(()), Err));
    let driver = spec.spec_view().task_template().log_driver_name();
    if !driver.is_empty() && !model::LogDriver::NAMES.contains(&driver) {
        let names = model::LogDriver::NAMES.join(", ");
        findings.add(
            Level::Refused,
            &format!("TaskTemplate.LogDriver: {driver} is not supported: use one of {names}"),
        );
    }
    Some(converted)
}
