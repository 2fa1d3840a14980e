//! Creation, update and removal of services.

use std::sync::Arc;

use authorization::Operation;
use model::{
    Endpoint, Meta, Mode, Service, ServiceId, ServiceRevisions, ServiceSpec, SpecVersion, TaskTemplate,
    TaskTemplateId, Version, Wait,
};
use orchestrator::revision::{Event, TunedSpecs};
use store::{Change, Key, View};

use crate::{
    Control, Error, error::ErrorKind, find, network_references, scaling, secret, unsupported, version_check,
};

/// The maximum number of replicas of a service, which is the number of tasks that a whole cluster is designed for.
/// Without a limit, a typing error could create a plan that exceeds the memory of every manager.
const REPLICAS_MAX: u64 = 1_000_000;

/// Returns the warnings about a spec that is about to be stored, without its risks.
pub fn spec_warnings(view: &View, spec: &ServiceSpec) -> Vec<String> {
    [
        safety::route_warnings(view, spec),
        crate::route_references::warnings(view, spec),
        scaling::warnings(view, spec),
        safety::schedule_spec::warnings(view, spec),
        crate::host_ips::warnings(view, spec),
        Vec::from_iter(crate::rebalance::warning(view, spec)),
    ]
    .concat()
}

impl Control {
    /// Creates a service and returns its id.
    pub async fn create_service(&self, spec: ServiceSpec) -> Result<ServiceId, Error> {
        let id = ServiceId::from_bits(rand::random());
        let _routes = self.lock_routes(&spec, None).await;
        self.proposer.update(|view| self.create_changes(view, id, spec.clone())).await.map(|_| id)
    }

    /// Replaces the spec of a service, based on the version that the user has read.
    pub async fn update_service(
        &self,
        id: ServiceId,
        version: Version,
        spec: ServiceSpec,
    ) -> Result<(), Error> {
        let current = self.view().service(id).cloned();
        let _routes = self.lock_routes(&spec, current.as_ref().map(|service| &service.spec)).await;
        let updated = self.proposer.update(|view| {
            let service = self.find_for_update(view, id, version)?;
            let changes = self.update_changes(view, service, version, spec.clone())?;
            Ok::<_, Error>(self.mark_skipped_checks(changes))
        });
        updated.await.map(|_| ())
    }

    /// Rolls back to the spec before the last update.
    pub async fn rollback_service(&self, id: ServiceId, version: Version) -> Result<(), Error> {
        let _routes = self.route_lock.lock().await;
        let proposer = self.proposer.for_rollback();
        let result = proposer.update(|view| {
            let service = self.find_for_update(view, id, version)?;
            let Some((mut spec, spec_version)) = service.rollback_target() else {
                return Err(Error::new(
                    ErrorKind::FailedPrecondition,
                    format!("service {} does not have a previous spec", service.spec.name),
                ));
            };
            if spec_version != service.spec_version && service.is_version_rejected(spec_version) {
                let text = format!(
                    "a request check has rejected the previous version of service {0}: choose a revision of \
                     `drover service history {0}` for `drover service rollback --to`",
                    service.spec.name
                );
                return Err(Error::new(ErrorKind::FailedPrecondition, text));
            }
            // A rollback does not publish a service that lacks `traefik.enable` again.
            if crate::traefik::is_served_without_enable(&spec) {
                spec.endpoint.route_format = None;
            }
            let is_possible = network_references::resolve(view, &mut spec)
                .and_then(|()| secret::check_references(view, &spec))
                .and_then(|()| crate::reserved_ports::check(view, &spec, Some(&service.spec)))
                .and_then(|()| crate::format::check_service(view, &spec, Some(&service.spec)))
                .and_then(|()| self.check_routes(view, &spec, Some(service)))
                .and_then(|()| Ok(safety::check_volume_options(view, &spec, Some(&service.spec))?));
            is_possible.map_err(|error| {
                let name = &service.spec.name;
                Error::new(
                    ErrorKind::FailedPrecondition,
                    format!("service {name} cannot go back to its previous spec: {error}"),
                )
            })?;
            let service = safety::check_rollback_risks(
                view,
                service,
                &mut spec,
                &self.risk_facts,
                &self.accepted_risks,
            )?;
            Ok(self.roll_back_spec(view, &service, &spec, Some(spec_version)))
        });
        result.await.map(|_| ())
    }

