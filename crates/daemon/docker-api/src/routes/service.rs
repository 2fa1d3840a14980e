//! Routes for services.

use std::collections::BTreeSet;
use std::time::Duration;

use control::{Control, find};
use engine_json as json;
use http::StatusCode;
use model::{Mode, NetworkId, ServiceId, TaskState};
use store::View;

use super::network_lookup::{self, FoundNetwork, is_predefined};
use super::revision::RecordingControl;
use super::route_table::Routes;
use super::service_image;
use super::service_overrides::{self, Replicas};
use super::service_removal;
use super::update_defaults;
use crate::docker_command::{self, Write};
use crate::permission::{Content, Permission};
use crate::request::{App, Auth, EncodedAuth, Json, Name, Query, RouteResult, Version};
use crate::respond;
use crate::{ApiError, Status};

/// The interval at which the docker client would inspect a service.
const OUTCOME_POLL: Duration = Duration::from_millis(200);

pub(super) fn routes() -> Routes {
    Routes::default()
        .get(Permission::Read(Content::Stack), "/services", list)
        .post(Permission::Write, "/services/create", create)
        .get(Permission::Read(Content::Stack), "/services/{id}", inspect)
        .delete(Permission::Write, "/services/{id}", remove)
        .post(Permission::Write, "/services/{id}/update", update)
        .post(Permission::Write, "/drover/services/{id}/registry-auth", renew_registry_auth)
        .post(Permission::Write, "/drover/services/{id}/risks", super::risk::report)
}

async fn list(app: App, query: Query, Version(version): Version) -> RouteResult {
    let view = app.control()?.linearizable_view().await?;
    let with_status = query.flag("status") && version >= json::ApiVersion::new(1, 41);
    let filters = query.filters(&["id", "name", "label", "mode", "runtime"])?;
    let services = view.services().filter(|service| matches(service, &filters));
    let responses = services.map(|service| {
        let mut response = service_json(&view, service);
        response.service_status = with_status.then(|| status(&view, service));
        response
    });
    Ok(respond::ok(&responses.collect::<Vec<_>>()))
}

fn service_json(view: &View, service: &model::Service) -> json::Service {
    let mut response = json::Service::new(service, &prefix_of(view));
    response.schedule_status = super::service_runs::schedule_status(view, service);
    match view.template(service.requested_template_id()) {
        Some(spec) if service.spec.mode.is_job() => response.with_job_status(spec),
        Some(_) | None => response,
    }
}

fn matches(service: &model::Service, filters: &json::Filters) -> bool {
    filters.is_prefix("id", &service.id.to_string())
        && filters.is_prefix("name", &service.spec.name)
        && filters.has_labels("label", &service.requested_spec().labels)
        && filters.is_exactly("mode", mode(&service.spec.mode))
        && filters.is_exactly("runtime", "container")
}

fn mode(mode: &Mode) -> &'static str {
    match mode {
        Mode::Replicated { .. } => "replicated",
        Mode::Global => "global",
        Mode::ReplicatedJob { .. } => "replicated-job",
        Mode::GlobalJob => "global-job",
    }
}

/// Counts the tasks of a service as `service ls` shows them. Running tasks are counted by their observed state,
/// except for those on nodes that are down or removed. Only the current iteration of a job counts.
fn status(view: &View, service: &model::Service) -> json::ServiceStatus {
    let is_run_pending =
        service.has_pending_update() && service.spec.mode.is_job() && service.spec.schedule().is_none();
    let counts = |task: &model::Task| !is_run_pending && service.is_current_task(task);
    let count = |predicate: &dyn Fn(&model::Task) -> bool| {
        view.tasks_of_service(service.id).filter(|task| counts(task) && predicate(task)).count() as u64
    };
    let desired_tasks = match &service.spec.mode {
        _ if service.spec.schedule().is_some() && service.active_run().is_none() => 0,
        Mode::Replicated { replicas } => *replicas,
        Mode::ReplicatedJob { max_concurrent, .. } => *max_concurrent,
        Mode::Global => count(&|task| task.desired_state == TaskState::Running),
        Mode::GlobalJob => count(&|task| {
            task.desired_state == TaskState::Complete && task.status.state != TaskState::Complete
        }),
    };
    // A slot may complete twice, if its node was unreachable for some time.
    let slot = |task: &model::Task| (task.slot, task.node.filter(|_| service.spec.mode == Mode::GlobalJob));
    let tasks = view.tasks_of_service(service.id).filter(|task| counts(task));
    let completed = tasks.filter(|task| task.status.state == TaskState::Complete).map(|task| slot(task));
    json::ServiceStatus {
        running_tasks: count(&|task| task.is_in_service() && has_live_node(view, task)),
        desired_tasks,
        completed_tasks: completed.collect::<BTreeSet<_>>().len() as u64,
    }
}

