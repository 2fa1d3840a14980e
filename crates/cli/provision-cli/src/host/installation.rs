//! Installs what is missing. The daemon starts last, so that an accessible daemon means a complete installation.

use std::fs::{self, File, Permissions};
use std::io::{self, Read};
use std::os::unix::fs::{OpenOptionsExt, PermissionsExt, symlink};
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::{Command, Stdio};

use anyhow::{Context as _, Result, ensure};
use client::{EngineClient, Route};
use provision::{Api, Membership};
use serde_json::Map;

use super::facts::{self, BINARY, GROUP_DEFAULT};
use super::{DaemonSetup, config_file, run};
use crate::cluster::{TIMEOUT, wait};

const UNIT: &str = include_str!("../../../../../deploy/drover.service");
const SYSCTL: &str = include_str!("../../../../../deploy/sysctl.conf");
const MODULES: &str = include_str!("../../../../../deploy/modules.conf");
const NEEDRESTART: &str = include_str!("../../../../../deploy/needrestart.conf");
const SYSCTL_PATTERN: &str = "neigh.default.gc_thresh|inotify.max_user_instances";
/// The docker client runs `docker system dial-stdio` on the host of an SSH context.
const DOCKER_LINK: &str = "/usr/local/bin/docker";
/// The log of the daemon on hosts without systemd.
const LOG: &str = "/var/log/drover.log";

pub async fn install(engine: &EngineClient, setup: &DaemonSetup, user: &str, api: Api) -> Result<()> {
    if facts::installed_binary().is_none() {
        write(BINARY, File::open(std::env::current_exe()?)?, 0o755)?;
    }
    let binary = facts::installed_binary().unwrap_or(BINARY);
    if [DOCKER_LINK, "/usr/bin/docker", "/snap/bin/docker"]
        .iter()
        .all(|path| fs::symlink_metadata(path).is_err())
    {
        symlink(binary, DOCKER_LINK).with_context(|| format!("create {DOCKER_LINK}"))?;
    }
    let group = (!facts::is_root(user)).then(|| setup.group.as_deref().unwrap_or(GROUP_DEFAULT));
    configure(setup, group, api)?;
    if let Some(group) = group {
        if group.parse::<u32>().is_err() {
            run(&["groupadd", "--force", "--system", "--", group])?;
        }
        run(&["usermod", "--append", "--groups", group, "--", user])?;
    }
    if facts::is_accessible(user) && api == Api::Closed {
        return Ok(());
    }
    run(&[binary, "daemon", "--validate"])?;
    let log = if facts::has_systemd() {
        start_unit(binary)?;
        "`journalctl -u drover`"
    } else {
        start_process(binary)?;
        LOG
    };
    wait(TIMEOUT, || check_daemon(engine, setup, user))
        .await
        .with_context(|| format!("start the daemon, whose log is in {log}"))
}

async fn check_daemon(engine: &EngineClient, setup: &DaemonSetup, user: &str) -> Result<()> {
    engine.get_raw(Route::new("/info")).await?;
    ensure!(facts::is_accessible(user), "{user} is not in the group of its socket");
    if let (Membership::Node { id }, Some(cluster)) = facts::membership(engine, setup).await? {
        ensure!(cluster.has_recovered(&id), "the manager is not ready and reachable");
    }
    Ok(())
}

fn configure(setup: &DaemonSetup, group: Option<&str>, api: Api) -> Result<()> {
    let text = setup
        .config_file
        .as_ref()
        .map(text_file::read_text)
        .transpose()
        .context("read daemon.json")?
        .unwrap_or_default();
    let text = text.trim();
    let keys =
        if text.is_empty() { Map::new() } else { serde_json::from_str(text).context("read daemon.json")? };
    match config_file::edit(keys, setup, group, api) {
        // The addresses of proxies may have passwords.
        Some(keys) => write(config_file::PATH, format!("{keys:#}\n").as_bytes(), 0o600),
        None => Ok(()),
    }
}

fn start_unit(binary: &str) -> Result<()> {
    if run(&["systemctl", "cat", "drover.service"]).is_err() {
        let unit = UNIT.replace(BINARY, binary);
        for (path, text) in [
            ("/etc/sysctl.d/60-drover.conf", SYSCTL),
            ("/etc/modules-load.d/drover.conf", MODULES),
            ("/etc/needrestart/conf.d/drover.conf", NEEDRESTART),
            ("/etc/systemd/system/drover.service", unit.as_str()),
        ] {
            if !Path::new(path).exists() {
                write(path, text.as_bytes(), 0o644)?;
            }
        }
    }
    // By their names, so that the operator's files take precedence as they do at boot.
    let _applied_at_boot = run(&["sysctl", "--system", "--pattern", SYSCTL_PATTERN]);
    run(&["systemctl", "daemon-reload"])?;
    run(&["systemctl", "enable", "drover.service"])?;
    run(&["systemctl", "restart", "drover.service"]).map(drop)
}

fn start_process(binary: &str) -> Result<()> {
    ensure!(!facts::is_running(), "{} has changed; restart the daemon", config_file::PATH);
    let log = File::options()
        .create(true)
        .append(true)
        .mode(0o600)
        .open(LOG)
        .with_context(|| format!("open {LOG}"))?;
    let mut daemon = Command::new(binary);
    daemon.arg("daemon").stdin(Stdio::null()).stdout(log.try_clone()?).stderr(log).process_group(0);
    daemon.spawn().map(drop).context("start the daemon")
}

/// Replaces a file atomically.
fn write(path: &str, mut content: impl Read, mode: u32) -> Result<()> {
    let temporary = format!("{path}.{}.new", std::process::id());
    let mut replace = || -> io::Result<()> {
        Path::new(path).parent().map_or(Ok(()), fs::create_dir_all)?;
        let mut file =
            File::options().write(true).create(true).truncate(true).mode(0o600).open(&temporary)?;
        io::copy(&mut content, &mut file)?;
        file.set_permissions(Permissions::from_mode(mode))?;
        file.sync_all()?;
        fs::rename(&temporary, path)
    };
    replace().inspect_err(|_| drop(fs::remove_file(&temporary))).with_context(|| format!("write {path}"))
}