    /// Removes a service, so that its tasks are stopped and removed.
    pub async fn remove_service(&self, name: &str) -> Result<(), Error> {
        self.proposer
            .update(|view| {
                let service = find::service(view, name)?;
                let changes = vec![Change::Delete(Key::Service(service.id), service.meta.version)];
                // A missing permission takes precedence over a refused risk.
                self.proposer.authorize_changes(view, &changes)?;
                safety::check_risks_of_removal(view, &service.spec.name, &self.accepted_risks)?;
                Ok::<_, Error>(changes)
            })
            .await
            .map(|_| ())
    }

    /// Returns a service that the client may change, and has read in this version.
    pub(crate) fn find_for_update<'a>(
        &self,
        view: &'a View,
        id: ServiceId,
        version: Version,
    ) -> Result<&'a Arc<Service>, Error> {
        let service = view.service(id).ok_or_else(|| Error::not_found("service", &id.to_string()))?;
        self.proposer.authorize(view, Operation::Edit(&Arc::clone(service).into()))?;
        version_check::check(version, &service.meta, service.spec_based_on)?;
        Ok(service)
    }

    /// Returns the changes that create a service.
    pub(crate) fn create_changes(
        &self,
        view: &View,
        id: ServiceId,
        spec: ServiceSpec,
    ) -> Result<Vec<Change>, Error> {
        let mut spec = validate(view, spec, None)?;
        if view.service_by_name(&spec.name).is_some() {
            return Err(name_conflict(&spec.name));
        }
        self.check_routes(view, &spec, None)?;
        safety::check_volume_options(view, &spec, None)?;
        let recorded_risks = safety::check_risks(view, &mut spec, &self.risk_facts, &self.accepted_risks)?;
        let mut service = Service { recorded_risks, ..new_service(view, id, spec) };
        if let Some(wait) = self.client_wait(view, &service, &service.spec) {
            service.revisions.wait = Some(wait);
        }
        // It would wait for a job that the rollback leaves in its failed state.
        if self.proposer.author.is_rollback {
            service.revisions.wait = None;
        }
        route_resolution::bind(view, &mut service);
        let template = self.template(view, &service, &service.spec, service.spec_version);
        Ok(vec![Change::Put(template.into()), Change::Put(service.into())])
    }

    /// Returns the changes that replace the spec of a service.
    pub(crate) fn update_changes(
        &self,
        view: &View,
        service: &Service,
        read_version: Version,
        spec: ServiceSpec,
    ) -> Result<Vec<Change>, Error> {
        let mut spec = self.check_update(view, service, read_version, spec)?;
        crate::target_ports::check(view, service, &spec)?;
        let accepts_once = !model::Risk::accepted_once_in(&spec.labels).is_empty();
        let service = Service {
            recorded_risks: safety::check_risks(view, &mut spec, &self.risk_facts, &self.accepted_risks)?,
            ..service.clone()
        };
        if accepts_once && *service.requested_spec() == spec {
            let unchanged = TunedSpecs { running: &service.spec, requested: &spec };
            return Ok(vec![Change::Put(
                self.transition(view, &service, Event::TuneEarly(unchanged)).into(),
            )]);
        }
        self.update_spec(view, &service, &spec)
    }

    /// Returns the changes that roll a service back to any earlier spec. Replicas that still run it stay.
    pub(crate) fn restore_changes(
        &self,
        view: &View,
        service: &Service,
        read_version: Version,
        spec: ServiceSpec,
    ) -> Result<Vec<Change>, Error> {
        let mut spec = self.check_update(view, service, read_version, spec)?;
        let service =
            &safety::check_rollback_risks(view, service, &mut spec, &self.risk_facts, &self.accepted_risks)?;
        let mut stored = service.stored_specs().zip(service.stored_versions());
        let version = stored.find(|(stored, _)| stored.has_same_tasks(&spec)).map(|(_, version)| version);
        Ok(self.roll_back_spec(view, service, &spec, version))
    }

    /// Validates the new spec of a service, and returns it as it is stored.
    fn check_update(
        &self,
        view: &View,
        service: &Service,
        read_version: Version,
        mut spec: ServiceSpec,
    ) -> Result<ServiceSpec, Error> {
        scaling::keep_replicas(service, read_version, &mut spec)?;
        let spec = validate(view, spec, Some(service))?;
        if spec.name != service.spec.name {
            return Err(Error::new(ErrorKind::Unimplemented, "renaming services is not supported"));
        }
        if !is_same_mode(&spec.mode, &service.spec.mode) {
            let remedy = match spec.schedule().or(service.spec.schedule()) {
                Some(_) => ": a service with a schedule is a job. Remove the service, and create it again",
                None => "",
            };
            return Err(Error::new(
                ErrorKind::Unimplemented,
                format!("service mode change is not allowed{remedy}"),
            ));
        }
        self.check_routes(view, &spec, Some(service))?;
        safety::check_volume_options(view, &spec, Some(&service.spec))?;
        Ok(spec)
    }

    /// Returns the task template of a service. Values that the user did not set come from the cluster's defaults and
    /// from the previous version.
    pub(crate) fn template(
        &self,
        view: &View,
        service: &Service,
        spec: &ServiceSpec,
        version: SpecVersion,
    ) -> TaskTemplate {
        let mut task = spec.task.clone();
        if task.log_driver.is_none() {
            task.log_driver = view.cluster().and_then(|cluster| cluster.spec.log_driver.clone());
        }
        // The credentials may be another user's.
        let may_reuse = |previous: &&Arc<TaskTemplate>| {
            crate::registry_auth::may_share(&previous.task, &task)
                || self
                    .proposer
                    .authorize(view, Operation::Administer("sends credentials to another registry"))
                    .is_ok()
        };
        let previous = view.template(service.requested_template_id()).filter(may_reuse);
        let previous_auth = previous.and_then(|spec| spec.registry_auth.clone());
        TaskTemplate {
            id: TaskTemplateId { service: service.id, version },
            meta: Meta::default(),
            service_name: spec.name.clone(),
            service_labels: spec.labels.to_map().into(),
            task,
            endpoint: spec.endpoint.clone(),
            registry_auth: self.registry_auth.clone().or(previous_auth),
            registry_logins: Vec::new(),
            node_networks: Vec::new(),
            excludes_other_servers: excludes_other_servers(view, service, spec),
            one_off: None,
        }
    }

    /// Updates the fields of a template that do not affect running tasks: the placement, and the credentials for
    /// future tasks.
    pub(crate) fn refresh_template(&self, view: &View, service: &Service) -> Option<Change> {
        let current = view.template(service.requested_template_id())?;
        let mut renewed = TaskTemplate::clone(current);
        renewed.task.placement.clone_from(&service.requested_spec().task.placement);
        renewed.registry_auth = self.registry_auth.clone().or(renewed.registry_auth);
        (renewed != **current).then(|| Change::Put(renewed.into()))
    }
}

