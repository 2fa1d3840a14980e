//! The response with the disk usage, whose shape depends on the API version.

use axum::response::Response;
use engine_json::container::{BuildCache, DiskUsage, Summary, UsageSummary, Volume};
use engine_json::{ApiVersion, ImageSummary};
use serde::Serialize;

use crate::omitted_fields::{self, Omit};
use crate::request::Query;
use crate::respond;

const LEGACY_FIELDS: &[Omit] =
    &[Omit::Always(&["LayersSize", "Images", "Containers", "Volumes", "BuildCache"])];

#[serde_with::skip_serializing_none]
#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
struct Report<'a> {
    #[serde(flatten)]
    lists: &'a DiskUsage,
    image_usage: Option<Section<'a, ImageSummary>>,
    container_usage: Option<Section<'a, Summary>>,
    volume_usage: Option<Section<'a, Volume>>,
    build_cache_usage: Option<Section<'a, BuildCache>>,
}

/// The usage of one kind of object.
#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
struct Section<'a, T> {
    #[serde(flatten)]
    summary: UsageSummary,
    #[serde(skip_serializing_if = "Option::is_none")]
    items: Option<&'a [T]>,
}

impl<'a, T> Section<'a, T> {
    /// Returns `None` for a kind that was not requested.
    fn new(items: Option<&'a [T]>, summary: UsageSummary, query: &Query) -> Option<Self> {
        items.map(|items| Self { summary, items: query.flag("verbose").then_some(items) })
    }
}

/// Responds with lists before API 1.52, and with totals after it. That version has both, unless the request is verbose.
pub(super) fn respond(mut usage: DiskUsage, query: &Query, version: ApiVersion) -> Response {
    usage.images.iter_mut().flatten().for_each(|image| image.adapt_to(version));
    if version < ApiVersion::new(1, 52) {
        usage.containers.iter_mut().flatten().for_each(|container| container.health = None);
        return respond::ok(&usage);
    }
    let report = Report {
        lists: &usage,
        image_usage: Section::new(usage.images.as_deref(), usage.image_summary(), query),
        container_usage: Section::new(usage.containers.as_deref(), usage.container_summary(), query),
        volume_usage: Section::new(usage.volumes.as_deref(), usage.volume_summary(), query),
        build_cache_usage: Section::new(usage.build_cache.as_deref(), usage.build_cache_summary(), query),
    };
    if version == ApiVersion::new(1, 52) && !query.flag("verbose") {
        return respond::ok(&report);
    }
    omitted_fields::respond_without(&report, LEGACY_FIELDS)
}
