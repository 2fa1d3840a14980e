//! The services that the role `deploy` may write, and the tasks that it may access.

use label::{Group, Object, Suggestion};
use model::{
    Mode, STACK_LABEL, Service, ServiceExtensions, ServiceId, ServiceLabels, ServiceSpec, Task,
    TaskExtensions, TaskSpec, TaskTemplate,
};

use crate::scope::Scope;
use crate::{
    Denied, aliases, container, grants, log_driver, middlewares, network, ports, project_archive, refuse,
    routes, volumes,
};

/// Checks the spec of a service. The previous one is checked when a user rolls back to it; an automatic rollback only
/// returns to what has run before, so only its effect on the middlewares of other stacks is checked.
pub(crate) fn check_service(scope: Scope<'_>, service: &Service) -> Result<(), Denied> {
    let current = scope.view.service(service.id);
    let running = current.map(|current| &current.spec);
    if service.has_pending_update() && running != Some(&service.spec) {
        check_spec(scope, service.id, &service.spec, running)?;
    }
    let requested = current.map(|current| current.requested_spec());
    if !requested.is_some_and(|requested| only_removes_replicas(requested, service.requested_spec())) {
        check_spec(scope, service.id, service.requested_spec(), requested)?;
    }
    middlewares::check_later_specs(scope, service, running)
}

/// Such a change gives no access, and needs no more rights than the removal of the service.
fn only_removes_replicas(old: &ServiceSpec, new: &ServiceSpec) -> bool {
    let (Mode::Replicated { replicas: before }, Mode::Replicated { replicas }) = (&old.mode, &new.mode)
    else {
        return false;
    };
    replicas < before && *new == ServiceSpec { mode: Mode::Replicated { replicas: *replicas }, ..old.clone() }
}

fn check_spec(
    scope: Scope<'_>,
    id: ServiceId,
    spec: &ServiceSpec,
    current: Option<&ServiceSpec>,
) -> Result<(), Denied> {
    let ServiceSpec { name, labels, mode: _, task, update: _, rollback: _, endpoint } = spec;
    let TaskSpec {
        container,
        // These choose among the nodes, and the resources that administrators have offered.
        resources: _,
        placement: _,
        restart: _,
        force_update: _,
        networks,
        log_driver,
    } = task;
    check_host_access(scope, task)?;
    if let Some(driver) = log_driver {
        log_driver::check(scope, driver, current.and_then(|current| current.task.log_driver.as_ref()))?;
    }
    // Filters, metrics and log collectors attribute containers by this label.
    if container.labels.contains_key(STACK_LABEL) {
        scope.check_labels(&container.labels)?;
    }
    check_reserved_labels(labels)?;
    ports::check(scope, endpoint, current.map(|current| &current.endpoint))?;
    routes::check(scope, spec, current)?;
    middlewares::check(scope, spec, current)?;
    networks.iter().try_for_each(|attachment| network::check_attachment(scope, attachment))?;
    for mount in &container.secrets {
        match scope.view.secret(mount.id) {
            Some(secret) => grants::check_secret(scope, secret)?,
            None => return refuse(format!("uses the unknown {} {}", mount.kind, mount.name)),
        }
    }
    project_archive::check_spec(scope, spec)?;
    volumes::check(scope, id, spec, current)?;
    if current.is_none() {
        scope.check_name("service", name, labels)?;
    }
    aliases::check(scope, spec, current)
}

/// Checks a task template. It is a copy of a part of its service, which is written and checked with it.
pub(crate) fn check_template(scope: Scope<'_>, template: &TaskTemplate) -> Result<(), Denied> {
    let TaskTemplate {
        id: _,
        meta: _,
        service_name: _,
        service_labels,
        task,
        endpoint: _,
        registry_auth: _,
        registry_logins: _,
        node_networks: _,
        excludes_other_servers: _,
        one_off: _,
    } = template;
    if scope.view.template(template.id).is_none() {
        scope.check_labels(service_labels)?;
    }
    check_host_access(scope, task)
}

/// Refuses the tasks of other stacks, and those to which an administrator has given access to their node.
pub(crate) fn check_access(scope: Scope<'_>, task: &Task) -> Result<(), Denied> {
    let Some(template) = scope.view.template(task.template_id()) else {
        return refuse("concerns a container outside of all services");
    };
    scope.check_labels(&template.service_labels)?;
    scope
        .view
        .service(template.source_service())
        .map_or(Ok(()), |service| scope.check_labels(&service.spec.labels))?;
    check_host_access(scope, &template.task)
}

fn check_host_access(scope: Scope<'_>, task: &TaskSpec) -> Result<(), Denied> {
    container::check(scope, &task.container)?;
    task.networks.iter().try_for_each(|attachment| network::check_not_host(scope, attachment))
}

fn check_reserved_labels(labels: &ServiceLabels) -> Result<(), Denied> {
    // A new extension has to be classified here.
    let ServiceExtensions {
        // These concern only the service itself.
        task:
            TaskExtensions {
                drain_timeout: _,
                drain_idle_timeout: _,
                fencing_timeout: _,
                anonymous_volumes: _,
                accepts_two_writers: _,
                // Checked together with the mounted project archives.
            },
        dependencies: _,
        project_paths: _,
        has_volumes_per_node: _,
        wants_standby: _,
        // It has an effect only together with a bind mount.
        host_directories: _,
        // They apply only on its own networks, and are never taken from another stack.
        fixed_addresses: _,
        // It concerns only volumes that the service mounts, and its commands run in its own tasks.
        backup: _,
        autoscale: _,
        traffic: _,
        schedule: _,
        has_auto_rebalance: _,
        checks_requests: _,
        update_probes: _,
        accepted_risks: _,
        silenced: _,
        ports: _,
        host_ips: _,
        // Checked by `routes`.
        routes: _,
        // Checked by `middlewares`.
        middlewares: _,
    } = labels.extensions();
    // A later release may give an unknown label a meaning. Unknown options are refused to all users.
    let is_known = |name: &str| {
        matches!(Group::of(name), Some(Group::Port | Group::Route))
            || label::find(name).is_some_and(|label| label.object == Object::Service)
    };
    match label::reserved(labels).find(|(name, _)| !is_known(name)) {
        Some((name, _)) => {
            refuse(format!("has the unknown service label {name}{}", Suggestion::for_name(name)))
        }
        None => Ok(()),
    }
}