/// Returns `false` for a service that has kept its writable mounts since an import, or since it ran unprotected.
fn excludes_other_servers(view: &View, service: &Service, spec: &ServiceSpec) -> bool {
    let Some(previous) = view.template(service.requested_template_id()) else {
        // An imported database and its sidecar have shared their directory in Swarm.
        return !spec.labels.contains_key(label::IMPORT_ID.name);
    };
    let was_writable = |source: &str| previous.mounts().any(|old| old.source == source && !old.read_only);
    let has_new_mount = spec.mounts().any(|mount| !mount.read_only && !was_writable(&mount.source));
    previous.excludes_other_servers || has_new_mount
}

pub(crate) fn new_service(view: &View, id: ServiceId, spec: ServiceSpec) -> Service {
    let version = SpecVersion(1);
    let has_dependencies = !spec.labels.extensions().dependencies.is_empty();
    Service {
        id,
        meta: Meta::default(),
        spec_based_on: Version(view.index()),
        spec_version: version,
        revisions: ServiceRevisions { wait: has_dependencies.then(Wait::default), ..Default::default() },
        tuning: Default::default(),
        spec_version_max: version,
        endpoint: Endpoint::default(),
        update_status: None,
        created_by: String::new(),
        scaling_decisions: Vec::new(),
        request_check: Default::default(),
        rebalance: None,
        schedule_status: None,
        middleware_bindings: Default::default(),
        recorded_risks: Vec::new(),
        spec,
    }
}

