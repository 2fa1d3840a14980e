//! `node update`

use anyhow::{Result, bail};
use clap::Args;
use client::{Context, Route, percent_encode_path};
use engine_json::{DryRunRequest, DryRunResult, Node, NodeSpec};
use flags::text::pairs;

use super::resolve;

/// Arguments of `node update`.
#[derive(Debug, Args)]
pub struct Arguments {
    /// The node's name or id, or `self`
    node: String,
    /// Availability of the node for scheduling
    #[arg(long, value_parser = ["active", "pause", "drain"])]
    availability: Option<String>,
    /// Add or replace a label
    #[arg(long, value_name = "KEY=VALUE")]
    label_add: Vec<String>,
    /// Remove a label
    #[arg(long, value_name = "KEY")]
    label_rm: Vec<String>,
    /// The role of the node
    #[arg(long, value_parser = ["worker", "manager"])]
    role: Option<String>,
}

pub(super) async fn run(context: &mut Context, arguments: Arguments) -> Result<()> {
    let name = resolve(context, &arguments.node).await?;
    let is_drain = arguments.availability.as_deref() == Some("drain");
    let warnings = if is_drain { drain_warnings(context, &name).await } else { Vec::new() };
    change(context, &name, |spec| {
        if let Some(availability) = &arguments.availability {
            spec.availability.clone_from(availability);
        }
        if let Some(role) = &arguments.role {
            spec.role.clone_from(role);
        }
        spec.labels.extend(pairs(&arguments.label_add));
        for key in &arguments.label_rm {
            if spec.labels.remove(key).is_none() {
                bail!("key {key} doesn't exist in node's labels");
            }
        }
        Ok(())
    })
    .await?;
    warnings.iter().for_each(|warning| context.console.write_error_line(&format!("WARNING: {warning}")));
    Ok(context.console.write_line(&arguments.node)?)
}

/// Returns a warning for each service that would lose replicas. A node is drained also without a forecast, which
/// dockerd does not have.
async fn drain_warnings(context: &Context, node: &str) -> Vec<String> {
    let request = DryRunRequest {
        availability: [(node.to_owned(), "drain".to_owned())].into(),
        ..DryRunRequest::default()
    };
    let results: Result<Vec<DryRunResult>, _> =
        context.engine.post(Route::new("/drover/forecast"), &request).await;
    match results {
        Ok(results) => results.into_iter().flat_map(|result| result.warnings).collect(),
        Err(error) if error.is_not_found() => Vec::new(),
        Err(error) => vec![format!("the effect on services is unknown: {error}")],
    }
}

/// Reads a node's spec, changes it and writes it back.
pub(super) async fn change(
    context: &Context,
    name: &str,
    mut change: impl FnMut(&mut NodeSpec) -> Result<()>,
) -> Result<()> {
    client::retry_on_conflict(async || {
        let node: Node =
            context.engine.get(Route::new(format!("/nodes/{}", percent_encode_path(name)))).await?;
        let mut spec = node.spec;
        change(&mut spec)?;
        let route =
            Route::new(format!("/nodes/{}/update", node.id)).with("version", node.version.index.to_string());
        context.engine.post_raw(route, &spec).await?;
        Ok(())
    })
    .await
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use crate::fake::{Responses, responses, run};

    const DRAIN: &str = "node update --availability drain w1";

    fn manager() -> Responses {
        responses([
            ("GET /nodes/w1", json!({"ID": "n1", "Spec": {"Role": "worker", "Availability": "active"}})),
            ("POST /nodes/n1/update", json!({})),
        ])
    }

    #[tokio::test]
    async fn drain_prints_the_warnings_of_the_forecast() {
        let mut manager = manager();
        let forecast = json!([{"Name": "db", "Warnings": ["service db would have no running replica"]}, {"Name": "web"}]);
        manager.insert("POST /drover/forecast".into(), (200, forecast));

        let outcome = run(DRAIN, manager).await;

        assert_eq!((outcome.code, outcome.out.as_str()), (0, "w1\n"));
        assert_eq!(outcome.err, "WARNING: service db would have no running replica\n");
        assert_eq!(outcome.requests[0].1["Availability"], json!({"w1": "drain"}));
    }

    #[tokio::test]
    async fn node_is_drained_without_a_forecast() {
        let mut failing = manager();
        failing.insert("POST /drover/forecast".into(), (500, json!({"message": "busy"})));

        let (absent, failed) = (run(DRAIN, manager()).await, run(DRAIN, failing).await);

        assert_eq!((absent.code, absent.out.as_str(), absent.err.as_str()), (0, "w1\n", ""));
        assert_eq!((failed.code, failed.out.as_str()), (0, "w1\n"));
        assert!(failed.err.starts_with("WARNING: the effect on services is unknown"), "{}", failed.err);
    }
}