/// Returns whether the task's node would report that the task does not run any more.
fn has_live_node(view: &View, task: &model::Task) -> bool {
    task.node.is_some_and(|node| view.is_node_up(node))
}

fn prefix_of(view: &View) -> impl Fn(NetworkId, std::net::Ipv4Addr) -> Option<u8> {
    |network, address| Some(view.network(network)?.subnet_of(address)?.prefix)
}

async fn inspect(app: App, Name(id): Name, query: Query) -> RouteResult {
    let mut view = app.control()?.linearizable_view().await?;
    while find::service(&view, &id).is_ok_and(|service| app.docker_command.awaits_outcome(service)) {
        tokio::time::sleep(OUTCOME_POLL).await;
        view = app.control()?.linearizable_view().await?;
    }
    let service = find::service(&view, &id)?;
    let mut response = service_json(&view, service);
    if query.flag("insertDefaults") {
        response.spec.insert_defaults();
        update_defaults::insert(&view, service, &mut response.spec);
    } else if let Some(status) = app.docker_command.status(&view, service, json::Time::now().into()) {
        response.update_status = Some(status);
    }
    app.docker_command.record_inspection(service);
    Ok(respond::ok(&response))
}

async fn create(
    app: App,
    RecordingControl(control): RecordingControl,
    Version(version): Version,
    EncodedAuth(auth): EncodedAuth,
    Json(spec): Json<json::ServiceSpec>,
) -> RouteResult {
    let credentials = auth.as_ref().and_then(|auth| json::RegistryAuth::from_header(&auth.0).ok());
    let control = control.with_registry_auth(auth);
    let mut spec = check_spec(spec, version)?;
    if spec.name.is_empty() {
        // The names of a user's services start with their stack.
        let stack = spec.labels.get(model::STACK_LABEL).filter(|_| app.principal.is_some());
        spec.name =
            generate_name(&control.view(), &stack.map(|stack| format!("{stack}_")).unwrap_or_default());
    }
    let mut spec: model::ServiceSpec = spec.try_into()?;
    resolve_networks(&app, &mut spec).await?;
    let mut warnings = super::risk::spec_warnings(&control.view(), &spec);
    let view = control.view();
    let facts = super::risk::facts(&app, &view, &spec, credentials.as_ref()).await;
    warnings.extend(safety::risk_warnings(&view, &spec, &facts));
    warnings.extend(super::docker_volumes::warnings(&app, &view, &spec).await);
    let control = app.stack_deploy.control_for(control.with_risk_facts(facts), &spec);
    let id = control.create_service(spec).await?;
    if app.stack_deploy.is_active() {
        app.docker_command.record_write(id, Write::Deployment(model::Timestamp(0)));
    }
    warnings.extend(diagnosis_warnings(&control, id).await);
    warnings.extend(diagnosis::ambiguous_name_warnings(&control.view(), id));
    let created =
        json::ServiceCreated { id: id.to_string(), warnings: (!warnings.is_empty()).then_some(warnings) };
    Ok(respond::json(StatusCode::CREATED, &created))
}

