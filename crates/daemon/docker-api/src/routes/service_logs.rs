//! Routes for logs of stacks, services and tasks, from all nodes.

mod tail;

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use control::{Control, find};
use engine_json as json;
use engine_json::container::LogConfig;
use futures_util::StreamExt;
use futures_util::stream::{self, BoxStream, SelectAll};
use model::{ServiceId, Task, TaskId, TaskState};
use store::View;
use tokio::sync::watch;
use tokio_stream::wrappers::ReceiverStream;

use super::route_table::Routes;
use crate::ApiError;
use crate::backend::{LogLine, LogsRequest};
use crate::permission::{Content, Permission};
use crate::request::{App, Name, Query, RouteResult, Version};
use crate::respond;

pub(super) fn routes() -> Routes {
    Routes::default()
        .get(Permission::Read(Content::Public), "/drover/stacks/{name}/logs", of_stack)
        .get(Permission::Read(Content::Public), "/services/{id}/logs", of_service)
        .get(Permission::Read(Content::Public), "/tasks/{id}/logs", of_task)
}

async fn of_stack(app: App, Name(name): Name, query: Query, version: Version) -> RouteResult {
    let control = app.control()?;
    let view = control.linearizable_view().await?;
    if view.services_of_stack(&name).next().is_none() {
        return Err(ApiError::not_found(format!("stack {name} not found")));
    }
    logs(&app, &control, LogSource::Stack(name), &query, version)
}

async fn of_service(app: App, Name(id): Name, query: Query, version: Version) -> RouteResult {
    let control = app.control()?;
    let view = control.linearizable_view().await?;
    let service = find::service(&view, &id)?;
    let source = LogSource::Service { service: service.id, tty: service.spec.task.container.tty };
    logs(&app, &control, source, &query, version)
}

async fn of_task(app: App, Name(id): Name, query: Query, version: Version) -> RouteResult {
    let control = app.control()?;
    let view = control.linearizable_view().await?;
    let task = find::task(&view, &id)?;
    let tty = view.template(task.template_id()).is_some_and(|spec| spec.task.container.tty);
    logs(&app, &control, LogSource::Task { task: task.id, tty }, &query, version)
}

/// The source of the logs, and whether it has a terminal.
#[derive(Debug, Clone)]
enum LogSource {
    Stack(String),
    Service { service: ServiceId, tty: bool },
    Task { task: TaskId, tty: bool },
}

/// The format of a line.
#[derive(Debug, Clone, Copy)]
struct LineFormat {
    frames: bool,
    timestamps: bool,
    details: bool,
}

fn logs(app: &App, control: &Control, source: LogSource, query: &Query, version: Version) -> RouteResult {
    let mut request = parse_logs_request(query)?;
    // What was written before some time is complete.
    request.follow &= request.until.is_none();
    let tty = match source {
        LogSource::Stack(_) => false,
        LogSource::Service { tty, .. } | LogSource::Task { tty, .. } => tty,
    };
    let line_format =
        LineFormat { frames: !tty, timestamps: query.flag("timestamps"), details: query.flag("details") };
    let content_type = respond::output_type(tty, version);
    let reader = LogReader {
        app: app.clone(),
        views: control.proposer().views(),
        source,
        request,
        line_format,
        view_index: None,
        details_by_task: BTreeMap::new(),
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
    /// The index of the last view that was searched for new tasks.
    view_index: Option<u64>,
    /// The tasks that are read, with the details for their lines. Removed tasks are kept.
    details_by_task: BTreeMap<TaskId, String>,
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
            Some(line) = reader.lines.next() => {
                if is_error_without_container(&view, &line) {
                    continue;
                }
                let bytes = encode_line(&line, reader.line_details(line.task), reader.line_format);
                return Some((bytes, reader));
            }
            changed = reader.views.changed(), if is_following => changed.ok()?,
            else => return None,
        }
    }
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
        }
    }

    fn read_new_tasks(&mut self, view: &View) {
        let previous_index = self.view_index.replace(view.index());
        if previous_index == self.view_index {
            return;
        }
        let has_output = |task: &Task| task.node.is_some() && task.status.state >= TaskState::Ready;
        let tasks: Vec<&Arc<Task>> = match self.source {
            LogSource::Stack(ref name) => {
                view.services_of_stack(name).flat_map(|service| view.tasks_of_service(service.id)).collect()
            }
            LogSource::Service { service, .. } => view.tasks_of_service(service).collect(),
            LogSource::Task { task, .. } => view.task(task).into_iter().collect(),
        };
        // Tasks that are created later are read from their beginning.
        let tail = self.request.tail.filter(|_| previous_index.is_none());
        let mut new_tasks = Vec::new();
        for task in tasks.into_iter().filter(|task| has_output(task)) {
            self.details_by_task.entry(task.id).or_insert_with(|| {
                new_tasks.push(task);
                task_details(view, task)
            });
        }
        if new_tasks.is_empty() {
            return;
        }
        let (backend, request) = (&self.app.backend, LogsRequest { tail, ..self.request.clone() });
        self.lines.push(match tail.filter(|count| *count > 0) {
            Some(count) => tail::read(Arc::clone(backend), by_slot(view, new_tasks), request, count),
            None => {
                let ids = new_tasks.iter().map(|task| task.id).collect();
                ReceiverStream::new(backend.task_logs(ids, request)).boxed()
            }
        });
    }

    /// Returns the details of a line. Messages without a task get those of any task, since clients reject lines
    /// without details.
    fn line_details(&self, task: Option<TaskId>) -> &str {
        let details = task.and_then(|task| self.details_by_task.get(&task));
        details.or_else(|| self.details_by_task.values().next()).map_or("", String::as_str)
    }
}

/// Groups tasks by their slot, or by their node in a global service, each from the newest to the oldest.
fn by_slot(view: &View, mut tasks: Vec<&Arc<Task>>) -> Vec<Vec<Arc<Task>>> {
    let has_slots =
        |task: &Task| view.service(task.service).is_some_and(|service| service.spec.mode.has_slots());
    tasks.sort_by_key(|task| Reverse(task.meta.created_at));
    let mut slots: BTreeMap<_, Vec<Arc<Task>>> = BTreeMap::new();
    for task in tasks {
        let node = task.node.filter(|_| !has_slots(task));
        slots.entry((task.service, task.slot, node)).or_default().push(Arc::clone(task));
    }
    slots.into_values().collect()
}

/// Returns the details that precede the lines of a task on request.
fn task_details(view: &View, task: &Task) -> String {
    let node = task.node.map(|node| node.to_string()).unwrap_or_default();
    let details = format!(
        "com.docker.swarm.node.id={node},com.docker.swarm.service.id={},com.docker.swarm.task.id={}",
        task.service, task.id
    );
    let Some(spec) = view.template(task.template_id()) else { return details };
    let driver = spec.task.log_driver.clone();
    let driver = driver.map(|driver| LogConfig { kind: driver.name, config: driver.options });
    let container = &spec.task.container;
    match driver.unwrap_or_default().details(&container.labels, &container.env) {
        extra if extra.is_empty() => details,
        extra => format!("{details},{extra}"),
    }
}

/// Encodes a line with its time and details, as requested; as a frame unless it comes from a terminal.
fn encode_line(line: &LogLine, origin: &str, line_format: LineFormat) -> Bytes {
    let mut text = Vec::with_capacity(line.line.len() + 160);
    if line_format.timestamps {
        text.extend_from_slice(json::Time::from(line.at).to_fixed_width().as_bytes());
        text.push(b' ');
    }
    if line_format.details {
        text.extend_from_slice(origin.as_bytes());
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
