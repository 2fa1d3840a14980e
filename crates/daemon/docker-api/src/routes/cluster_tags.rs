//! Routes for the tags of the cluster, an extension to Docker's API.

use std::collections::BTreeMap;

use engine_json as json;
use futures_util::{StreamExt, stream};
use image_reference::{Reference, familiar, familiar_name};
use model::NodeId;
use store::View;

use super::route_table::Routes;
use crate::list_filter::NamePatterns;
use crate::permission::{Content, Permission};
use crate::request::{App, Name, Query, RouteResult};
use crate::{ApiError, Status, respond};

/// The number of nodes that list their images at a time.
const CONCURRENT_CALLS: usize = 64;

pub(super) fn routes() -> Routes {
    Routes::default().get(Permission::Read(Content::Public), "/drover/tags", list).delete(
        Permission::Administer,
        "/drover/tags/{*rest}",
        remove,
    )
}

async fn list(app: App, query: Query) -> RouteResult {
    let patterns = NamePatterns::globs(&query.filters(&["reference"])?, "reference")?;
    let view = view_with_tags(&app).await?;
    let mut entries: Vec<json::ClusterTag> = Vec::new();
    for tag in view.image_tags() {
        let name = familiar(&tag.name);
        if patterns.is_empty() || patterns.is_match(&name) || patterns.is_match(&familiar_name(&name)) {
            entries.extend(tag.targets.iter().map(|target| json::ClusterTag {
                name: name.clone(),
                architecture: target.architecture.clone(),
                image: target.image.to_string(),
                node: target.nodes.first().map(|node| node_name(&view, *node)).unwrap_or_default(),
                tagged_at: target.tagged_at.into(),
                holders: Vec::new(),
            }));
        }
    }
    if !entries.is_empty() {
        let holders = holders(&app, &view).await;
        for entry in &mut entries {
            entry.holders = holders.get(&entry.image).cloned().unwrap_or_default();
        }
    }
    entries.sort_by(|a, b| (&a.name, &a.architecture).cmp(&(&b.name, &b.architecture)));
    Ok(respond::ok(&entries))
}

/// Returns the sorted names of the nodes that have each image. The log has only the keepers of deployed images.
async fn holders(app: &App, view: &View) -> BTreeMap<String, Vec<String>> {
    let nodes: Vec<NodeId> = view.nodes().map(|node| node.id).filter(|id| view.is_node_up(*id)).collect();
    let client = app.nodes.clone();
    let ask = move |node: NodeId| {
        let client = client.clone();
        async move { (node, client.image_ids(node).await) }
    };
    let mut answers = stream::iter(nodes).map(ask).buffer_unordered(CONCURRENT_CALLS);
    let mut holders: BTreeMap<String, Vec<String>> = BTreeMap::new();
    while let Some((node, images)) = answers.next().await {
        for image in images.unwrap_or_default() {
            holders.entry(image).or_default().push(node_name(view, node));
        }
    }
    holders.values_mut().for_each(|names| names.sort());
    holders
}

fn node_name(view: &View, id: NodeId) -> String {
    view.node(id).map_or_else(|| id.to_string(), |node| node.name())
}

async fn remove(app: App, Name(name): Name) -> RouteResult {
    let name = name.parse::<Reference>().map_err(|error| ApiError::bad_request(error.to_string()))?;
    view_with_tags(&app).await?;
    app.control()?.remove_image_tag(&name.to_string()).await.map_err(ApiError::without_prefix)?;
    Ok(respond::ok(&[json::DeletedImage { untagged: name.familiar(), ..Default::default() }]))
}

async fn view_with_tags(app: &App) -> Result<View, ApiError> {
    let view = app.control()?.linearizable_view().await?;
    if !view.has_image_tags() {
        let text = "the cluster stores tags once its nodes have reported their images";
        return Err(ApiError::new(Status::Unavailable, text));
    }
    Ok(view)
}
