//! The routes of the Engine API, one file per kind of object.

mod archive;
mod attach;
mod backup;
mod backup_file;
mod backup_list;
mod backup_run;
mod backup_target;
mod binary;
pub(crate) mod build;
mod buildkit;
mod certificate;
mod cluster_events;
mod cluster_settings;
mod cluster_tags;
mod cluster_volumes;
mod container;
mod container_list;
mod container_logs;
mod disk_usage;
mod dns_name;
mod docker_volumes;
mod drain_forecast;
mod drain_progress;
mod dry_run;
mod dry_run_pool;
mod events;
mod exec;
mod explanation;
mod host_paths;
pub(crate) mod image;
mod image_list;
mod metrics;
mod network;
mod network_list;
mod network_lookup;
mod network_status;
mod network_usage;
mod node;
mod node_backup;
mod node_drain;
mod node_retirement;
mod one_off;
mod openapi;
mod problem;
mod progress;
mod project_archive;
mod rebalance;
mod recovery;
mod registry_login;
mod release;
mod revision;
mod risk;
mod rollback_images;
mod route_table;
#[cfg(test)]
mod route_table_tests;
mod scaling;
mod secret;
mod service;
mod service_image;
mod service_logs;
mod service_overrides;
mod service_removal;
mod service_routes;
mod service_runs;
mod silence;
mod stack_env;
mod stack_plan;
mod standby;
mod stats;
mod swarm;
mod swarm_import;
mod system;
mod takeover;
mod task;
mod terminal;
mod unsupported;
mod update_defaults;
mod usage;
mod user;
mod volume;
mod volume_archive;
mod volume_binding;
mod volume_choice;
mod volume_move;
mod volume_removal;
mod volume_restore;
mod volume_transfer;
mod watch;
mod web_ui;

use axum::Router;
use axum::extract::Request;
use axum::response::Response;
use tower::ServiceExt;

use crate::ApiError;
use crate::ignored_input;
use crate::request::App;

use route_table::Routes;
pub(crate) use route_table::{MatchedRoute, RouteTable};
pub(crate) use service_logs::DeletedTasks;
pub(crate) use system::swarm_header;
pub(crate) use web_ui::ClientRole;

/// Returns all routes, and their permissions.
pub(crate) fn router(app: App) -> (Router, RouteTable) {
    let (router, table) = all().into_parts();
    let router = router.fallback(unsupported::unknown).method_not_allowed_fallback(unsupported::unknown);
    (router.with_state(app), table)
}

/// Passes a request to its handler. Ignored input is reported here, because a layer of the router would clone and box
/// the handler several times per request.
pub(crate) async fn dispatch(router: &Router, request: Request) -> Response {
    let router = router.clone();
    let handle =
        async move |request: Request| router.oneshot(request).await.unwrap_or_else(|never| match never {});
    ignored_input::report(request, handle).await
}

#[cfg(test)]
pub(crate) fn table() -> RouteTable {
    all().into_parts().1
}

fn all() -> Routes {
    Routes::default()
        .merge(system::routes())
        .merge(events::routes())
        .merge(swarm::routes())
        .merge(cluster_settings::routes())
        .merge(backup::routes())
        .merge(node::routes())
        .merge(node_drain::routes())
        .merge(node_retirement::routes())
        .merge(takeover::routes())
        .merge(binary::routes())
        .merge(swarm_import::routes())
        .merge(node_backup::routes())
        .merge(service::routes())
        .merge(explanation::routes())
        .merge(problem::routes())
        .merge(progress::routes())
        .merge(project_archive::routes())
        .merge(rebalance::routes())
        .merge(recovery::routes())
        .merge(release::routes())
        .merge(revision::routes())
        .merge(scaling::routes())
        .merge(dry_run::routes())
        .merge(service_logs::routes())
        .merge(service_routes::routes())
        .merge(certificate::routes())
        .merge(dns_name::routes())
        .merge(service_runs::routes())
        .merge(one_off::routes())
        .merge(task::routes())
        .merge(secret::routes())
        .merge(network::routes())
        .merge(image_list::routes())
        .merge(image::routes())
        .merge(cluster_tags::routes())
        .merge(build::routes())
        .merge(buildkit::routes())
        .merge(container_list::routes())
        .merge(container::routes())
        .merge(container_logs::routes())
        .merge(stats::routes())
        .merge(attach::routes())
        .merge(archive::routes())
        .merge(exec::routes())
        .merge(volume::routes())
        .merge(volume_archive::routes())
        .merge(volume_transfer::routes())
        .merge(standby::routes())
        .merge(cluster_volumes::routes())
        .merge(volume_binding::routes())
        .merge(volume_move::routes())
        .merge(volume_removal::routes())
        .merge(volume_restore::routes())
        .merge(host_paths::routes())
        .merge(stack_env::routes())
        .merge(stack_plan::routes())
        .merge(user::routes())
        .merge(registry_login::routes())
        .merge(metrics::routes())
        .merge(usage::routes())
        .merge(watch::routes())
        .merge(terminal::routes())
        .merge(web_ui::routes())
        .merge(openapi::routes())
        .merge(unsupported::routes())
}

/// Returns `true` if a path supports `HEAD`.
pub(crate) fn has_head(path: &str) -> bool {
    path == "/_ping" || (path.starts_with("/containers/") && path.ends_with("/archive"))
}

/// Returns the error for a request without a route.
pub(crate) fn no_route_error<B>(request: &http::Request<B>) -> ApiError {
    unsupported::no_route_error(request.method(), request.uri().path())
}
