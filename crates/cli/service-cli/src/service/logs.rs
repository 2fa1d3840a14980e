//! `service logs`

use std::collections::BTreeMap;

use anyhow::{Result, bail};
use bytes::Bytes;
use clap::Args;
use client::{Context, Route, or_no_such, parse_timestamp, percent_encode_path};
use engine_json::extension::ArchiveFilter;
use engine_json::{Channel, Service, Task};
use format::short_id;

use super::fetch;
use crate::task::NameCache;

const DETAILS: [&str; 3] =
    ["com.docker.swarm.node.id", "com.docker.swarm.service.id", "com.docker.swarm.task.id"];

/// Arguments of `service logs`.
#[derive(Debug, Args)]
pub struct Arguments {
    /// The name or id of a service, or the id of a task
    #[arg(value_name = "SERVICE|TASK")]
    name: String,
    #[command(flatten)]
    options: Options,
}

/// The selection and the format of log lines.
#[derive(Debug, Args)]
pub(crate) struct Options {
    /// Show extra details provided to logs
    #[arg(long)]
    details: bool,
    /// Follow log output
    #[arg(short, long)]
    follow: bool,
    /// Show only lines with this text, ignoring case and colors; not a regular expression
    #[arg(long, value_name = "TEXT")]
    grep: Option<String>,
    /// Do not map ids to names
    #[arg(long)]
    no_resolve: bool,
    /// Do not include task ids
    #[arg(long)]
    no_task_ids: bool,
    /// Do not truncate output
    #[arg(long)]
    no_trunc: bool,
    /// Print the output as it is, without task and node
    #[arg(long)]
    raw: bool,
    /// Show output since a timestamp, or for a duration such as `10m`; includes deleted tasks, as do --until and --grep
    #[arg(long, value_name = "TIME")]
    since: Option<String>,
    /// Number of lines to show from the end of each replica's log
    #[arg(short = 'n', long, value_name = "COUNT", default_value = "all")]
    tail: String,
    /// Show timestamps
    #[arg(short, long)]
    timestamps: bool,
    /// Show output before a timestamp, or a duration such as `10m` ago
    #[arg(long, value_name = "TIME", conflicts_with = "follow")]
    until: Option<String>,
}

/// The route of a log, and whether its containers have a terminal.
pub(crate) struct LogSource {
    pub path: String,
    pub has_terminal: bool,
}

impl From<Service> for LogSource {
    fn from(service: Service) -> Self {
        let container = service.spec.task_template.container_spec.unwrap_or_default();
        Self { path: format!("/services/{}/logs", service.id), has_terminal: container.tty }
    }
}

/// Runs the command `logs` of containers for a service.
pub async fn run_with_container_flags(
    context: &mut Context,
    service: Service,
    arguments: &container_cli::logs::Arguments,
) -> Result<()> {
    let container_cli::logs::Arguments { container: _, details, follow, since, tail, timestamps, until } =
        arguments;
    let source = LogSource::from(service);
    let options = Options {
        details: *details,
        follow: *follow,
        grep: None,
        no_resolve: false,
        no_task_ids: false,
        no_trunc: false,
        raw: source.has_terminal,
        since: since.clone(),
        tail: tail.clone(),
        timestamps: *timestamps,
        until: until.clone(),
    };
    print(context, source, &options).await
}

pub(super) async fn run(context: &mut Context, arguments: Arguments) -> Result<()> {
    let source = log_source(context, &arguments.name).await?;
    print(context, source, &arguments.options).await
}

pub(crate) async fn print(context: &mut Context, source: LogSource, arguments: &Options) -> Result<()> {
    let LogSource { path, has_terminal } = source;
    if has_terminal && !arguments.raw {
        bail!("tty service logs only supported with --raw");
    }
    let is_search = arguments.since.is_some() || arguments.until.is_some() || arguments.grep.is_some();
    let mut needs_hint = !is_search && !arguments.follow && !path.starts_with("/tasks/");
    let mut route = Route::new(path).with("stdout", "1").with("stderr", "1").with("tail", &arguments.tail);
    for (key, is_set) in
        [("details", !arguments.raw), ("follow", arguments.follow), ("timestamps", arguments.timestamps)]
    {
        if is_set {
            route = route.with(key, "1");
        }
    }
    for (key, time) in [("since", &arguments.since), ("until", &arguments.until)] {
        if let Some(time) = time {
            route = route.with(key, parse_timestamp(time, context.console.now())?);
        }
    }
    if let Some(text) = &arguments.grep {
        route = route.with("text", text);
    }
    let mut lines = context.engine.get_stream(route).await?;
    if has_terminal {
        while let Some(bytes) = lines.next_chunk().await? {
            context.console.write_bytes(&bytes)?;
        }
        return Ok(());
    }
    let mut writer = LineFormatter { names: NameCache::default(), task_names: BTreeMap::new(), width: 0 };
    while let Some((channel, payload)) = lines.next_frame().await? {
        needs_hint = false;
        let line =
            if arguments.raw { payload.to_vec() } else { writer.line(context, &payload, arguments).await? };
        match channel {
            Channel::Stdin | Channel::Stdout => context.console.write_bytes(&line)?,
            Channel::Stderr => context.console.write_error_bytes(&line),
            Channel::SystemError => bail!("{}", String::from_utf8_lossy(&payload).trim()),
        }
    }
    if needs_hint && context.console.is_error_terminal() {
        context
            .console
            .write_error_bytes(b"No output. To include deleted tasks, add --since, such as --since 24h.\n");
    }
    Ok(())
}

