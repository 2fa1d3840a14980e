//! `swarm init --restore`

use std::io::Cursor;
use std::path::Path;

use anyhow::{Context as _, Result};
use backup::{Passphrase, Restored};
use client::{Context, Route};

use super::node_options::NodeOptions;
use super::passphrase::PassphraseOptions;
use super::{join_token, unlock_key, verify_backup};

const NEXT_STEPS: &str = "\
Workers reconnect by themselves if this host has the address of a former manager.
Otherwise run the join command below on them. Former managers need `drover swarm leave --force` first.
Tasks that use a volume of a lost node wait for it: see `drover service why`.
Traffic between nodes is encrypted only if it was at the time of the backup: see `drover info`.
";

pub(super) async fn run(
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
    let Restored { node_id, backup } = response.next_json().await?.context("the daemon sent no result")?;
    context.console.write_line(&format!(
        "Swarm restored: current node ({node_id}) is now its only manager.\n{}\n\n{NEXT_STEPS}",
        verify_backup::describe(&backup)
    ))?;
    join_token::print_join_command(context, &node_id, join_token::Role::Worker).await?;
    if backup.autolock {
        unlock_key::print_unlock_instructions(context).await?;
    }
    Ok(())
}
