//! Routes for tasks.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Instant;

use control::find;
use engine_json as json;
use model::{ServiceId, Task, TaskState, TaskTemplate};
use store::View;

use super::route_table::Routes;
use super::service_logs::find_deleted_task;
use crate::ApiError;
use crate::permission::{Content, Permission};
use crate::request::{App, Name, Query, RouteResult};
use crate::{json_array, respond};

pub(super) fn routes() -> Routes {
    Routes::default().get(Permission::Read(Content::Tasks), "/tasks", list).get(
        Permission::Read(Content::Tasks),
        "/tasks/{id}",
        inspect,
    )
}

async fn list(app: App, query: Query) -> RouteResult {
    let view = app.control()?.linearizable_view().await?;
    let filters = query.filters(&[
        "id",
        "name",
        "label",
        "service",
        "node",
        "desired-state",
        "runtime",
        "_up-to-date",
    ])?;
    let mut filter = TaskFilter::read(&view, &filters)?;
    if filter.service_ids(&view).is_some_and(|ids| ids.iter().all(|id| app.docker_command.has_scaled(*id))) {
        filter.up_to_date = None;
    }
    if filter.up_to_date.is_some() {
        for service in filter.service_ids(&view).into_iter().flatten().filter_map(|id| view.service(id)) {
            app.docker_command.record_listing(&view, service);
        }
    }
    let wait_reasons = diagnosis::waiting_services(&view, json::Time::now().into());
    let is_match = |task: &&Arc<Task>| {
        view.template(task.template_id()).is_some_and(|spec| filter.matches(&view, task, spec))
    };
    let tasks: Vec<Arc<Task>> = match filter.service_ids(&view) {
        Some(ids) => {
            let of_services = ids.into_iter().flat_map(|id| view.tasks_of_service(id));
            let mut tasks: Vec<_> = of_services.filter(is_match).cloned().collect();
            tasks.sort_unstable_by_key(|task| task.id);
            tasks
        }
        None => view.tasks().filter(is_match).cloned().collect(),
    };
    let to_json = move |task: Arc<Task>| {
        Some(task_json(&view, &task, view.template(task.template_id())?, &wait_reasons))
    };
    Ok(json_array::respond(tasks.into_iter().filter_map(to_json)))
}

async fn inspect(app: App, Name(id): Name, query: Query) -> RouteResult {
    let includes_archived = query.flag("archived");
    let view = app.control()?.linearizable_view().await?;
    let task = match find::task(&view, &id) {
        Ok(task) => task,
        Err(error) => {
            let deleted = match includes_archived {
                true => find_deleted_task(&app, &view, &id).await,
                false => app.deleted_tasks.get(&id, Instant::now()),
            };
            return Ok(respond::ok(&deleted.ok_or(error)?.to_json()));
        }
    };
    let spec = view
        .template(task.template_id())
        .ok_or_else(|| ApiError::not_found(format!("task {id} not found")))?;
    let wait_reasons = diagnosis::waiting_services(&view, json::Time::now().into());
    Ok(respond::ok(&task_json(&view, task, spec, &wait_reasons)))
}

/// Returns a task as JSON. `wait_reasons` has the services that must not start yet.
fn task_json(
    view: &View,
    task: &Task,
    spec: &TaskTemplate,
    wait_reasons: &BTreeMap<ServiceId, String>,
) -> json::Task {
    let mut response =
        json::Task::new(task, spec, &|network| view.network(network).map(|network| &**network));
    if let Some(wait_reason) =
        wait_reasons.get(&task.service).filter(|_| task.is_live() && task.status.err.is_empty())
    {
        response.status.err.clone_from(wait_reason);
    }
    if task.is_live() && task.is_restarting() {
        // The docker client does not print the message of a status.
        response.status.err = "restarting".into();
    }
    match view.service(task.service) {
        Some(service) if service.spec.mode.is_job() => response.with_job_iteration(task.spec_version),
        Some(_) | None => response,
    }
}

/// The filters of a list.
struct TaskFilter<'a> {
    filters: &'a json::Filters,
    services: Option<Vec<String>>,
    nodes: Option<Vec<String>>,
    up_to_date: Option<bool>,
}

impl<'a> TaskFilter<'a> {
    fn read(view: &View, filters: &'a json::Filters) -> Result<Self, ApiError> {
        for state in filters.values("desired-state") {
            if !TaskState::ALL.iter().any(|valid| valid.as_str() == state) {
                return Err(ApiError::internal(format!("Invalid desired-state filter: '{state}'")));
            }
        }
        // Names are resolved to ids. A text that is neither a name nor an id is matched as the prefix of an id.
        let service = |text: &String| {
            find::service(view, text).map_or_else(|_| text.clone(), |service| service.id.to_string())
        };
        let node =
            |text: &String| find::node(view, text).map_or_else(|_| text.clone(), |node| node.id.to_string());
        Ok(Self {
            filters,
            services: filters.has("service").then(|| filters.values("service").iter().map(service).collect()),
            nodes: filters.has("node").then(|| filters.values("node").iter().map(node).collect()),
            up_to_date: filters.flag("_up-to-date")?,
        })
    }

    /// Returns the services if the filter names existing ones only, so that their index can be used.
    fn service_ids(&self, view: &View) -> Option<BTreeSet<ServiceId>> {
        let existing = |id: &String| Some(view.service(id.parse().ok()?)?.id);
        self.services.as_ref()?.iter().map(existing).collect()
    }

    fn matches(&self, view: &View, task: &Task, spec: &TaskTemplate) -> bool {
        let service = view.service(task.service);
        let is_up_to_date =
            || service.is_some_and(|service| service.requested_version() == task.spec_version);
        self.filters.is_prefix("id", &task.id.to_string())
            && self.filters.is_prefix("name", &name(task, spec))
            && self.filters.has_labels("label", &spec.service_labels)
            && self.filters.is_exactly("runtime", "container")
            && matches_any_prefix(self.services.as_deref(), &task.service.to_string())
            && matches_any_prefix(
                self.nodes.as_deref(),
                &task.node.map(|node| node.to_string()).unwrap_or_default(),
            )
            && self.filters.is_any("desired-state", |expected| task.desired_state.as_str() == expected)
            && self.up_to_date.is_none_or(|expected| expected == is_up_to_date())
    }
}

fn matches_any_prefix(prefixes: Option<&[String]>, id: &str) -> bool {
    prefixes.is_none_or(|prefixes| prefixes.iter().any(|prefix| id.starts_with(prefix.as_str())))
}

/// Returns the name of a task, as clients compose it: with the node in place of the slot for global services.
fn name(task: &Task, spec: &TaskTemplate) -> String {
    let slot_or_node = match (task.slot, task.node) {
        (0, Some(node)) => node.to_string(),
        (slot, _) => slot.to_string(),
    };
    format!("{}.{slot_or_node}.{}", spec.service_name, task.id)
}
