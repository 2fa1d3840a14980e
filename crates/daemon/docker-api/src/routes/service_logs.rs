//! Routes for logs of stacks, services and tasks, from all nodes.

mod archived;
mod producer;
mod tail;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Instant;

use bytes::Bytes;
use control::{Control, find};
use engine_json as json;
use engine_json::extension::ArchiveFilter;
use format::SecretMask;
use futures_util::StreamExt;
use futures_util::stream::{self, BoxStream, SelectAll};
use model::{NodeId, ServiceId, Task, TaskId, TaskState};
use store::View;
use tokio::sync::watch;

use super::route_table::Routes;
use crate::ApiError;
use crate::backend::{LogLine, LogsRequest};
use crate::permission::{Content, Permission};
use crate::request::{App, Name, Query, RouteResult, Version};
use crate::respond;
use crate::server::restricted_reads;
use archived::{Excerpt, Gap, Listing};
use producer::Producer;

pub(super) use archived::find_deleted_task;
pub use producer::DeletedTasks;

pub(super) fn routes() -> Routes {
    Routes::default()
        .get(Permission::Read(Content::Public), "/drover/stacks/{name}/logs", of_stack)
        .get(Permission::Read(Content::Public), "/services/{id}/logs", of_service)
        .get(Permission::Read(Content::Public), "/tasks/{id}/logs", of_task)
        .get(Permission::Inspect, "/drover/archived-logs", archived::list_of_node)
        .get(Permission::Inspect, "/drover/archived-logs/{id}", archived::read_on_node)
}

async fn of_stack(app: App, Name(name): Name, query: Query, version: Version) -> RouteResult {
    let control = app.control()?;
    let view = control.linearizable_view().await?;
    if view.services_of_stack(&name).next().is_none() {
        return Err(ApiError::not_found(format!("stack {name} not found")));
    }
    logs(&app, &control, LogSource::Stack(name), &query, version).await
}

async fn of_service(app: App, Name(id): Name, query: Query, version: Version) -> RouteResult {
    let control = app.control()?;
    let view = control.linearizable_view().await?;
    let service = find::service(&view, &id)?;
    let source = LogSource::Service { service: service.id, tty: service.spec.task.container.tty };
    logs(&app, &control, source, &query, version).await
}

async fn of_task(app: App, Name(id): Name, query: Query, version: Version) -> RouteResult {
    let control = app.control()?;
    let view = control.linearizable_view().await?;
    let (source, service) = match find::task(&view, &id) {
        Ok(task) => {
            let tty = view.template(task.template_id()).is_some_and(|spec| spec.task.container.tty);
            (LogSource::Task { task: task.id, tty }, restricted_reads::source_service(&view, task))
        }
        Err(error) => {
            let producer = find_deleted_task(&app, &view, &id).await.ok_or(error)?;
            let service = producer.service;
            (LogSource::DeletedTask(producer), service)
        }
    };
    if let Some(principal) = &app.principal {
        restricted_reads::authorize_task_log(&view, principal.find(&view)?, service)?;
    }
    logs(&app, &control, source, &query, version).await
}

/// The source of the logs, and whether it has a terminal.
#[derive(Debug, Clone)]
enum LogSource {
    Stack(String),
    Service { service: ServiceId, tty: bool },
    Task { task: TaskId, tty: bool },
    DeletedTask(Producer),
}

impl LogSource {
    /// Returns the services whose tasks are all read.
    fn services(&self, view: &View) -> Vec<ServiceId> {
        match self {
            Self::Stack(name) => view.services_of_stack(name).map(|service| service.id).collect(),
            Self::Service { service, .. } => vec![*service],
            Self::Task { .. } | Self::DeletedTask(_) => Vec::new(),
        }
    }

    fn secret_mask(&self, view: &View) -> Result<SecretMask, ApiError> {
        match self {
            Self::Task { task, .. } => Ok(view.secret_mask(find::task(view, &task.to_string())?)),
            Self::DeletedTask(producer) => Ok(view.secret_mask_of_service(producer.service)),
            Self::Stack(_) | Self::Service { .. } => {
                Err(ApiError::bad_request("maskSecrets needs the log of one task"))
            }
        }
    }

    async fn archived_logs(&self, app: &App, view: &View, request: &LogsRequest) -> Listing {
        if let Self::DeletedTask(producer) = self {
            return Listing { tasks: vec![producer.clone()], gaps: BTreeMap::new() };
        }
        let services: Vec<String> = self.services(view).iter().map(ServiceId::to_string).collect();
        if services.is_empty() || !archived::is_requested(request) {
            return Listing::default();
        }
        let filter =
            ArchiveFilter { services, task_prefix: String::new(), since: request.since.map(Into::into) };
        archived::list(&app.nodes, view, &filter).await
    }
}

