//! Conversion of a project to the objects of a stack, as the docker CLI does it.

mod backup;
mod build;
mod container;
mod dependency;
mod deploy;
mod device;
mod endpoint;
mod ineffective;
mod input_files;
mod labels;
mod link;
mod literal;
mod mount;
mod names;
mod network;
mod routes;
mod secret;
mod swap;
mod triggers;
mod unset_variables;
mod validation;

use std::collections::{BTreeMap, BTreeSet};

use engine_json::{Labels, SecretKind, ServiceSpec, TaskSpec};
use image_reference::Reference;

use self::validation::Validator;
use crate::build::BuildMode;
use crate::host::HostEnvironment;
use crate::location::{Diagnostics, Location, Problem, Problems};
use crate::project::Project;
use crate::stack::{FileReference, IMAGE_LABEL, NAMESPACE_LABEL, Network, ObjectKind, Service, Stack};
use crate::yaml::{Map, Node};

pub(crate) use container::limits_of;
pub(crate) use device::device_text;
pub(crate) use endpoint::ports_of;
pub(crate) use names::object_name;
pub(crate) use network::{NODE_NETWORKS, virtual_ip_text};
pub(crate) use secret::default_uid;

/// The protocol of a published port that does not specify it.
const DEFAULT_PROTOCOL: &str = "tcp";

impl Project {
    /// Converts the project to a stack with this name.
    pub fn stack(&self, name: &str, host: &dyn HostEnvironment) -> Result<Stack, Problems> {
        stack(self, name, host)
    }
}

fn stack(project: &Project, name: &str, host: &dyn HostEnvironment) -> Result<Stack, Problems> {
    let mut diagnostics = Diagnostics::default();
    let file_start = Location::start_of(&project.node.at.file);
    model::check_stack_name(name).map_err(|invalid| file_start.problem(invalid.0))?;
    let service_nodes = project.node.get("services").and_then(Node::fields);
    let Some(service_nodes) = service_nodes.filter(|services| !services.is_empty()) else {
        return Err(file_start
            .problem("there is no service: add one under `services`, or ask for a profile with --profile")
            .into());
    };
    let namespace = Namespace {
        name,
        project: &project.node,
        awaited_completions: dependency::awaited_completions(service_nodes),
    };
    names::check_collisions(service_nodes, &namespace, &mut diagnostics);
    let validator = Validator::default();
    let services = services(service_nodes, &namespace, &validator, &mut diagnostics);
    let used_names = |references: fn(&Service) -> &Vec<FileReference>| -> BTreeSet<&str> {
        services.iter().flat_map(references).map(|reference| reference.name.as_str()).collect()
    };
    let mut secret_names = used_names(|service| &service.secrets);
    secret_names
        .extend(services.iter().flat_map(|service| route::certificate_secret_names(&service.spec.labels)));
    let [(secrets, missing_secrets), (configs, _)] =
        [(SecretKind::Secret, secret_names), (SecretKind::Config, used_names(|service| &service.configs))]
            .map(|(kind, names)| secret::all(kind, &names, &namespace, project, host, &mut diagnostics));
    labels::warn_of_objects(&project.node, &mut diagnostics);
    let networks = network::all(&services, &namespace, &validator, &mut diagnostics);
    let project_mounts = project.mounts(name, host, &mut diagnostics);
    let failure_action =
        project.node.get("x-drover-release").and_then(|release| release.get("failure_action"));
    let failure_action =
        failure_action.and_then(|node| diagnostics.record_error(node.choice(&["pause", "rollback"])));
    diagnostics.finish()?;
    let mut builds = Vec::new();
    if matches!(project.request.builds, BuildMode::Execute | BuildMode::AsNeeded) {
        builds = build::BuildConverter { namespace: &namespace, project, host }
            .all(service_nodes, &mut diagnostics);
        diagnostics.finish()?;
    }
    let definitions = definitions(&namespace, &networks);
    let with_build = service_nodes.values().map(|it| &it.node).filter(|node| node.get("build").is_some());
    let input_files = input_files::all(project, service_nodes, &services, &namespace, host);
    Ok(Stack {
        name: name.to_owned(),
        networks,
        secrets,
        configs,
        services,
        inactive_services: project.inactive_services.iter().map(|key| namespace.scoped(key)).collect(),
        plain_services: plain_services(service_nodes, &namespace),
        pullable_images: build::pullable_images(service_nodes, &builds, host),
        builds,
        buildable_images: with_build.map(|node| node.text_of("image")).collect(),
        default_images: default_images(service_nodes, &namespace),
        failure_action,
        project_mounts,
        replaced_env_file: project.request.stack_variables.as_ref().map(|_| project.scope.dir.join(".env")),
        definitions,
        warnings: diagnostics.warnings,
        interpreted_variables: project.interpreted_variables.clone(),
        variables: unset_variables::facts(project, service_nodes, &namespace),
        input_files,
        missing_secrets,
    })
}