async fn update(
    app: App,
    RecordingControl(control): RecordingControl,
    Name(id): Name,
    (query, headers): (Query, http::HeaderMap),
    Version(version): Version,
    (Auth(credentials), EncodedAuth(auth)): (Auth, EncodedAuth),
    Json(spec): Json<json::ServiceSpec>,
) -> RouteResult {
    let accepted = model::Risk::parse_list(query.text("acceptRisks"))?;
    let control = control.with_registry_auth(auth).with_accepted_risks(accepted.clone());
    let control =
        if query.strict_flag("skipRequestCheck")? { control.without_request_check() } else { control };
    let based_on = query.version("service")?;
    let view = control.linearizable_view().await?;
    let service = find::service(&view, &id)?;
    let id = service.id;
    let mut warnings = match query.text("rollback") {
        rollback @ ("" | "none") => {
            let lacks_replicas = spec.mode.replicated.is_none_or(|mode| mode.replicas.is_none());
            let mut spec = stored_form(&app, &view, &headers, service, check_spec(spec, version)?)?;
            let sent = spec.replicas().filter(|_| !lacks_replicas);
            if lacks_replicas
                && spec.autoscale_bounds().is_some()
                && let Some(replicas) = service.replicas_at(based_on)
            {
                spec.mode = Mode::Replicated { replicas };
            }
            let mut warnings = complete_update(&app, &view, &headers, service, &mut spec).await?;
            // `rollback=none` is an alias of `resolveImage=true`.
            let has_alias = rollback == "none" && query.text("resolveImage").is_empty();
            if query.strict_flag("resolveImage")? || has_alias {
                service_image::authorize(&app, &view, service)?;
                warnings
                    .extend(service_image::pin(&app, &view, service, &mut spec, credentials.clone()).await);
            }
            let facts = super::risk::facts(&app, &view, &spec, Some(&credentials)).await;
            warnings.extend(safety::risk_warnings(&view, &accepting(&spec, &accepted), &facts));
            warnings.extend(super::docker_volumes::warnings(&app, &view, &spec).await);
            let control = app.stack_deploy.control_for(control.clone().with_risk_facts(facts), &spec);
            if control.is_deployment() {
                warnings.extend(control::scale_down_warning(service, &spec));
            }
            warnings.extend(write_spec(&app, &control, service, (&query, &headers), spec).await?);
            if let Some(updated) = control.view().service(id) {
                warnings.extend(control::waiting_edit_warning(&control, service, updated));
                if !service_overrides::is_own_client(&headers) {
                    let replicas = Replicas { read: service.replicas_at(based_on), sent };
                    let (before, after) = (service.requested_spec(), updated.requested_spec());
                    warnings.extend(service_overrides::warnings(before, after, replicas));
                }
            }
            warnings
        }
        "previous" => {
            control.rollback_service(id, based_on).await?;
            app.docker_command.record_write(id, Write::Rollback);
            service
                .previous_spec()
                .iter()
                .flat_map(|previous| super::risk::rollback_warnings(&view, &previous.0))
                .collect()
        }
        other => return Err(ApiError::bad_request(format!("unrecognized rollback option {other}"))),
    };
    warnings.extend(capacity_warnings(&control, service).await);
    warnings.extend(diagnosis_warnings(&control, id).await);
    warnings.extend(diagnosis::ambiguous_name_warnings(&control.view(), id));
    Ok(respond::ok(&json::ServiceUpdated { warnings: (!warnings.is_empty()).then_some(warnings) }))
}

/// Converts the spec of an update. Unless it comes from a compose file, the client has edited the one that it has read.
fn stored_form(
    app: &App,
    view: &View,
    headers: &http::HeaderMap,
    service: &model::Service,
    mut spec: json::ServiceSpec,
) -> Result<model::ServiceSpec, model::Invalid> {
    if !app.stack_deploy.is_active() {
        update_defaults::keep_omitted(view, service, headers, &mut spec);
    }
    spec.try_into()
}

/// Returns a spec that gets no warnings about these risks.
fn accepting<'a>(
    spec: &model::ServiceSpec,
    risks: impl IntoIterator<Item = &'a model::Risk>,
) -> model::ServiceSpec {
    let mut spec = spec.clone();
    risks.into_iter().for_each(|risk| spec.labels.edit(|labels| risk.accept_in(labels)));
    spec
}

