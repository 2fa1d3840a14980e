//! The route that lists the volumes of all nodes, from the cluster state, with the ages of their standbys.

use crate::list_filter::NamePatterns;
use engine_json::Time;
use engine_json::container::{VolumeCopy, VolumeCopyList, VolumeStandby};
use engine_json::standby::StandbyStatus;
use model::{NodeId, Standby};
use safety::VolumeCopyStatus;
use store::View;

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
    let mut volumes: Vec<VolumeCopy> =
        copies.map(copy_json).chain(removed.into_iter().map(removed_copy_json)).collect();
    add_standbys(&app, &view, &mut volumes).await;
    Ok(respond::ok(&VolumeCopyList { volumes, warnings }))
}

/// Adds the standbys of copies, with what their nodes report about them.
async fn add_standbys(app: &App, view: &View, copies: &mut [VolumeCopy]) {
    let standbys: Vec<Option<&Standby>> = copies.iter().map(|copy| find_standby(view, copy)).collect();
    let nodes: Vec<NodeId> =
        standbys.iter().flatten().filter(|it| it.completed_at.is_some()).map(|it| it.node).collect();
    let lists = app.nodes.standbys_of(&nodes).await;
    for (copy, standby) in copies.iter_mut().zip(standbys) {
        let Some(standby) = standby else {
            if copy.status == VolumeCopyStatus::Bound.as_str() {
                copy.no_standby_reason =
                    view.volume_binding(&copy.name).and_then(|it| it.no_standby_reason.clone());
            }
            continue;
        };
        let (id, list) =
            (standby.id.to_string(), lists.get(&standby.node).and_then(|list| list.as_ref().ok()));
        let status = list.and_then(|list| list.iter().find(|status| status.id == id));
        copy.standby = Some(standby_json(view, standby, &copy.name, status));
    }
}

/// Returns the newest complete standby of a bound copy, or else one in its first round.
fn find_standby<'a>(view: &'a View, copy: &VolumeCopy) -> Option<&'a Standby> {
    if ![VolumeCopyStatus::Bound.as_str(), VolumeCopyStatus::Lost.as_str()].contains(&copy.status.as_str()) {
        return None;
    }
    let following = view.standbys().filter(|standby| {
        standby.volumes.get(&copy.name).is_some_and(|volume| volume.source_id.to_string() == copy.id)
            && standby.source.to_string() == copy.node_id
    });
    following.max_by_key(|standby| standby.completed_at).map(|standby| &**standby)
}

fn standby_json(
    view: &View,
    standby: &Standby,
    volume: &str,
    status: Option<&StandbyStatus>,
) -> VolumeStandby {
    let state = if standby.is_diverged {
        "diverged"
    } else if standby.failure.is_some() {
        "failing"
    } else if standby.completed_at.is_none() {
        "copying"
    } else {
        VolumeStandby::FOLLOWING
    };
    VolumeStandby {
        node: view.node(standby.node).map_or_else(|| standby.node.to_string(), |node| node.name()),
        state: state.to_owned(),
        age_seconds: status.map(|status| Time::now().since(status.instant_of(volume)).as_secs()),
        received_bytes: status.map(StandbyStatus::received_bytes),
    }
}

/// Describes a copy whose node has been removed. Only the id of that node is known.
fn removed_copy_json(control::PlacedCopy { name, node, bound }: control::PlacedCopy) -> VolumeCopy {
    VolumeCopy {
        name,
        id: bound.state.id().map(|id| id.to_string()).unwrap_or_default(),
        node: node.to_string(),
        node_id: node.to_string(),
        node_state: "removed".to_owned(),
        status: VolumeCopyStatus::Lost.as_str().to_owned(),
        replicas: bound.replica_names().collect(),
        standby: None,
        no_standby_reason: None,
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
        standby: None,
        no_standby_reason: None,
    }
}
