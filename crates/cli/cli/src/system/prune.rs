//! `system prune`

use anyhow::{Result, bail};
use clap::Args;
use client::{Context, Route, parse_filters};
use container_cli::prune::{print_reclaimed, print_removed};
use engine_json::container::{BuildCachePruned, ContainersPruned, NetworksPruned, VolumesPruned};

/// Arguments of `system prune`.
#[derive(Debug, Args)]
pub struct Arguments {
    /// Remove all unused images, not just dangling ones
    #[arg(short, long)]
    all: bool,
    /// Only objects that match, such as `until=24h`
    #[arg(long, value_name = "FILTER")]
    filter: Vec<String>,
    /// Do not prompt for confirmation
    #[arg(short, long)]
    force: bool,
    /// Remove anonymous volumes too
    #[arg(long)]
    volumes: bool,
}

pub(super) async fn run(context: &mut Context, arguments: Arguments) -> Result<()> {
    let filters = parse_filters(&arguments.filter)?;
    // Volumes are pruned last: the daemon would reject the filter after half of the data is gone.
    if arguments.volumes && filters.has("until") {
        bail!("ERROR: The \"until\" filter is not supported with \"--volumes\"");
    }
    if !arguments.force && !context.console.confirm(&warning(&arguments)).await? {
        return Ok(());
    }
    let route = |path: &str| Route::new(path).with_filters(&filters);
    let empty_body = serde_json::json!({});
    let containers: ContainersPruned = context.engine.post(route("/containers/prune"), &empty_body).await?;
    print_removed(context, "Deleted Containers:", &containers.containers_deleted)?;
    let networks: NetworksPruned = context.engine.post(route("/networks/prune"), &empty_body).await?;
    print_removed(context, "Deleted Networks:", &networks.networks_deleted)?;
    let mut reclaimed_bytes = containers.space_reclaimed;
    if arguments.volumes {
        let volumes: VolumesPruned = context.engine.post(route("/volumes/prune"), &empty_body).await?;
        print_removed(context, "Deleted Volumes:", &volumes.volumes_deleted)?;
        reclaimed_bytes += volumes.space_reclaimed;
    }
    // Before the images, whose layers it shares.
    let cache: BuildCachePruned = context.engine.post(route("/build/prune"), &empty_body).await?;
    reclaimed_bytes += cache.space_reclaimed;
    reclaimed_bytes += build_cli::image::prune::prune(context, filters, arguments.all).await?;
    print_reclaimed(context, reclaimed_bytes)
}

fn warning(arguments: &Arguments) -> String {
    let images = if arguments.all {
        "all images without at least one container associated to them"
    } else {
        "all dangling images"
    };
    let mut lines = vec!["all stopped containers", "all networks not used by at least one container"];
    if arguments.volumes {
        lines.push("all anonymous volumes not used by at least one container");
    }
    lines.extend([images, "unused build cache"]);
    let list: String = lines.iter().map(|line| format!("  - {line}\n")).collect();
    let mut warning = format!("WARNING! This will remove:\n{list}\n");
    if !arguments.filter.is_empty() {
        let filters: String = arguments.filter.iter().map(|filter| format!("  - {filter}\n")).collect();
        warning.push_str(&format!("  Items to be pruned will be filtered with:\n{filters}\n"));
    }
    warning + "Are you sure you want to continue?"
}
