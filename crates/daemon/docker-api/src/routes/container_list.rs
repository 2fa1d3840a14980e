//! The list of containers.

use crate::list_filter::{CONTAINER_FILTERS, ContainerFilter};
use engine::{DiskUsageQuery, ErrorKind};
use engine_json as json;

use super::route_table::Routes;
use crate::ApiError;
use crate::permission::{Content, Permission};
use crate::request::{App, Query, RouteResult, Version};
use crate::respond;

pub(super) fn routes() -> Routes {
    Routes::default().get(Permission::Read(Content::Tasks), "/containers/json", list)
}

async fn list(app: App, query: Query, Version(version): Version) -> RouteResult {
    // 0 and below mean all, as `docker ps` writes it.
    let limit = query.number::<i64>("limit")?.and_then(|limit| usize::try_from(limit).ok());
    let limit = limit.filter(|limit| *limit > 0);
    let filter = read_filter(&app, &query, query.flag("all") || limit.is_some()).await?;
    let containers = app.engine.containers(super::container::disk_usage_query(&query)).await;
    let mut matching = Vec::new();
    for mut container in filter.between(containers)? {
        if Some(matching.len()) == limit {
            break;
        }
        if filter.matches(&container) && matches_details(&app, &filter, &container.id).await? {
            container.health.take_if(|_| version < json::ApiVersion::new(1, 52));
            matching.push(container);
        }
    }
    Ok(respond::ok(&matching))
}

async fn read_filter(app: &App, query: &Query, include_exited: bool) -> Result<ContainerFilter, ApiError> {
    let mut filters = query.filters(&CONTAINER_FILTERS)?;
    for key in ["before", "since"].into_iter().filter(|key| !query.text(key).is_empty()) {
        filters.add(key, query.text(key));
    }
    let mut images = Vec::new();
    for name in filters.values("ancestor") {
        if let Ok(image) = app.backend.image(name).await {
            images.push(image.id);
        }
    }
    ContainerFilter::new(filters, images, include_exited)
}

async fn matches_details(app: &App, filter: &ContainerFilter, id: &str) -> Result<bool, ApiError> {
    if !filter.needs_inspect() {
        return Ok(true);
    }
    match app.engine.container(id, DiskUsageQuery::Skip).await {
        Ok(container) => Ok(filter.matches_inspect(&container)),
        // The container was removed after it was listed.
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(false),
        Err(error) => Err(error.into()),
    }
}
