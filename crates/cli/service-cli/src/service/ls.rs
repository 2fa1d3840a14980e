//! `service ls`

use anyhow::Result;
use clap::Args;
use client::{Context, Route, parse_filters};
use engine_json::{PortConfig, Service};
use format::{Listing, natural, short_id};
use image_reference::without_digest;
use serde_json::{Value, json};

use super::schedule;

const COLUMNS: &[(&str, &str)] = &[
    ("ID", "ID"),
    ("Name", "NAME"),
    ("Mode", "MODE"),
    ("Replicas", "REPLICAS"),
    ("Image", "IMAGE"),
    ("Ports", "PORTS"),
    ("NextRun", "NEXT RUN"),
];

/// Arguments of `service ls`.
#[derive(Debug, Args)]
pub struct Arguments {
    /// Only services that match, such as `name=web`
    #[arg(short, long, value_name = "FILTER")]
    filter: Vec<String>,
    /// Format each service with a Go template, `table TEMPLATE` or `json`
    #[arg(long, value_name = "TEMPLATE")]
    format: Option<String>,
    /// Only display ids
    #[arg(short, long)]
    quiet: bool,
}

pub(super) async fn run(context: &mut Context, arguments: Arguments) -> Result<()> {
    let services = fetch(context, &arguments, None).await?;
    show(context, services, &arguments)
}

/// Fetches the services that match the filters, sorted by name; with a label, only those that have it.
pub(crate) async fn fetch(
    context: &Context,
    arguments: &Arguments,
    label: Option<String>,
) -> Result<Vec<Service>> {
    let mut filters = parse_filters(&arguments.filter)?;
    label.into_iter().for_each(|label| filters.add("label", label));
    let route = Route::new("/services").with_filters(&filters);
    let route = if arguments.is_quiet() { route } else { route.with("status", "true") };
    let mut services: Vec<Service> = context.engine.get(route).await?;
    services.sort_by(|a, b| natural::compare(&a.spec.name, &b.spec.name));
    Ok(services)
}

/// Prints services as a table, as ids, or with a template.
pub(crate) fn show(context: &mut Context, services: Vec<Service>, arguments: &Arguments) -> Result<()> {
    if arguments.is_quiet() {
        let ids: String = services.iter().map(|service| format!("{}\n", short_id(&service.id))).collect();
        return Ok(context.console.write(&ids)?);
    }
    // Without schedules, the table and the JSON are those of docker.
    let has_next_run = services.iter().any(|service| service.schedule_status.is_some())
        || arguments.format.as_ref().is_some_and(|format| format.contains("NextRun"));
    let mut rows: Vec<Value> = services.iter().map(row).collect();
    if has_next_run {
        for (row, service) in rows.iter_mut().zip(&services) {
            let next_run = service
                .schedule_status
                .as_ref()
                .map(|status| schedule::next_run(status, context.console.now()));
            row["NextRun"] = next_run.unwrap_or_default().into();
        }
    }
    let columns = if has_next_run { COLUMNS } else { &COLUMNS[..COLUMNS.len() - 1] };
    let listing = Listing { columns, extra: &[], rows };
    let output = listing.render(arguments.format.as_deref())?;
    Ok(context.console.write(&output)?)
}

impl Arguments {
    fn is_quiet(&self) -> bool {
        self.quiet && self.format.is_none()
    }
}

fn row(service: &Service) -> Value {
    let container = service.spec.task_template.container_spec.as_ref();
    json!({
        "ID": short_id(&service.id),
        "Name": service.spec.name,
        "Mode": mode(service),
        "Replicas": replicas(service),
        "Image": container.map(|container| without_digest(&container.image)).unwrap_or_default(),
        "Ports": ports(&service.endpoint.ports),
    })
}

fn mode(service: &Service) -> &'static str {
    let mode = &service.spec.mode;
    match (
        mode.replicated.is_some(),
        mode.global.is_some(),
        mode.replicated_job.is_some(),
        mode.global_job.is_some(),
    ) {
        (true, ..) => "replicated",
        (_, true, ..) => "global",
        (_, _, true, _) => "replicated job",
        (_, _, _, true) => "global job",
        (false, false, false, false) => "",
    }
}

fn replicas(service: &Service) -> String {
    let status = service.service_status.unwrap_or_default();
    let counts = format!("{}/{}", status.running_tasks, status.desired_tasks);
    if let Some(schedule) = &service.schedule_status {
        return match schedule.last_result.as_str() {
            "" => counts,
            result => format!("{counts} (last run {})", schedule::state_text(result)),
        };
    }
    if let Some(job) = service.spec.mode.replicated_job {
        return format!(
            "{counts} ({}/{} completed)",
            status.completed_tasks,
            job.total_completions.unwrap_or(0)
        );
    }
    if service.spec.mode.global_job.is_some() {
        let all = status.desired_tasks + status.completed_tasks;
        return format!("{counts} ({}/{all} completed)", status.completed_tasks);
    }
    let counts = match service.spec.autoscale_bounds() {
        Some(bounds) => format!("{counts} (autoscale {bounds})"),
        None => counts,
    };
    let placement = service.spec.task_template.placement.as_ref();
    match placement.map(|placement| placement.max_replicas) {
        Some(max) if max > 0 => format!("{counts} (max {max} per node)"),
        Some(_) | None => counts,
    }
}

/// Formats the ports published on every node; consecutive ports are merged into ranges.
fn ports(ports: &[PortConfig]) -> String {
    let mut ports: Vec<&PortConfig> = ports.iter().filter(|port| port.publish_mode == "ingress").collect();
    ports.sort_by_key(|port| (port.protocol.clone(), port.published_port, port.target_port));
    let mut ranges: Vec<(&PortConfig, u32)> = Vec::new();
    for port in ports {
        match ranges.last_mut() {
            Some((first, length))
                if first.protocol == port.protocol
                    && first.host_ips == port.host_ips
                    && first.published_port + *length == port.published_port
                    && first.target_port + *length == port.target_port =>
            {
                *length += 1;
            }
            Some(_) | None => ranges.push((port, 1)),
        }
    }
    let formatted: Vec<String> = ranges.iter().map(|(first, length)| range(first, *length)).collect();
    formatted.join(", ")
}

fn range(first: &PortConfig, length: u32) -> String {
    let PortConfig { published_port, target_port, protocol, .. } = first;
    let mapping = match length {
        1 => format!("{published_port}->{target_port}"),
        length => {
            let (last_published, last_target) = (published_port + length - 1, target_port + length - 1);
            format!("{published_port}-{last_published}->{target_port}-{last_target}")
        }
    };
    first.hosts().iter().map(|host| format!("{host}:{mapping}/{protocol}")).collect::<Vec<_>>().join(", ")
}
