//! `swarm leave`

use anyhow::Result;
use clap::Args;
use client::{Context, Route};
use engine_json::Info;
use engine_json::container::VolumeList;

const ANONYMOUS_LABEL: &str = "com.docker.volume.anonymous";

/// Arguments of `swarm leave`.
#[derive(Debug, Args)]
pub struct Arguments {
    /// Leave even if this node is a manager
    #[arg(short, long)]
    force: bool,
}

pub(super) async fn run(context: &mut Context, arguments: Arguments) -> Result<()> {
    let route = Route::new("/swarm/leave");
    let route = if arguments.force { route.with("force", "1") } else { route };
    let warning = volume_warning(context).await;
    context.engine.post_raw(route, &serde_json::json!({})).await?;
    warning.inspect(|warning| context.console.write_error_line(warning));
    Ok(context.console.write_line("Node left the swarm.")?)
}

/// Names the volumes of this host, if the cluster continues without it. Only the managers know their bindings.
async fn volume_warning(context: &Context) -> Option<String> {
    let Info { swarm, .. } = context.engine.get(Route::new("/info")).await.ok()?;
    if swarm.control_available && swarm.managers < 2 {
        return None;
    }
    let VolumeList { mut volumes, .. } = context.engine.get(Route::new("/volumes")).await.ok()?;
    volumes.retain(|volume| !volume.labels.contains_key(ANONYMOUS_LABEL));
    (!volumes.is_empty()).then(|| {
        format!(
            "warning: replicas that are bound to the volumes of this host wait for it: {}. To move the volumes, \
             add the host again with `drover node add` or `drover swarm join`, and run `drover node retire`",
            problem::name_some(volumes.into_iter().map(|volume| volume.name))
        )
    })
}
