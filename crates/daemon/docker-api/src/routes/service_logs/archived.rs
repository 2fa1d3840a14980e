//! The logs of deleted tasks: the routes with which a node serves them, and how a manager finds and reads them.

use std::collections::{BTreeMap, VecDeque};

use engine_json::extension::{ArchiveFilter, ArchivedLog};
use futures_util::StreamExt;
use futures_util::stream::{self, BoxStream};
use model::{NodeId, NodeState, TaskId, Timestamp};
use node_client::{ArchivedLines, NodeClient};
use store::View;

use super::producer::Producer;
use super::{LineFormat, encode_line, parse_logs_request};
use crate::backend::{LogLine, LogsRequest};
use crate::request::{App, Name, Query, RouteResult, Version};
use crate::{ApiError, respond};

pub(super) async fn list_of_node(app: App, query: Query) -> RouteResult {
    let filter = ArchiveFilter {
        services: query.all("service").to_vec(),
        task_prefix: query.text("task").to_owned(),
        since: query.time("since")?,
    };
    Ok(respond::ok(&app.backend.archived_logs(filter).await))
}

pub(super) async fn read_on_node(app: App, Name(id): Name, query: Query, version: Version) -> RouteResult {
    let not_found = || ApiError::not_found(format!("this node has no log of task {id}"));
    let (task, request) = (id.parse().map_err(|_| not_found())?, parse_logs_request(&query)?);
    let lines = app.backend.read_archived_log(task, request).await.ok_or_else(not_found)?;
    let line_format = LineFormat { frames: true, timestamps: true, details: false };
    Ok(respond::stream(
        respond::output_type(false, version),
        lines.map(move |line| encode_line(&line, "", line_format)),
    ))
}

/// Returns `true` if a request searches by time or text. Other requests cover existing tasks only, as in Docker:
/// scripts take the plain log of a job for the output of its last run.
pub(super) fn is_requested(request: &LogsRequest) -> bool {
    let is_search =
        request.since.is_some_and(|since| since.0 > 0) || request.until.is_some() || !request.text.is_empty();
    is_search && request.tail != Some(0)
}

/// The result of asking all nodes for their logs.
#[derive(Default)]
pub(super) struct Listing {
    /// The tasks, in the order in which they ended.
    pub tasks: Vec<Producer>,
    /// The nodes that may have further logs.
    pub gaps: BTreeMap<NodeId, Gap>,
}

/// The reason why logs of a node are not shown.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Gap {
    NoAnswer,
    /// Another node lists the same task. Managers cannot tell which of them has run it.
    Conflict,
}

impl Gap {
    pub fn message(self, view: &View, node: NodeId) -> String {
        let name = view.node(node).map_or_else(|| node.to_string(), |node| node.name());
        let reason = match self {
            Self::NoAnswer => "does not answer, and may have logs of deleted tasks",
            Self::Conflict => "lists a deleted task that another node lists too",
        };
        format!("incomplete log stream: node {name} {reason}")
    }
}

pub(super) async fn list(client: &NodeClient, view: &View, filter: &ArchiveFilter) -> Listing {
    let (mut asked, mut gaps) = (Vec::new(), BTreeMap::new());
    for node in view.nodes() {
        if node.status.state != NodeState::Down {
            asked.push(node.id);
        } else if filter.since.is_none_or(|since| node.meta.updated_at >= Timestamp::from(since)) {
            gaps.insert(node.id, Gap::NoAnswer);
        }
    }
    let mut logs = Vec::new();
    for (node, answer) in client.archived_logs(asked, filter).await {
        match answer {
            Ok(listed) => logs.extend(listed.into_iter().map(|log| (node, log))),
            Err(error) => {
                tracing::debug!(%node, %error, "cannot list the archived logs of a node");
                gaps.insert(node, Gap::NoAnswer);
            }
        }
    }
    merge(logs, gaps)
}

/// Lists each task once, so that no line is shown with the name of another node than the one that has sent it.
fn merge(mut logs: Vec<(NodeId, ArchivedLog)>, mut gaps: BTreeMap<NodeId, Gap>) -> Listing {
    logs.sort_by_key(|(_, log)| log.ended_at);
    let (mut tasks, mut nodes) = (Vec::new(), BTreeMap::new());
    for producer in logs.into_iter().filter_map(|(node, log)| Producer::of_archived_log(node, log)) {
        match nodes.insert(producer.task, producer.node) {
            None => tasks.push(producer),
            Some(other) => gaps.extend([(other, Gap::Conflict), (producer.node, Gap::Conflict)]),
        }
    }
    Listing { tasks, gaps }
}

