//! Routes that rebalance a service.

use control::find;
use engine_json as json;

use super::route_table::Routes;
use crate::permission::{Content, Permission};
use crate::request::{App, Name, RouteResult};
use crate::{ApiError, Status, respond};

pub(super) fn routes() -> Routes {
    Routes::default().post(Permission::Write, "/drover/services/{id}/rebalance", start).get(
        Permission::Read(Content::Shared),
        "/drover/services/{id}/rebalance",
        inspect,
    )
}

async fn start(app: App, Name(id): Name) -> RouteResult {
    app.control()?.rebalance_service(&id).await?;
    Ok(respond::empty())
}

async fn inspect(app: App, Name(id): Name) -> RouteResult {
    let view = app.control()?.linearizable_view().await?;
    let service = find::service(&view, &id)?;
    let name = &service.spec.name;
    let Some(rebalance) = &service.rebalance else {
        return Err(ApiError::new(Status::NotFound, format!("service {name} has not been rebalanced")));
    };
    let mut message = rebalance.message.clone();
    let spec = service.requested_spec();
    let report = view.tasks_of_service(service.id).find_map(|task| task.status.mounts.as_deref());
    let paths = spec.anonymous_targets(report.map(|it| it.anonymous.as_slice()).unwrap_or_default());
    if (rebalance.moved_count > 0 || !rebalance.moving.is_empty())
        && spec.may_lose_anonymous_data()
        && !paths.is_empty()
    {
        let warning = format!("moved tasks start without the data of their anonymous volumes {paths:?}");
        message = if message.is_empty() { warning } else { format!("{message}; {warning}") };
    }
    let node_name = |id| view.node(id).map_or_else(|| id.to_string(), |node| node.name());
    let to_json = |task_move: &model::TaskMove| json::TaskMove {
        task: format!("{name}.{}", task_move.slot),
        from: node_name(task_move.from),
        to: node_name(task_move.to),
    };
    Ok(respond::ok(&json::Rebalance {
        state: rebalance.state.as_str().to_owned(),
        started_at: rebalance.started_at.into(),
        message,
        moving: rebalance.moving.iter().map(to_json).collect(),
        moved: rebalance.moved.iter().map(to_json).collect(),
        moved_count: rebalance.moved_count,
    }))
}