/// Validates a spec by itself and against the state of the cluster, and resolves the names in it.
fn validate(view: &View, mut spec: ServiceSpec, previous: Option<&Service>) -> Result<ServiceSpec, Error> {
    safety::schedule_spec::admit(view, &mut spec, previous)?;
    crate::format::fill_update_configs(view, &mut spec);
    spec.endpoint.route_format = route_resolution::label_format(view, &spec, previous);
    spec.validate()?;
    spec.endpoint.shares_middlewares = route_resolution::shares_middlewares(view, &spec, previous);
    placeholder::check_service(&spec).map_err(|error| Error::new(ErrorKind::Invalid, error.to_string()))?;
    unsupported::check_service(&spec)?;
    crate::format::check_service(view, &spec, previous.map(|service| &service.spec))?;
    match spec.mode {
        Mode::Replicated { replicas: count } | Mode::ReplicatedJob { total_completions: count, .. }
            if count > REPLICAS_MAX =>
        {
            let text = format!("{count} replicas are asked for; a service may have {REPLICAS_MAX}");
            return Err(Error::new(ErrorKind::Invalid, text));
        }
        Mode::ReplicatedJob { max_concurrent: 0, total_completions: 1.. } => {
            let text = "a job of which no task may run at a time never ends: use --max-concurrent 1 or more";
            return Err(Error::new(ErrorKind::Invalid, text));
        }
        Mode::Replicated { .. } | Mode::ReplicatedJob { .. } | Mode::Global | Mode::GlobalJob => {}
    }
    network_references::resolve(view, &mut spec)?;
    secret::check_references(view, &spec)?;
    crate::reserved_ports::check(view, &spec, previous.map(|service| &service.spec))?;
    check_ports(view, &spec, previous)?;
    allocator::check_fixed_addresses(view, &spec, previous)
        .map_err(|error| Error::new(ErrorKind::Invalid, error.to_string()))?;
    spec.validate_scaling()?;
    scaling::clamp(&mut spec, previous.map(|service| &service.spec));
    Ok(spec)
}

/// Refuses ports that another service publishes, and ingress ports without an ingress network.
fn check_ports(view: &View, spec: &ServiceSpec, previous: Option<&Service>) -> Result<(), Error> {
    allocator::check_ports(view, &spec.endpoint.ports, previous.map(|service| service.id))
        .map_err(|conflict| Error::new(ErrorKind::Invalid, conflict.to_string()))?;
    if spec.endpoint.needs_ingress_network() && view.ingress_network().is_none() {
        return Err(Error::new(
            ErrorKind::FailedPrecondition,
            "service needs ingress network, but no ingress network is present",
        ));
    }
    Ok(())
}

fn is_same_mode(a: &Mode, b: &Mode) -> bool {
    std::mem::discriminant(a) == std::mem::discriminant(b)
}

fn name_conflict(name: &str) -> Error {
    Error::new(
        ErrorKind::AlreadyExists,
        format!("name conflicts with an existing object: service {name} already exists"),
    )
}

