//! `drover teardown`: ends what keeps running without the daemon, as a reboot would. Stored data stays.

use std::io;
use std::path::Path;
use std::time::Duration;

use anyhow::{Context, bail};
use container::Containers;
use daemon::{Listen, docker_socket, listeners};
use futures_util::future::join_all;
use local_network::LocalNetworks;

use crate::config::{Config, LOCK_FILE};
use crate::{daemon_command, wiring};

/// The time that containers have after their stop signal, as at the shutdown of dockerd.
const STOP_GRACE: Duration = Duration::from_secs(15);

/// Stops all containers and the processes beside the daemon, and removes networks, firewall rules, mounts and sockets.
/// A failed step does not prevent the others.
pub async fn run(config: Config) -> anyhow::Result<()> {
    daemon_command::require_root()?;
    let data_root = &config.data_root;
    if !data_root.join(LOCK_FILE).exists() {
        return Ok(());
    }
    daemon::data_root::version::check(data_root)?;
    let _lock = daemon::data_root::lock_directory(data_root, LOCK_FILE, "--data-root").await?;
    let results = [
        stop_containers(&config).await,
        stop_dataplanes(&config),
        remove_networks_and_mounts(&config).await,
        remove_sockets(&config),
    ];
    let errors: Vec<_> =
        results.into_iter().filter_map(Result::err).map(|error| format!("{error:#}")).collect();
    if !errors.is_empty() {
        bail!("{}; a reboot removes what is left", errors.join("; "));
    }
    Ok(())
}

async fn stop_containers(config: &Config) -> anyhow::Result<()> {
    let containers = wiring::open_containers(config).await?;
    let statuses = containers.list();
    join_all(statuses.iter().map(|status| stop(&containers, &status.id))).await.into_iter().collect()
}

async fn stop(containers: &Containers, id: &str) -> anyhow::Result<()> {
    let result = containers.stop(id, None, STOP_GRACE).await;
    containers.remove_in_memory_files(id).await;
    match result {
        Ok(_) | Err(container::Error::NotRunning { .. }) => Ok(()),
        Err(error) => Err(error).with_context(|| format!("stop container {id}")),
    }
}

fn stop_dataplanes(config: &Config) -> anyhow::Result<()> {
    for socket in [wiring::DATAPLANE_SOCKET, wiring::SOCKET_STORE_SOCKET] {
        wiring::dataplane_handle(config, socket, 1)?.stop();
    }
    Ok(())
}

async fn remove_networks_and_mounts(config: &Config) -> anyhow::Result<()> {
    let (network, volumes) = wiring::open_network_and_volumes(config).await?;
    let unmounted = volumes.unmount_unused().context("unmount the volumes");
    // The bridges of local networks are known from their definitions.
    let opened = LocalNetworks::open(config.data_root.join("networks"), network.clone()).await;
    network.destroy().await.context("remove the networks")?;
    opened.context("read the networks of this host")?;
    unmounted
}

fn remove_sockets(config: &Config) -> anyhow::Result<()> {
    for address in &config.api.listen {
        let Listen::Unix(socket) = address else { continue };
        docker_socket::unlink(Path::new(docker_socket::PATH), socket)
            .context("remove the link of Docker's socket")?;
        for path in listeners::all_paths(socket) {
            match std::fs::remove_file(&path) {
                Err(error) if error.kind() != io::ErrorKind::NotFound => {
                    return Err(error).with_context(|| format!("remove {}", path.display()));
                }
                Ok(()) | Err(_) => {}
            }
        }
    }
    Ok(())
}
