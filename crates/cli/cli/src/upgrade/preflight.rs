//! Asks a running manager whether its cluster can be upgraded to this binary.
//!
//! `drover upgrade` does so before it starts. `daemon --validate` does so for the package, and for older clients.

use std::io::ErrorKind;
use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Context as _, Result, bail};
use client::{DaemonHost, EngineClient, Error, Route};
use engine_json::{FormatStatus, Info, Swarm};
use model::FormatVersion;

use super::traefik_routes;

const TIMEOUT: Duration = Duration::from_secs(20);

/// Fails if the daemon at a socket is a manager of a cluster that this binary cannot join as it is.
pub async fn check_running_daemon(socket: PathBuf) -> Result<()> {
    let engine = EngineClient::new(DaemonHost::Unix(socket));
    let check = async {
        if is_older_manager(&engine).await? {
            check_cluster(&engine).await?;
        }
        Ok(())
    };
    tokio::time::timeout(TIMEOUT, check).await.context("ask the running daemon")?
}

/// Needs no quorum, so that a daemon of this format can be restarted during an outage.
async fn is_older_manager(engine: &EngineClient) -> Result<bool> {
    let info: Info = match engine.get(Route::new("/info")).await {
        Err(Error::Unreachable { cause, .. })
            if matches!(cause.kind(), ErrorKind::NotFound | ErrorKind::ConnectionRefused) =>
        {
            return Ok(false);
        }
        response => response.context("ask the running daemon")?,
    };
    if info.swarm.local_node_state == "locked" {
        bail!("the running manager is locked, so its cluster cannot be checked: run `drover swarm unlock`");
    }
    let format = info.swarm.cluster.and_then(|cluster| cluster.format);
    let is_current = format.is_some_and(|format| format.supported >= FormatVersion::CURRENT.number());
    Ok(info.swarm.control_available && !is_current)
}

/// Fails if the active format is too old for this binary, or if this binary would change routes.
pub(super) async fn check_cluster(manager: &EngineClient) -> Result<()> {
    let swarm: Swarm = manager.get(Route::new("/swarm")).await.context("read the cluster")?;
    check_format(swarm.format.as_ref())?;
    traefik_routes::check(manager, &swarm).await
}

fn check_format(format: Option<&FormatStatus>) -> Result<()> {
    let (previous, current) = (FormatVersion::PREVIOUS.number(), FormatVersion::CURRENT.number());
    // A manager that already has this version reports an earlier format until it has migrated the state.
    if format.is_some_and(|format| format.active >= previous || format.supported >= current) {
        return Ok(());
    }
    bail!(
        "the active format of the cluster is below {previous}, so this version cannot run beside its daemons: first let \
         the active format rise to {previous}, or take a backup, stop all daemons, replace their binaries, and start the \
         managers and then the workers"
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn older_manager_below_the_previous_format_is_refused() {
        for (active, supported, is_refused) in [
            (4, 4, true),
            (5, 5, true),
            (5, 6, true),
            (6, 6, false),
            (6, 7, false),
            (7, 7, false),
            (5, 7, false),
        ] {
            let format = FormatStatus { active, supported, ..FormatStatus::default() };

            assert_eq!(check_format(Some(&format)).is_err(), is_refused, "{format:?}");
        }
        assert!(check_format(None).unwrap_err().to_string().contains("stop all daemons"));
    }

    #[tokio::test]
    async fn absent_daemon_passes() {
        let socket = PathBuf::from("/nonexistent/drover.sock");

        assert!(check_running_daemon(socket).await.is_ok());
    }
}
