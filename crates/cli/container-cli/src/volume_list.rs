//! `volume ls` and `volume inspect`: the volumes of this node, or the copies on all nodes.

use std::time::Duration;

use anyhow::{Result, anyhow};
use bytes::Bytes;
use clap::Args;
use client::{Context, Route, inspect, parse_filters, percent_encode_path};
use engine_json::Filters;
use engine_json::container::{Volume, VolumeCopy, VolumeCopyList, VolumeList, VolumeStandby};
use format::{Listing, duration, natural, size};
use serde_json::{Value, json};

/// Arguments of `volume inspect`.
#[derive(Debug, Args)]
pub struct Inspect {
    /// Names of volumes
    #[arg(value_name = "VOLUME", required = true)]
    volumes: Vec<String>,
    /// Format each volume with a Go template, or `json`
    #[arg(short, long, value_name = "TEMPLATE")]
    format: Option<String>,
    /// Show the copies on all nodes of the cluster, with the replicas that use them; on a manager
    #[arg(long)]
    all_nodes: bool,
}

/// Arguments of `volume ls`.
#[derive(Debug, Args)]
pub struct Ls {
    /// Only volumes that match, such as `dangling=true`
    #[arg(short, long, value_name = "FILTER")]
    filter: Vec<String>,
    /// Format each volume with a Go template, `table TEMPLATE` or `json`
    #[arg(long, value_name = "TEMPLATE")]
    format: Option<String>,
    /// Only display names
    #[arg(short, long)]
    quiet: bool,
    /// Only the anonymous volumes of this node that tasks have written to, with their replicas, targets and expiry
    #[arg(long, conflicts_with = "all_nodes")]
    retained: bool,
    /// List the copies on all nodes of the cluster, with the replicas that use them; on a manager. The only filter is
    /// `name`
    #[arg(long)]
    all_nodes: bool,
}

pub(crate) async fn inspect(context: &mut Context, arguments: Inspect) -> Result<()> {
    if arguments.all_nodes {
        return inspect_copies(context, arguments).await;
    }
    let mut results: Vec<Result<Bytes>> = Vec::new();
    for name in &arguments.volumes {
        let route = Route::new(format!("/volumes/{}", percent_encode_path(name)));
        results.push(context.engine.get_raw(route).await.map_err(Into::into));
    }
    inspect::show(context, results, arguments.format.as_deref())
}

pub(crate) async fn list(context: &mut Context, arguments: Ls) -> Result<()> {
    if arguments.all_nodes {
        return list_copies(context, arguments).await;
    }
    let route = Route::new("/volumes").with_filters(&parse_filters(&arguments.filter)?);
    let VolumeList { mut volumes, warnings } = context.engine.get(route).await?;
    warnings.iter().for_each(|warning| context.console.write_error_line(&format!("WARNING: {warning}")));
    volumes.sort_by(|a, b| natural::compare(&a.name, &b.name));
    if arguments.retained {
        volumes.retain(|volume| volume.status.contains_key(Volume::REPLICA));
        volumes.sort_by_key(|volume| std::time::SystemTime::from(volume.created_at));
    }
    if arguments.quiet && arguments.format.is_none() {
        let names: String = volumes.iter().map(|volume| format!("{}\n", volume.name)).collect();
        return Ok(context.console.write(&names)?);
    }
    let listing = if arguments.retained {
        Listing { columns: RETAINED_COLUMNS, extra: &[], rows: volumes.iter().map(retained_row).collect() }
    } else {
        Listing { columns: COLUMNS, extra: EXTRA, rows: volumes.iter().map(row).collect() }
    };
    let output = listing.render(arguments.format.as_deref())?;
    Ok(context.console.write(&output)?)
}

const COLUMNS: &[(&str, &str)] = &[("Driver", "DRIVER"), ("Name", "VOLUME NAME")];
const EXTRA: &[(&str, &str)] = &[
    ("Labels", "LABELS"),
    ("Label", "LABEL"),
    ("Links", "LINKS"),
    ("Mountpoint", "MOUNTPOINT"),
    ("Scope", "SCOPE"),
    ("Size", "SIZE"),
    ("Availability", "AVAILABILITY"),
    ("Group", "GROUP"),
    ("Status", "STATUS"),
];

/// Returns the table row of a volume.
pub fn row(volume: &Volume) -> Value {
    let labels: Vec<String> = volume.labels.iter().map(|(key, value)| format!("{key}={value}")).collect();
    let usage = volume.usage_data.as_ref();
    let format_figure =
        |figure: Option<i64>, show: fn(i64) -> String| figure.map_or_else(|| "N/A".to_owned(), show);
    json!({
        "Availability": "N/A",
        "Driver": volume.driver,
        "Group": "N/A",
        "Labels": labels.join(","),
        "Label": volume.labels,
        "Links": format_figure(usage.map(|usage| usage.ref_count), |count| count.to_string()),
        "Mountpoint": volume.mountpoint,
        "Name": volume.name,
        "Scope": volume.scope,
        "Size": format_figure(usage.map(|usage| usage.size), size::decimal),
        "Status": "N/A",
    })
}

const RETAINED_COLUMNS: &[(&str, &str)] = &[
    ("Name", "VOLUME NAME"),
    ("Replica", "REPLICA"),
    ("Target", "TARGET"),
    ("CreatedAt", "CREATED"),
    ("Expires", "EXPIRES"),
];