/// The format of a line.
#[derive(Debug, Clone, Copy)]
struct LineFormat {
    frames: bool,
    timestamps: bool,
    details: bool,
}

async fn logs(
    app: &App,
    control: &Control,
    source: LogSource,
    query: &Query,
    version: Version,
) -> RouteResult {
    let mut request = parse_logs_request(query)?;
    // What was written before some time is complete.
    request.follow &= request.until.is_none();
    let tty = match source {
        LogSource::Stack(_) => false,
        LogSource::Service { tty, .. } | LogSource::Task { tty, .. } => tty,
        LogSource::DeletedTask(ref producer) => producer.tty,
    };
    let line_format =
        LineFormat { frames: !tty, timestamps: query.flag("timestamps"), details: query.flag("details") };
    let content_type = respond::output_type(tty, version);
    let mask = match query.strict_flag("maskSecrets")? {
        true => Some(source.secret_mask(&control.view())?),
        false => None,
    };
    let archived = source.archived_logs(app, &control.view(), &request).await;
    let reader = LogReader {
        app: app.clone(),
        views: control.proposer().views(),
        source,
        request,
        line_format,
        mask,
        view_index: None,
        archived,
        producers: BTreeMap::new(),
        lines: SelectAll::new(),
    };
    Ok(respond::stream(content_type, stream::unfold(reader, next)))
}

/// Parses the selection of log lines.
pub(super) fn parse_logs_request(query: &Query) -> Result<LogsRequest, ApiError> {
    let request = LogsRequest {
        follow: query.flag("follow"),
        stdout: query.flag("stdout"),
        stderr: query.flag("stderr"),
        since: query.time("since")?.map(Into::into),
        // Clients send 0 for none.
        until: query.time("until")?.filter(|until| !until.is_zero()).map(Into::into),
        text: query.text("text").to_owned(),
        tail: match query.text("tail") {
            "" | "all" => None,
            // Negative numbers mean all as well.
            text => u64::try_from(text.parse::<i64>().map_err(|_| {
                ApiError::bad_request(format!(
                    "invalid value for \"tail\": {text:?}: expected a number of lines, or all"
                ))
            })?)
            .ok(),
        },
    };
    if !request.stdout && !request.stderr {
        return Err(ApiError::bad_request("Bad parameters: you must choose at least one stream"));
    }
    Ok(request)
}

/// A reader of logs. If it follows them, it continues with tasks that are created later.
struct LogReader {
    app: App,
    views: watch::Receiver<View>,
    source: LogSource,
    request: LogsRequest,
    line_format: LineFormat,
    mask: Option<SecretMask>,
    /// The index of the last view that was searched for new tasks.
    view_index: Option<u64>,
    /// The archived logs, which are read before the first tasks.
    archived: Listing,
    /// The tasks that are read. Removed tasks are kept.
    producers: BTreeMap<TaskId, Producer>,
    lines: SelectAll<BoxStream<'static, LogLine>>,
}

async fn next(mut reader: LogReader) -> Option<(Bytes, LogReader)> {
    loop {
        let view = reader.views.borrow_and_update().clone();
        reader.read_new_tasks(&view);
        let is_following = reader.request.follow && reader.source_exists(&view);
        if reader.lines.is_empty() && !is_following {
            return None;
        }
        tokio::select! {
            Some(mut line) = reader.lines.next() => {
                if is_error_without_container(&view, &line) {
                    continue;
                }
                if let Some(mask) = &reader.mask {
                    line.line = masked(&line.line, mask);
                }
                let bytes = reader.encode(&line);
                return Some((bytes, reader));
            }
            changed = reader.views.changed(), if is_following => changed.ok()?,
            else => return None,
        }
    }
}

/// Masks a line, and keeps its line break.
fn masked(line: &[u8], mask: &SecretMask) -> Bytes {
    let line = String::from_utf8_lossy(line);
    let text = line.trim_end_matches(['\r', '\n']);
    (mask.apply(text) + &line[text.len()..]).into()
}

/// Returns `true` if a node cannot read the log of a task that has ended before it had a container.
fn is_error_without_container(view: &View, line: &LogLine) -> bool {
    let task =
        line.task.filter(|_| line.channel == json::Channel::SystemError).and_then(|task| view.task(task));
    task.is_some_and(|task| task.status.state.is_terminal() && task.status.container.is_none())
}