#[cfg(test)]
mod tests {
    use super::*;
    use model::{EndpointMode, EndpointSpec, PortSpec, Protocol, PublishMode, Timestamp};
    use store::Object;

    fn port(published: u16, mode: PublishMode) -> PortSpec {
        PortSpec {
            name: String::new(),
            protocol: Protocol::Tcp,
            target: 80,
            published,
            mode,
            host_ips: Vec::new(),
        }
    }

    fn spec(name: &str, ports: Vec<PortSpec>) -> ServiceSpec {
        let container = model::ContainerSpec { image: "nginx".into(), ..Default::default() };
        let task = model::TaskSpec {
            container,
            resources: None,
            restart: None,
            placement: None,
            networks: Vec::new(),
            log_driver: None,
            force_update: 0,
        };
        ServiceSpec {
            name: name.into(),
            labels: Default::default(),
            mode: Mode::Replicated { replicas: 1 },
            task,
            update: None,
            rollback: None,
            endpoint: EndpointSpec { mode: EndpointMode::Vip, ports, ..Default::default() },
        }
    }

    fn view(ports: Vec<PortSpec>) -> View {
        let network = model::Network {
            id: model::NetworkId::from_bits(9),
            meta: Meta::default(),
            spec: model::NetworkSpec { name: "ingress".into(), ingress: true, ..Default::default() },
            subnet: None,
            vni: None,
            last_address: None,
            attachments: Vec::new(),
        };
        let service = Service {
            id: ServiceId::from_bits(1),
            meta: Meta::default(),
            spec: spec("web", ports),
            spec_based_on: Version(0),
            spec_version: SpecVersion(1),
            revisions: Default::default(),
            tuning: Default::default(),
            spec_version_max: SpecVersion(1),
            endpoint: Endpoint::default(),
            update_status: None,
            created_by: String::new(),
            scaling_decisions: Vec::new(),
            request_check: Default::default(),
            rebalance: None,
            schedule_status: None,
            middleware_bindings: Default::default(),
            recorded_risks: Vec::new(),
        };
        let mut view = View::default();
        let objects: [Object; 2] = [network.into(), service.into()];
        view.apply(1, Timestamp(0), objects.map(Change::Put)).unwrap();
        view
    }

    #[test]
    fn ports_collide_as_in_swarm() {
        use PublishMode::{Host, Ingress};
        let cases = [
            (Ingress, 8080, Ingress, 8080, false),
            (Ingress, 8080, Host, 8080, false),
            (Host, 8080, Ingress, 8080, false),
            (Host, 8080, Host, 8080, true),
            (Ingress, 8080, Ingress, 8081, true),
            (Ingress, 0, Ingress, 0, true),
        ];

        for (used_mode, used_port, requested_mode, requested_port, free) in cases {
            let view = view(vec![port(used_port, used_mode)]);

            let outcome = validate(&view, spec("api", vec![port(requested_port, requested_mode)]), None);

            assert_eq!(
                outcome.is_ok(),
                free,
                "{used_mode:?} {used_port} {requested_mode:?} {requested_port}"
            );
        }
    }

    #[test]
    fn port_conflict_names_the_service() {
        let view = view(vec![port(8080, PublishMode::Ingress)]);

        let error = validate(&view, spec("api", vec![port(8080, PublishMode::Ingress)]), None).unwrap_err();

        assert_eq!(error.kind, ErrorKind::Invalid);
        assert!(error.message.starts_with("port '8080' is already in use by service 'web' ("), "{error}");
    }

    #[test]
    fn unknown_network_is_named_in_the_error() {
        let mut invalid_spec = spec("api", Vec::new());
        invalid_spec.task.networks.push(model::NetworkAttachment {
            target: "nope".into(),
            aliases: Vec::new(),
            driver_opts: Default::default(),
        });

        let error = validate(&view(Vec::new()), invalid_spec, None).unwrap_err();

        assert_eq!((error.kind, error.message.as_str()), (ErrorKind::NotFound, "network nope not found"));
    }
}
