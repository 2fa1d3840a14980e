//! `swarm update`

use anyhow::{Result, bail};
use clap::Args;
use client::{Context, Route};
use engine_json::Swarm;

use super::settings::Settings;
use super::{Rotate, unlock_key};

/// Arguments of `swarm update`.
#[derive(Debug, Args)]
pub struct Arguments {
    #[command(flatten)]
    settings: Settings,
}

pub(super) async fn run(context: &mut Context, arguments: Arguments) -> Result<()> {
    if arguments.settings.is_empty() {
        bail!("nothing to update: give at least one setting; 'drover swarm update --help' lists them");
    }
    let swarm: Swarm = context.engine.get(Route::new("/swarm")).await?;
    let mut spec = swarm.spec;
    let was_locking = spec.encryption_config.auto_lock_managers;
    arguments.settings.apply(&mut spec);
    context.engine.post_raw(Rotate::Nothing.route(swarm.version.index), &spec).await?;
    // The response has no body in which the daemon could report them.
    for warning in label::warnings(label::Object::Cluster, &spec.labels) {
        context.console.write_error_line(&format!("WARNING: {warning}"));
    }
    if arguments.settings.trusted_proxy_header.is_some()
        && !spec.labels.contains_key(label::TRUSTED_PROXIES.name)
    {
        context
            .console
            .write_error_line("WARNING: --trusted-proxy-header has no effect without --trusted-proxies");
    }
    context.console.write_line("Swarm updated.")?;
    if spec.encryption_config.auto_lock_managers && !was_locking {
        unlock_key::print_unlock_instructions(context).await?;
    }
    Ok(())
}
