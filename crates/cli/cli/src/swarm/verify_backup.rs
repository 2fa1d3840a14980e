//! `swarm verify-backup`

use std::fs::File;
use std::path::{Path, PathBuf};

use anyhow::{Context as _, Result, ensure};
use backup::{EncryptedBackup, OpenError, Passphrase, Summary};
use clap::Args;
use client::{Console, Context};
use tokio::io::AsyncReadExt;

use super::passphrase::PassphraseOptions;

/// Arguments of `swarm verify-backup`.
#[derive(Debug, Args)]
pub struct Arguments {
    /// The backup, or `-` for standard input
    file: PathBuf,
    /// Format the output with a Go template, or `json`
    #[arg(short, long, value_name = "TEMPLATE")]
    format: Option<String>,
    #[command(flatten)]
    passphrase: PassphraseOptions,
}

pub(super) async fn run(context: &mut Context, arguments: Arguments) -> Result<()> {
    let (encrypted, passphrase) = read(&mut context.console, &arguments.file, &arguments.passphrase).await?;
    let summary = encrypted.open(&passphrase).with_context(|| opening(&arguments.file))?.summary();
    let text = match arguments.format.as_deref() {
        None | Some("") => format!("The backup is valid.\n{}", describe(&summary)),
        Some("json") => serde_json::to_string(&summary)?,
        Some(template) => format::object(&serde_json::to_value(&summary)?, template)?,
    };
    Ok(context.console.write_line(&text)?)
}

/// Reads a backup and, if it is intact, its passphrase.
pub(super) async fn read(
    console: &mut Console,
    path: &Path,
    passphrase: &PassphraseOptions,
) -> Result<(EncryptedBackup, Passphrase)> {
    let encrypted = if path == Path::new("-") {
        ensure!(
            !passphrase.uses_stdin(),
            "standard input cannot have both the backup and its passphrase: use --passphrase-file FILE"
        );
        let mut bytes = Vec::new();
        console.reader().take(backup::FILE_BYTES_MAX as u64 + 1).read_to_end(&mut bytes).await?;
        EncryptedBackup::parse(bytes)
    } else {
        File::open(path).map_err(OpenError::from).and_then(EncryptedBackup::read)
    };
    Ok((encrypted.with_context(|| opening(path))?, passphrase.read(console).await?))
}

fn opening(path: &Path) -> String {
    if path == Path::new("-") { "open standard input".into() } else { format!("open {}", path.display()) }
}

/// Returns the summary as indented lines.
pub(super) fn describe(summary: &Summary) -> String {
    let Summary {
        created_at,
        version,
        cluster_id,
        autolock,
        nodes,
        services,
        tasks,
        networks,
        secrets,
        configs,
        users,
        repositories,
    } = summary;
    let age = format::duration::human(engine_json::Time::now().since(*created_at)).to_lowercase();
    let rows: [(&str, &dyn std::fmt::Display); 12] = [
        ("Created:", &format!("{:.19}Z ({age} ago)", created_at.to_fixed_width())),
        ("Version:", version),
        ("Cluster:", cluster_id),
        ("Autolock:", autolock),
        ("Nodes:", nodes),
        ("Services:", services),
        ("Tasks:", tasks),
        ("Networks:", networks),
        ("Secrets:", secrets),
        ("Configs:", configs),
        ("Users:", users),
        ("Repositories:", repositories),
    ];
    rows.map(|(name, value)| format!(" {name:<14}{value}")).join("\n")
}
