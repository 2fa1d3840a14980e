//! `system df`

use anyhow::Result;
use clap::Args;
use client::{Context, Route};
use container_cli::{ls, volume};
use container_json::{DiskUsage, Summary, Volume};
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

/// The disk usage of one kind of object.
struct UsageSummary {
    total: usize,
    active: usize,
    bytes: i64,
    reclaimable: i64,
}

impl UsageSummary {
    fn row(&self, kind: &str) -> Value {
        let Self { total, active, bytes, reclaimable } = self;
        let reclaimable_size = size::decimal_with_digits(*reclaimable, 4);
        let percentage = reclaimable * 100;
        json!({
            "Type": kind,
            "TotalCount": total.to_string(),
            "Active": active.to_string(),
            "Size": size::decimal_with_digits(*bytes, 4),
            "Reclaimable": if *bytes > 0 { format!("{reclaimable_size} ({}%)", percentage / bytes) } else { reclaimable_size },
        })
    }
}

fn summary(usage: &DiskUsage) -> Vec<Value> {
    let images = usage.images.as_deref().unwrap_or_default();
    let containers = usage.containers.as_deref().unwrap_or_default();
    let volumes = usage.volumes.as_deref().unwrap_or_default();
    let caches = usage.build_cache.as_deref().unwrap_or_default();
    let used_images =
        images.iter().filter(|image| image.containers != 0 && image.size >= 0 && image.shared_size >= 0);
    let used_bytes: i64 = used_images.map(|image| image.size - image.shared_size).sum();
    let is_active =
        |container: &&Summary| ["running", "paused", "restarting"].contains(&container.state.as_str());
    let writable_bytes: i64 = containers.iter().map(|container| container.size_rw).sum();
    let active_bytes: i64 = containers.iter().filter(is_active).map(|container| container.size_rw).sum();
    let bytes_of = |volume: &Volume| volume.usage_data.as_ref().map_or(0, |usage| usage.size.max(0));
    let is_used = |volume: &&Volume| volume.usage_data.as_ref().is_some_and(|usage| usage.ref_count > 0);
    let stored: i64 = volumes.iter().map(bytes_of).sum();
    let mounted: i64 = volumes.iter().filter(is_used).map(bytes_of).sum();
    let cache_bytes: i64 = caches.iter().map(|cache| cache.size).sum();
    let mut rows = vec![
        UsageSummary {
            total: images.len(),
            active: images.iter().filter(|image| image.containers > 0).count(),
            bytes: usage.layers_size,
            reclaimable: usage.layers_size - used_bytes,
        }
        .row("Images"),
        UsageSummary {
            total: containers.len(),
            active: containers.iter().filter(is_active).count(),
            bytes: writable_bytes,
            reclaimable: writable_bytes - active_bytes,
        }
        .row("Containers"),
        UsageSummary {
            total: volumes.len(),
            active: volumes.iter().filter(is_used).count(),
            bytes: stored,
            reclaimable: stored - mounted,
        }
        .row("Local Volumes"),
        UsageSummary { total: caches.len(), active: 0, bytes: cache_bytes, reclaimable: cache_bytes }
            .row("Build Cache"),
    ];
    rows.extend(registry_row(usage));
    rows
}

fn registry_row(usage: &DiskUsage) -> Option<Value> {
    let registry = usage.registry.as_ref()?;
    let summary = UsageSummary {
        total: registry.total_count.try_into().ok()?,
        active: registry.active_count.try_into().ok()?,
        bytes: registry.total_size.try_into().ok()?,
        reclaimable: registry.reclaimable.try_into().ok()?,
    };
    Some(summary.row("Registry"))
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
