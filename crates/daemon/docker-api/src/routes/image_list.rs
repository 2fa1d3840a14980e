//! The list of images, and its filters.

use crate::list_filter::NamePatterns;
use engine_json as json;
use image_reference::familiar_name;

use super::route_table::Routes;
use crate::ApiError;
use crate::permission::{Content, Permission};
use crate::request::{App, Query, RouteResult, Version};
use crate::respond;

pub(super) fn routes() -> Routes {
    Routes::default().get(Permission::Read(Content::Shared), "/images/json", list)
}

async fn list(app: App, query: Query, Version(version): Version) -> RouteResult {
    let mut filters = query.filters(&["dangling", "label", "reference", "before", "since", "until"])?;
    // The parameter of clients before API 1.41.
    if !query.text("filter").is_empty() {
        filters.add("reference", query.text("filter"));
    }
    let dangling = filters.flag("dangling")?;
    let references = NamePatterns::globs(&filters, "reference")?;
    let until = engine::parse_until(&filters)?;
    let mut images = app.backend.images().await?;
    let before = creation_times(&app, &images, filters.values("before")).await?;
    let since = creation_times(&app, &images, filters.values("since")).await?;
    images.retain_mut(|image| {
        dangling.is_none_or(|expected| expected == image.repo_tags.is_empty())
            && filters.has_labels("label", image.labels.as_ref().unwrap_or(&json::Labels::new()))
            && before.iter().all(|before| image.created < *before)
            && since.iter().all(|since| image.created > *since)
            && until.is_none_or(|until| image.created_at() < until)
            && (references.is_empty() || retain_names(image, &references))
    });
    // Identities would be part of the manifests. No image has one, since signatures are not verified.
    let [has_shared_size, manifests, identity] =
        ["shared-size", "manifests", "identity"].map(|name| query.flag(name));
    let has_manifests = manifests || identity;
    for image in &mut images {
        if !has_shared_size {
            image.shared_size = -1;
        }
        if !has_manifests {
            image.manifests.clear();
        }
        if version < json::ApiVersion::new(1, 51) {
            image.containers = -1;
        }
        image.adapt_to(version);
    }
    Ok(respond::ok(&images))
}

/// Returns the build times of images that are given by names or ids.
async fn creation_times(
    app: &App,
    images: &[json::ImageSummary],
    names: &[String],
) -> Result<Vec<i64>, ApiError> {
    let mut times = Vec::new();
    for name in names {
        let id = app.backend.image(name).await?.id;
        times.extend(images.iter().find(|image| image.id == id).map(|image| image.created));
    }
    Ok(times)
}

/// Removes the names that match no pattern, with or without their tag: clients print a row for each name. Returns `true`
/// if one remains.
fn retain_names(image: &mut json::ImageSummary, patterns: &NamePatterns) -> bool {
    let is_match = |name: &String| patterns.is_match(name) || patterns.is_match(&familiar_name(name));
    image.repo_tags.retain(is_match);
    // `docker images --digests NAME:TAG` shows the digests in the repository of the tag.
    let repositories: Vec<String> = image.repo_tags.iter().map(|tag| familiar_name(tag)).collect();
    image.repo_digests.retain(|name| is_match(name) || repositories.contains(&familiar_name(name)));
    !image.repo_tags.is_empty() || !image.repo_digests.is_empty()
}