/// Finds a deleted task by its id, or the short form of it.
pub(in crate::routes) async fn find_deleted_task(app: &App, view: &View, id: &str) -> Option<Producer> {
    if !ArchiveFilter::is_task_prefix(id) {
        return None;
    }
    let filter = ArchiveFilter { task_prefix: id.to_owned(), ..ArchiveFilter::default() };
    let Listing { mut tasks, gaps } = list(&app.nodes, view, &filter).await;
    tasks.pop().filter(|found| tasks.is_empty() && !gaps.contains_key(&found.node))
}

/// An archived log, or its last lines.
#[derive(Debug, Clone, Copy)]
pub(super) struct Excerpt {
    pub node: NodeId,
    pub task: TaskId,
    pub tail: Option<u64>,
}

/// Reads logs one after the other, which keeps a stack trace together, and needs one connection at a time.
pub(super) fn read(
    client: &NodeClient,
    excerpts: Vec<Excerpt>,
    request: &LogsRequest,
) -> BoxStream<'static, LogLine> {
    let reader =
        Reader { client: client.clone(), request: request.clone(), excerpts: excerpts.into(), open: None };
    stream::unfold(reader, |mut reader| async move { Some((reader.next_line().await?, reader)) }).boxed()
}

struct Reader {
    client: NodeClient,
    request: LogsRequest,
    excerpts: VecDeque<Excerpt>,
    /// The remaining lines of the first excerpt.
    open: Option<ArchivedLines>,
}

impl Reader {
    async fn next_line(&mut self) -> Option<LogLine> {
        loop {
            let excerpt = *self.excerpts.front()?;
            match self.next_line_of(excerpt).await {
                Ok(Some(line)) => return Some(line),
                Ok(None) => _ = self.excerpts.pop_front(),
                Err(error) => {
                    // Each further log of the node would wait for its own timeout.
                    self.excerpts.retain(|other| other.node != excerpt.node);
                    return Some(LogLine::message(
                        Some(excerpt.task),
                        &format!("incomplete log stream: {error}"),
                    ));
                }
            }
        }
    }

    async fn next_line_of(
        &mut self,
        Excerpt { node, task, tail }: Excerpt,
    ) -> Result<Option<LogLine>, node_client::Error> {
        if self.open.is_none() {
            let options = LogsRequest { tail, ..self.request.clone() }.into();
            self.open = self.client.open_archived_log(node, task, &options).await?;
        }
        let Some(mut lines) = self.open.take() else { return Ok(None) };
        let Some((channel, at, line)) = lines.next_line().await? else { return Ok(None) };
        self.open = Some(lines);
        Ok(Some(LogLine { task: Some(task), channel, at: at.into(), line }))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn task_that_two_nodes_list_is_read_from_one_and_reported() {
        let log = |(node, task)| {
            let (task, service) =
                (TaskId::from_bits(task).to_string(), model::ServiceId::from_bits(1).to_string());
            (NodeId::from_bits(node), ArchivedLog { task, service, ..ArchivedLog::default() })
        };

        let Listing { tasks, gaps } = merge([(1, 7), (2, 7), (3, 8)].map(log).into(), BTreeMap::new());

        assert_eq!(Vec::from_iter(tasks.iter().map(|task| task.node.bits())), [1, 3]);
        assert_eq!(Vec::from_iter(gaps), [1, 2].map(|node| (NodeId::from_bits(node), Gap::Conflict)));
    }

    #[test]
    fn only_searches_by_time_or_text_include_deleted_tasks() {
        for (query, expected) in [
            ("", false),
            ("follow=1&tail=9", false),
            ("since=0&until=0&text=", false),
            ("since=5&tail=0", false),
            ("since=5", true),
            ("until=5&tail=1", true),
            ("text=panic", true),
        ] {
            let parsed = Query::from_uri(&format!("/?stdout=1&{query}").parse().unwrap()).unwrap();

            assert_eq!(is_requested(&parse_logs_request(&parsed).unwrap()), expected, "{query}");
        }
    }
}