fn retained_row(volume: &Volume) -> Value {
    json!({
        "CreatedAt": volume.created_at,
        "Expires": volume.status.get(Volume::EXPIRES).map_or("task exists", String::as_str),
        "Name": volume.name,
        "Replica": volume.status.get(Volume::REPLICA),
        "Target": volume.status.get(Volume::TARGET),
    })
}

async fn inspect_copies(context: &mut Context, arguments: Inspect) -> Result<()> {
    let mut filters = Filters::default();
    arguments.volumes.iter().for_each(|name| filters.add("name", format!("^{}$", name.replace('.', "[.]"))));
    let copies = fetch_copies(context, &filters).await?;
    let mut results: Vec<Result<Bytes>> = Vec::new();
    for name in &arguments.volumes {
        let found = results.len();
        let named = copies.iter().filter(|copy| copy.name == *name);
        results.extend(named.map(|copy| Ok(serde_json::to_vec(copy)?.into())));
        if results.len() == found {
            results.push(Err(anyhow!("no such volume on any node: {name}")));
        }
    }
    inspect::show(context, results, arguments.format.as_deref())
}

async fn list_copies(context: &mut Context, arguments: Ls) -> Result<()> {
    let mut copies = fetch_copies(context, &parse_filters(&arguments.filter)?).await?;
    if arguments.quiet && arguments.format.is_none() {
        copies.dedup_by(|a, b| a.name == b.name);
        let names: String = copies.iter().map(|copy| format!("{}\n", copy.name)).collect();
        return Ok(context.console.write(&names)?);
    }
    let has_standbys = copies.iter().any(|copy| copy.standby.is_some() || copy.no_standby_reason.is_some());
    let columns = if has_standbys { COPY_COLUMNS } else { &COPY_COLUMNS[..COPY_COLUMNS.len() - 1] };
    // A template may name the standby whether or not a volume has one.
    let is_named = arguments.format.as_ref().is_some_and(|format| format.contains(".Standby"));
    let rows = copies.into_iter().map(|copy| {
        let standby = match (&copy.standby, &copy.no_standby_reason) {
            (Some(standby), _) => describe_standby(standby),
            (None, Some(reason)) => format!("none: {reason}"),
            (None, None) => String::new(),
        };
        let mut row = copy_row(copy);
        if has_standbys || is_named {
            row["Standby"] = standby.into();
        }
        row
    });
    let output =
        Listing { columns, extra: COPY_EXTRA, rows: rows.collect() }.render(arguments.format.as_deref())?;
    Ok(context.console.write(&output)?)
}

/// Returns the copies on all nodes, ordered by name and node, and prints the warnings about them.
async fn fetch_copies(context: &mut Context, filters: &Filters) -> Result<Vec<VolumeCopy>> {
    let VolumeCopyList { mut volumes, warnings } =
        context.engine.get(Route::new("/drover/volumes").with_filters(filters)).await?;
    warnings.iter().for_each(|warning| context.console.write_error_line(warning));
    volumes
        .sort_by(|a, b| natural::compare(&a.name, &b.name).then_with(|| natural::compare(&a.node, &b.node)));
    Ok(volumes)
}

/// The last one is shown only if standbys are on for a volume.
const COPY_COLUMNS: &[(&str, &str)] = &[
    ("Name", "VOLUME NAME"),
    ("Node", "NODE"),
    ("NodeState", "NODE STATE"),
    ("Status", "STATUS"),
    ("Replicas", "REPLICAS"),
    ("Standby", "STANDBY"),
];
const COPY_EXTRA: &[(&str, &str)] = &[("ID", "ID"), ("NodeID", "NODE ID"), ("Standby", "STANDBY")];

fn copy_row(
    VolumeCopy { name, id, node, node_id, node_state, status, replicas, standby: _, no_standby_reason: _ }: VolumeCopy,
) -> Value {
    json!({
        "ID": id,
        "Name": name,
        "Node": node,
        "NodeID": node_id,
        "NodeState": node_state,
        "Replicas": replicas.join(","),
        "Status": status,
    })
}

fn describe_standby(VolumeStandby { node, state, age_seconds, received_bytes }: &VolumeStandby) -> String {
    let details = [
        age_seconds.map(|seconds| duration::human(Duration::from_secs(seconds)).to_lowercase()),
        received_bytes.map(|bytes| size::decimal(i64::try_from(bytes).unwrap_or(i64::MAX))),
        (state != VolumeStandby::FOLLOWING).then(|| state.clone()),
    ];
    let details = details.into_iter().flatten().collect::<Vec<_>>().join(", ");
    format!("{node} ({})", if details.is_empty() { "age unknown" } else { details.as_str() })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn standby_is_described_by_what_is_known_of_it() {
        for (state, age_seconds, expected) in [
            ("following", Some(4), "w2 (4 seconds, 12B)"),
            ("failing", Some(70), "w2 (about a minute, 12B, failing)"),
            ("copying", None, "w2 (copying)"),
            ("following", None, "w2 (age unknown)"),
        ] {
            let received_bytes = age_seconds.and(Some(12));
            let standby =
                VolumeStandby { node: "w2".into(), state: state.into(), age_seconds, received_bytes };

            assert_eq!(describe_standby(&standby), expected);
        }
    }
}
