//! `container ls` and `ps`

use std::collections::BTreeSet;

use anyhow::Result;
use clap::Args;
use client::{Context, Route, parse_filters};
use engine_json::Time;
use engine_json::container::{Port, Summary};
use format::{Listing, duration, ellipsize, short_id, size};
use serde_json::{Value, json};

use crate::port::socket_address;

/// The maximum number of characters shown of a command.
const COMMAND_CHARACTERS: usize = 20;
/// The maximum number of characters shown of a mount's name.
const MOUNT_CHARACTERS: usize = 15;

/// Arguments of `container ls` and `ps`.
#[derive(Debug, Args)]
pub struct Arguments {
    /// Show all containers, not just running ones
    #[arg(short, long)]
    all: bool,
    /// Only containers that match, such as `status=exited`
    #[arg(short, long, value_name = "FILTER")]
    filter: Vec<String>,
    /// Format each container with a Go template, `table TEMPLATE` or `json`
    #[arg(long, value_name = "TEMPLATE")]
    format: Option<String>,
    /// Show the last COUNT containers that were created, in any state
    #[arg(short = 'n', long, value_name = "COUNT", allow_negative_numbers = true)]
    last: Option<i64>,
    /// Show the latest container that was created, in any state
    #[arg(short, long)]
    latest: bool,
    /// Do not truncate output
    #[arg(long)]
    no_trunc: bool,
    /// Only display ids
    #[arg(short, long)]
    quiet: bool,
    /// Display total file sizes
    #[arg(short, long)]
    size: bool,
}

/// Lists containers.
pub async fn run(context: &mut Context, arguments: Arguments) -> Result<()> {
    let limit = if arguments.latest { Some(1) } else { arguments.last.filter(|count| *count > 0) };
    let asks_size = arguments.format.as_deref().is_some_and(|format| format.contains(".Size"));
    let mut route = Route::new("/containers/json")
        .with_flag("all", arguments.all)
        .with_filters(&parse_filters(&arguments.filter)?)
        .with_flag("size", arguments.size || asks_size);
    if let Some(limit) = limit {
        route = route.with("limit", limit.to_string());
    }
    let containers: Vec<Summary> = context.engine.get(route).await?;
    let now = context.console.now();
    let rows = rows(&containers, Truncation::from_no_trunc(arguments.no_trunc), now);
    if arguments.quiet && arguments.format.is_none() {
        let ids: String =
            rows.iter().map(|row| format!("{}\n", row["ID"].as_str().unwrap_or_default())).collect();
        return Ok(context.console.write(&ids)?);
    }
    let columns = if arguments.size { WITH_SIZE } else { &WITH_SIZE[..WITH_SIZE.len() - 1] };
    let output = Listing { columns, extra: EXTRA, rows }.render(arguments.format.as_deref())?;
    Ok(context.console.write(&output)?)
}

/// The truncation of long values.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Truncation {
    Truncated,
    Full,
}

impl Truncation {
    /// Returns the truncation that the flag `--no-trunc` selects.
    pub fn from_no_trunc(no_trunc: bool) -> Self {
        if no_trunc { Self::Full } else { Self::Truncated }
    }
}

const WITH_SIZE: &[(&str, &str)] = &[
    ("ID", "CONTAINER ID"),
    ("Image", "IMAGE"),
    ("Command", "COMMAND"),
    ("RunningFor", "CREATED"),
    ("Status", "STATUS"),
    ("Ports", "PORTS"),
    ("Names", "NAMES"),
    ("Size", "SIZE"),
];

const EXTRA: &[(&str, &str)] = &[
    ("CreatedAt", "CREATED AT"),
    ("State", "STATE"),
    ("Size", "SIZE"),
    ("Labels", "LABELS"),
    ("Label", "LABEL"),
    ("LocalVolumes", "LOCAL VOLUMES"),
    ("Mounts", "MOUNTS"),
    ("Networks", "NETWORKS"),
    ("Platform", "PLATFORM"),
];

/// Returns the table rows of containers.
pub fn rows(containers: &[Summary], truncation: Truncation, now: Time) -> Vec<Value> {
    containers.iter().map(|container| row(container, truncation, now)).collect()
}

