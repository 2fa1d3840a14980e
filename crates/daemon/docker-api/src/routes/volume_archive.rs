//! Routes for the export and import of volumes on any node.

use std::collections::BTreeMap;

use axum::body::Body;
use control::find;
use engine::{ErrorKind, ImportMode, ImportOptions};
use engine_json::container::VolumeImported;
use http::HeaderValue;

use super::route_table::Routes;
use super::volume::parse_id;
use super::volume_choice;
use crate::ApiError;
use crate::backend::RemoteVolume;
use crate::permission::Permission;
use crate::request::{App, Name, Query, RouteResult, body_stream};
use crate::respond;

/// The header of an export with a warning for the user.
const WARNING_HEADER: &str = "Drover-Warning";
const WARNING_CHARS_MAX: usize = 1000;

pub(super) fn routes() -> Routes {
    Routes::default().get(Permission::Administer, "/drover/volumes/{name}/export", export).post(
        Permission::Administer,
        "/drover/volumes/{name}/import",
        import,
    )
}

async fn export(app: App, Name(name): Name, query: Query) -> RouteResult {
    let (node, may_locate) = (query.text("node"), query.flag("locate"));
    let remote = find_remote_volume(&app, &name, node).await?;
    let membership = app.backend.membership();
    // The view of this manager suffices, so that a backup is possible without a quorum.
    let view = membership.control.map(|control| control.view());
    let cluster = view.as_ref().zip(membership.node).filter(|_| node.is_empty());
    let mut warnings: Vec<String> = Vec::new();
    let (archive, inconsistency) = match remote {
        Some(remote) => app.backend.export_remote_volume(&remote).await?,
        None => match (app.engine.export_volume(&name).await, cluster) {
            (Ok(archive), cluster) => {
                warnings
                    .extend(cluster.and_then(|(view, own)| volume_choice::export_warning(view, &name, own)));
                archive
            }
            (Err(error), Some((view, own))) if may_locate && error.kind() == ErrorKind::NotFound => {
                let node = volume_choice::locate(view, &name, own)?.ok_or(error)?;
                let remote = RemoteVolume { name: name.clone(), node: node.id, node_name: node.name() };
                app.backend.export_remote_volume(&remote).await?
            }
            (Err(error), _) => return Err(error.into()),
        },
    };
    // The reason may contain the name of a file, and a header with control characters would be left out.
    let inconsistency = inconsistency.map(|text| {
        text.chars()
            .take(WARNING_CHARS_MAX)
            .map(|it| if it.is_ascii_graphic() { it } else { ' ' })
            .collect::<String>()
    });
    warnings.extend(inconsistency.clone());
    let mut response = respond::archive("application/x-tar", archive);
    for (header, text) in [
        (WARNING_HEADER, warnings.join("; ")),
        (node_client::INCONSISTENCY_HEADER, inconsistency.unwrap_or_default()),
    ] {
        if let Some(value) = HeaderValue::try_from(text).ok().filter(|it| !it.is_empty()) {
            response.headers_mut().insert(header, value);
        }
    }
    Ok(response)
}

async fn import(app: App, Name(name): Name, query: Query, body: Body) -> RouteResult {
    let options = parse_import_options(&query)?;
    let remote = find_remote_volume(&app, &name, query.text("node")).await?;
    let membership = app.backend.membership();
    let node_id = remote.as_ref().map(|remote| remote.node).or(membership.node);
    let current_node = || {
        let view = membership.control.as_ref()?.view();
        Some((view.node(node_id?)?.clone(), view))
    };
    // A copy with a chosen id is that of a move, which binds it.
    let is_move = options.id.is_some();
    let mut imported = match remote {
        None => app.engine.import_volume(&name, options, body_stream(body)).await?,
        Some(remote) if options == options.mode.into() => {
            app.backend.import_remote_volume(&remote, options.mode, body_stream(body)).await?;
            VolumeImported::default()
        }
        Some(remote) => app.nodes.import_volume(remote.node, &name, &options, body_stream(body)).await?,
    };
    // A replica may have been bound during the import. A node that is a manager has added the same warning.
    let target = current_node().filter(|_| !is_move);
    let warning = target.and_then(|(node, view)| volume_choice::import_warning(&view, &name, &node));
    imported.warnings.extend(warning);
    imported.warnings.dedup();
    Ok(respond::ok(&imported))
}

pub(super) fn parse_import_options(query: &Query) -> Result<ImportOptions, ApiError> {
    let mode = if query.flag("merge") { ImportMode::Merge } else { ImportMode::EmptyOnly };
    let labels = match query.text("labels") {
        "" => BTreeMap::new(),
        json => serde_json::from_str(json).map_err(|error| {
            ApiError::bad_request(format!(
                "invalid parameter labels, which is a JSON object of strings: {error}"
            ))
        })?,
    };
    Ok(ImportOptions { mode, labels, id: parse_id(query)? })
}

/// Returns the volume if its node is not this host, for which no cluster is needed.
async fn find_remote_volume(app: &App, name: &str, node: &str) -> Result<Option<RemoteVolume>, ApiError> {
    let membership = app.backend.membership();
    let own_node = membership.node;
    let is_own = node.is_empty()
        || own_node.is_some_and(|own_node| own_node.to_string() == node)
        // A worker only knows its own name.
        || membership.control.is_none() && app.backend.info().await.name == node;
    if is_own {
        return Ok(None);
    }
    let node_id = find::node(&app.control()?.linearizable_view().await?, node)?.id;
    let remote = RemoteVolume { name: name.to_owned(), node: node_id, node_name: node.to_owned() };
    Ok((own_node != Some(node_id)).then_some(remote))
}