impl LogReader {
    fn source_exists(&self, view: &View) -> bool {
        match self.source {
            LogSource::Stack(ref name) => view.services_of_stack(name).next().is_some(),
            LogSource::Service { service, .. } => view.service(service).is_some(),
            LogSource::Task { task, .. } => {
                view.task(task).is_some_and(|task| !task.status.state.is_terminal())
            }
            LogSource::DeletedTask(_) => false,
        }
    }

    fn read_new_tasks(&mut self, view: &View) {
        let previous_index = self.view_index.replace(view.index());
        if previous_index == self.view_index {
            return;
        }
        let tasks = self.add_new_tasks(view);
        let Listing { tasks: mut deleted, gaps } = std::mem::take(&mut self.archived);
        deleted.retain(|producer| view.task(producer.task).is_none());
        self.producers.extend(deleted.iter().map(|producer| (producer.task, producer.clone())));
        gaps.into_iter().for_each(|(node, gap)| self.report_gap(view, node, gap));
        if tasks.is_empty() && deleted.is_empty() {
            return;
        }
        // Tasks that are created later are read from their beginning.
        let tail = self.request.tail.filter(|_| previous_index.is_none());
        let request = LogsRequest { tail, ..self.request.clone() };
        let excerpts = deleted
            .iter()
            .map(|producer| Excerpt { node: producer.node, task: producer.task, tail })
            .collect();
        self.lines.push(match tail.filter(|count| *count > 0) {
            Some(count) => tail::read(self.app.clone(), tail::by_slot(view, tasks, &deleted), request, count),
            None => {
                let ids = tasks.iter().map(|task| task.id).collect();
                let archived = archived::read(&self.app.nodes, excerpts, &request);
                archived.chain(tail::read_tasks(&*self.app.backend, ids, request)).boxed()
            }
        });
    }

    /// Records the producers of the tasks that may have output and are not read yet, and returns these tasks.
    fn add_new_tasks<'a>(&mut self, view: &'a View) -> Vec<&'a Arc<Task>> {
        let mut tasks: Vec<&Arc<Task>> = self
            .source
            .services(view)
            .into_iter()
            .flat_map(|service| view.tasks_of_service(service))
            .collect();
        if let LogSource::Task { task, .. } = self.source {
            tasks.extend(view.task(task));
        }
        tasks.retain(|task| {
            task.node.is_some()
                && task.status.state >= TaskState::Ready
                && !self.producers.contains_key(&task.id)
        });
        self.producers.extend(
            tasks.iter().filter_map(|task| Some((task.id, Producer::of_task(view, task, task.node?)))),
        );
        tasks
    }

    fn report_gap(&mut self, view: &View, node: NodeId, gap: Gap) {
        let Some(service) = self.source.services(view).first().copied() else { return };
        // Clients need a task for each line. This placeholder has the id of the node.
        let task = TaskId::from_bits(node.bits());
        self.producers
            .entry(task)
            .or_insert_with(|| Producer::new(task, service, node, &json::Labels::new()));
        self.lines.push(stream::iter([LogLine::message(Some(task), &gap.message(view, node))]).boxed());
    }

    /// Encodes a line. Messages without a task get the details of any task, since clients reject lines without details.
    fn encode(&self, line: &LogLine) -> Bytes {
        let producer =
            line.task.and_then(|task| self.producers.get(&task)).or_else(|| self.producers.values().next());
        if let Some(producer) = producer
            && self.line_format.details
            && self.views.borrow().task(producer.task).is_none()
        {
            self.app.deleted_tasks.insert(producer, Instant::now());
        }
        encode_line(line, producer.map_or("", |producer| &producer.details), self.line_format)
    }
}

/// Encodes a line with its time and details, as requested; as a frame unless it comes from a terminal.
fn encode_line(line: &LogLine, details: &str, line_format: LineFormat) -> Bytes {
    let mut text = Vec::with_capacity(line.line.len() + 160);
    if line_format.timestamps {
        text.extend_from_slice(json::Time::from(line.at).to_fixed_width().as_bytes());
        text.push(b' ');
    }
    if line_format.details {
        text.extend_from_slice(details.as_bytes());
        text.push(b' ');
    }
    text.extend_from_slice(&line.line);
    if !line_format.frames {
        return text.into();
    }
    let channel = match line.channel {
        // Clients stop at a system error, but the logs of other nodes must still be shown.
        json::Channel::SystemError => json::Channel::Stderr,
        channel => channel,
    };
    json::Frame { channel, payload: &text }.encode().into()
}