fn row(container: &Summary, truncation: Truncation, now: Time) -> Value {
    let is_truncated = truncation == Truncation::Truncated;
    let created = Time::from_nanoseconds(container.created.saturating_mul(1_000_000_000));
    let command = &container.command;
    let local = |mount: &&engine_json::container::MountPoint| mount.driver == "local";
    let mounts: Vec<String> = container
        .mounts
        .iter()
        .map(|mount| if mount.name.is_empty() { &mount.source } else { &mount.name })
        .map(|name| if is_truncated { ellipsize(name, MOUNT_CHARACTERS) } else { name.clone() })
        .collect();
    let labels: Vec<String> = container.labels.iter().map(|(key, value)| format!("{key}={value}")).collect();
    let networks: Vec<&str> = container.network_settings.networks.keys().map(String::as_str).collect();
    json!({
        "ID": if is_truncated { short_id(&container.id) } else { &container.id },
        "Image": image(container, is_truncated),
        "Command": format!("\"{}\"", if is_truncated { ellipsize(command, COMMAND_CHARACTERS) } else { command.clone() }),
        "RunningFor": format!("{} ago", duration::human(now.since(created))),
        "CreatedAt": duration::go_time(&created.to_string()),
        "Status": container.status,
        "State": container.state,
        "Ports": ports(&container.ports),
        "Names": names(&container.names, is_truncated),
        "Size": size_text(container),
        "Labels": labels.join(","),
        "Label": container.labels,
        "LocalVolumes": container.mounts.iter().filter(local).count().to_string(),
        "Mounts": mounts.join(","),
        "Networks": networks.join(","),
        "Platform": null,
    })
}

fn image(container: &Summary, is_truncated: bool) -> String {
    match container.image.as_str() {
        "" => "<no image>".to_owned(),
        image if is_truncated && image.starts_with("sha256:") => short_id(image).to_owned(),
        image if is_truncated => image_reference::without_digest(image),
        image => image.to_owned(),
    }
}

/// Formats the names of a container; if truncated, without the aliases of links, which contain a slash.
fn names(names: &[String], is_truncated: bool) -> String {
    let names = names.iter().map(|name| name.trim_start_matches('/'));
    names.filter(|name| !is_truncated || !name.contains('/')).collect::<Vec<_>>().join(",")
}

fn size_text(container: &Summary) -> String {
    let writable_size = size::decimal(container.size_rw);
    match container.size_root_fs {
        0 => writable_size,
        total_size => format!("{writable_size} (virtual {})", size::decimal(total_size)),
    }
}

/// Formats ports as Docker does: first ranges whose public and private ports are equal, grouped by address and
/// protocol, then each port that is published under another number.
fn ports(ports: &[Port]) -> String {
    struct Group {
        ip: String,
        kind: String,
        first: u16,
        last: u16,
    }
    impl Group {
        fn show(&self) -> String {
            let Self { ip, kind, first, last } = self;
            let range = if first == last { first.to_string() } else { format!("{first}-{last}") };
            match ip.as_str() {
                "" => format!("{range}/{kind}"),
                ip => format!("{}->{range}/{kind}", socket_address(ip, &range)),
            }
        }
    }
    let sorted: BTreeSet<(u16, &str, u16, &str)> = ports
        .iter()
        .map(|port| (port.private_port, port.ip.as_str(), port.public_port, port.kind.as_str()))
        .collect();
    let (mut formatted, mut groups, mut others) = (Vec::new(), Vec::<Group>::new(), Vec::new());
    for (container_port, ip, host_port, kind) in sorted {
        if !ip.is_empty() && host_port != container_port {
            others.push(format!("{}->{container_port}/{kind}", socket_address(ip, &host_port.to_string())));
            continue;
        }
        match groups.iter_mut().find(|group| group.ip == ip && group.kind == kind) {
            Some(group) if group.last.checked_add(1) == Some(container_port) => group.last = container_port,
            Some(group) => {
                formatted.push(group.show());
                (group.first, group.last) = (container_port, container_port);
            }
            None => groups.push(Group {
                ip: ip.into(),
                kind: kind.into(),
                first: container_port,
                last: container_port,
            }),
        }
    }
    formatted.extend(groups.iter().map(Group::show));
    formatted.extend(others);
    formatted.join(", ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn port_formatting_matches_docker() {
        let parse_ports = |text: &str| -> Vec<Port> {
            text.split_whitespace()
                .map(|word| {
                    let parts: Vec<&str> = word.split(',').collect();
                    Port {
                        ip: parts[0].into(),
                        public_port: parts[1].parse().unwrap(),
                        private_port: parts[2].parse().unwrap(),
                        kind: "tcp".into(),
                    }
                })
                .collect()
        };
        for (text, expected) in [
            ("", ""),
            (",0,80 ,0,81 ,0,90", "80-81/tcp, 90/tcp"),
            (",0,65535 ,1,65535", "65535/tcp, 65535/tcp"),
            ("0.0.0.0,8080,80 ::,8080,80", "0.0.0.0:8080->80/tcp, [::]:8080->80/tcp"),
            ("0.0.0.0,80,80 0.0.0.0,81,81 ,0,443", "0.0.0.0:80-81->80-81/tcp, 443/tcp"),
        ] {
            assert_eq!(ports(&parse_ports(text)), expected, "{text}");
        }
    }
}