/// Converts and validates all services.
fn services(
    service_nodes: &Map,
    namespace: &Namespace<'_>,
    validator: &Validator,
    diagnostics: &mut Diagnostics,
) -> Vec<Service> {
    let link_aliases = link::aliases(service_nodes, namespace, diagnostics);
    let mut services = Vec::new();
    let mut published = BTreeMap::new();
    for (key, entry) in service_nodes {
        let is_valid_key = diagnostics.record_error(check_key(ObjectKind::Service, key, &entry.at)).is_some();
        let convert = |node: &Node| service(key, node, namespace);
        let Some(mut service) = diagnostics.record_error(convert(&entry.node)) else { continue };
        ineffective::warn(&service, &entry.node, diagnostics);
        triggers::check_dependencies(&entry.node, namespace, diagnostics);
        literal::warn(&service.spec, &entry.node, diagnostics);
        device::warn_of_unused_drivers(&entry.node, diagnostics);
        labels::warn_of_service(&service.spec, entry, diagnostics);
        let has_free_ports =
            diagnostics.record_error(check_ports(key, &service, &entry.node, &mut published)).is_some();
        // These errors would be reported again, in the words of a manager.
        let mut dependencies = entry.node.get("depends_on").and_then(Node::fields).into_iter().flatten();
        let has_valid_dependencies = dependencies
            .all(|(name, _)| name != key && check_key(ObjectKind::Service, name, &entry.at).is_ok());
        if is_valid_key && has_free_ports && has_valid_dependencies {
            diagnostics.record_error(validator.check(entry, |node| Ok(validation::service(&convert(node)?))));
        }
        link_aliases.add_to(key, &mut service);
        services.push(service);
    }
    network::check_addresses(service_nodes, namespace, diagnostics);
    diagnostics.record_error(dependency::check_order(service_nodes));
    services
}

/// Returns the locations of all objects. The implicit default network is located at the start of the file.
fn definitions(namespace: &Namespace<'_>, networks: &[Network]) -> BTreeMap<(ObjectKind, String), Location> {
    let at_start =
        |network: &Network| ((ObjectKind::Network, network.name.clone()), namespace.project.at.clone());
    let mut definitions: BTreeMap<_, _> = networks.iter().map(at_start).collect();
    for kind in [ObjectKind::Service, ObjectKind::Network, ObjectKind::Secret, ObjectKind::Config] {
        let plural = format!("{}s", kind.as_str());
        for (key, entry) in namespace.project.get(&plural).and_then(Node::fields).into_iter().flatten() {
            definitions.insert((kind, namespace.name_of(&plural, key)), entry.at.clone());
        }
    }
    definitions
}

/// Rejects a key that cannot be part of the name of a service or network.
fn check_key(kind: ObjectKind, key: &str, at: &Location) -> Result<(), Problem> {
    let is_valid = key.chars().all(|c| c.is_ascii_alphanumeric() || matches!(c, '-' | '_' | '.'))
        && key.split('.').all(|part| !part.is_empty())
        && key.ends_with(|c: char| c.is_ascii_alphanumeric());
    if is_valid {
        return Ok(());
    }
    Err(at.problem(format!(
        "{key:?} cannot name a {}: use letters, digits, - and _, not at the end",
        kind.as_str()
    )))
}

/// Returns an error if a port is published on every node twice: managers would reject the service.
/// This compares the services of one file; `allocator::check_ports` compares those of the cluster.
fn check_ports<'k>(
    key: &'k str,
    service: &Service,
    node: &Node,
    published: &mut BTreeMap<(u32, String), &'k str>,
) -> Result<(), Problem> {
    let ports = service.spec.endpoint_spec.iter().flat_map(|endpoint| &endpoint.ports);
    for port in ports.filter(|port| port.published_port != 0 && port.publish_mode == "ingress") {
        let number = port.published_port;
        let protocol = if port.protocol.is_empty() { DEFAULT_PROTOCOL } else { &port.protocol };
        if let Some(other) = published.insert((number, protocol.to_owned()), key) {
            let at = node.get("ports").unwrap_or(node);
            return Err(at.problem(format!("port {number} is published by service `{other}` already")));
        }
    }
    Ok(())
}

/// The namespace of a stack, in which its objects are named.
pub(crate) struct Namespace<'a> {
    name: &'a str,
    project: &'a Node,
    /// The services whose completion other services wait for.
    awaited_completions: BTreeSet<&'a str>,
}

impl Namespace<'_> {
    /// Returns the definition of a network, volume, secret or config.
    fn find(&self, kind: &str, key: &str) -> Option<&Node> {
        self.project.get(kind)?.fields()?.get(key).map(|entry| &entry.node)
    }

    /// Returns the name of such an object in the cluster.
    fn name_of(&self, kind: &str, key: &str) -> String {
        let object = self.find(kind, key);
        let explicit_name = object.and_then(|object| object.get("name")?.as_text());
        match explicit_name {
            Some(name) => name.to_owned(),
            None if object.is_some_and(is_external) => key.to_owned(),
            None if matches!(kind, "services" | "networks") => self.scoped(key),
            None => format!("{}_{key}", self.name),
        }
    }

    /// Returns the name of a service or network of the stack.
    fn scoped(&self, key: &str) -> String {
        object_name(self.name, key)
    }

    /// Adds the label of the stack.
    fn labeled(&self, mut labels: Labels) -> Labels {
        labels.insert(NAMESPACE_LABEL.into(), self.name.to_owned());
        labels
    }
}

