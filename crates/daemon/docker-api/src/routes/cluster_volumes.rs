//! The route that lists the volumes of all nodes, from the cluster state.

use crate::list_filter::NamePatterns;
use engine_json::container::{VolumeCopy, VolumeCopyList};

use super::route_table::Routes;
use crate::permission::{Content, Permission};
use crate::request::{App, Query, RouteResult};
use crate::respond;

pub(super) fn routes() -> Routes {
    Routes::default().get(Permission::Read(Content::Shared), "/drover/volumes", list)
}

async fn list(app: App, query: Query) -> RouteResult {
    let names = NamePatterns::regexes(&query.filters(&["name"])?, "name")?;
    let view = app.control()?.linearizable_view().await?;
    let copies = safety::volume_copies(&view).into_iter().filter(|copy| names.is_match(copy.name));
    let duplicates = diagnosis::duplicate_volumes(&view).into_iter();
    let warnings =
        duplicates.filter(|volume| names.is_match(&volume.name)).map(|volume| volume.warning()).collect();
    let mut removed = control::PlacedCopy::all(&view);
    removed.retain(|copy| view.node(copy.node).is_none() && names.is_match(&copy.name));
    let volumes = copies.map(copy_json).chain(removed.into_iter().map(removed_copy_json)).collect();
    Ok(respond::ok(&VolumeCopyList { volumes, warnings }))
}

/// Describes a copy whose node has been removed. Only the id of that node is known.
fn removed_copy_json(control::PlacedCopy { name, node, bound }: control::PlacedCopy) -> VolumeCopy {
    VolumeCopy {
        name,
        id: bound.state.id().map(|id| id.to_string()).unwrap_or_default(),
        node: node.to_string(),
        node_id: node.to_string(),
        node_state: "removed".to_owned(),
        status: safety::VolumeCopyStatus::Lost.as_str().to_owned(),
        replicas: bound.replica_names().collect(),
    }
}

fn copy_json(safety::VolumeCopy { name, id, node, status, replicas }: safety::VolumeCopy<'_>) -> VolumeCopy {
    VolumeCopy {
        name: name.to_owned(),
        id: id.map(|id| id.to_string()).unwrap_or_default(),
        node: node.name(),
        node_id: node.id.to_string(),
        node_state: node.status.state.as_str().to_owned(),
        status: status.as_str().to_owned(),
        replicas: replicas.iter().map(ToString::to_string).collect(),
    }
}