/// Resolves the networks of a spec, and adds what a deployment keeps. Returns the warnings about it.
async fn complete_update(
    app: &App,
    view: &View,
    headers: &http::HeaderMap,
    service: &model::Service,
    spec: &mut model::ServiceSpec,
) -> Result<Vec<String>, ApiError> {
    resolve_networks(app, spec).await?;
    let mut warnings = Vec::new();
    // Behind some proxies, the requests of one command have different connections.
    let is_by_docker = !service_overrides::is_own_client(headers)
        && control::drops_project_paths(spec, service.requested_spec());
    if app.stack_deploy.is_active() || is_by_docker {
        warnings = control::keep_project_data(spec, service.requested_spec());
    }
    warnings.extend(super::risk::spec_warnings(view, spec));
    Ok(warnings)
}

/// Updates or only scales a service. Returns a warning if a scaling leaves an update unfinished.
async fn write_spec(
    app: &App,
    control: &Control,
    service: &model::Service,
    (query, headers): (&Query, &http::HeaderMap),
    spec: model::ServiceSpec,
) -> Result<Option<String>, ApiError> {
    let (id, based_on, command) = (service.id, query.version("service")?, &app.docker_command);
    let since = orchestrator::revision::baseline(&control.view(), service);
    // `docker service update` without a change resumes an update. Unlike `scale`, it names its credentials.
    let names_credentials =
        !query.text("registryAuthFrom").is_empty() || headers.contains_key("X-Registry-Auth");
    if let Some(read) = command.take_inspected(id, based_on)
        && let Some(replicas) = control::scaled_replicas(read.requested_spec(), &spec)
        && (!names_credentials || spec.mode != read.requested_spec().mode)
    {
        control.scale_service(id, replicas).await?;
        command.record_write(id, Write::Scaling(since));
        let status = docker_command::unfinished_update(service);
        return Ok(status.map(|status| format!("service {}: {}", spec.name, status.message)));
    }
    control.update_service(id, based_on, spec).await?;
    command.record_write(
        id,
        if app.stack_deploy.is_active() { Write::Deployment(since) } else { Write::Update(since) },
    );
    Ok(None)
}

/// Returns the warnings about the places of replicas after a write. The leader starts them meanwhile.
pub(super) async fn capacity_warnings(control: &Control, before: &model::Service) -> Vec<String> {
    let (view, now) = (control.view(), json::Time::now().into());
    let Some(service) = view.service(before.id).cloned() else { return Vec::new() };
    let has_grown = service.spec.replicas() > before.spec.replicas();
    let keeps_tasks = service.spec_version == before.spec_version && service.spec.replicas() > Some(0);
    let may_wait = keeps_tasks && (has_grown || view.pending_task_count() > 0);
    if !has_grown && !may_wait {
        return Vec::new();
    }
    let warnings = move || {
        let mut lines = Vec::new();
        if may_wait {
            lines.extend(diagnosis::capacity_warnings(&view, &service, now));
        }
        if has_grown {
            lines.extend(diagnosis::scaling_note(&view, &service, now));
        }
        lines
    };
    tokio::task::spawn_blocking(warnings).await.unwrap_or_default()
}

/// Returns the warnings about what keeps a written service from answering.
pub(super) async fn diagnosis_warnings(control: &Control, id: ServiceId) -> Vec<String> {
    let mut warnings = Vec::from_iter(placement_warning(control, id).await);
    let view = control.view();
    if let Some(service) = view.service(id) {
        warnings.extend(diagnosis::ignored_route_warning(&view, service));
        warnings.extend(diagnosis::stopped_dependency_warning(&view, service));
    }
    warnings
}

