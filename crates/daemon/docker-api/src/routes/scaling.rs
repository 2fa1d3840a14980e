//! The route for the decisions of the autoscaler.

use control::find;
use engine_json::Time;
use serde::Serialize;

use super::route_table::Routes;
use crate::permission::{Content, Permission};
use crate::request::{App, Name, RouteResult};
use crate::respond;

#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
struct Decision<'a> {
    at: Time,
    from: u64,
    to: u64,
    reason: &'a str,
}

impl<'a> From<&'a model::ScalingDecision> for Decision<'a> {
    fn from(decision: &'a model::ScalingDecision) -> Self {
        let model::ScalingDecision { based_on: _, at, from, to, reason, idle_slots: _ } = decision;
        Self { at: (*at).into(), from: *from, to: *to, reason }
    }
}

pub(super) fn routes() -> Routes {
    Routes::default().get(Permission::Read(Content::Shared), "/drover/services/{id}/scaling-decisions", list)
}

async fn list(app: App, Name(id): Name) -> RouteResult {
    let view = app.control()?.linearizable_view().await?;
    let decisions = find::service(&view, &id)?.scaling_decisions.iter();
    Ok(respond::ok(&decisions.map(Decision::from).collect::<Vec<_>>()))
}
