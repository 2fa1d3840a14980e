//! Routes that read and change the settings of the cluster.

use axum::body::Body;
use axum::response::{IntoResponse, Response};
use control::{Control, ErrorKind, Rotation};
use engine_json::{ClusterSettings, SettingsUpdated, SwarmSpec};
use http::{HeaderMap, header};
use model::{Cluster, ClusterSpec, Risk, Version};
use store::View;

use super::route_table::Routes;
use crate::permission::{Content, Permission};
use crate::request::{App, Query, RouteResult, read_json_body};
use crate::{ApiError, audit_details, respond};

/// How often a patch without a version is applied while others write the cluster.
const ATTEMPTS_MAX: usize = 10;

pub(super) fn routes() -> Routes {
    Routes::default().get(Permission::Read(Content::Public), "/drover/swarm/settings", inspect).post(
        Permission::Administer,
        "/drover/swarm/settings",
        update,
    )
}

pub(super) async fn read(control: &Control) -> Result<Cluster, ApiError> {
    cluster_of(&control.linearizable_view().await?)
}

fn cluster_of(view: &View) -> Result<Cluster, ApiError> {
    let cluster = view.cluster().map(|cluster| (**cluster).clone());
    cluster.ok_or_else(|| ApiError::internal("this manager does not know its cluster yet"))
}

/// Writes an update that is derived from `current`.
pub(super) async fn write(
    control: &Control,
    (current, version): (&Cluster, Version),
    spec: ClusterSpec,
    rotate: Rotation,
) -> Result<(), control::Error> {
    if version != current.meta.version {
        return Err(control::Error::new(ErrorKind::OutOfSequence, "update out of sequence"));
    }
    control.update_cluster(version, spec, rotate).await?;
    Ok(())
}

/// Writes the update that `edit` derives from the latest state. Without a version, a conflict repeats both.
pub(super) async fn modify(
    control: &Control,
    version: Option<Version>,
    mut edit: impl FnMut(&View, &Cluster) -> Result<(ClusterSpec, Rotation), ApiError>,
) -> Result<(), ApiError> {
    let mut attempts = if version.is_some() { 1 } else { ATTEMPTS_MAX };
    loop {
        let view = control.linearizable_view().await?;
        let cluster = cluster_of(&view)?;
        let (spec, rotate) = edit(&view, &cluster)?;
        match write(control, (&cluster, version.unwrap_or(cluster.meta.version)), spec, rotate).await {
            Err(error) if error.kind == ErrorKind::OutOfSequence && attempts > 1 => attempts -= 1,
            result => return Ok(result?),
        }
    }
}

/// Returns the response with the requested changes for the audit log, also if they are refused.
pub(super) fn with_details(
    result: Result<Response, impl Into<ApiError>>,
    details: audit_details::Details,
) -> Response {
    let mut response = result.unwrap_or_else(|error| error.into().into_response());
    response.extensions_mut().insert(details);
    response
}

async fn inspect(app: App, query: Query) -> RouteResult {
    let cluster = read(&app.control()?).await?;
    if query.strict_flag("defaults")? {
        return Ok(respond::ok(&ClusterSettings::masked_with_defaults(
            &cluster.spec,
            cluster.data_path_port,
        )));
    }
    Ok(respond::ok(&ClusterSettings::masked(&SwarmSpec::from(&cluster.spec))))
}

async fn update(app: App, query: Query, headers: HeaderMap, body: Body) -> RouteResult {
    let accepted = Risk::parse_list(query.text("acceptRisks"))?;
    let control = app.control()?.with_accepted_risks(accepted);
    let version = query.number("version")?.map(Version);
    let media_type =
        headers.get(header::CONTENT_TYPE).and_then(|value| value.to_str().ok()?.split(';').next());
    if !matches!(media_type, Some("application/json" | "application/merge-patch+json")) {
        return Err(ApiError::bad_request("unsupported Content-Type header: must be 'application/json'"));
    }
    // `Json` decodes as Docker does, for which `null` is the same as an absent key.
    let patch: ClusterSettings = serde_json::from_slice(&read_json_body(body).await?)
        .map_err(|error| ApiError::bad_request(format!("invalid JSON: {error}")))?;
    let adds_network_defaults = query.strict_flag("production")?;
    let (mut details, mut updated) = (None, SettingsUpdated { warnings: Vec::new() });
    let result = modify(&control, version, |before, cluster| {
        let mut spec = patch.apply_to(cluster.spec.clone())?;
        if adds_network_defaults {
            control::add_network_defaults(before, &mut spec.labels)?;
        }
        let unlock_key = (spec.autolock && !cluster.spec.autolock).then(|| app.backend.new_unlock_key());
        let rotate = Rotation { unlock_key, ..Rotation::default() };
        let next = Cluster { spec: spec.clone(), ..cluster.clone() };
        details = Some(audit_details::of_cluster_update(&cluster.spec, &spec, &rotate));
        updated.warnings = warnings(before, next);
        Ok((spec, rotate))
    })
    .await;
    let response = result.map(|()| respond::ok(&updated));
    match details {
        Some(details) => Ok(with_details(response, details)),
        None => response,
    }
}

fn warnings(before: &View, next: Cluster) -> Vec<String> {
    let mut draft = store::Draft::new(before.clone());
    draft.put(next);
    safety::exposure_warnings(before, draft.view())
}
