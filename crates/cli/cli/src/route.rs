//! `route`

mod dns;
mod options;

use std::collections::BTreeSet;

use anyhow::Result;
use clap::{Args, Subcommand};
use client::{Context, ExitError, Route, parse_filters};
use engine_json::RouteSummary;
use engine_json::extension::TrafficSummary;
use format::Listing;
use problem::{Kind, ProblemList, Severity};
use serde_json::{Value, json};

use crate::route_certificate;

const COLUMNS: &[(&str, &str)] = &[
    ("URL", "URL"),
    ("Service", "SERVICE"),
    ("Port", "PORT"),
    ("Weight", "WEIGHT"),
    ("Expires", "EXPIRES"),
    ("Status", "STATUS"),
];
const EXTRA: &[(&str, &str)] =
    &[("ServiceID", "SERVICE ID"), ("ExpiresAt", "EXPIRES AT"), ("Problems", "PROBLEMS")];
const TRAFFIC_COLUMNS: &[(&str, &str)] = &[
    ("Service", "SERVICE"),
    ("Rate", "REQUESTS/S"),
    ("Median", "MEDIAN"),
    ("P99", "P99"),
    ("Statuses", "STATUSES"),
];

/// Commands on the routes of services.
#[derive(Debug, Subcommand)]
pub enum Command {
    /// List routes, with their certificates, requests and problems
    #[command(visible_alias = "list")]
    Ls(ListArguments),
    /// Order new keys and certificates for hosts
    Renew(route_certificate::Arguments),
    /// Revoke the certificates of hosts, and order new ones
    Revoke(route_certificate::RevokeArguments),
    /// Manage named sets of options, which routes share
    #[command(subcommand)]
    Options(options::Command),
    /// Manage the DNS names whose records follow the nodes
    #[command(subcommand)]
    Dns(dns::Command),
}

/// Arguments of `route ls`.
#[derive(Debug, Args)]
pub struct ListArguments {
    /// Exit with 1 if a listed route has a problem, or problems are unknown
    #[arg(long)]
    exit_code: bool,
    /// Only routes that match `service=NAME` or `url=PREFIX`
    #[arg(short, long, value_name = "FILTER")]
    filter: Vec<String>,
    /// Format each route with a Go template, `table TEMPLATE` or `json`
    #[arg(long, value_name = "TEMPLATE")]
    format: Option<String>,
    /// Only display URLs
    #[arg(short, long)]
    quiet: bool,
}

impl Command {
    /// Runs the command.
    pub async fn run(self, context: &mut Context) -> Result<()> {
        let arguments = match self {
            Self::Renew(arguments) => return route_certificate::renew(context, arguments).await,
            Self::Revoke(arguments) => return route_certificate::revoke(context, arguments).await,
            Self::Ls(arguments) => arguments,
            Self::Options(command) => return command.run(context).await,
            Self::Dns(command) => return command.run(context).await,
        };
        let filters = parse_filters(&arguments.filter)?;
        filters.check(&["service", "url"])?;
        let mut routes: Vec<RouteSummary> = context.engine.get(Route::new("/drover/routes")).await?;
        routes.retain(|route| {
            filters.is_exactly("service", &route.service_name) && filters.is_prefix("url", &route.url)
        });
        let format = arguments.format.as_deref().or(arguments.quiet.then_some("{{.URL}}"));
        let rows = routes.iter().map(row).collect();
        context.console.write(&Listing { columns: COLUMNS, extra: EXTRA, rows }.render(format)?)?;
        let list = problems_of(context, &routes).await?;
        if !list.incomplete.is_empty() {
            context.console.write_error_line(&service_cli::problems::incomplete_note(&list.incomplete));
        }
        if format.is_none() {
            // Standard output has only the table, which scripts read.
            let problems = service_cli::problems::render(&list.problems, context.console.screen());
            for text in [traffic_table(context, &routes).await?, problems].iter().filter(|it| !it.is_empty())
            {
                format!("\n{text}").lines().for_each(|line| context.console.write_error_line(line));
            }
        }
        if arguments.exit_code && !list.is_healthy() { Err(ExitError::silent(1).into()) } else { Ok(()) }
    }
}

