//! `stack export`

use anyhow::Result;
use clap::Args;
use client::{Context, Route};
use compose::export::{Dialect, Objects, export};
use engine_json::equivalence::is_pinned;
use engine_json::{ClusterInfo, ClusterLabels, StackObjects, UpdateConfig};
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
    let index = state.fingerprint();
    state.services.iter_mut().flat_map(|it| &mut it.spec.update_config).for_each(omit_former_defaults);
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
        Output::Editor => json!({"File": export.file, "Index": index, "IsPinned": is_pinned}).to_string(),
    };
    context.console.write(&text)?;
    for warning in &export.warnings {
        context.console.write_error_line(&format!("warning: {warning}"));
    }
    Ok(())
}

/// Format 6 and Swarm store omitted settings as values, which the file would turn into choices.
/// `stop-first` stays with its pace, since a service may depend on both.
fn omit_former_defaults(config: &mut UpdateConfig) {
    let names_all_settings = config.default_parallelism.is_none() && !config.order.is_empty();
    if !names_all_settings || config.failure_action != "pause" {
        return;
    }
    config.failure_action.clear();
    if config.parallelism == 1 && config.order == "start-first" {
        config.default_parallelism = Some(true);
    }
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

#[cfg(test)]
mod tests {
    use super::*;

    fn config(parallelism: Option<u64>, failure_action: &str, order: &str) -> UpdateConfig {
        UpdateConfig {
            parallelism: parallelism.unwrap_or(1),
            default_parallelism: parallelism.is_none().then_some(true),
            failure_action: failure_action.to_owned(),
            order: order.to_owned(),
            ..UpdateConfig::default()
        }
    }

    #[test]
    fn pause_is_a_choice_only_beside_an_omitted_setting() {
        for (mut stored, exported) in [
            (config(Some(1), "pause", "start-first"), config(None, "", "start-first")),
            (config(Some(1), "pause", "stop-first"), config(Some(1), "", "stop-first")),
            (config(Some(1), "continue", "start-first"), config(Some(1), "continue", "start-first")),
            (config(None, "pause", ""), config(None, "pause", "")),
        ] {
            omit_former_defaults(&mut stored);

            assert_eq!(stored, exported);
        }
    }
}
