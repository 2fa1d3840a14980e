//! `swarm unlock-key`

use anyhow::{Context as _, Result, bail};
use clap::Args;
use client::{Context, Route};
use engine_json::{Swarm, UnlockKey};

use super::Rotate;

/// Arguments of `swarm unlock-key`.
#[derive(Debug, Args)]
pub struct Arguments {
    /// Only display the key
    #[arg(short, long)]
    quiet: bool,
    /// Rotate the key
    #[arg(long)]
    rotate: bool,
}

pub(super) async fn run(context: &mut Context, arguments: Arguments) -> Result<()> {
    if arguments.rotate {
        let swarm: Swarm = context.engine.get(Route::new("/swarm")).await?;
        if !swarm.spec.has_autolock() {
            bail!("cannot rotate because autolock is not turned on");
        }
        super::update::store(context, swarm, |version| Rotate::UnlockKey.route(version), |_| {}).await?;
        if !arguments.quiet {
            context.console.write_line("Successfully rotated manager unlock key.\n")?;
        }
    }
    if arguments.quiet {
        let key = fetch(context).await?;
        return Ok(context.console.write_line(&key)?);
    }
    print_unlock_instructions(context).await
}

/// Prints the unlock key, and how to use it.
pub(super) async fn print_unlock_instructions(context: &mut Context) -> Result<()> {
    let key = fetch(context).await?;
    Ok(context.console.write_line(&format!(
        "To unlock a swarm manager after it restarts, run the `drover swarm unlock`\n\
         command and provide the following key:\n\n    {key}\n\n\
         Remember to store this key in a password manager, since without it you\n\
         will not be able to restart the manager."
    ))?)
}

async fn fetch(context: &Context) -> Result<String> {
    let UnlockKey { unlock_key } =
        context.engine.get(Route::new("/swarm/unlockkey")).await.context("could not fetch unlock key")?;
    if unlock_key.is_empty() {
        bail!("no unlock key is set");
    }
    Ok(unlock_key)
}
