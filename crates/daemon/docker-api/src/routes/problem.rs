//! The problems of the cluster, and the calls with which managers find and share them.

use axum::body::Body;
use control::find;
use http::StatusCode;
use problem::{Kind, ObjectKind, ProblemList, TrialResult, milliseconds};
use problem_monitor::notification::{Webhook, send_trial};
use store::View;

use super::route_table::Routes;
use crate::permission::{Content, Permission};
use crate::request::{App, Query, RouteResult};
use crate::{ApiError, respond};

pub(super) fn routes() -> Routes {
    Routes::default()
        // The permission of logs, which problems quote.
        .get(Permission::Read(Content::Public), "/drover/problems", list)
        .get(Permission::Inspect, "/drover/problems/report", report)
        .get(Permission::Inspect, "/drover/problems/state", state)
        .post(Permission::Administer, "/drover/problems/trial", trial)
        .merge(super::silence::routes())
}

/// Needs no quorum: the list says how current it is.
async fn list(app: App, query: Query) -> RouteResult {
    let (view, list) = (app.control()?.view(), requested_list(&app, &query));
    Ok(match query.text("service") {
        "" => respond::ok(&list),
        name => respond::ok(&match find::service(&view, name) {
            Err(error) if query.flag("orStackOrNode") => {
                of_stack_node_or_host(&view, list, name).ok_or(error)?
            }
            service => list.of_service(service?.id),
        }),
    })
}

fn of_stack_node_or_host(view: &View, mut list: ProblemList, name: &str) -> Option<ProblemList> {
    if view.services().any(|it| it.spec.labels.get(model::STACK_LABEL).is_some_and(|stack| stack == name)) {
        list.retain(|it| it.is(Kind::QuorumLost) || it.objects().any(|object| object.stack == name));
    } else if let Ok(node) = find::node(view, name) {
        list.retain(|it| it.is(Kind::QuorumLost) || it.concerns(ObjectKind::Node, &node.id.to_string()));
    } else {
        // Users paste the URL.
        let name = name.split_once("://").map_or(name, |(_, rest)| rest).split(['/', ':']).next()?;
        let has_host = |service: &&std::sync::Arc<model::Service>| {
            let routes = route_resolution::routes(view, &service.spec);
            routes.iter().any(|route| route.host.as_str().eq_ignore_ascii_case(name))
        };
        let ids = Vec::from_iter(view.services().filter(has_host).map(|service| service.id.to_string()));
        if ids.is_empty() {
            return None;
        }
        list.retain(|it| {
            it.is(Kind::QuorumLost) || ids.iter().any(|id| it.concerns(ObjectKind::Service, id))
        });
    }
    Some(list)
}

async fn trial(app: App) -> RouteResult {
    let control = app.control()?;
    let cluster = super::cluster_settings::read(&control).await?;
    let state = app.backend.problems();
    let webhook = Webhook::of(&cluster, state.list().manager.clone()).ok_or_else(|| {
        ApiError::bad_request(
            "the cluster has no webhook: set one with `drover swarm update --webhook-url URL`",
        )
    })?;
    let result = send_trial(state, &webhook, milliseconds(control.proposer().now())).await;
    let error = result.err().map(|error| error.to_string()).unwrap_or_default();
    Ok(respond::ok(&TrialResult { manager: webhook.manager, error }))
}

/// Returns the problems, with risks only on request.
pub(super) fn requested_list(app: &App, query: &Query) -> ProblemList {
    let list = ProblemList::clone(&app.backend.problems().list());
    if query.flag("risks") { list } else { list.without_risks() }
}

async fn report(app: App) -> RouteResult {
    Ok(respond::typed(StatusCode::OK, "application/json", Body::from(app.backend.node_report())))
}

async fn state(app: App, query: Query) -> RouteResult {
    let _is_manager = app.control()?;
    Ok(respond::ok(&app.backend.problems().next_snapshot(query.number("known")?).await.as_deref()))
}
