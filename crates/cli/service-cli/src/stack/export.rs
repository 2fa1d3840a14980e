//! `stack export`

use anyhow::Result;
use clap::Args;
use client::{Context, Route};
use compose::export::{Dialect, Objects, export};
use engine_json::equivalence::is_pinned;
use engine_json::{ClusterInfo, ClusterLabels, StackObjects};
use serde_json::json;

use super::only_copies::export_warnings;
use super::{release, state};

const UNPINNED: &str = "some images have no digest: deploy with --resolve-image never to keep them";

/// Arguments of `stack export`.
#[derive(Debug, Args)]
pub struct Arguments {
    /// The name of the stack
    stack: String,
    #[arg(skip)]
    pub(super) output: Output,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) enum Output {
    #[default]
    File,
    /// JSON for the web interface, with the index that a plan has while the stack is unchanged.
    Editor,
}

pub(super) async fn run(context: &mut Context, Arguments { stack, output }: Arguments) -> Result<()> {
    let mut state = state::fetch(context, &stack).await?;
    if output == Output::Editor {
        // The cluster has usually chosen them, and an existing network keeps them.
        state.networks.iter_mut().for_each(|network| network.ipam.config.clear());
    }
    let action = failure_action(context, &stack).await?;
    let StackObjects { networks, secrets, configs, services } = &state;
    let failure_action = action.as_deref();
    let dialect = if output == Output::Editor { Dialect::Drover } else { Dialect::Docker };
    let mut export =
        export(Objects { stack: &stack, services, networks, secrets, configs, failure_action }, dialect)?;
    let is_pinned = services.iter().all(|service| is_pinned(&service.spec));
    let text = match output {
        Output::File => {
            if !is_pinned {
                export.file.insert_str(0, &format!("# warning: {UNPINNED}\n"));
                export.warnings.push(UNPINNED.to_owned());
            }
            export.warnings.extend(export_warnings(&state));
            export.file
        }
        Output::Editor => {
            json!({"File": export.file, "Index": state.fingerprint(), "IsPinned": is_pinned}).to_string()
        }
    };
    context.console.write(&text)?;
    for warning in &export.warnings {
        context.console.write_error_line(&format!("warning: {warning}"));
    }
    Ok(())
}

/// Returns the failure action of the latest deployment, unless an omission means the same. Rollbacks have their own.
async fn failure_action(context: &Context, stack: &str) -> Result<Option<String>> {
    let releases = release::list(context, stack).await?.unwrap_or_default();
    let Some(latest) = releases.into_iter().rfind(|release| release.restored_revision.is_none()) else {
        return Ok(None);
    };
    let cluster: ClusterInfo = context.engine.get(Route::new("/swarm")).await?;
    let default = ClusterLabels::from(cluster.spec.labels).extensions().release_failure_action;
    let is_implied =
        latest.is_default_action || default.is_some_and(|it| it.as_str() == latest.failure_action);
    Ok((!is_implied).then_some(latest.failure_action))
}
