//! `swarm backup`

use std::path::{Path, PathBuf};

use anyhow::{Context as _, Result, ensure};
use backup::{Destination, EncryptedBackup, Passphrase};
use clap::Args;
use client::{Context, Route};

use super::passphrase::PassphraseOptions;
use super::verify_backup::describe;

/// Arguments of `swarm backup`.
#[derive(Debug, Args)]
pub struct Arguments {
    /// The file to write, or `-` for standard output. An earlier backup is replaced
    file: PathBuf,
    #[command(flatten)]
    passphrase: PassphraseOptions,
}

pub(super) async fn run(context: &mut Context, arguments: Arguments) -> Result<()> {
    let destination =
        (arguments.file != Path::new("-")).then(|| Destination::new(&arguments.file)).transpose()?;
    ensure!(
        destination.is_some() || !context.console.is_terminal(),
        "a backup is not written to a terminal: give the name of a file, or redirect the output"
    );
    // Fails on a host that is not a manager, before the user types anything.
    context.engine.get_raw(Route::new("/swarm")).await?;
    let passphrase = arguments.passphrase.read_new(&mut context.console).await?;
    let route = Route::new("/drover/swarm/backup").with_header(Passphrase::HEADER, passphrase.to_header());
    let bytes = context.engine.post_empty(route).await?;
    let encrypted = EncryptedBackup::parse(bytes.into()).context("verify the new backup")?;
    match destination {
        Some(destination) => {
            let summary = describe(&destination.save(&encrypted, &passphrase)?.summary());
            let file = arguments.file.display();
            context.console.write_line(&format!("Backup written to {file} and verified.\n{summary}"))?;
        }
        None => {
            encrypted.open(&passphrase).context("verify the new backup")?;
            context.console.write_bytes(encrypted.as_bytes()).context("write the backup")?;
        }
    }
    Ok(())
}