/// Returns a warning if a global service gets no task, or the maximum of an autoscaled one does not fit. There is then no
/// pending task that could show the reason.
async fn placement_warning(control: &Control, id: ServiceId) -> Option<String> {
    let spec = &control.view().service(id)?.clone().spec;
    if spec.mode.has_slots() && spec.autoscale_bounds().is_none() {
        return None;
    }
    let (view, now) = (control.linearizable_view().await.ok()?, json::Time::now().into());
    let service = view.service(id)?;
    diagnosis::no_eligible_node_warning(&view, service, now)
        .or_else(|| diagnosis::unreachable_maximum_warning(&view, service, now))
}

async fn remove(
    RecordingControl(control): RecordingControl,
    Name(id): Name,
    query: Query,
    headers: http::HeaderMap,
) -> RouteResult {
    let control = control.with_accepted_risks(model::Risk::parse_list(query.text("acceptRisks"))?);
    let service = find::service(&control.view(), &id).ok().cloned();
    control.remove_service(&id).await?;
    if let Some(service) = service
        && let Some(limit) = service_removal::delay_max(&headers, &service.spec)
    {
        service_removal::wait_for_tasks(&control, service.id, limit).await;
    }
    Ok(respond::empty())
}

async fn renew_registry_auth(app: App, Name(id): Name, EncodedAuth(auth): EncodedAuth) -> RouteResult {
    app.control()?.with_registry_auth(auth).renew_registry_auth(&id).await?;
    Ok(respond::empty())
}

/// Rejects networks of this host, except for the predefined ones, which the cluster knows by name.
pub(super) async fn resolve_networks(app: &App, spec: &mut model::ServiceSpec) -> Result<(), ApiError> {
    for attachment in &mut spec.task.networks {
        match network_lookup::find(app, &attachment.target, "").await {
            Ok(FoundNetwork::Local(network)) if is_predefined(&network.name) => {
                attachment.target = network.name
            }
            Ok(FoundNetwork::Local(network)) => {
                let text = format!(
                    "The network {} cannot be used with services. Only networks scoped to the swarm can be used, such \
                     as those created with the overlay driver.",
                    network.name
                );
                return Err(ApiError::new(Status::Forbidden, text));
            }
            // Missing and invalid networks are rejected by the cluster.
            Ok(FoundNetwork::Predefined(_) | FoundNetwork::Cluster(..)) | Err(_) => {}
        }
    }
    Ok(())
}

/// Removes fields that the client's version does not have, and rejects unsupported values.
pub(super) fn check_spec(
    mut spec: json::ServiceSpec,
    version: json::ApiVersion,
) -> Result<json::ServiceSpec, ApiError> {
    json::remove_newer_fields(&mut spec, version);
    if spec.task_template.container_spec.is_none() {
        return Err(ApiError::bad_request(
            "mismatched Runtime and *Spec fields: TaskTemplate.ContainerSpec is missing: \
             only services of containers can be run",
        ));
    }
    let runtime = spec.task_template.runtime.as_str();
    if !matches!(runtime, "" | "container") {
        return Err(ApiError::new(
            Status::NotImplemented,
            format!("runtime {runtime} is not supported: use container"),
        ));
    }
    Ok(spec)
}

/// Generates an unused name for a service without one.
fn generate_name(view: &View, prefix: &str) -> String {
    const ADJECTIVES: [&str; 12] = [
        "brisk", "calm", "daring", "eager", "fleet", "gentle", "hardy", "keen", "lively", "merry", "nimble",
        "steady",
    ];
    const NOUNS: [&str; 12] = [
        "alder", "birch", "collie", "drift", "heron", "kestrel", "lark", "moor", "otter", "ridge", "swift",
        "willow",
    ];
    let first = view.index() as usize;
    let names = (first..).map(|n| {
        let (adjective, noun) = (ADJECTIVES[n % ADJECTIVES.len()], NOUNS[n / ADJECTIVES.len() % NOUNS.len()]);
        let suffix = n.wrapping_sub(first) / (ADJECTIVES.len() * NOUNS.len());
        let suffix = if suffix == 0 { String::new() } else { suffix.to_string() };
        format!("{prefix}{adjective}_{noun}{suffix}")
    });
    let mut available = names.filter(|name| view.service_by_name(name).is_none());
    available.next().expect("the numbers never end")
}
