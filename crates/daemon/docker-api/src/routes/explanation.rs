//! The route that explains why a service is not in its desired state.

use control::find;
use engine_json as json;

use super::route_table::Routes;
use crate::permission::{Content, Permission};
use crate::request::{App, Name, RouteResult};
use crate::respond;

pub(super) fn routes() -> Routes {
    Routes::default().get(Permission::Read(Content::Shared), "/drover/services/{id}/why", why)
}

async fn why(app: App, Name(id): Name) -> RouteResult {
    let view = app.control()?.linearizable_view().await?;
    let service = find::service(&view, &id)?;
    let explanation::Explanation { running, desired, findings } =
        explanation::explain(&view, service, json::Time::now().into());
    Ok(respond::ok(&json::Explanation {
        id: service.id.to_string(),
        name: service.spec.name.clone(),
        running,
        wanted: desired,
        autoscaling: String::new(),
        findings: findings.into_iter().map(finding).collect(),
    }))
}

fn finding(finding: explanation::Finding) -> json::Finding {
    let explanation::Finding { tasks, state, since, reason, help, nodes } = finding;
    let nodes = nodes.into_iter().map(|node_finding| {
        let explanation::NodeFinding { node, name, reason, help } = node_finding;
        json::NodeFinding { id: node.to_string(), name, reason, help }
    });
    json::Finding {
        tasks,
        state: state.to_owned(),
        since: since.into(),
        reason,
        help,
        nodes: nodes.collect(),
    }
}
