//! `network doctor`

use std::collections::BTreeMap;

use anyhow::Result;
use clap::Args;
use client::{Context, ExitError, Route};
use engine_json::container::{NetworkReport, NetworkReportItem};
use engine_json::{NetworkInspect, Time};
use format::{Listing, duration, escape, short_id};
use http::StatusCode;
use problem::{ObjectKind, Problem, ProblemList, name_some};
use serde_json::{Value, json};

/// Arguments of `network doctor`.
#[derive(Debug, Args)]
pub struct Arguments {
    /// Include containers whose networking never needed a repair
    #[arg(short, long)]
    all: bool,
    /// Exit with 1 if there is a difference or a problem, or a state is unknown
    #[arg(long)]
    exit_code: bool,
    /// Format each part with a Go template, `table TEMPLATE` or `json`
    #[arg(long, value_name = "TEMPLATE")]
    format: Option<String>,
}

const COLUMNS: &[(&str, &str)] = &[
    ("Node", "NODE"),
    ("Kind", "KIND"),
    ("Name", "NAME"),
    ("Revision", "REVISION"),
    ("State", "STATE"),
    ("Repairs", "REPAIRS"),
    ("LastRepair", "LAST REPAIR"),
];
const EXTRA: &[(&str, &str)] =
    &[("ID", "ID"), ("Failures", "FAILURES"), ("Differences", "DIFFERENCES"), ("Repaired", "REPAIRED")];

pub(super) async fn run(context: &mut Context, arguments: Arguments) -> Result<()> {
    let reports: Vec<NetworkReport> = context.engine.get(Route::new("/drover/networks/report")).await?;
    let networks: Vec<NetworkInspect> = context.engine.get(Route::new("/networks")).await?;
    let list = network_problems(context).await?;
    let now = context.console.now();
    let is_shown = |part: &&NetworkReportItem| arguments.all || is_of_interest(part);
    let parts_of = |report: &NetworkReport| report.parts.iter().filter(is_shown).cloned().collect::<Vec<_>>();
    let mut parts: Vec<(&NetworkReport, NetworkReportItem, String)> = Vec::new();
    for report in &reports {
        let named_parts = parts_of(report).into_iter().map(|part| (report, name(&part, &networks), part));
        parts.extend(named_parts.map(|(report, name, part)| (report, part, name)));
        if !report.error.is_empty() {
            parts.push((
                report,
                NetworkReportItem { kind: "host".to_owned(), ..NetworkReportItem::default() },
                String::new(),
            ));
        }
    }
    let rows =
        parts.iter().map(|(report, part, name)| row(report, part, name, &list.problems, now)).collect();
    let output = Listing { columns: COLUMNS, extra: EXTRA, rows }.render(arguments.format.as_deref())?;
    context.console.write(&output)?;
    if arguments.format.is_none() {
        context.console.write(&details(&parts))?;
        if !list.problems.is_empty() {
            let text = service_cli::problems::render(&list.problems, context.console.screen());
            context.console.write(&format!("\n{text}"))?;
        }
    }
    if !list.incomplete.is_empty() {
        context.console.write_error_line(&service_cli::problems::incomplete_note(&list.incomplete));
    }
    let is_healthy = list.is_healthy()
        && parts.iter().all(|(report, part, _)| report.error.is_empty() && part.differences.is_empty());
    if arguments.exit_code && !is_healthy { Err(ExitError::silent(1).into()) } else { Ok(()) }
}

/// Returns the problems of the cluster's networks. A host that is no manager knows none.
async fn network_problems(context: &Context) -> Result<ProblemList> {
    let is_no_manager = |error: &client::Error| {
        matches!(error, client::Error::ErrorResponse { status: StatusCode::SERVICE_UNAVAILABLE, .. })
    };
    let mut list = match service_cli::problems::fetch(&context.engine, None).await {
        Err(error) if error.downcast_ref().is_some_and(is_no_manager) => ProblemList::default(),
        result => result?.unwrap_or_else(service_cli::problems::unknown),
    };
    list.retain(Problem::is_about_networks);
    Ok(list)
}

fn is_of_interest(part: &NetworkReportItem) -> bool {
    part.kind != "container" || part.repairs > 0 || part.failures > 0 || !part.differences.is_empty()
}

fn name(part: &NetworkReportItem, networks: &[NetworkInspect]) -> String {
    if !part.name.is_empty() {
        return part.name.clone();
    }
    let matching_network = networks.iter().find(|network| network.id == part.id && part.kind == "network");
    matching_network.map_or_else(|| short_id(&part.id).to_owned(), |network| network.name.clone())
}

fn row(
    report: &NetworkReport,
    part: &NetworkReportItem,
    name: &str,
    problems: &[Problem],
    now: Time,
) -> Value {
    let last = if part.last_at.is_zero() {
        String::new()
    } else {
        format!("{} ago", duration::human(now.since(part.last_at)))
    };
    json!({
        "Node": report.node,
        "Kind": part.kind,
        "ID": part.id,
        "Name": name,
        "Revision": report.revision,
        "State": state(report, part, problems),
        "Repairs": part.repairs,
        "Failures": part.failures,
        "LastRepair": last,
        "Differences": part.differences.join("; "),
        "Repaired": part.last.join("; "),
    })
}

fn state(report: &NetworkReport, part: &NetworkReportItem, problems: &[Problem]) -> &'static str {
    let affects_part = |problem: &Problem| {
        problem.concerns(ObjectKind::Network, &part.id)
            && problem.objects().any(|object| object.kind == ObjectKind::Node && object.name == report.node)
    };
    match (report.error.is_empty(), part.differences.is_empty()) {
        (false, _) => "unknown",
        (true, true) if problems.iter().any(affects_part) => "failing",
        (true, true) => "ok",
        (true, false) => "differs",
    }
}

/// Returns the lines below the table: errors, current differences and the last repairs. Each text has one line.
fn details(parts: &[(&NetworkReport, NetworkReportItem, String)]) -> String {
    let mut subjects_by_text: BTreeMap<String, Vec<String>> = BTreeMap::new();
    for (NetworkReport { node, error, .. }, part, name) in parts {
        if !error.is_empty() && part.kind == "host" {
            subjects_by_text.entry(error.clone()).or_default().push(node.clone());
        }
        let repairs = part.last.iter().map(|text| format!("repaired last: {text}"));
        for text in part.differences.iter().cloned().chain(repairs) {
            let subject = format!("{node}: {} {name}", part.kind);
            subjects_by_text.entry(text).or_default().push(subject.trim_end().to_owned());
        }
    }
    let line = |(text, subjects)| format!("{}: {text}", name_some(subjects));
    let mut lines: Vec<String> = subjects_by_text.into_iter().map(line).collect();
    lines.sort();
    lines.iter().map(|line| format!("{}\n", escape::field(line))).collect()
}
