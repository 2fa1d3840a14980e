//! `swarm init --restore`

use std::io::Cursor;
use std::path::Path;

use anyhow::{Context as _, Result, ensure};
use backup::{Passphrase, Restored};
use clap::Args;
use client::{Console, Context, Route, operation};
use engine_json::StateRestoreRequest;

use super::node_options::NodeOptions;
use super::passphrase::PassphraseOptions;
use super::{join_token, unlock_key, verify_backup};
use crate::backups::restore::REHEARSAL;
use crate::backups::target_flags::TargetOptions;

const NEXT_STEPS: &str = "\
Workers reconnect by themselves if this host has the address of a former manager.
Otherwise run the join command below on them. Former managers need `drover swarm leave --force` first.
Tasks that use a volume of a lost node wait for it: see `drover service why`.
Traffic between nodes is encrypted only if it was at the time of the backup: see `drover info`.
";

/// The flags that accompany `--restore`.
#[derive(Debug, Args)]
pub struct RestoreOptions {
    /// Restore the last backups of a target up to an age such as 2h, a time, or the id of a backup [default: the newest]
    #[arg(long, value_name = "TIME", requires = "restore")]
    pub(super) at: Option<String>,
    #[command(flatten)]
    target: TargetOptions,
    #[command(flatten)]
    passphrase: PassphraseOptions,
}

impl RestoreOptions {
    /// Refuses the flags in a command without `--restore`.
    pub(super) fn check_unused(&self) -> Result<()> {
        ensure!(!self.passphrase.is_given(), "--passphrase-file needs --restore FILE or --restore TARGET");
        ensure!(!self.target.is_given(), "the flags of a target need --restore TARGET");
        Ok(())
    }

    /// Reads the credentials and the passphrase of a target.
    pub(super) async fn request(&self, console: &mut Console, location: &str) -> Result<StateRestoreRequest> {
        let mut target = self.target.read(location)?;
        target.passphrase = self.passphrase.read(console).await?.as_str().to_owned();
        Ok(StateRestoreRequest { target, at: self.at.clone().unwrap_or_default(), ..Default::default() })
    }
}

pub(super) async fn run(
    context: &mut Context,
    source: &Path,
    options: &RestoreOptions,
    node: NodeOptions,
) -> Result<()> {
    // The final slash marks a directory that only the host of the daemon has.
    let location =
        source.to_str().filter(|text| text.contains("://") || text.ends_with('/') || source.is_dir());
    let Some(location) = location else {
        ensure!(
            !options.target.is_given() && options.at.is_none(),
            "a file takes neither --at nor the flags of a target"
        );
        return from_file(context, source, &options.passphrase, node).await;
    };
    let NodeOptions { advertise_addr, availability, data_path_addr, listen_addr } = node;
    let request = options.request(&mut context.console, location).await?;
    let request =
        StateRestoreRequest { listen_addr, advertise_addr, data_path_addr, availability, ..request };
    let restored = operation::run(context, Route::new(StateRestoreRequest::PATH), &request).await?;
    let at = options.at.as_ref().map(|at| format!(" --at {at}")).unwrap_or_default();
    let next_steps = format!(
        "Replicas wait for their volumes. Let all other hosts join, and then run `drover backup restore --all{at}`.\n"
    );
    print_result(context, restored, &next_steps).await
}

async fn from_file(
    context: &mut Context,
    file: &Path,
    passphrase: &PassphraseOptions,
    node: NodeOptions,
) -> Result<()> {
    let (encrypted, passphrase) = verify_backup::read(&mut context.console, file, passphrase).await?;
    let NodeOptions { advertise_addr, availability, data_path_addr, listen_addr } = node;
    let route = Route::new("/drover/swarm/restore")
        .with("listenAddr", listen_addr)
        .with("advertiseAddr", advertise_addr)
        .with("dataPathAddr", data_path_addr)
        .with("availability", availability)
        .with_header(Passphrase::HEADER, passphrase.to_header());
    let body = Cursor::new(encrypted.into_bytes());
    let mut response = context.engine.post_stream(route, "application/octet-stream", body).await?;
    let restored = response.next_json().await?.context("the daemon sent no result")?;
    print_result(context, restored, NEXT_STEPS).await
}

async fn print_result(
    context: &mut Context,
    Restored { node_id, backup }: Restored,
    next_steps: &str,
) -> Result<()> {
    context.console.write_line(&format!(
        "Swarm restored: current node ({node_id}) is now its only manager.\n{}\n\n{next_steps}",
        verify_backup::describe(&backup)
    ))?;
    join_token::print_join_command(context, &node_id, join_token::Role::Worker).await?;
    if backup.autolock {
        unlock_key::print_unlock_instructions(context).await?;
    }
    Ok(context.console.write_line(REHEARSAL)?)
}