async fn log_source(context: &Context, name: &str) -> Result<LogSource> {
    match fetch(context, name).await {
        Ok(service) => Ok(service.into()),
        Err(error) if error.is_not_found() => {
            let route = || Route::new(format!("/tasks/{}", percent_encode_path(name)));
            let mut response = context.engine.get::<Task>(route()).await;
            if response.as_ref().is_err_and(|error| error.is_not_found())
                && ArchiveFilter::is_task_prefix(name)
            {
                response = context.engine.get(route().with("archived", "1")).await;
            }
            let task = or_no_such(response, "task or service", name)?;
            let has_terminal = task.spec.container_spec.unwrap_or_default().tty;
            Ok(LogSource { path: format!("/tasks/{}/logs", task.id), has_terminal })
        }
        Err(error) => Err(error.into()),
    }
}

/// Prefixes each log line with its task and node.
struct LineFormatter {
    names: NameCache,
    task_names: BTreeMap<String, String>,
    /// The widest prefix so far, to align the lines.
    width: usize,
}

impl LineFormatter {
    async fn line(&mut self, context: &Context, payload: &Bytes, arguments: &Options) -> Result<Vec<u8>> {
        let mut rest: &[u8] = payload;
        let timestamp = if arguments.timestamps { take_word(&mut rest) } else { String::new() };
        let mut details = details(&take_word(&mut rest));
        let ids = DETAILS.map(|key| details.remove(key).unwrap_or_default());
        let prefix = self.prefix(context, ids, arguments).await;
        self.width = self.width.max(prefix.chars().count());
        let width = self.width;
        let mut line = format!("{prefix:<width$}    | ");
        if arguments.timestamps {
            line = format!("{timestamp} {line}");
        }
        if arguments.details && !details.is_empty() {
            let formatted: Vec<String> =
                details.iter().map(|(key, value)| format!("{key}={value}")).collect();
            line.push_str(&format!("{} ", formatted.join(",")));
        }
        Ok([line.as_bytes(), rest].concat())
    }

    async fn prefix(&mut self, context: &Context, ids: [String; 3], arguments: &Options) -> String {
        let [node, service, task] = ids;
        if !arguments.no_resolve {
            self.names.fetch(context, &service, &node).await;
            if !self.task_names.contains_key(&task) {
                let response = context
                    .engine
                    .get::<Task>(Route::new(format!("/tasks/{}", percent_encode_path(&task))))
                    .await;
                let name =
                    response.map_or_else(|_| self.names.service(&service), |task| self.names.task(&task));
                self.task_names.insert(task.clone(), name);
            }
        }
        let name = self.task_names.get(&task).cloned().unwrap_or_else(|| service.clone());
        let task_id = if arguments.no_trunc { task.as_str() } else { short_id(&task) };
        let node = self.names.node(&node);
        if arguments.no_task_ids { format!("{name}@{node}") } else { format!("{name}.{task_id}@{node}") }
    }
}

fn take_word(rest: &mut &[u8]) -> String {
    let end = rest.iter().position(|byte| *byte == b' ').unwrap_or(0);
    let word = String::from_utf8_lossy(&rest[..end]).into_owned();
    *rest = rest.get(end + 1..).unwrap_or_default();
    word
}

fn details(text: &str) -> BTreeMap<String, String> {
    let pairs = text.split(',').filter_map(|pair| pair.split_once('='));
    pairs.map(|(key, value)| (unescape(key), unescape(value))).collect()
}

fn unescape(text: &str) -> String {
    let mut out = Vec::new();
    let mut rest = text.as_bytes();
    while let [first, tail @ ..] = rest {
        rest = tail;
        let digits = tail.get(..2).and_then(|digits| std::str::from_utf8(digits).ok());
        let escaped = digits.and_then(|digits| u8::from_str_radix(digits, 16).ok());
        match (first, escaped) {
            (b'%', Some(byte)) => {
                out.push(byte);
                rest = &tail[2..];
            }
            (b'+', _) => out.push(b' '),
            (byte, _) => out.push(*byte),
        }
    }
    String::from_utf8_lossy(&out).into_owned()
}