/// Returns the recent requests of the services that have had any. The routes of a service are counted together.
async fn traffic_table(context: &Context, routes: &[RouteSummary]) -> Result<String> {
    let mut traffic = service_cli::traffic::fetch(&context.engine).await;
    traffic.retain(|service, _| routes.iter().any(|route| route.service_name == *service));
    let row = |(service, TrafficSummary { seconds: _, rate, statuses, median, p99 })| {
        let (rate, median, p99) = (format!("{rate:.2}"), median.to_string(), p99.to_string());
        json!({"Service": service, "Rate": rate, "Median": median, "P99": p99, "Statuses": statuses})
    };
    let rows: Vec<Value> = traffic.into_iter().map(row).collect();
    if rows.is_empty() {
        return Ok(String::new());
    }
    Ok(Listing { columns: TRAFFIC_COLUMNS, extra: &[], rows }.render(None)?)
}

/// Returns the problems of routes, and those of their services that make requests fail.
async fn problems_of(context: &Context, routes: &[RouteSummary]) -> Result<ProblemList> {
    let mut list = service_cli::problems::fetch(&context.engine, None)
        .await?
        .unwrap_or_else(service_cli::problems::unknown);
    let services: BTreeSet<&String> = routes.iter().map(|route| &route.service_id).collect();
    list.retain(|problem| {
        (problem.is_about_routes()
            || problem.blocks_requests()
            || [Kind::RequestsFailing, Kind::RequestsSlow, Kind::Overloaded]
                .into_iter()
                .any(|kind| problem.is(kind))
            || problem.severity == Severity::Critical)
            && problem.objects().any(|object| services.contains(&object.id))
    });
    Ok(list)
}

fn row(route: &RouteSummary) -> Value {
    let RouteSummary {
        url,
        service_id,
        service_name,
        target_port,
        weight,
        certificate_expires_at,
        problems,
        port_closed: _,
    } = route;
    let expires_at = certificate_expires_at.map(|time| time.to_string()).unwrap_or_default();
    json!({
        "URL": url,
        "Service": service_name,
        "ServiceID": service_id,
        "Port": target_port,
        "Weight": weight.map_or(json!(""), Value::from),
        "Expires": expires_at.split('T').next(),
        "ExpiresAt": expires_at,
        "Status": if problems.is_empty() { "ready".to_owned() } else { problems.join("; ") },
        "Problems": problems,
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fake::{responses, run};

    #[tokio::test]
    async fn exit_code_counts_what_keeps_requests_from_a_route_and_missing_reports() {
        let (web, cluster) = (json!({"Kind": "service", "ID": "s1"}), json!({"Kind": "cluster"}));
        for (problem, expected) in [
            (json!({"Kind": "not-restarted", "Severity": "critical", "Object": web}), 1),
            (json!({"Kind": "port-unavailable", "Object": cluster, "Related": [web]}), 1),
            (json!({"Kind": "node-unreported", "Object": cluster, "Cause": "no report"}), 1),
            (json!({"Kind": "port-unavailable", "Object": web}), 0),
            (json!({"Kind": "disk-full", "Severity": "critical"}), 0),
        ] {
            let fake_responses = responses([
                ("GET /drover/routes", json!([{"URL": "http://a.test", "ServiceID": "s1"}])),
                ("GET /swarm", json!({})),
                ("GET /drover/problems", json!({"Problems": [problem]})),
            ]);

            let output = run("route ls --exit-code", fake_responses).await;

            assert_eq!((output.code, output.out.lines().count()), (expected, 2), "{problem}: {}", output.err);
        }
    }
}