/// Returns `true` if an object is external.
fn is_external(object: &Node) -> bool {
    object.get("external").is_some()
}

/// Returns the image of a service. A built one is named as in Compose by default.
fn image(key: &str, node: &Node, namespace: &Namespace<'_>) -> Result<String, Problem> {
    let image = node.get("image").and_then(|image| Some((image, image.as_text()?)));
    let Some((image, name)) = image.filter(|(_, name)| !name.is_empty()) else {
        if node.get("build").is_some() {
            return Ok(format!("{}-{key}", namespace.name).to_ascii_lowercase());
        }
        return Err(node.problem(format!("service `{key}` has no image: add `image: NAME`")));
    };
    match name.parse::<Reference>() {
        Ok(_) => Ok(name.to_owned()),
        Err(error) => Err(image.problem(format!("{name:?} cannot name an image: {error}"))),
    }
}

/// Returns the images of the services that name none.
fn default_images(service_nodes: &Map, namespace: &Namespace<'_>) -> Vec<String> {
    let unnamed = service_nodes.iter().filter(|(_, entry)| entry.node.text_of("image").is_empty());
    unnamed.filter_map(|(key, entry)| image(key, &entry.node, namespace).ok()).collect()
}

/// Returns the services that have no setting of a cluster, and that nothing shows to be a server or a job.
fn plain_services(service_nodes: &Map, namespace: &Namespace<'_>) -> BTreeSet<String> {
    let is_plain = |key: &str, node: &Node| {
        ["restart", "deploy", "triggers"].iter().all(|name| node.get(name).is_none())
            && ["ports", "routes"].iter().all(|name| node.items_of(name).is_empty())
            && !namespace.awaited_completions.contains(key)
    };
    let plain = service_nodes.iter().filter(|(key, entry)| is_plain(key, &entry.node));
    plain.map(|(key, _)| namespace.scoped(key)).collect()
}

fn service(key: &str, node: &Node, namespace: &Namespace<'_>) -> Result<Service, Problem> {
    let image = &image(key, node, namespace)?;
    let none = Node::map([], &node.at);
    let deploy = node.get("deploy").unwrap_or(&none);
    let (endpoint, port_labels) = endpoint::endpoint(node, deploy)?;
    let mut labels = namespace.labeled(deploy.labels_of("labels"));
    labels.insert(IMAGE_LABEL.into(), image.to_owned());
    labels.extend(port_labels);
    labels.extend(network::virtual_ip_label(node, namespace)?);
    labels::add_deploy_keys(&mut labels, deploy)?;
    triggers::add_labels(&mut labels, node)?;
    backup::add_labels(&mut labels, key, node, namespace)?;
    routes::add_labels(&mut labels, node, namespace)?;
    labels.extend(
        dependency::label(node, namespace)?
            .map(|dependencies| (label::DEPENDS_ON.name.to_owned(), dependencies)),
    );
    let restart = deploy::restart(node, deploy)?;
    let is_restarted = restart.as_ref().is_some_and(|policy| policy.condition == "any");
    let runs_once =
        namespace.awaited_completions.contains(key) && !is_restarted && deploy.get("mode").is_none();
    // Update settings do not apply to a service that runs once.
    let rollouts = if runs_once { &none } else { deploy };
    // Otherwise an unset variable would turn the job into a service that is restarted whenever it ends.
    if let Some(schedule) = deploy.get("schedule").filter(|schedule| schedule.as_text() == Some("")) {
        return Err(schedule.problem("the schedule is empty: use a cron expression, such as \"0 3 * * *\""));
    }
    let is_job = runs_once || labels.contains_key(label::SCHEDULE.name);
    let mut spec = ServiceSpec {
        name: namespace.scoped(key),
        labels,
        mode: deploy::mode(node, deploy, if is_job { "replicated-job" } else { "replicated" })?,
        task_template: TaskSpec {
            container_spec: Some(container::container(image, node, namespace)?),
            resources: Some(deploy::resources(node, deploy)?),
            restart_policy: restart,
            placement: Some(deploy::placement(node, deploy)?),
            networks: network::attachments(key, node, namespace)?,
            log_driver: container::log_driver(node)?,
            ..TaskSpec::default()
        },
        update_config: deploy::rollout(rollouts.get("update_config"))?,
        rollback_config: deploy::rollout(rollouts.get("rollback_config"))?,
        endpoint_spec: Some(endpoint),
        ..ServiceSpec::default()
    };
    literal::escape(&mut spec);
    let secrets = secret::file_references("secrets", node, namespace)?;
    Ok(Service { spec, secrets, configs: secret::file_references("configs", node, namespace)? })
}
