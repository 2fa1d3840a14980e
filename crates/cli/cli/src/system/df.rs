//! `system df`

use anyhow::Result;
use clap::Args;
use client::{Context, Route};
use container_cli::{ls, volume};
use engine_json::container::{DiskUsage, UsageSummary};
use engine_json::{ImageSummary, Time};
use format::{Listing, duration, short_id, size};
use image_reference::Reference;
use serde_json::{Value, json};

/// Arguments of `system df`.
#[derive(Debug, Args)]
pub struct Arguments {
    /// Format each kind with a Go template, `table TEMPLATE` or `json`
    #[arg(long, value_name = "TEMPLATE")]
    format: Option<String>,
    /// Show detailed information on each object
    #[arg(short, long)]
    verbose: bool,
}

pub(super) async fn run(context: &mut Context, arguments: Arguments) -> Result<()> {
    let usage: DiskUsage = context.engine.get(Route::new("/system/df")).await?;
    let output = if arguments.verbose && arguments.format.is_none() {
        verbose(&usage, context.console.now())?
    } else {
        let listing = Listing { columns: SUMMARY, extra: &[], rows: summary(&usage) };
        listing.render(arguments.format.as_deref())?
    };
    Ok(context.console.write(&output)?)
}

const SUMMARY: &[(&str, &str)] = &[
    ("Type", "TYPE"),
    ("TotalCount", "TOTAL"),
    ("Active", "ACTIVE"),
    ("Size", "SIZE"),
    ("Reclaimable", "RECLAIMABLE"),
];

fn summary_row(kind: &str, summary: UsageSummary) -> Value {
    let UsageSummary { active_count, total_count, reclaimable, total_size } = summary;
    let share =
        if total_size > 0 { format!(" ({}%)", reclaimable * 100 / total_size) } else { String::new() };
    json!({
        "Type": kind,
        "TotalCount": total_count.to_string(),
        "Active": active_count.to_string(),
        "Size": size::decimal_with_digits(total_size, 4),
        "Reclaimable": size::decimal_with_digits(reclaimable, 4) + &share,
    })
}

fn summary(usage: &DiskUsage) -> Vec<Value> {
    let summaries = [
        ("Images", usage.image_summary()),
        ("Containers", usage.container_summary()),
        ("Local Volumes", usage.volume_summary()),
        ("Build Cache", usage.build_cache_summary()),
    ];
    summaries
        .into_iter()
        .map(|(kind, summary)| summary_row(kind, summary))
        .chain(registry_row(usage))
        .collect()
}

fn registry_row(usage: &DiskUsage) -> Option<Value> {
    let registry = usage.registry.as_ref()?;
    let summary = UsageSummary {
        total_count: registry.total_count.try_into().ok()?,
        active_count: registry.active_count.try_into().ok()?,
        total_size: registry.total_size.try_into().ok()?,
        reclaimable: registry.reclaimable.try_into().ok()?,
    };
    Some(summary_row("Registry", summary))
}

fn verbose(usage: &DiskUsage, now: Time) -> Result<String> {
    let table = |columns, rows| Listing { columns, extra: &[], rows }.render(None);
    let images = usage.images.iter().flatten().map(|image| image_row(image, now)).collect();
    let containers =
        ls::rows(usage.containers.as_deref().unwrap_or_default(), ls::Truncation::Truncated, now);
    let volumes = usage.volumes.iter().flatten().map(volume::row).collect();
    let caches = usage.build_cache.iter().flatten().map(|cache| {
        json!({
            "ID": short_id(&cache.id),
            "Type": cache.kind,
            "Size": size::decimal(cache.size),
            "CreatedSince": format!("{} ago", duration::human(now.since(cache.created_at))),
            "UsageCount": cache.usage_count.to_string(),
            "Shared": cache.shared.to_string(),
        })
    });
    let cache_bytes: i64 = usage.build_cache.iter().flatten().map(|cache| cache.size).sum();
    let registry = registry_row(usage).map(|row| table(SUMMARY, vec![row])).transpose()?;
    let registry = registry.map(|table| format!("Registry space usage:\n\n{table}\n")).unwrap_or_default();
    Ok(format!(
        "Images space usage:\n\n{}\nContainers space usage:\n\n{}\nLocal Volumes space usage:\n\n{}\nBuild cache usage: {}\n\n{}\n{registry}",
        table(IMAGES, images)?,
        table(CONTAINERS, containers)?,
        table(VOLUMES, volumes)?,
        size::decimal_with_digits(cache_bytes, 4),
        table(CACHES, caches.collect())?,
    ))
}

const IMAGES: &[(&str, &str)] = &[
    ("Repository", "REPOSITORY"),
    ("Tag", "TAG"),
    ("ID", "IMAGE ID"),
    ("CreatedSince", "CREATED"),
    ("Size", "SIZE"),
    ("SharedSize", "SHARED SIZE"),
    ("UniqueSize", "UNIQUE SIZE"),
    ("Containers", "CONTAINERS"),
];
const CONTAINERS: &[(&str, &str)] = &[
    ("ID", "CONTAINER ID"),
    ("Image", "IMAGE"),
    ("Command", "COMMAND"),
    ("LocalVolumes", "LOCAL VOLUMES"),
    ("Size", "SIZE"),
    ("RunningFor", "CREATED"),
    ("Status", "STATUS"),
    ("Names", "NAMES"),
];
const VOLUMES: &[(&str, &str)] = &[("Name", "VOLUME NAME"), ("Links", "LINKS"), ("Size", "SIZE")];
const CACHES: &[(&str, &str)] = &[
    ("ID", "CACHE ID"),
    ("Type", "CACHE TYPE"),
    ("Size", "SIZE"),
    ("CreatedSince", "CREATED"),
    ("UsageCount", "USAGE"),
    ("Shared", "SHARED"),
];

fn image_row(image: &ImageSummary, now: Time) -> Value {
    let name = image.repo_tags.first().and_then(|name| Reference::parse_normalized(name).ok());
    json!({
        "Repository": name.as_ref().map_or_else(|| "<none>".to_owned(), Reference::familiar_name),
        "Tag": name.as_ref().and_then(Reference::tag).unwrap_or("<none>"),
        "ID": short_id(&image.id),
        "CreatedSince": format!("{} ago", duration::human(now.since(image.created_at()))),
        "Size": size::decimal(image.size),
        "SharedSize": size::decimal_with_digits(image.shared_size.max(0), 4),
        "UniqueSize": size::decimal_with_digits(image.size - image.shared_size.max(0), 4),
        "Containers": image.containers.max(0).to_string(),
    })
}
