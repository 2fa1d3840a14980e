//! Executes a new binary, to learn whether it can be the daemon of this host.

use std::ffi::{OsStr, OsString};
use std::io::ErrorKind;
use std::path::Path;
use std::process::{Output, Stdio};
use std::time::Duration;

use engine_json::extension::StagedBinary;
use format_version::FormatVersion;
use tokio::process::Command;

use crate::self_update::{Error, files};

const TIMEOUT: Duration = Duration::from_secs(30);
const RETRY_INTERVAL: Duration = Duration::from_millis(20);

/// Checks that a program is Drover, and that it accepts the arguments and the configuration of the daemon.
pub(crate) async fn probe(
    program: &Path,
    daemon_args: &[OsString],
    active_format: FormatVersion,
) -> Result<StagedBinary, Error> {
    let output = run(program, ["--version"]).await?;
    if !output.status.success() {
        return Err(Error::Unsuitable(format!("`--version` of the file failed: {}", failure(&output))));
    }
    let text = String::from_utf8_lossy(&output.stdout);
    let version = text.strip_prefix("drover ").and_then(|rest| rest.split_whitespace().next());
    let version = version.ok_or_else(|| Error::Unsuitable("the file is not a binary of Drover".into()))?;
    check_format(named_format(&text), active_format)?;
    let args = daemon_args.iter().map(OsString::as_os_str).chain([OsStr::new("--validate")]);
    let output = run(program, args).await?;
    if !output.status.success() {
        return Err(Error::Unsuitable(format!(
            "`daemon --validate` of the file failed: {}",
            failure(&output)
        )));
    }
    Ok(StagedBinary { version: version.to_owned(), supports_upgrade: true })
}

/// Returns the format version in the output of `--version`. Early binaries name none, and count as the first.
fn named_format(text: &str) -> FormatVersion {
    let named = text.split_once(", format ").and_then(|(_, rest)| rest.split(')').next()?.parse().ok());
    named.map(FormatVersion::new).unwrap_or_default()
}

/// Refuses a file that cannot be in a cluster with the active format.
fn check_format(file: FormatVersion, active: FormatVersion) -> Result<(), Error> {
    let problem = if file < active {
        format!("the file supports up to {file}: to go back, restore a backup from before the upgrade")
    } else if file.number() > active.number() + 1 {
        format!("the file has format {file}: first let the active format rise to {}", file.number() - 1)
    } else {
        return Ok(());
    };
    Err(Error::Unsuitable(format!("the active format of the cluster is {active}, and {problem}")))
}

/// Refuses to replace a daemon that does not work in one cluster with this binary. It has an effect only if this process
/// is the staged file, and so a child of that daemon, which is too old to make this check itself.
pub fn check_replaced_daemon() -> Result<(), Error> {
    if !std::env::current_exe().is_ok_and(|path| files::is_staged(&path)) {
        return Ok(());
    }
    let daemon = format!("/proc/{}/exe", std::os::unix::process::parent_id());
    let output = std::process::Command::new(&daemon).arg("--version").stdin(Stdio::null()).output();
    let output = output.map_err(Error::file("run", Path::new(&daemon)))?;
    check_replaced(named_format(&String::from_utf8_lossy(&output.stdout)))
}

fn check_replaced(daemon: FormatVersion) -> Result<(), Error> {
    let (previous, current) = (FormatVersion::PREVIOUS, FormatVersion::CURRENT);
    if daemon >= previous {
        return Ok(());
    }
    Err(Error::Unsuitable(format!(
        "the file has format version {current}, and the daemon one below {previous}: first upgrade all nodes to format \
         version {previous}, or stop all daemons and replace their binaries by hand"
    )))
}

async fn run(program: &Path, args: impl IntoIterator<Item: AsRef<OsStr>>) -> Result<Output, Error> {
    let mut command = Command::new(program);
    command.args(args).stdin(Stdio::null()).kill_on_drop(true);
    let output = async {
        loop {
            match command.output().await {
                // A process that was forked while the file was written has it open until it executes its own program.
                Err(error) if error.kind() == ErrorKind::ExecutableFileBusy => {
                    tokio::time::sleep(RETRY_INTERVAL).await;
                }
                result => return result,
            }
        }
    };
    let output = tokio::time::timeout(TIMEOUT, output).await.unwrap_or_else(|elapsed| Err(elapsed.into()));
    output.map_err(|error| Error::Unsuitable(format!("the file does not run: {error}")))
}

/// Returns the message of a program that has failed, without its usage, or else its exit status.
fn failure(output: &Output) -> String {
    let text = String::from_utf8_lossy(&output.stderr);
    let message = text.trim().split("\n\n").next().unwrap_or_default().trim_start_matches("drover: ");
    if message.is_empty() { output.status.to_string() } else { message.replace('\n', " ") }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn file_has_the_active_format_or_the_next_one() {
        for (text, active, expected) in [
            ("drover 0.1.0\n", 4, "is 4, and the file supports up to 1: to go back, restore a backup"),
            ("drover 0.1.0 (commit 1a2b, format 4)\n", 4, "accepted"),
            ("drover 0.1.0 (commit 1a2b, format 5)\n", 4, "accepted"),
            ("drover 0.1.0 (commit 1a2b, format 4)\n", 5, "is 5, and the file supports up to 4"),
            ("drover 0.1.0 (commit 1a2b, format 6)\n", 4, "first let the active format rise to 5"),
        ] {
            let result = check_format(named_format(text), FormatVersion::new(active));

            let result = result.map_or_else(|error| error.to_string(), |()| "accepted".to_owned());
            assert!(result.contains(expected), "{text} {active}: {result}");
        }
    }

    #[test]
    fn upgrade_that_skips_a_version_is_refused() {
        let refusal = check_replaced(named_format("drover 0.1.0\n")).unwrap_err().to_string();

        assert!(refusal.contains("first upgrade all nodes to format version 6"), "{refusal}");
        assert!(check_replaced(FormatVersion::PREVIOUS).is_ok());
    }
}
