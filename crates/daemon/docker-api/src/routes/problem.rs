//! The problems of the cluster, and the calls with which managers find and share them.

use axum::body::Body;
use control::find;
use http::StatusCode;
use problem::ProblemList;

use super::route_table::Routes;
use crate::permission::{Content, Permission};
use crate::request::{App, Query, RouteResult};
use crate::respond;

pub(super) fn routes() -> Routes {
    Routes::default()
        // The permission of logs, which problems quote.
        .get(Permission::Read(Content::Public), "/drover/problems", list)
        .get(Permission::Inspect, "/drover/problems/report", report)
        .get(Permission::Inspect, "/drover/problems/state", state)
}

/// Needs no quorum: the list says how current it is.
async fn list(app: App, query: Query) -> RouteResult {
    let (view, list) = (app.control()?.view(), requested_list(&app, &query));
    Ok(match query.text("service") {
        "" => respond::ok(&list),
        name => respond::ok(&list.of_service(find::service(&view, name)?.id)),
    })
}

/// Returns the problems, with risks only on request: a client that does not know them takes them for failures.
pub(super) fn requested_list(app: &App, query: &Query) -> ProblemList {
    let list = app.backend.problems().list();
    if query.flag("risks") { ProblemList::clone(&list) } else { list.without_risks() }
}

async fn report(app: App) -> RouteResult {
    Ok(respond::typed(StatusCode::OK, "application/json", Body::from(app.backend.node_report())))
}

async fn state(app: App, query: Query) -> RouteResult {
    let _is_manager = app.control()?;
    Ok(respond::ok(&app.backend.problems().next_snapshot(query.number("known")?).await.as_deref()))
}
