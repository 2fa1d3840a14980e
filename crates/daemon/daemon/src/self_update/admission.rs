//! Decides whether this binary may replace a running daemon.
//!
//! The staged file makes this check, because the daemon does not know what a later release requires.
//! `deploy/debian/preinst` checks the active format for the package.

use std::path::Path;
use std::process::{Command, Stdio};

use engine_json::{ClusterInfo, SwarmInfo};
use format_version::FormatVersion;

use crate::api_config::Listen;
use crate::self_update::probe::named_format;
use crate::self_update::{Error, files};

/// Refuses to replace the daemon that serves these addresses if an earlier upgrade has to come first. It has an effect
/// only if this process is the staged file, and so a child of that daemon.
pub fn check_replaced_daemon(addresses: &[Listen]) -> Result<(), Error> {
    if !std::env::current_exe().is_ok_and(|path| files::is_staged(&path)) {
        return Ok(());
    }
    let version = run_replaced_binary(&["--version"])?;
    admit(named_format(&version), managed_cluster(addresses).as_ref())
}

/// Decides by the format version of the daemon, and by its cluster if it is a manager.
fn admit(daemon: FormatVersion, cluster: Option<&ClusterInfo>) -> Result<(), Error> {
    let (previous, current) = (FormatVersion::PREVIOUS, FormatVersion::CURRENT);
    if daemon < previous {
        return Err(Error::Unsuitable(format!(
            "the file has format version {current}, and the daemon one below {previous}: first upgrade all nodes to \
             format version {previous}, or stop all daemons and replace their binaries by hand"
        )));
    }
    let Some(cluster) = cluster else { return Ok(()) };
    let required = FormatVersion::RELEASED;
    let step = match &cluster.format {
        Some(status) if status.active >= required.number() => return Ok(()),
        Some(status) if status.held => "run `drover swarm update --hold-format=false`",
        Some(_) => "upgrade, repair or remove the nodes for which `drover info` says that it waits",
        // Managers of format version 4 report no active format.
        None => "upgrade all nodes to the release ac3f7874",
    };
    Err(Error::Unsuitable(format!("the file requires the active format {required}: first {step}")))
}

/// Returns the cluster of a manager that answers on a Unix socket. A daemon that does not answer must remain replaceable.
fn managed_cluster(addresses: &[Listen]) -> Option<ClusterInfo> {
    let host = addresses.iter().find_map(|address| match address {
        Listen::Unix(path) => Some(format!("unix://{}", path.display())),
        Listen::Tcp(_) => None,
    })?;
    let text = run_replaced_binary(&["--host", &host, "info", "--format", "{{json .Swarm}}"]).ok()?;
    serde_json::from_str::<SwarmInfo>(&text).ok()?.cluster
}

/// Returns the standard output of a command of the daemon's binary.
fn run_replaced_binary(args: &[&str]) -> Result<String, Error> {
    let binary = format!("/proc/{}/exe", std::os::unix::process::parent_id());
    // Variables could select a context or TLS.
    let output = Command::new(&binary).args(args).env_clear().stdin(Stdio::null()).output();
    let output = output.map_err(Error::file("run", Path::new(&binary)))?;
    Ok(String::from_utf8_lossy(&output.stdout).into_owned())
}

#[cfg(test)]
mod tests {
    use engine_json::FormatStatus;

    use super::*;

    #[test]
    fn refusal_names_the_step_that_has_to_come_first() {
        let cluster = |active, held| {
            let status = FormatStatus { active, supported: 5, held, waiting_for: Vec::new() };
            Some(ClusterInfo { format: Some(status), ..ClusterInfo::default() })
        };
        for (daemon, cluster, expected) in [
            (3, None, "first upgrade all nodes to format version 4"),
            (4, None, "admitted"),
            (5, None, "admitted"),
            (4, Some(ClusterInfo::default()), "first upgrade all nodes to the release ac3f7874"),
            (5, cluster(4, true), "--hold-format=false"),
            (5, cluster(4, false), "repair or remove the nodes"),
            (5, cluster(5, true), "admitted"),
            (5, cluster(5, false), "admitted"),
        ] {
            let result = admit(FormatVersion::new(daemon), cluster.as_ref());

            let result = result.map_or_else(|error| error.to_string(), |()| "admitted".to_owned());
            assert!(result.contains(expected), "{expected}: {result}");
        }
    }

    #[test]
    fn package_requires_the_same_format() {
        let script = include_str!("../../../../../deploy/debian/preinst");

        assert!(script.contains(&format!("\nrequired={}\n", FormatVersion::RELEASED)));
    }
}
